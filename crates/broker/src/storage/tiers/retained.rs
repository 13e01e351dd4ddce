//! Removes the files of former replicas once their objects have been read back (T27).
//!
//! A replica leaves such files when it is reassigned, copied again, or starts over at the tier end. They are
//! renamed first, so no reassignment, ISR or election waits for the download.

use super::findings::{NAMED_MAX, REPORTED_AFTER};
use super::losses::{LEADER_REBUILDS, last_resort};
use super::requests::Purpose;
use super::{Key, Storage};
use crate::job::{Addressee, Fate, TierJob};
use crate::monitoring::health::{Check, Finding};
use crate::owner::effects::{Effects, Level};
use base::{EndOffset, Instant, LeaderEpoch, Now, PartitionIndex, TopicId, planted};
use cluster::Image;
use cluster::tier::{ObjectName, Phase, TierId, TierPoint};
use replica::Replica;
use seglog::dir::{RemoveDirJob, parse_retained};
use std::ops::Range;
use std::sync::Arc;
use tier::{Answer, Failure, Object, Requester, RetainedLog, TierPartition};

const KEEP_DISKS: &str = "Keep this broker's disks until this warning has ended";
const RENAMING: &str = "renaming";
const SEARCHING: &str = "searching";

#[derive(Debug)]
pub(super) struct Retained {
    files: RemoveDirJob,
    tier: Option<TierId>,
    topic: String,
    /// `None` until its offsets are known.
    machine: Option<RetainedLog>,
    /// Since when its check has failed on a lost object.
    blocked_since: Option<Instant>,
    is_logged: bool,
}

impl Retained {
    /// The corrupt object that it cannot put back.
    pub(super) fn suspect(&self, partition: PartitionIndex) -> Option<(TierPartition, ObjectName)> {
        Some((
            TierPartition { tier: self.tier?, partition },
            self.machine.as_ref()?.lasting_loss()?.corrupt_data()?,
        ))
    }

    fn failure(&self) -> Option<&Failure> {
        self.machine.as_ref()?.failure()
    }
}

/// The tier of a topic, also while the topic can be restored, and after that under its new id.
fn tier_of(image: &Image, topic: TopicId) -> Option<TierId> {
    let restored = || image.topics().find(|it| it.restored_from == Some(topic)).map(|it| it.id);
    let topic = if image.topic_by_id(topic).is_some() { topic } else { restored().unwrap_or(topic) };
    image
        .tiers
        .active(topic)
        .or(image.tiers.of(topic).find(|tier| tier.phase != Phase::Purged))
        .map(|tier| tier.id)
}

/// `None` if the tier has no records of the partition, or its purge has begun.
fn uploads_of(
    image: &Image,
    tier: Option<TierId>,
    partition: PartitionIndex,
) -> Option<(TierPartition, &TierPoint)> {
    let tier =
        image.tiers.get(tier?).filter(|tier| !matches!(tier.phase, Phase::Purging | Phase::Purged))?.id;
    let point = image.tiers.point(tier, partition).filter(|it| it.has_records() || it.is_unverified)?;
    Some((TierPartition { tier, partition }, point))
}

impl Storage {
    /// Whether the files of a partition have to be retained.
    pub(in crate::storage) fn has_uploads(&self, key: Key) -> bool {
        let tier = self.image.tiers.active(key.0).map(|tier| tier.id);
        uploads_of(&self.image, tier, key.1).is_some() && !planted!(T27)
    }

    /// Opens a replica anew with an empty log, if starting over in place would delete records.
    pub(super) fn retain_before_restart(
        &mut self,
        replica: &Arc<Replica>,
        now: Now,
        fx: &mut Effects,
    ) -> bool {
        let retains = self.has_uploads((replica.topic, replica.index)) && replica.restart_discards_records();
        if retains {
            self.reopen(replica, Fate::StartOver, now, fx);
        }
        retains
    }

