//! Steps the machine of a partition, carries out its actions, and gives it their results.

use super::requests::Purpose;
use super::{Key, Part, Storage, Tiers};
use crate::job::{Addressee, Fate, TierDone, TierJob, TierOutcome, TierWork};
use crate::monitoring::health::{Check, Finding};
use crate::node::view::Node;
use crate::owner::effects::{Effects, Level};
use crate::owner::mail::ReplicationMail;
use base::{EndOffset, Now};
use cluster::Image;
use cluster::config::{ResourceKind, manifest_settings};
use cluster::tier::TierChange;
use replica::{ProduceError, Replica, UploadError};
use std::ops::Range;
use std::sync::Arc;
use tier::{Action, Built, Description, Failure, FailureKind, Outcome, Requester, Settings, StepContext};

impl Tiers {
    /// The partition that a result belongs to, which is then stepped.
    pub(super) fn wake(&mut self, (key, number): Addressee) -> Option<&mut Part> {
        self.parts.get_mut(&key).filter(|part| part.number == number).inspect(|_| _ = self.due.insert(key))
    }
}

fn describe(image: &Image, node: &Node, replica: &Replica) -> Description {
    let partitions = image.topic_by_id(replica.topic).map_or(0, |topic| topic.partitions.len());
    let settings = image.overrides(ResourceKind::Topic, &replica.name).map(|own| {
        image.with_layers(node.config.node_id, &node.fixed, |layers| manifest_settings(layers, own))
    });
    Description {
        topic: replica.name.to_string(),
        partitions: partitions.try_into().unwrap_or(u32::MAX),
        settings: settings.into_iter().flatten().collect(),
    }
}

impl Storage {
    pub(super) fn step_tier(&mut self, key: Key, now: Now, fx: &mut Effects) {
        let (image, tiers) = (&self.image, &mut self.tiers);
        tiers
            .compacting
            .take_if(|other| tiers.parts.get(other).is_none_or(|part| !part.machine.is_compacting()));
        let Some(Part { replica, place, machine, cut, facts: Some(facts), .. }) = tiers.parts.get_mut(&key)
        else {
            return;
        };
        let (commit_interval, upkeep) = (self.node.config.remote.commit_interval, self.local.settings.tiers);
        let bounds = self.shared.clock.bounds(now);
        let actions = machine.step(&StepContext {
            now: self.shared.clock.for_expiry(now),
            latest: self.shared.clock.latest(now),
            settings: Settings {
                sizes: tiers.sizes,
                commit_interval,
                upload_interval: upkeep.upload_interval,
                sweep_interval: tiers.sweep_interval,
                scrub_interval: (upkeep.scrub_rate > 0).then_some(upkeep.scrub_interval),
                reads_back: upkeep.reads_back,
            },
            has_marker: image.tiers.has_marker,
            has_controller: self.shared.health.board.status().report.has_controller,
            point: place.and_then(|place| image.tiers.point(place.tier, place.partition)),
            cut: *cut,
            facts,
            describe: &|| describe(image, &self.node, replica),
            may_upload: tiers.requests.may_upload(now.mono),
            may_compact: tiers.compacting.is_none() && bounds.is_some(),
        });
        tiers.compacting = tiers.compacting.or(machine.is_compacting().then_some(key));
        let is_obsolete = machine.is_obsolete();
        actions.into_iter().for_each(|action| self.carry_out(key, action, now, fx));
        if is_obsolete {
            self.track_tier(key);
        }
    }

