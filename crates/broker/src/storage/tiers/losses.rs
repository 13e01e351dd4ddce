//! The findings about missing and corrupt objects. Each remedy saves what a disk still has before it gives
//! records up.

use super::{Key, Part, Storage};
use crate::node::effects::{Effects, Level};
use crate::node::health::{Check, Finding, shell_word};
use base::EndOffset;
use std::sync::atomic::Ordering;
use tier::{Facts, Failure};

const PUT_BACK: &str = "Put the object back from a version or a copy of the store";
const WITH_DELETE_RECORDS: &str = "with kafka-delete-records, for which cleanup.policy has to include delete";
const ELECT: &str = "(put it first with kafka-reassign-partitions, then run kafka-leader-election)";

impl Part {
    pub(super) fn will_replace(&self, failure: &Failure) -> bool {
        self.facts.as_ref().is_some_and(|facts| self.machine.will_replace(failure, facts))
    }
}

impl Storage {
    /// A store that has lost objects stays reported after their repair.
    pub(super) fn report_reuploads(&mut self, key: Key, lost: &[Failure], fx: &mut Effects) {
        let (folder, remedy) = (self.folder(), self.find_the_cause());
        let Some((part, first)) = self.tiers.parts.get_mut(&key).zip(lost.first()) else { return };
        part.reuploaded += lost.len();
        self.shared.counters.reuploaded_objects.fetch_add(lost.len() as u64, Ordering::Relaxed);
        let (name, count) = (part.name(), part.reuploaded);
        let what =
            format!("Lost objects of {name} have been uploaded again ({count} so far). In {folder}, {first}");
        let finding = Finding::warning(what, remedy);
        fx.log(Level::Warn, finding.to_string());
        self.shared.health.note_loss(Check::Tier, "objects".into(), finding);
    }

    fn find_the_cause(&self) -> String {
        format!(
            "Check the store, its lifecycle rules, and who else writes to it. `ottla storage verify {}` checks all objects",
            shell_word(&self.folder())
        )
    }

    pub(super) fn of_loss(&self, failure: &Failure, name: &str) -> Finding {
        let cause = format!("in {}, {failure}", self.folder());
        let part = self.tiers.parts.values().find(|part| part.name() == name);
        if part.is_some_and(|part| part.will_replace(failure)) {
            let what = format!("A lost object of {name} is being uploaded again: {cause}");
            return Finding::warning(what, self.find_the_cause());
        }
        let unreadable = format!("Remote records of {name} cannot be read: {cause}");
        let facts = part.and_then(|part| part.facts.as_ref());
        let (Some(offsets), Some(part), Some(facts)) = (&failure.offsets, part, facts) else {
            let remedy = format!(
                "Check that all brokers have the same store. {PUT_BACK}. Only if it is lost for good, give up the records before the tier end {WITH_DELETE_RECORDS}"
            );
            return Finding::fault(unreadable, remedy);
        };
        let may_upload = failure.lost_data().is_some() && !facts.config.tiering.is_copy_disabled;
        if may_upload && part.leads_in.is_none() && facts.has_locally(offsets) && !part.replica.has_flaws() {
            return Finding::fault(
                format!(
                    "This follower keeps what may be the last copy of records of {name}: {cause}{}",
                    self.tiers.watch.outlook()
                ),
                format!("Make this broker the partition's leader {ELECT}, so that it uploads them again"),
            );
        }
        let state =
            self.image.topic_by_id(part.replica.topic).and_then(|it| it.partition(part.replica.index));
        let from_replica = match may_upload && state.is_some_and(|state| state.replicas.len() > 1) {
            true => format!(
                ", or make a replica whose ottla_tier_local_start_offset is at most {} the leader {ELECT}",
                offsets.start.max(facts.log_start)
            ),
            false => String::new(),
        };
        // Once the log starts at the local start, the rest of the object is uploaded again.
        let is_partly_local =
            !facts.has_locally(offsets) && facts.has_locally(&(facts.local_start..offsets.end));
        let keeps_rest = may_upload && is_partly_local && !facts.config.cleanup.compact;
        let end = if keeps_rest { facts.local_start } else { offsets.end };
        let remedy = format!(
            "{PUT_BACK}{from_replica}. Only if it is lost for good, {}give up all records before offset {end} {WITH_DELETE_RECORDS}",
            saving_step(name, facts, end)
        );
        Finding::fault(unreadable, remedy)
    }
}

/// The step that saves what a deletion up to an offset would remove from this broker's disk.
fn saving_step(name: &str, facts: &Facts, end: EndOffset) -> String {
    let start = facts.local_start;
    if start >= end {
        return String::new();
    }
    let how = match facts.remote_end > start {
        true => format!(
            "on the disk, but not served (stop this broker, and copy its directory {name} for `ottla storage import --accept-gaps`)"
        ),
        false => format!("readable from the disk (`ottla consume -o {start} --read-committed`)"),
    };
    format!("first save the records from offset {start} on, which are still {how}. Then ")
}
