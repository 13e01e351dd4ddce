//! The first step of a controlled shutdown: the followers copy the records that this node has acknowledged with `acks=1`
//! (rule A30). Only then does it ask the controller for other leaders.

use super::Replication;
use crate::owner::effects::{Effects, Level};
use crate::owner::mail::MetadataMail;
use base::{Instant, Span};
use std::sync::atomic::Ordering;

const CHECK_EVERY: Span = Span::from_millis(10);
/// With the rest of the shutdown, this fits into the 30 seconds that Kubernetes allows by default.
const TIMEOUT: Span = Span::from_secs(20);

/// A shutdown that waits for followers.
#[derive(Clone, Copy, Debug)]
pub(super) struct AwaitingFollowers {
    next_check: Instant,
    deadline: Instant,
}

impl AwaitingFollowers {
    pub(super) fn new(now: Instant) -> Self {
        Self { next_check: now, deadline: now + TIMEOUT }
    }
}

impl Replication {
    pub(super) fn advance_shutdown(&mut self, now: Instant, fx: &mut Effects) {
        let Some(waiting) = &mut self.shutdown else { return };
        if now < waiting.next_check {
            return fx.wake(waiting.next_check);
        }
        let behind = self.view.replicas.values().filter(|replica| !replica.prepare_for_shutdown()).count();
        let goes_on = behind > 0 && now < waiting.deadline;
        self.shared.awaits_followers.store(goes_on, Ordering::Relaxed);
        if goes_on {
            waiting.next_check = now + CHECK_EVERY;
            return fx.wake(waiting.next_check);
        }
        if behind > 0 {
            let text = format!(
                "The followers of {behind} partitions have not caught up before the shutdown. Records with acks=1 may be lost"
            );
            fx.log(Level::Warn, text);
        }
        self.shutdown = None;
        fx.send(MetadataMail::FollowersCaughtUp);
    }
}
