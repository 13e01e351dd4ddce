//! Wakes the tasks that follow the node's view when there is a new one.

use crate::node::Node;
use base::Instant;
use std::time::Duration;
use tokio::sync::watch;

/// A task rests this many times as long as it has worked on a view, so that frequent changes of large metadata cannot keep
/// the thread busy.
const REST_FACTOR: u32 = 10;
/// The longest rest.
const REST_MAX: Duration = Duration::from_millis(250);

/// Notifications of new views, for one task.
#[derive(Clone)]
pub(crate) struct NewViews(watch::Receiver<()>);

impl NewViews {
    pub(crate) fn of(node: &impl Node) -> Self {
        let (sender, receiver) = watch::channel(());
        node.links().on_new_view(move || sender.send_replace(()));
        Self(receiver)
    }

    /// Waits until there has been a new view since the last call.
    pub(crate) async fn next(&mut self) {
        if self.0.changed().await.is_err() {
            std::future::pending().await
        }
    }

    /// The same for a task that has worked on the previous view from `began` to `now`.
    pub(crate) async fn next_after_work(&mut self, began: Instant, now: Instant) {
        let rest = (Duration::from_nanos(now.since(began).as_nanos()) * REST_FACTOR).min(REST_MAX);
        // Timers count milliseconds.
        if rest.as_millis() > 0 {
            tokio::time::sleep(rest).await;
        }
        self.next().await;
    }
}
