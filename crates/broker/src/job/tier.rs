//! The jobs of tiered partitions. They wait for the local disk, and never for the store.

use crate::directories::{Directories, Key};
use base::{EndOffset, Now};
use cluster::load::Room;
use replica::{Hold, Pressure, Replica, UploadError};
use seglog::OpenLogError;
use seglog::dir::RemoveDirJob;
use seglog::disk::DiskError;
use std::ops::Range;
use std::sync::Arc;
use tier::{
    Buffers, Built, CompactionDone, CompactionStep, Entry, Facts, Inspection, Manifest, Object, Sizes, Tail,
    TierPartition, UploadPlan,
};

/// A partition, and the number of its machine.
pub(crate) type Addressee = (Key, u64);

/// What to do.
#[derive(Debug)]
pub enum TierJob {
    /// Find out what replicas have to upload and may delete.
    Survey {
        /// Those to look at.
        replicas: Vec<(Addressee, Arc<Replica>)>,
        /// How many tiered replicas the node has.
        tiered: u64,
        /// How much of a disk is to stay free.
        free_percent: u64,
        /// The time by which data expires.
        now: Now,
    },
    /// Find the offsets of a retained log.
    Measure(Addressee, RemoveDirJob),
    /// Make a lost object from it.
    Rebuild(Addressee, RemoveDirJob, Entry, Sizes),
    /// Work for the machine of a replica.
    Of(Addressee, Arc<Replica>, TierWork, Now),
}

/// The work for a machine.
#[derive(Debug)]
pub enum TierWork {
    /// Read a data object from the log.
    Build(UploadPlan, Sizes, Buffers),
    /// Compact a downloaded one.
    Compact(CompactionStep),
    /// Read the producer state, and the batch with an offset.
    Inspect(EndOffset),
    /// Delete local records.
    Drop(TierPartition, EndOffset, Arc<Manifest>),
    /// Start the log over.
    Restart(Option<TierPartition>, Tail),
}

/// The result of a [`TierJob`].
#[derive(Debug)]
pub enum TierDone {
    /// What was found, and after a survey of all tiered replicas their fullest disk.
    Surveyed(Vec<(Addressee, Facts, Option<Hold>)>, Option<FullestDisk>),
    /// Of [`TierJob::Measure`].
    Measured(Addressee, Range<EndOffset>),
    /// Of [`TierJob::Rebuild`].
    Rebuilt(Addressee, Option<Box<Object>>),
    /// Of [`TierJob::Of`].
    Of(Addressee, Arc<Replica>, Box<TierOutcome>),
}

/// The disk with the fewest free bytes, among those with a tiered replica.
#[derive(Clone, Copy, Debug)]
pub struct FullestDisk {
    pub(crate) room: Room,
    /// The bytes on it that wait for their upload.
    pub(crate) backlog_bytes: u64,
    /// The partition with most of them.
    pub(crate) furthest_behind: Key,
}

/// The result of a [`TierWork`].
#[derive(Debug)]
pub enum TierOutcome {
    /// An object, and the offsets that it skips.
    Built(Result<Option<(Built, Range<EndOffset>)>, UploadError>),
    /// The next state of the compaction.
    Compacted(CompactionDone),
    /// What the log has.
    Inspected(Inspection),
    /// True if the deletion has repaired the replica.
    Dropped(Result<bool, DiskError>),
    /// Whether the log can be used, and whom to notify.
    Restarted(Result<(), OpenLogError>, replica::Effects),
}

impl TierJob {
    pub(crate) fn run(self, directories: &Directories) -> TierDone {
        let (addressee, replica, work, now) = match self {
            Self::Survey { replicas, tiered, free_percent, now } => {
                return survey(&replicas, tiered, directories, free_percent, now);
            }
            Self::Measure(addressee, files) => {
                let any = EndOffset::ZERO..EndOffset(i64::MAX);
                return TierDone::Measured(addressee, files.offsets().unwrap_or(any));
            }
            Self::Rebuild(addressee, files, entry, sizes) => {
                return TierDone::Rebuilt(
                    addressee,
                    replica::rebuild_object(&files, &entry, sizes).map(Box::new),
                );
            }
            Self::Of(addressee, replica, work, now) => (addressee, replica, work, now),
        };
        let outcome = match work {
            TierWork::Build(plan, sizes, buffers) => {
                TierOutcome::Built(replica.build_upload(plan, (sizes, &buffers), now))
            }
            TierWork::Compact(step) => TierOutcome::Compacted(replica.compact_remotely(step)),
            TierWork::Inspect(offset) => TierOutcome::Inspected(replica.inspect_for_tier(offset)),
            TierWork::Drop(place, to, manifest) => {
                TierOutcome::Dropped(replica.drop_local(place, (to, &manifest), now))
            }
            TierWork::Restart(place, tail) => {
                let mut fx = replica::Effects::default();
                TierOutcome::Restarted(replica.restart_at_tier(place, &tail, now, &mut fx), fx)
            }
        };
        TierDone::Of(addressee, replica, Box::new(outcome))
    }
}

fn survey(
    replicas: &[(Addressee, Arc<Replica>)],
    tiered: u64,
    directories: &Directories,
    free_percent: u64,
    now: Now,
) -> TierDone {
    let rooms: Vec<_> =
        directories.all().iter().filter_map(|it| Some((it.online()?.1, it.room()?))).collect();
    let (mut found, mut backlogs) = (Vec::new(), vec![Vec::new(); rooms.len()]);
    for (addressee, replica) in replicas {
        let dir = replica.dir();
        let disk = rooms.iter().position(|(own, _)| Arc::ptr_eq(own, &dir)).filter(|_| replica.is_tiered());
        let pressure = disk.map_or(Pressure::None, |disk| Pressure::of(rooms[disk].1, free_percent, tiered));
        let surveyed = replica.survey_tier(now, pressure);
        if let Some(disk) = disk {
            backlogs[disk].push((surveyed.as_ref().map_or(0, |(facts, _)| facts.backlog_bytes), addressee.0));
        }
        found.extend(surveyed.map(|(facts, hold)| (*addressee, facts, hold)));
    }
    let disks = rooms.iter().zip(backlogs).filter_map(|((_, room), backlogs)| {
        let backlog_bytes = backlogs.iter().map(|(bytes, _)| bytes).sum();
        Some(FullestDisk { room: *room, backlog_bytes, furthest_behind: backlogs.iter().max()?.1 })
    });
    let fullest = disks.min_by_key(|disk| disk.room.free);
    TierDone::Surveyed(found, fullest.filter(|_| replicas.len() as u64 >= tiered))
}

impl From<TierJob> for super::Job {
    fn from(job: TierJob) -> Self {
        Self::Tier(Box::new(job))
    }
}