    /// The same for a follower whose leader cannot compare their logs.
    pub(in crate::storage) fn retain_follower(
        &mut self,
        replica: &Arc<Replica>,
        epoch: LeaderEpoch,
        now: Now,
        fx: &mut Effects,
    ) {
        if replica.followed().is_some_and(|(_, current)| current == epoch) {
            self.reopen(replica, Fate::StartOver, now, fx);
        }
    }

    pub(in crate::storage) fn remove_or_retain(
        &mut self,
        directories: Vec<(Key, RemoveDirJob)>,
        fx: &mut Effects,
    ) {
        for (key, files) in directories {
            if self.has_uploads(key) {
                self.shared.directories.retained().push((key, files));
            } else {
                self.remove_files([files], fx);
            }
        }
    }

    /// A drain must not end while a slow disk is still renaming a directory.
    pub(in crate::storage) fn begin_retaining(&mut self) {
        self.tiers.retaining += 1;
        let finding = Finding::warning("The files of former replicas are being set aside", KEEP_DISKS);
        self.shared.health.set_part(Check::Retained, RENAMING, [finding]);
    }

    /// Nor before a broker that has started knows which replicas were reassigned while it was down.
    pub(in crate::storage) fn report_leftover_search(&self) {
        let is_pending = !self.local.has_swept && self.image.tiers.has_marker;
        let finding = Finding::warning("The disks are being searched for former replicas", KEEP_DISKS);
        self.shared.health.set_part(Check::Retained, SEARCHING, is_pending.then_some(finding));
    }

    pub(in crate::storage) fn end_retaining(&mut self, now: Instant, fx: &mut Effects) {
        if self.local.has_roles {
            self.adopt_retained(now, fx);
        }
        self.tiers.retaining -= 1;
        if self.tiers.retaining == 0 {
            self.shared.health.set_part(Check::Retained, RENAMING, []);
        }
    }

    pub(in crate::storage) fn adopt_retained(&mut self, now: Instant, fx: &mut Effects) {
        let new = std::mem::take(&mut *self.shared.directories.retained());
        if new.is_empty() {
            return;
        }
        for (key, files) in new {
            self.tiers.last_number += 1;
            let addressee = (key, self.tiers.last_number);
            fx.jobs.push(TierJob::Measure(addressee, files.dir().removal(files.path().into())).into());
            let tier = tier_of(&self.image, key.0);
            // The name of the directory may be cut short, but outlasts a deletion of the topic.
            let known = self.image.topic_by_id(key.0).map(|topic| topic.name.to_string());
            let topic =
                known.or_else(|| Some(parse_retained(files.path())?.topic().to_owned())).unwrap_or_default();
            self.tiers.retained.insert(
                addressee,
                Retained { files, tier, topic, machine: None, blocked_since: None, is_logged: false },
            );
        }
        self.report_retained(now, fx);
    }

    pub(super) fn retained_measured(&mut self, addressee: Addressee, offsets: Range<EndOffset>) {
        if let Some(retained) = self.tiers.retained.get_mut(&addressee) {
            retained.machine = Some(RetainedLog::new(offsets));
        }
    }

    pub(super) fn step_retained(&mut self, addressee: Addressee, now: Instant, fx: &mut Effects) {
        let (image, tiers) = (&self.image, &mut self.tiers);
        let Some(Retained { machine: Some(machine), tier, topic, files, .. }) =
            tiers.retained.get_mut(&addressee)
        else {
            return;
        };
        if let Some((place, point)) = uploads_of(image, *tier, addressee.0.1) {
            if tiers.requests.may_repair()
                && let Some(entry) = machine.begin_repair(now)
            {
                if image
                    .topic_config(topic, self.node.config.node_id, &self.node.fixed)
                    .tiering
                    .is_copy_disabled
                {
                    machine.rebuilt(None, now);
                } else {
                    tiers.requests.uploads += 1;
                    let files = files.dir().removal(files.path().into());
                    fx.jobs.push(TierJob::Rebuild(addressee, files, entry, tiers.sizes).into());
                }
            }
            if let Some(task) = machine.step(point, self.local.settings.tiers.reads_back, now) {
                tiers.requests.queue_for((addressee, Requester::LocalRetention), place, task);
            }
            if !machine.is_redundant() {
                return;
            }
        }
        let files = tiers.retained.remove(&addressee).map(|retained| retained.files);
        self.remove_files(files, fx);
        if self.tiers.retained.is_empty() {
            self.report_retained(now, fx);
        }
    }

