//! Work on a few threads.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::ScopedJoinHandle;

/// Works on `N` items at a time, and begins them in their order. The results have no order.
pub(crate) fn in_parallel<const N: usize, T: Sync, R: Send>(
    items: &[T],
    work: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let drain =
        || Vec::from_iter(std::iter::from_fn(|| items.get(next.fetch_add(1, Ordering::Relaxed))).map(&work));
    std::thread::scope(|scope| [(); N].map(|()| scope.spawn(drain)).into_iter().flat_map(join).collect())
}

/// Passes a panic on.
pub(crate) fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
