//! Streams of events (`text/event-stream`), which end with their connection.

use crate::tasks::{Boxed, until};
use bytes::Bytes;
use std::fmt;
use std::future::Future;
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::{Receiver, Sender, channel};

/// How many events may wait for a slow browser. The work behind them waits as well.
const WAITING_MAX: usize = 64;

/// A response that goes on.
pub struct Events {
    /// The events, encoded.
    pub receiver: Receiver<Bytes>,
    /// Produces them. It has to run until it ends, which it does when the receiver is dropped.
    pub work: Boxed<'static, ()>,
}

impl fmt::Debug for Events {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Events")
    }
}

/// Where the work sends its events.
#[derive(Clone, Debug)]
pub(crate) struct Sink(Sender<Bytes>);

/// The browser has closed the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Closed;

impl Sink {
    /// Sends an event with JSON; one without a name is a message.
    pub(crate) async fn send(&self, name: &str, data: &(impl fmt::Display + Sync)) -> Result<(), Closed> {
        let name = if name.is_empty() { String::new() } else { format!("event: {name}\n") };
        self.0.send(Bytes::from(format!("{name}data: {data}\n\n"))).await.map_err(|_| Closed)
    }
}

impl Events {
    /// `permit` is returned when the work ends.
    pub(crate) fn new<F>(permit: OwnedSemaphorePermit, work: impl FnOnce(Sink) -> F) -> Self
    where
        F: Future<Output = Result<(), Closed>> + Send + 'static,
    {
        let (sender, receiver) = channel(WAITING_MAX);
        let running = work(Sink(sender.clone()));
        let work = async move {
            let running = async {
                // It ends early if the browser has closed the connection.
                let _closed = running.await;
            };
            until(sender.closed(), running).await;
            drop(permit);
        };
        Self { receiver, work: Box::pin(work) }
    }
}
