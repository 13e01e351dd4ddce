//! Work that waits for the disk. An owner starts a job, another thread runs it, and its result is an input of the
//! owner.

mod discard;
mod inventory;
mod leftovers;
mod load;
mod open;
mod purge;
mod relocate;
mod retention;
mod scrub;
mod survey;
mod tier;
mod upkeep;
mod validate;

pub(crate) use discard::{Discard, Discarded, Fate, Files};
pub(crate) use inventory::Inventoried;
pub(crate) use leftovers::{FindLeftovers, Leftovers};
pub(crate) use load::{Load, Loaded};
pub(crate) use open::{Deletions, OpenPartitions, OpenedPartitions, Wanted};
pub(crate) use purge::Purged;
pub(crate) use relocate::{Relocated, Relocation};
pub(crate) use retention::{ApplyRetention, Retained};
pub(crate) use scrub::{Pass, Scrub, Scrubbed};
pub(crate) use survey::{Survey, Surveyed};
pub(crate) use tier::{Addressee, FullestDisk, TierDone, TierJob, TierOutcome, TierWork};
pub(crate) use upkeep::{Upkeep, UpkeepDone};
pub(crate) use validate::{Unvalidated, Validate};

use crate::node::request::{RawRequest, Validations};
use crate::node::shared::Shared;
use crate::node::view::View;
use crate::raft_store::{RaftStore, StoreError};
use base::{EndOffset, LeaderEpoch, Now, PartitionIndex};
use cluster::Image;
use quorum::{Persist, SnapshotPoint};
use replica::scan::ScanError;
use replica::{Replica, Truncation};
use seglog::dir::RemoveDirJob;
use seglog::disk::{DiskError, DiskFile};
use seglog::{LookUp, ReadError, ReadSlice};
use std::sync::Arc;
use wire::ErrorCode;
use wire::list_offsets::{ListOffsetsRequest, ListOffsetsResponse};

/// The log start offsets to advance for one DeleteRecords request.
#[derive(Debug)]
pub struct Trim {
    pub(crate) raw: RawRequest,
    /// Per partition of the request.
    pub(crate) trims: Vec<TrimPart>,
}

/// A replica and its new log start offset (`None`: the high watermark), or the error for the partition.
pub(crate) type TrimPart = Result<(Arc<Replica>, Option<EndOffset>), ErrorCode>;

/// A replica and its durable log start offset, or the error for the partition.
pub(crate) type Trimmed = Result<(Arc<Replica>, EndOffset), ErrorCode>;

/// A ListOffsets request with a search by timestamp.
#[derive(Debug)]
pub struct Search {
    pub(crate) raw: RawRequest,
    pub(crate) view: Arc<View>,
    pub(crate) request: ListOffsetsRequest,
    /// Searches the partitions that have no result yet; waits for the disk.
    pub(crate) look_up:
        fn(&View, &RawRequest, &ListOffsetsRequest, Option<ListOffsetsResponse>) -> ListOffsetsResponse,
    /// The results so far.
    pub(crate) found: Option<ListOffsetsResponse>,
    /// When the search began.
    pub(crate) began: base::Instant,
}

/// A range of a file that may not be in the page cache: position and length.
pub(crate) type ColdRange = (Arc<dyn DiskFile>, u64, u64);

/// Records to read into the page cache, and to check, before a fetch response is sent.
#[derive(Debug)]
pub struct Prefetch {
    /// Whose.
    pub(crate) reader: u64,
    /// The number of the response.
    pub(crate) number: u64,
    pub(crate) ranges: Vec<ColdRange>,
    /// Their check reads them, so they are not among the ranges.
    pub(crate) unchecked: Vec<ReadSlice>,
    /// Offsets to look up in partitions.
    pub(crate) look_ups: Vec<(Arc<Replica>, LookUp)>,
}

impl Prefetch {
    /// Reads everything once. Read errors are found again, and handled, when the response is sent.
    fn run(self) -> JobDone {
        for (replica, look_up) in self.look_ups {
            replica.run_look_up(look_up);
        }
        for (file, at, length) in &self.ranges {
            // The device starts on all ranges before the first one is waited for.
            file.read_ahead(*at, *length);
        }
        self.unchecked.iter().for_each(|slice| slice.file.read_ahead(slice.position, slice.length));
        self.ranges.iter().for_each(|(file, at, length)| file.prefetch(*at, *length));
        let checked = self.unchecked.iter().map(ReadSlice::checked_length).collect();
        JobDone::Prefetched { reader: self.reader, number: self.number, checked }
    }
}

