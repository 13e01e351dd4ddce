//! Takes elected replicas from one donor to the next while they recover their tails
//! (`docs/internals/design/replication.md`).

use super::{Channel, Key, Replication};
use crate::owner::effects::{Effects, Level};
use crate::owner::mail::StorageMail;
use base::{BrokerId, Instant, LeaderEpoch, Span, hit};
use std::collections::BTreeSet;

const CHECK_EVERY: Span = Span::from_millis(250);

/// The partitions that recover their tails.
#[derive(Debug, Default)]
pub(super) struct Recoveries {
    pub(super) running: BTreeSet<Key>,
    /// Those that began after the view with their election, because their tier held them.
    pub(super) late: Vec<Key>,
    /// Donors that have nothing more to send, with the epoch of the fetch.
    pub(super) exhausted: Vec<(Key, (BrokerId, LeaderEpoch))>,
    next_check: Instant,
}

impl Replication {
    pub(super) fn advance_recoveries(&mut self, now: Instant, fx: &mut Effects) {
        self.give_up_on_silent_donors(now, fx);
        let (mut changed, mut finished) = (std::mem::take(&mut self.recoveries.late), Vec::new());
        for (key, donor) in std::mem::take(&mut self.recoveries.exhausted) {
            changed.push(key);
            let Some(replica) = self.view.replicas.get(&key) else { continue };
            let Some(offsets) = replica.leave_donor(donor, now) else { continue };
            if offsets > 0 {
                hit!(tail_recovered);
                let (name, index) = (&replica.name, replica.index);
                fx.log(
                    Level::Info,
                    format!("Replica {name}-{index} has recovered {offsets} offsets from other replicas"),
                );
            }
            finished.push(replica.clone());
        }
        if !finished.is_empty() {
            fx.send(StorageMail::TailsRecovered(finished));
        }
        if !changed.is_empty() {
            let view = self.view.clone();
            self.follow_partitions(&view, &changed);
            self.follow_nodes(&view, fx);
        }
        if !self.recoveries.running.is_empty() {
            fx.wake(self.recoveries.next_check.max(now));
        }
    }

    fn give_up_on_silent_donors(&mut self, now: Instant, fx: &mut Effects) {
        let Recoveries { running, exhausted, next_check, .. } = &mut self.recoveries;
        if running.is_empty() || now < *next_check {
            return;
        }
        *next_check = now + CHECK_EVERY;
        let mut silent = BTreeSet::new();
        running.retain(|key| {
            let Some((replica, donor)) = self.view.replicas.get(key).and_then(|it| Some((it, it.donor()?)))
            else {
                return false;
            };
            if replica.is_donor_overdue(now, self.links.is_up(Channel::Fetches(donor.0))) {
                silent.insert(donor.0);
                exhausted.push((*key, donor));
            }
            true
        });
        for broker in silent {
            let text = format!(
                "Broker {broker} does not send the ends of its logs. Leaders that have crashed continue without them, \
                 so unflushed records that only it has are lost"
            );
            fx.log(Level::Warn, text);
        }
    }
}
