//! Applies committed entries of the metadata log to the image, and hands it to the storage owner.

use super::{FULL_RETRY, Metadata};
use crate::job::Job;
use crate::owner::effects::{Effects, Level};
use crate::owner::mail::Change;
use base::{BrokerId, Now, hit, planted};
use bytes::Bytes;
use cluster::controller::OTTLA_VERSION;
use cluster::record_codec::decode_entry;
use cluster::{Delta, Record};
use quorum::{Committed, Persist, ProposalId, Role, SnapshotPoint};

impl Metadata {
    /// Carries out the outputs of the Raft member until it waits for the disk.
    pub(super) fn drive(&mut self, now: Now, fx: &mut Effects) {
        loop {
            let output = self.quorum.output();
            let idle = output.persist.is_none() && output.committed.is_empty() && output.role.is_none();
            self.peers.send(output.send, fx);
            if let Some(persist) = output.persist {
                fx.jobs.push(Job::PersistRaft { store: self.store.clone(), persist });
            }
            if let Some(role) = output.role {
                self.role_changed(now, role, fx);
            }
            if let Some(offer) = output.fetch {
                self.begin_fetch(now, offer, fx);
            }
            self.snapshot_wanted |= output.snapshot_wanted;
            if !output.committed.is_empty() {
                self.apply(now, output.committed, fx);
            }
            self.snapshot_if_due(fx);
            if idle || fx.fatal.is_some() {
                return;
            }
        }
    }

    fn role_changed(&mut self, now: Now, role: Role, fx: &mut Effects) {
        // What was decided but not committed is void unless this node leads on.
        for (requester, payload) in self.controller.step_down() {
            self.resubmit(now, requester, payload, fx);
        }
        self.shared.counters.set_controller(role == Role::Leader);
        if role != Role::Leader {
            self.refuse_admissions(fx);
        } else if planted!(A14) {
            self.become_controller(now, fx);
        }
        self.update_links(fx);
    }

    pub(super) fn persisted(
        &mut self,
        now: Now,
        number: u64,
        outcome: Result<(), super::StoreError>,
        again: Option<Box<Persist>>,
        fx: &mut Effects,
    ) {
        match (outcome, again) {
            (Ok(()), _) => {
                let messages = self.quorum.persisted(number);
                self.peers.send(messages, fx);
                self.full = None;
            }
            (Err(error), Some(persist)) => {
                hit!(metadata_waits_for_space);
                if self.full.is_none() {
                    fx.log(
                        Level::Error,
                        format!("Changes of the metadata wait and are tried again: {error}"),
                    );
                }
                self.full = Some((now.mono + FULL_RETRY, *persist));
            }
            (Err(error), None) => {
                // A fenced metadata directory ends the process: the log's tail is in doubt (B1).
                fx.fatal = Some(format!("the metadata log cannot be written: {error}"));
            }
        }
    }