/// Work that does not run on the owner's thread.
#[derive(Debug)]
pub enum Job {
    /// Work on partitions.
    Partition(replica::Job),
    /// Write Raft state to the disk.
    PersistRaft {
        /// Where.
        store: Arc<RaftStore>,
        /// What.
        persist: Persist,
    },
    /// Record that the quorum lacks committed entries.
    NoteSplit {
        /// Where.
        store: Arc<RaftStore>,
        /// The id of the quorum.
        quorum: base::Uuid,
        /// What shows it.
        evidence: String,
    },
    /// Write a snapshot of the metadata.
    SnapshotMetadata {
        /// Where.
        store: Arc<RaftStore>,
        /// What.
        image: Arc<Image>,
        /// As of when.
        point: SnapshotPoint,
    },
    /// Load the shard of a coordinator from its log.
    LoadShard(Load),
    /// Advance the log start offsets of partitions.
    Trim(Trim),
    /// Read records into the page cache.
    Prefetch(Prefetch),
    /// Search logs by timestamp.
    Search(Box<Search>),
    /// Validate batches that expand to many bytes.
    Validate(Validate),
    /// Truncate a follower's log where it differs from its leader's.
    Truncate {
        /// The partition.
        replica: Arc<Replica>,
        /// The leader epoch of the response that has shown the difference.
        epoch: LeaderEpoch,
        /// What to remove.
        truncation: Truncation,
        /// When the job was started.
        now: Now,
    },
    /// Open partitions.
    Open(Box<OpenPartitions>),
    /// Free the directory name of a partition.
    Discard(Discard),
    /// Remove the directory of a deleted partition.
    Remove(RemoveDirJob),
    /// Find directories that no open partition uses.
    FindLeftovers(FindLeftovers),
    /// Delete segments by age and size.
    ApplyRetention(ApplyRetention),
    /// Other periodic work of the storage owner.
    Upkeep(Box<Upkeep>),
    /// Work for tiered partitions.
    Tier(Box<TierJob>),
}

/// A group of threads for one kind of job. Jobs do not wait for those of other lanes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Flushes, for which producers wait.
    Flush,
    /// Writes of the metadata log, for which the quorum waits.
    Metadata,
    /// Work that requests and new partitions wait for.
    Requests,
    /// Validation of large batches, which only their own connections wait for.
    Validation,
    /// Work that nothing waits for.
    Background,
}

/// The result of a job.
#[derive(Debug)]
pub enum JobDone {
    /// Of [`Job::Partition`].
    Partition(replica::JobDone),
    /// Of [`Job::NoteSplit`], with the reason for the node's exit.
    SplitNoted(String),
    /// Of [`Job::PersistRaft`].
    RaftPersisted {
        /// Which write.
        number: u64,
        /// Whether it is durable.
        outcome: Result<(), StoreError>,
        /// The write itself if the disk was full, to be repeated.
        again: Option<Box<Persist>>,
    },
    /// Of [`Job::SnapshotMetadata`].
    Snapshotted {
        /// Where the log may begin from now on.
        outcome: Result<Box<SnapshotPoint>, StoreError>,
    },
    /// Of [`Job::LoadShard`].
    ShardLoaded {
        /// The partition of the coordinator's topic.
        shard: PartitionIndex,
        /// Which load of it.
        number: u64,
        /// The state that the log describes.
        outcome: Result<Loaded, ScanError>,
    },
    /// Of [`Job::Trim`].
    Trimmed {
        /// The request.
        raw: RawRequest,
        /// Per partition of the request: its beginning.
        outcomes: Vec<Trimmed>,
    },
    /// Of [`Job::Prefetch`].
    Prefetched {
        /// The reader.
        reader: u64,
        /// The number of the response.
        number: u64,
        /// How many bytes of each unchecked slice may be sent.
        checked: Vec<Result<u64, ReadError>>,
    },
    /// Of [`Job::Search`].
    Searched(Box<Search>),
    /// Of [`Job::Validate`].
    Validated {
        /// The number of the request.
        ticket: u64,
        /// The result for each batch.
        batches: Validations,
    },
    /// Of [`Job::Truncate`].
    Truncated {
        /// The partition.
        replica: Arc<Replica>,
        /// Whether its log can be used.
        outcome: Result<(), seglog::OpenLogError>,
    },
    /// Of [`Job::Open`].
    PartitionsOpened(OpenedPartitions),
    /// Of [`Job::Discard`].
    Discarded(Discarded),
    /// Of [`Job::Remove`].
    Removed {
        /// The job, which can be run again.
        removal: RemoveDirJob,
        /// Whether the files are gone.
        outcome: Result<(), DiskError>,
    },
    /// Of [`Job::FindLeftovers`].
    LeftoversFound(Result<Leftovers, DiskError>),
    /// Of [`Job::ApplyRetention`].
    Retained(Retained),
    /// Of [`Job::Upkeep`].
    Upkeep(Box<UpkeepDone>),
    /// Of [`Job::Tier`].
    Tier(Box<TierDone>),
}

