//! Periodic work: opens partitions that had to wait, applies retention, and maintains and compacts logs.

use super::Storage;
use crate::job::{ApplyRetention, Job, Retained, Upkeep};
use crate::owner::effects::Effects;
use crate::owner::mail::ReplicationMail;
use base::{Instant, Now, Span, TopicId, hit};

impl Storage {
    /// Opens the partitions that found no room on the disk before, and those that were too many.
    pub(super) fn open_when_due(&mut self, now: Now, fx: &mut Effects) {
        match self.local.unopened.take() {
            Some((at, topics)) if now.mono >= at => {
                self.open_missing_of(topics, now, fx);
                if let Some((at, _)) = &self.local.unopened {
                    fx.wake(*at);
                }
            }
            Some((at, topics)) => {
                fx.wake(at);
                self.local.unopened = Some((at, topics));
            }
            None => {}
        }
    }

    /// Opens what is missing of these topics at this moment.
    pub(super) fn open_later(&mut self, topics: &[TopicId], at: Instant) {
        if topics.is_empty() {
            return;
        }
        let (due, waiting) = self.local.unopened.get_or_insert_with(|| (at, Vec::new()));
        *due = at.min(*due);
        waiting.extend(topics);
        waiting.sort_unstable();
        waiting.dedup();
    }

    /// Every `log.retention.check.interval.ms`. Retention by size goes on whatever the clock says.
    pub(super) fn apply_retention(&mut self, now: Now, fx: &mut Effects) {
        if now.mono < self.local.next_retention {
            return fx.wake(self.local.next_retention);
        }
        self.local.next_retention =
            now.mono + self.node.config.log.retention_check_interval.max(Span::from_millis(1));
        fx.wake(self.local.next_retention);
        if self.shared.clock.untrusted_step(now) > Span::ZERO {
            hit!(retention_distrusts_clock);
        }
        if !core::mem::replace(&mut self.local.is_retaining, true) {
            let (replicas, now) = (self.view.replicas.clone(), self.shared.clock.for_expiry(now));
            fx.jobs.push(Job::ApplyRetention(ApplyRetention { replicas, now }));
        }
    }

    /// A pass of retention has ended.
    pub(super) fn retained(&mut self, retained: Retained, fx: &mut Effects) {
        self.local.is_retaining = false;
        fx.log.extend(retained.lines);
        for replica in &retained.moved {
            fx.with_replica(|fx| replica.notify_readers(fx));
        }
        let followed: Vec<_> =
            retained.moved.into_iter().filter(|replica| replica.followed().is_some()).collect();
        if !followed.is_empty() {
            // The replication owner reports the new log start offsets to the leaders.
            fx.send(ReplicationMail::Progress(followed));
        }
    }

    pub(super) fn evict_producers_when_due(&mut self, now: Now, fx: &mut Effects) {
        match self.next_eviction.filter(|_| self.shared.has_producers_over(100)) {
            Some(at) if at <= now.mono => {
                self.next_eviction = None;
                let (replicas, now) = (self.view.replicas.clone(), self.shared.clock.for_expiry(now));
                fx.jobs.push(Upkeep::EvictProducers(replicas, now).into());
            }
            Some(at) => fx.wake(at),
            None => {}
        }
    }

    /// Maintains the partitions that were written to lately.
    pub(super) fn maintain_partitions(&mut self, now: Now, fx: &mut Effects) {
        let pause = self.local.settings.upkeep.cleaner_backoff;
        let next = fx.with_replica(|fx| self.shared.data_dir.run_due(now, pause, fx));
        next.into_iter().for_each(|at| fx.wake(at));
    }
}
