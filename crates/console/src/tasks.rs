//! Futures that run together, without a runtime.

pub(crate) use admin::tasks::{Boxed, all};
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::Poll;

/// Runs `work` until it or `end` is ready.
pub(crate) async fn until(end: impl Future<Output = ()> + Send, work: impl Future<Output = ()> + Send) {
    let (mut end, mut work) = (pin!(end), pin!(work));
    poll_fn(|context| match end.as_mut().poll(context) {
        Poll::Ready(()) => Poll::Ready(()),
        Poll::Pending => work.as_mut().poll(context),
    })
    .await;
}

/// Runs a future whose parts are all ready.
#[cfg(test)]
pub(crate) fn run<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    for _ in 0..1_000_000 {
        if let Poll::Ready(value) = future.as_mut().poll(&mut context) {
            return value;
        }
    }
    panic!("the future never becomes ready");
}