impl Job {
    /// The lane that runs it.
    #[must_use]
    pub const fn lane(&self) -> Lane {
        match self {
            Self::Partition(replica::Job::Flush(_)) => Lane::Flush,
            Self::PersistRaft { .. } | Self::NoteSplit { .. } => Lane::Metadata,
            Self::Validate(_) => Lane::Validation,
            Self::LoadShard(_)
            | Self::Trim(_)
            | Self::Prefetch(_)
            | Self::Search(_)
            | Self::Truncate { .. }
            | Self::Partition(replica::Job::Verify { .. } | replica::Job::Quarantine { .. })
            | Self::Open(_)
            | Self::Discard(_) => Lane::Requests,
            Self::SnapshotMetadata { .. }
            | Self::Remove(_)
            | Self::FindLeftovers(_)
            | Self::ApplyRetention(_)
            | Self::Upkeep(_)
            | Self::Tier(_)
            | Self::Partition(
                replica::Job::Delete { .. }
                | replica::Job::Checkpoint { .. }
                | replica::Job::Compact { .. }
                | replica::Job::WriteBack(_),
            ) => Lane::Background,
        }
    }

    /// For a job of [`Lane::Flush`], the number of its thread. Each log directory has [`replica::FLUSH_TRACKS`].
    #[must_use]
    pub const fn flush_thread(&self) -> Option<usize> {
        let Self::Partition(replica::Job::Flush(turn)) = self else { return None };
        Some(turn.dir * replica::FLUSH_TRACKS + turn.track)
    }

    /// Runs the job; waits for the device.
    #[must_use]
    pub fn run(self, shared: &Shared) -> JobDone {
        match self {
            Self::Partition(job) => {
                JobDone::Partition(shared.data_dir.run(job, |now| shared.clock.bounds(now)))
            }
            Self::PersistRaft { store, persist } => {
                let outcome = store.persist(&persist);
                let full = outcome.as_ref().is_err_and(StoreError::is_retriable);
                let number = persist.number;
                JobDone::RaftPersisted { number, outcome, again: full.then(|| Box::new(persist)) }
            }
            Self::NoteSplit { store, quorum, evidence } => {
                JobDone::SplitNoted(store.note_split(quorum, &evidence))
            }
            Self::SnapshotMetadata { store, image, point } => {
                JobDone::Snapshotted { outcome: store.snapshot(&image, point).map(Box::new) }
            }
            Self::LoadShard(load) => {
                JobDone::ShardLoaded { shard: load.shard, number: load.number, outcome: load.run() }
            }
            Self::Trim(Trim { raw, trims }) => {
                let is_link = raw.caller.is_copier(raw.head.client_id.as_deref());
                let trim = |trim: &TrimPart| {
                    let (replica, to) = trim.as_ref().map_err(|code| *code)?;
                    if is_link { replica.trim_copy(*to) } else { replica.trim(*to) }.map_err(ErrorCode::from)
                };
                let outcomes =
                    trims.iter().map(|part| Ok((part.as_ref().map_err(|c| *c)?.0.clone(), trim(part)?)));
                JobDone::Trimmed { raw, outcomes: outcomes.collect() }
            }
            Self::Prefetch(prefetch) => prefetch.run(),
            Self::Validate(job) => {
                JobDone::Validated { ticket: job.ticket, batches: job.run(&shared.schemas) }
            }
            Self::Search(mut search) => {
                search.found =
                    Some((search.look_up)(&search.view, &search.raw, &search.request, search.found.take()));
                JobDone::Searched(search)
            }
            Self::Truncate { replica, epoch, truncation, now } => {
                let outcome = replica.truncate(epoch, truncation, now);
                JobDone::Truncated { replica, outcome }
            }
            Self::Open(partitions) => JobDone::PartitionsOpened(partitions.run(shared)),
            Self::Discard(discard) => JobDone::Discarded(discard.run(&shared.directories)),
            Self::Remove(removal) => JobDone::Removed { outcome: removal.run(), removal },
            Self::FindLeftovers(find) => JobDone::LeftoversFound(find.run(&shared.directories)),
            Self::ApplyRetention(retention) => JobDone::Retained(retention.run()),
            Self::Tier(job) => JobDone::Tier(Box::new(job.run(&shared.directories))),
            Self::Upkeep(upkeep) => JobDone::Upkeep(Box::new(upkeep.run(shared))),
        }
    }
}