    pub(super) fn put_back(&mut self, addressee: Addressee, object: Option<Object>, now: Instant) {
        let tiers = &mut self.tiers;
        tiers.requests.uploads -= 1;
        if let Some(Retained { machine: Some(machine), tier: Some(tier), .. }) =
            tiers.retained.get_mut(&addressee)
            && let Some((name, task)) = machine.rebuilt(object, now)
        {
            let place = TierPartition { tier: *tier, partition: addressee.0.1 };
            let request = (Purpose::Machine(addressee, Requester::Upload(name)), place, task);
            tiers.requests.queue_upload(request, self.local.settings.tiers.copy_rate, now);
        }
    }

    pub(super) fn retained_answered(
        &mut self,
        addressee: Addressee,
        result: Result<Answer, Failure>,
        now: Instant,
        fx: &mut Effects,
    ) {
        if let Some(Retained { machine: Some(machine), topic, .. }) = self.tiers.retained.get_mut(&addressee)
            && let Some(repaired) = machine.answered(result, now)
        {
            let name = format!("{topic}-{}", addressee.0.1);
            self.report_reuploads(&name, &[repaired], fx);
        }
        self.step_retained(addressee, now, fx);
    }

    pub(super) fn report_retained(&mut self, now: Instant, fx: &mut Effects) {
        let (mut all, mut findings) = (std::mem::take(&mut self.tiers.retained), Vec::new());
        for ((key, _), retained) in &mut all {
            let loss = retained.machine.as_ref().and_then(RetainedLog::lasting_loss).cloned();
            retained.blocked_since = loss.as_ref().map(|_| retained.blocked_since.unwrap_or(now));
            let is_lasting = retained.blocked_since.is_some_and(|since| now.since(since) >= REPORTED_AFTER);
            let Some(loss) = loss.filter(|_| is_lasting && findings.len() < NAMED_MAX) else { continue };
            self.remember_corruption(&format!("{}-{}", retained.topic, key.1), &loss);
            let finding = self.of_last_copy(*key, retained, &loss);
            if !std::mem::replace(&mut retained.is_logged, true) {
                fx.log(Level::Error, finding.to_string());
            }
            findings.push(finding);
        }
        if all.len() > findings.len() {
            let failure = all.values().filter_map(Retained::failure).find(|failure| !failure.is_loss());
            let cause = failure.map(|failure| format!(", which fails: {failure}")).unwrap_or_default();
            let what = format!(
                "The files of {} former replicas are kept until their objects are read back{cause}",
                all.len() - findings.len()
            );
            findings.push(Finding::warning(what, KEEP_DISKS));
        }
        self.tiers.retained = all;
        self.shared.health.set(Check::Retained, findings);
    }

    fn of_last_copy(
        &self,
        key: Key,
        Retained { files, tier, topic, .. }: &Retained,
        loss: &Failure,
    ) -> Finding {
        let saving = format!(
            "save what the store and these files have as a new topic, with `{}` on this broker's machine. Add the directories of other such findings. Once that has succeeded, ",
            self.import_command((*tier, topic), loss, Some(&self.path_of(files.dir(), files.path())))
        );

        Finding::fault(
            format!(
                "A former replica of {topic}-{} is kept, because it may have the last copy of records, and cannot restore their object: in {}, {loss}",
                key.1,
                self.folder()
            ),
            match loss.lost_data() {
                Some((_, offsets)) => format!(
                    "Put the object back. If the leader has these offsets on its disk, it uploads them again after its next sweep. {}",
                    last_resort(&saving, offsets.end)
                ),
                None => format!("{LEADER_REBUILDS}{saving}follow its finding"),
            },
        )
    }
}