    fn carry_out(&mut self, key: Key, action: Action, now: Now, fx: &mut Effects) {
        let tiers = &mut self.tiers;
        let Some(part) = tiers.parts.get(&key) else { return };
        let (addressee, replica, leads_in) = ((key, part.number), part.replica.clone(), part.leads_in);
        let work = match (action, part.place) {
            (Action::Restart(tail), place) => {
                if self.retain_before_restart(&replica, now, fx) {
                    return;
                }
                TierWork::Restart(place, tail)
            }
            (_, None) => return,
            (Action::Request(asker @ Requester::Upload(_), task), Some(place)) => {
                let request = (Purpose::Machine(addressee, asker), place, task);
                return tiers.requests.queue_upload(request, self.local.settings.tiers.copy_rate, now.mono);
            }
            (Action::Request(asker, task), Some(place)) => {
                return tiers.requests.queue_for((addressee, asker), place, task);
            }
            (Action::Propose(action), Some(place)) => {
                return tiers.propose(TierChange {
                    tier: place.tier,
                    partition: leads_in.map(|epoch| (key.1, epoch)),
                    action,
                });
            }
            (Action::Publish(manifest), Some(place)) => return replica.hold_manifest(place, Some(manifest)),
            (Action::Settle(tier_end, outcomes), _) => {
                return self.settle(addressee, &replica, (tier_end, &outcomes), now, fx);
            }
            (Action::Reuploaded(lost), _) => {
                return self.report_reuploads(&format!("{}-{}", replica.name, key.1), &lost, fx);
            }
            (Action::AwaitRoom, _) => return tiers.requests.await_room(key),
            (Action::Build(plan), _) => {
                tiers.requests.uploads += 1;
                TierWork::Build(plan, tiers.sizes, tiers.requests.buffers.clone())
            }
            (Action::Inspect(offset), _) => TierWork::Inspect(offset),
            (Action::Compact(step), _) => TierWork::Compact(step),
            (Action::Drop(to, manifest), Some(place)) => TierWork::Drop(place, to, manifest),
        };
        fx.jobs.push(TierJob::Of(addressee, replica, work, self.shared.clock.for_timestamps(now)).into());
    }

    pub(in crate::storage) fn tier_job_done(&mut self, done: TierDone, now: Now, fx: &mut Effects) {
        let (addressee, replica, outcome) = match done {
            TierDone::Of(addressee, replica, outcome) => (addressee, replica, *outcome),
            TierDone::Measured(addressee, offsets) => return self.retained_measured(addressee, offsets),
            TierDone::Rebuilt(addressee, object) => {
                return self.put_back(addressee, object.map(|it| *it), now.mono);
            }
            TierDone::Surveyed(found, fullest) => {
                self.tiers.is_surveying = false;
                if let Some(fullest) = fullest {
                    self.tiers.disk.note_room(fullest, self.local.settings.tiers.free_percent, now.mono, fx);
                }
                let mut moved = Vec::new();
                for (addressee, facts, hold) in found {
                    let Some(part) = self.tiers.wake(addressee) else { continue };
                    let has_moved =
                        part.facts.as_ref().is_none_or(|old| old.local_start != facts.local_start);
                    moved.extend((has_moved && part.leads_in.is_none()).then(|| part.replica.clone()));
                    let waiting = part.undeleted.filter(|(to, _)| *to > facts.local_start);
                    part.undeleted = (facts.droppable_to > facts.local_start)
                        .then(|| waiting.unwrap_or((facts.droppable_to, now.mono)));
                    (part.facts, part.hold) = (Some(facts), hold);
                }
                // Leaders wait for the log start offsets of their followers.
                if !moved.is_empty() {
                    fx.send(ReplicationMail::Progress(moved));
                }
                return;
            }
        };
        let result = match outcome {
            TierOutcome::Built(built) => return self.built(addressee, &replica, built, now, fx),
            TierOutcome::Compacted(done) => {
                if let Some(part) = self.tiers.wake(addressee) {
                    part.machine.compacted(done, now.mono);
                }
                return;
            }
            TierOutcome::Inspected(found) => {
                if let Some(part) = self.tiers.wake(addressee) {
                    part.machine.inspected(found);
                }
                return;
            }
            TierOutcome::Dropped(result) => {
                if matches!(result, Ok(true)) {
                    self.found_whole(&replica, fx);
                }
                result.map(drop).map_err(|error| format!("local segments cannot be deleted: {error}"))
            }
            TierOutcome::Restarted(result, effects) => {
                fx.add_of_replica(effects);
                self.restarted(&replica, result.is_ok(), now, fx);
                result.map_err(|error| format!("the log cannot start over at the tier end: {error}"))
            }
        };
        if let Some(part) = self.tiers.wake(addressee) {
            part.machine.kept(result.map_err(|text| Failure::new(FailureKind::Local, text)), now.mono);
            part.facts
                .iter_mut()
                .for_each(|facts| (facts.droppable_to, facts.must_restart) = (EndOffset::ZERO, false));
        }
    }

