//! The findings about missing and corrupt objects. Each remedy saves what a disk still has before it gives
//! records up.

use super::{Part, Storage};
use crate::node::effects::{Effects, Level};
use crate::node::health::{Check, Finding, shell_word};
use base::EndOffset;
use cluster::tier::TierId;
use seglog::dir::LogDir;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tier::{Facts, Failure, FailureKind};

const PUT_BACK: &str = "Put the object back from a version or a copy of the store";
const ELECT: &str = "(put it first with kafka-reassign-partitions, then run kafka-leader-election)";

/// `saving` is empty, or the steps before, which end with a comma.
pub(super) fn last_resort(saving: &str, end: EndOffset) -> String {
    format!(
        "Only if it is lost for good, {saving}give up all records before offset {end} with kafka-delete-records. For that, a topic with cleanup.policy=compact needs retention.ms=-1 and retention.bytes=-1, and only then cleanup.policy=compact,delete"
    )
}

impl Part {
    pub(super) fn will_replace(&self, failure: &Failure) -> bool {
        self.facts.as_ref().is_some_and(|facts| self.machine.will_replace(failure, facts))
    }
}

impl Storage {
    /// A store that has lost objects stays reported after their repair.
    pub(super) fn report_reuploads(&self, name: &str, lost: &[Failure], fx: &mut Effects) {
        let (folder, remedy) = (self.folder(), self.find_the_cause());
        let (Some(first), new) = (lost.first(), lost.len() as u64) else { return };
        let count = self.shared.counters.reuploaded_objects.fetch_add(new, Ordering::Relaxed) + new;
        let what = format!(
            "Lost objects of {name} have been uploaded again ({count} so far on this broker). In {folder}, {first}"
        );
        let finding = Finding::warning(what, remedy);
        fx.log(Level::Warn, finding.to_string());
        self.shared.health.note_loss(Check::Tier, "objects".into(), finding);
    }

    /// A store that has corrupted an object stays reported, also if it refuses the flag.
    pub(super) fn remember_corruption(&self, name: &str, failure: &Failure) {
        if failure.kind != FailureKind::Damaged {
            return;
        }
        let what = format!("An earlier read of {name} has failed: in {}, {failure}", self.folder());
        self.shared.health.note_loss(
            Check::Tier,
            "reads".into(),
            Finding::warning(what, self.find_the_cause()),
        );
    }

    pub(super) fn find_the_cause(&self) -> String {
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
        let Some((part, facts)) = part.and_then(|part| Some((part, part.facts.as_ref()?))) else {
            return Finding::fault(format!("Remote records of {name} cannot be read: {cause}"), PUT_BACK);
        };
        // All uploaded records depend on the manifest.
        let offsets = &failure.offsets.clone().unwrap_or(facts.log_start..facts.tier_end);
        let outlook = if facts.local_start < offsets.end || failure.offsets.is_none() {
            self.tiers.watch.outlook()
        } else {
            String::new()
        };
        let may_upload = failure.lost_data().is_some() && !facts.config.tiering.is_copy_disabled;
        if may_upload && part.leads_in.is_none() && facts.has_locally(offsets) && !part.replica.has_flaws() {
            return Finding::fault(
                format!(
                    "This follower keeps what may be the last copy of records of {name}: {cause}{outlook}"
                ),
                format!("Make this broker the partition's leader {ELECT}, so that it uploads them again"),
            );
        }
        let state =
            self.image.topic_by_id(part.replica.topic).and_then(|it| it.partition(part.replica.index));
        let point = part.place.and_then(|place| self.image.tiers.point(place.tier, place.partition));
        let first = offsets.start.max(facts.log_start);
        let is_replicated = state.is_some_and(|state| state.replicas.len() > 1);
        let mut from_replica = String::new();
        if is_replicated && may_upload && point.is_some_and(|point| point.cleaned_to <= first) {
            from_replica = format!(
                ", or make a replica whose ottla_tier_local_start_offset is at most {first} the leader {ELECT}"
            );
        }
        if self.image.brokers().nth(1).is_some() {
            from_replica += ". If another broker reports a copy of these records, follow its finding first";
        }
        // Once the log starts at the local start, the rest of the object is uploaded again.
        let is_partly_local =
            !facts.has_locally(offsets) && facts.has_locally(&(facts.local_start..offsets.end));
        let keeps_rest = may_upload && is_partly_local && !facts.config.cleanup.compact;
        let end = if keeps_rest { facts.local_start } else { offsets.end };
        let same_store =
            if failure.offsets.is_none() { "Check that all brokers have the same store. " } else { "" };
        Finding::fault(
            format!("Remote records of {name} cannot be read: {cause}{outlook}"),
            format!(
                "{same_store}{PUT_BACK}{from_replica}. {}",
                last_resort(&self.saving_step(part, facts, (failure, end)), end)
            ),
        )
    }

    /// A directory of this broker, as a word of a command.
    pub(super) fn path_of(&self, dir: &Arc<LogDir>, name: &str) -> String {
        shell_word(&format!("{}/{name}", self.shared.directories.describe(dir).1)).to_string()
    }

    /// Imports a topic's tier, and a directory. A deleted topic of the same name may have a tier too.
    pub(super) fn import_command(
        &self,
        (tier, topic): (Option<TierId>, &str),
        loss: &Failure,
        directory: Option<&str>,
    ) -> String {
        // The whole folder may be gone with the manifest.
        let tier = tier.filter(|_| loss.offsets.is_some());
        let url = format!("{}/{}", self.folder(), tier.map(tier::tier_folder).unwrap_or_default());
        let replicas = self.image.topic(topic).and_then(|it| Some(it.partitions.first()?.replicas.len()));
        let factor = replicas.map(|count| format!("--replication-factor {count} ")).unwrap_or_default();
        let gaps = if directory.is_none() || loss.offsets.is_none() { "--accept-gaps " } else { "" };
        let sources = [&*shell_word(&url)].into_iter().chain(directory).collect::<Vec<_>>().join(" ");
        format!("ottla storage import {factor}{gaps}{sources} --topic {topic} --as NEW")
    }

    /// The step that saves what a deletion up to an offset would remove besides the lost records.
    fn saving_step(&self, part: &Part, facts: &Facts, (failure, end): (&Failure, EndOffset)) -> String {
        let (tier, name) = ((part.place.map(|place| place.tier), &*part.replica.name), part.name());
        let is_partly_intact = failure.lost_data().is_none_or(|(_, offsets)| {
            offsets.start > facts.log_start || failure.kind == FailureKind::Damaged
        });
        if facts.local_start < end {
            // `mkdir` fails if an earlier copy is in the way.
            format!(
                "save what the store and this broker's disk have as a new topic, with `mkdir saved && cp -r {} saved && {}`. Once that has succeeded, ",
                self.path_of(&part.replica.dir(), &name),
                self.import_command(tier, failure, Some(&format!("saved/{name}")))
            )
        } else if is_partly_intact {
            let command = self.import_command(tier, failure, None);
            format!("save any intact records as a new topic, with `{command}`. Once that has succeeded, ")
        } else {
            String::new()
        }
    }
}