    fn apply(&mut self, now: Now, entries: Vec<Committed>, fx: &mut Effects) {
        let mut delta = Delta::default();
        let mut replies = Vec::new();
        let mut membership_changed = false;
        let level = self.committed.feature_level(OTTLA_VERSION);
        for entry in entries {
            let (index, term, data) = match entry {
                Committed::Data { index, term, data } => (index, term, data),
                Committed::Membership { index, term, .. } => {
                    membership_changed = true;
                    (index, term, Bytes::new())
                }
                Committed::Snapshot(point) => {
                    membership_changed = true;
                    self.jump(&point, &mut delta, fx);
                    continue;
                }
            };
            // The bug brings its failure along: nothing else makes one.
            let fails = planted!(E1) && index.is_multiple_of(16);
            if let Err(reason) = self.apply_one(if fails { Bytes::new() } else { data }, &mut delta) {
                // A node that cannot apply committed metadata must not go on (E1).
                fx.fatal = Some(format!("metadata entry {index} cannot be applied: {reason}"));
                return;
            }
            (self.committed.index, self.committed.term) = (index, term);
            while let Some(front) = self.controller.pending.front()
                && front.id.index <= index
            {
                let Some(done) = self.controller.pending.pop_front() else { break };
                assert_eq!(
                    done.id,
                    ProposalId { index, term },
                    "another entry committed at a proposal's index"
                );
                replies.extend(done.replies);
            }
        }
        if let Some(why) = cluster::controller::unsupported_level(&self.committed) {
            fx.fatal = Some(why);
            return;
        }
        self.peers.nodes.add_registered(&self.committed, &delta.brokers);
        if self.quorum.is_established() && !self.controller.is_active() {
            self.become_controller(now, fx);
        }
        self.warn_of_changed_settings(&delta, fx);
        self.note_departures(&delta.brokers, now, fx);
        self.hand_over(Change::Metadata(delta.clone()), fx);
        if membership_changed {
            self.settle_admissions(fx);
            self.warn_if_grown(fx);
        }
        if !delta.brokers.is_empty() || level != self.committed.feature_level(OTTLA_VERSION) {
            self.update_probes(fx);
            self.warn_of_replication(fx);
        }
        if membership_changed || !delta.brokers.is_empty() {
            self.update_links(fx);
            self.brokers_changed(&delta.brokers, now, fx);
        }
        if delta
            .configs
            .iter()
            .any(|it| it.kind == cluster::config::ResourceKind::Broker && it.name.is_empty())
        {
            self.broker_settings_changed(now, fx);
        }
        self.deliver_replies(now, replies, fx);
    }

    /// A snapshot has taken the place of everything up to it.
    fn jump(&mut self, point: &SnapshotPoint, delta: &mut Delta, fx: &mut Effects) {
        let Some(image) = self.store.take_installed() else {
            fx.fatal = Some(format!("the metadata snapshot up to {} is missing", point.index));
            return;
        };
        fx.log(Level::Info, format!("Took over a snapshot of the metadata up to {}", point.index));
        delta.extend(self.committed.difference(&image));
        self.committed = image;
        self.open = None;
    }

    fn apply_one(&mut self, data: Bytes, delta: &mut Delta) -> Result<(), String> {
        if data.is_empty() {
            return Ok(());
        }
        let mut records = decode_entry(data).map_err(|error| error.to_string())?;
        if planted!(B14) {
            records.truncate(records.len().div_ceil(2));
        }
        for record in records {
            self.replay_one(record, delta);
        }
        Ok(())
    }

    /// A decision that spans entries is applied as a whole when its end is there, and never if it has none.
    fn replay_one(&mut self, record: Record, delta: &mut Delta) {
        match (record, &mut self.open) {
            (Record::Begin, open) => *open = Some(Vec::new()),
            (Record::Abort, open) => *open = None,
            (Record::End, open) => {
                hit!(decision_spans_entries);
                for record in open.take().unwrap_or_default() {
                    self.committed.replay(&record, delta);
                }
            }
            (record, Some(open)) => open.push(record),
            (record, None) => self.committed.replay(&record, delta),
        }
    }

    pub(super) fn note_departures(&mut self, brokers: &[BrokerId], now: Now, fx: &mut Effects) {
        for broker in brokers {
            let serves = self.committed.serves(*broker);
            if self.view.image.serves(*broker) != serves {
                self.departures.serves(*broker, serves, now.mono);
                self.log_whether_serves(*broker, serves, fx);
            }
        }
    }

    /// Only while this node serves: earlier records are replayed from the log.
    fn log_whether_serves(&self, broker: BrokerId, serves: bool, fx: &mut Effects) {
        if !self.lifecycle.is_serving() {
            return;
        }
        let (level, what) = match serves {
            true => (Level::Info, "serves again"),
            false if broker == self.node.config.node_id => (Level::Warn, "(this one) is fenced"),
            false => (Level::Info, "is fenced"),
        };
        fx.log(level, format!("Broker {broker} {what}"));
    }
}