    fn settle(
        &mut self,
        addressee: Addressee,
        replica: &Arc<Replica>,
        (tier_end, outcomes): (EndOffset, &[Outcome]),
        now: Now,
        fx: &mut Effects,
    ) {
        let mut result = replica.settle(tier_end, outcomes, self.shared.clock.for_timestamps(now));
        if let Ok(Some(appended)) = &mut result {
            let (name, index, count) = (&replica.name, replica.index, appended.records);
            fx.log(
                Level::Warn,
                format!("{name}-{index} gets {count} lost transaction markers from its tier"),
            );
            self.shared.appended(replica, appended, now, fx);
        }
        self.shared.end_if_fenced(fx);
        let failure = |error: ProduceError| {
            let cause = error.message.unwrap_or_else(|| error.code.to_string());
            Failure::new(FailureKind::Local, format!("lost transaction markers cannot be written: {cause}"))
        };
        if let Some(part) = self.tiers.wake(addressee) {
            part.machine.settled(result.map(drop).map_err(failure), now.mono);
            part.facts.iter_mut().for_each(|facts| facts.must_settle = false);
        }
    }

    fn restarted(&mut self, replica: &Arc<Replica>, is_usable: bool, now: Now, fx: &mut Effects) {
        if !is_usable {
            return self.reopen(replica, Fate::Reopen, now, fx);
        }
        let (key, (start, end)) = ((replica.topic, replica.index), replica.local_extent());
        if start == end {
            fx.log(
                Level::Info,
                format!(
                    "Replica {}-{} continues at offset {end}, the end of its tier",
                    replica.name, replica.index
                ),
            );
        }
        self.tiers.hurry(key);
    }

    fn built(
        &mut self,
        addressee: Addressee,
        replica: &Arc<Replica>,
        built: Result<Option<(Built, Range<EndOffset>)>, UploadError>,
        now: Now,
        fx: &mut Effects,
    ) {
        self.tiers.requests.uploads -= 1;
        let name = format!("{}-{}", replica.name, replica.index);
        if let Ok(Some((_, gap))) = &built
            && !gap.is_empty()
        {
            let what = format!(
                "{name} has a gap: neither its leader nor its tier has the offsets {} to {}",
                gap.start,
                gap.end.0 - 1
            );
            let finding = Finding::warning(
                what,
                "A repair or retention had removed them here. If they are needed, restore them from a backup",
            );
            fx.log(Level::Warn, finding.to_string());
            self.shared.health.note_loss(Check::Tier, name, finding);
        }
        let result = built.map(|built| built.map(|(built, _)| built)).map_err(|error| match error {
            UploadError::Hole(offsets) => {
                Failure { offsets: Some(offsets), ..Failure::new(FailureKind::Hole, "") }
            }
            UploadError::Damaged(text) => {
                self.damaged(replica, fx);
                Failure::new(FailureKind::Local, text)
            }
            UploadError::Disk(text) => {
                self.scrubber.suspect(replica.clone(), now);
                Failure::new(FailureKind::Local, text)
            }
        });
        if let Some(action) = self.tiers.wake(addressee).and_then(|part| part.machine.built(result, now.mono))
        {
            self.carry_out(addressee.0, action, now, fx);
        }
    }
}
