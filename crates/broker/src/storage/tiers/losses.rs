//! The findings about missing and corrupt objects. Each remedy saves what a disk still has before it gives
//! records up.

use super::findings::and_others;
use super::{Part, Storage};
use crate::monitoring::health::{Check, Finding, shell_word};
use crate::owner::effects::{Effects, Level};
use base::EndOffset;
use seglog::dir::LogDir;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tier::{Facts, Failure, FailureKind, Rebuild};

const PUT_BACK: &str = "Put the object back from a version or a copy of the store";
const ELECT: &str = "(put it first with kafka-reassign-partitions, then run kafka-leader-election)";

pub(super) const LEADER_REBUILDS: &str = "Check that all brokers have the same store. The leader rebuilds manifests and their pages. Only if it reports that it cannot, ";
const ELECT_UNCLEANLY: &str = ". If another replica has the records, stop this broker until that one leads (kafka-leader-election --election-type unclean)";
pub(super) const SAVE_LOCAL: &str = "In NEW, a partition that is still tiering has its current records, and not those of a lost history. NEW lacks the records that only the brokers have: stop the producers, and import copies of the partitions' directories as another topic, with --accept-gaps and without the URL. Those copies have no log start offsets, so deleted records can come back: note the offsets that `ottla topic describe` shows, and delete the records before them there. Only then delete the old topic, and its folder if `doctor` names that";
const COPIES_FIRST: &str = ". If another broker reports a copy of these records, follow its finding first";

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

    /// Counts the orphans that the leaders on this broker leave in the store.
    pub(super) fn of_orphans(&self) -> Option<Finding> {
        let parts =
            Vec::from_iter(self.tiers.parts.values().filter(|it| it.machine.kept_orphans().next().is_some()));
        let sizes = Vec::from_iter(parts.iter().flat_map(|part| part.machine.kept_orphans()));
        Some(Finding::warning(
            format!(
                "The store has {} orphaned objects ({} KiB) of {}{}. A failover can leave them. After an unclean election or a return to a snapshot, they may be the only copy of their records",
                sizes.len(),
                sizes.iter().sum::<u64>().div_ceil(1 << 10),
                parts.first()?.name(),
                and_others(parts.len())
            ),
            format!(
                "`ottla storage gc {}` lists them, and shows how to import or delete them",
                shell_word(&self.folder())
            ),
        ))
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
        // A page that cannot be rebuilt is given up like a data object.
        let has_lost_records =
            failure.lost_data().is_some() || matches!(part.machine.rebuild(), Some(Rebuild::Blocked { .. }));
        let Some(offsets) = failure.offsets.as_ref().filter(|_| has_lost_records) else {
            return self.of_lost_manifest(part, facts, failure);
        };
        let outlook = if facts.local_start < offsets.end { self.tiers.disk.outlook() } else { String::new() };
        let may_upload = failure.lost_data().is_some() && !facts.config.tiering.is_copy_disabled;
        if may_upload && part.leads_in.is_none() && facts.has_locally(offsets) && !part.replica.has_flaws() {
            return Finding::fault(
                format!(
                    "This follower keeps what may be the last copy of records of {name}: {cause}{outlook}"
                ),
                format!("Make this broker the partition's leader {ELECT}, so that it uploads them again"),
            );
        }
        let from_replica = self.other_copies(part, may_upload.then_some(offsets.start.max(facts.log_start)));
        // Once the log starts at the local start, the rest of the object is uploaded again.
        let is_partly_local =
            !facts.has_locally(offsets) && facts.has_locally(&(facts.local_start..offsets.end));
        let keeps_rest = may_upload && is_partly_local && !facts.config.cleanup.compact;
        let end = if keeps_rest { facts.local_start } else { offsets.end };

        Finding::fault(
            format!("Remote records of {name} cannot be read: {cause}{outlook}"),
            format!(
                "{PUT_BACK}{from_replica}. {}",
                last_resort(&self.saving_step(part, facts, (failure, end)), end)
            ),
        )
    }

    /// The steps that use the records of other brokers. Another leader could upload them if it has those from `first` on.
    fn other_copies(&self, part: &Part, first: Option<EndOffset>) -> String {
        let state =
            self.image.topic_by_id(part.replica.topic).and_then(|it| it.partition(part.replica.index));
        let point = part.place.and_then(|place| self.image.tiers.point(place.tier, place.partition));
        let is_replicated = state.is_some_and(|state| state.replicas.len() > 1);
        let first =
            first.filter(|first| is_replicated && point.is_some_and(|point| point.cleaned_to <= *first));
        let election = first.map(|first| {
            format!(", or make a replica whose ottla_tier_local_start_offset is at most {first} the leader {ELECT}")
        });
        election.unwrap_or_default() + self.image.brokers().nth(1).map_or("", |_| COPIES_FIRST)
    }

    /// Only the leader knows whether records are lost with a manifest or a page.
    fn of_lost_manifest(&self, part: &Part, facts: &Facts, failure: &Failure) -> Finding {
        let saving = self.saving_step(part, facts, (failure, facts.tier_end));
        let (progress, remedy) = match part.machine.rebuild() {
            None if facts.local_start >= facts.tier_end || facts.must_restart => {
                (String::new(), format!("{LEADER_REBUILDS}follow its finding"))
            }
            None => (String::new(), format!("{LEADER_REBUILDS}{saving}follow its finding")),
            Some(Rebuild::Running(at)) => (
                format!(
                    ". It is being rebuilt, now at offset {} of {}",
                    at.max(facts.log_start),
                    facts.tier_end
                ),
                format!(
                    "Resolve any other finding about the store and wait, or put it back. {}",
                    self.find_the_cause()
                ),
            ),
            Some(Rebuild::Blocked { missing, start }) => {
                let cause = missing.as_ref().map_or_else(
                    || "the compacted objects do not have the committed size".to_owned(),
                    |it| {
                        format!(
                            "no intact, committed object has the offsets {} to {}",
                            it.start,
                            it.end.0 - 1
                        )
                    },
                );
                let is_disabled = facts.config.tiering.is_copy_disabled && facts.remote_end < start;
                let enable = if is_disabled {
                    "Set remote.log.copy.disable=false, and run `ottla doctor` again. "
                } else {
                    ""
                };
                let (copies, last) = match part.hold {
                    // No follower can join the ISR, and DeleteRecords fails.
                    Some(_) => (
                        ELECT_UNCLEANLY.to_owned(),
                        format!("Only if it is lost for good, {}", self.replacing_topic(part)),
                    ),
                    None => {
                        (self.other_copies(part, missing.map(|it| it.start)), last_resort(&saving, start))
                    }
                };
                (
                    format!(". It cannot be rebuilt, because {cause}"),
                    format!(
                        "{enable}Put what is lost back from a version or a copy of the store{copies}. {last}"
                    ),
                )
            }
            Some(Rebuild::Refused) => (
                ". It is not rebuilt, because the store may have commits that the metadata have lost"
                    .to_owned(),
                format!(
                    "First {}. Putting the manifest back before the import can make the leader delete the later objects",
                    self.replacing_topic(part)
                ),
            ),
        };
        let (name, folder, outlook) = (part.name(), self.folder(), self.tiers.disk.outlook());
        Finding::fault(
            format!("Remote records of {name} cannot be read: in {folder}, {failure}{outlook}{progress}"),
            remedy,
        )
    }

    /// The last resort for a partition whose records cannot be deleted.
    fn replacing_topic(&self, part: &Part) -> String {
        let tier = part.place.map(|place| place.tier);
        format!("run `{}`. {SAVE_LOCAL}", self.import_topic((tier, &part.replica.name), &["--accept-gaps"]))
    }

    /// A directory of this broker, as a word of a command.
    pub(super) fn path_of(&self, dir: &Arc<LogDir>, name: &str) -> String {
        shell_word(&self.partition_path(dir, name)).to_string()
    }

    /// The step that saves what a deletion up to an offset would remove besides the lost records.
    fn saving_step(&self, part: &Part, facts: &Facts, (failure, end): (&Failure, EndOffset)) -> String {
        let (tier, name) = ((part.place.map(|place| place.tier), &*part.replica.name), part.name());
        // The store may have the objects that compaction has replaced.
        let is_partly_intact = facts.config.cleanup.compact
            || failure.lost_data().is_none_or(|(_, offsets)| {
                offsets.start > facts.log_start || failure.kind == FailureKind::Damaged
            });
        // Without a manifest, only the leader epochs of a replica verify the objects.
        if facts.local_start < end || failure.offsets.is_none() {
            // `mkdir` fails if an earlier copy is in the way.
            format!(
                "save what the store and this broker's disk have under an unused topic name, with `mkdir -p saved && mkdir saved/{name} && cp -r {} saved && {}`. If the import asks for an option, repeat only the import. Once that has succeeded, ",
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
