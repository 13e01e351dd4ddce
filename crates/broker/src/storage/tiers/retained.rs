//! Removes the files of former replicas once their objects have been read back (T27).
//!
//! A replica leaves such files when it is reassigned, copied again, or starts over at the tier end. They are
//! renamed first, so no reassignment, ISR or election waits for the download.

use super::findings::{NAMED_MAX, REPORTED_AFTER};
use super::losses::{import_command, last_resort};
use super::{Key, Storage};
use crate::node::effects::{Effects, Level};
use crate::node::health::{Check, Finding, shell_word};
use crate::node::job::{Addressee, Fate, TierJob};
use base::{EndOffset, Instant, LeaderEpoch, Now, planted};
use cluster::Image;
use cluster::tier::TierPoint;
use replica::Replica;
use seglog::dir::RemoveDirJob;
use std::ops::Range;
use std::sync::Arc;
use tier::{Asker, Failure, Place, RetainedLog};

#[derive(Debug)]
pub(super) struct Retained {
    files: RemoveDirJob,
    /// `None` until its offsets are known.
    pub(super) machine: Option<RetainedLog>,
    /// Since when its check has failed on a lost object.
    blocked_since: Option<Instant>,
    is_logged: bool,
}

impl Retained {
    fn failure(&self) -> Option<&Failure> {
        self.machine.as_ref()?.failure()
    }
}

fn uploads_of(image: &Image, (topic, partition): Key) -> Option<(Place, &TierPoint)> {
    let tier = image.tiers.active(topic)?.id;
    let point = image.tiers.point(tier, partition).filter(|it| it.has_records() || it.is_unverified)?;
    Some((Place { tier, partition }, point))
}

impl Storage {
    /// Whether the files of a partition have to be retained.
    pub(in crate::storage) fn has_uploads(&self, key: Key) -> bool {
        uploads_of(&self.image, key).is_some() && !planted!(T27)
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

    pub(in crate::storage) fn adopt_retained(&mut self, now: Instant, fx: &mut Effects) {
        let new = std::mem::take(&mut *self.shared.directories.retained());
        if new.is_empty() {
            return;
        }
        for (key, files) in new {
            self.tiers.last_number += 1;
            let addressee = (key, self.tiers.last_number);
            fx.jobs.push(TierJob::Measure(addressee, files.dir().removal(files.path().into())).into());
            self.tiers
                .retained
                .insert(addressee, Retained { files, machine: None, blocked_since: None, is_logged: false });
        }
        self.report_retained(now, fx);
    }

    pub(super) fn retained_measured(&mut self, addressee: Addressee, offsets: Range<EndOffset>) {
        if let Some(retained) = self.tiers.retained.get_mut(&addressee) {
            retained.machine = Some(RetainedLog::new(offsets));
        }
    }

    pub(super) fn step_retained(&mut self, addressee: Addressee, now: Instant, fx: &mut Effects) {
        let tiers = &mut self.tiers;
        let Some(machine) = tiers.retained.get_mut(&addressee).and_then(|it| it.machine.as_mut()) else {
            return;
        };
        if let Some((place, point)) = uploads_of(&self.image, addressee.0) {
            if let Some(task) = machine.step(point, self.local.settings.tiers.reads_back, now) {
                tiers.requests.queue_for((addressee, Asker::Keeper), place, task);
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

    pub(super) fn report_retained(&mut self, now: Instant, fx: &mut Effects) {
        let (mut all, mut findings) = (std::mem::take(&mut self.tiers.retained), Vec::new());
        for ((key, _), retained) in &mut all {
            let loss = retained.failure().filter(|failure| failure.is_loss()).cloned();
            retained.blocked_since = loss.as_ref().map(|_| retained.blocked_since.unwrap_or(now));
            let is_lasting = retained.blocked_since.is_some_and(|since| now.since(since) >= REPORTED_AFTER);
            let Some(loss) = loss.filter(|_| is_lasting && findings.len() < NAMED_MAX) else { continue };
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
            findings.push(Finding::warning(what, "Keep this broker's disks until that has finished"));
        }
        self.tiers.retained = all;
        self.shared.health.set(Check::Retained, findings);
    }

    fn of_last_copy(&self, key: Key, Retained { files, .. }: &Retained, loss: &Failure) -> Finding {
        let path = format!("{}/{}", self.shared.directories.describe(files.dir()).1, files.path());
        let topic = self.image.topic_by_id(key.0).map_or("", |topic| &topic.name);
        let tier_end = uploads_of(&self.image, key).map(|(_, point)| point.end).unwrap_or_default();
        let name = format!("{topic}-{}", key.1);
        let saving = format!(
            "first save the records as a new topic: `cp -r {} {name} && {}`. Then ",
            shell_word(&path),
            import_command(topic, &name)
        );
        Finding::fault(
            format!(
                "A former replica of {name} is kept as what may be the last copy of records: in {}, {loss}",
                self.folder()
            ),
            format!(
                "If the leader's local start is not beyond them, it uploads them again before it deletes them. Otherwise put the object back. {}",
                last_resort(&saving, loss.offsets.as_ref().map_or(tier_end, |it| it.end))
            ),
        )
    }
}
