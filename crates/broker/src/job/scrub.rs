//! A step of the scrubber, which checks all partitions of the node in the order of their ids.
//!
//! Its progress is in a file, so that a node that restarts often still gets through all of them. The file is a hint: without it a
//! new pass begins.

use crate::node::view::Replicas;
use crate::owner::effects::{Level, LogLine};
use base::{EndOffset, PartitionIndex, Timestamp, TopicId, Uuid};
use bytes::{Buf as _, BufMut as _};
use replica::{Replica, ScrubCursor};
use seglog::disk::Disk;
use seglog::durable::{read_small, seal, unseal, write_small};
use std::ops::Bound;
use std::sync::Arc;

const FILE: &str = "scrub-progress";
const MAGIC: [u8; 4] = *b"OTSC";
const VERSION: u32 = 1;
/// What looking at a replica counts as, so that a step through empty ones ends.
const REPLICA_COST: u64 = 1 << 10;

type Key = (TopicId, PartitionIndex);

/// A pass over all partitions.
#[derive(Debug)]
pub struct Pass {
    pub(crate) began: Timestamp,
    /// The partition that is being checked; `None` when the pass is complete.
    key: Option<Key>,
    cursor: ScrubCursor,
    /// That partition was checked from its start by this process, and no damage was found so far.
    is_whole: bool,
}

/// A step.
#[derive(Debug)]
pub struct Scrub {
    pub(crate) replicas: Replicas,
    pub(crate) pass: Pass,
    pub(crate) bytes: u64,
    /// Whether the progress is saved, although the pass is not complete.
    pub(crate) saves: bool,
}

/// The result of a step.
#[derive(Debug)]
pub struct Scrubbed {
    pub(crate) pass: Pass,
    pub(crate) bytes: u64,
    /// The bytes that count for the rate limit.
    pub(crate) cost: u64,
    pub(crate) damaged: Vec<Arc<Replica>>,
    /// Replicas that were checked from start to end without a finding.
    pub(crate) whole: Vec<Arc<Replica>>,
    /// Replicas that need a compaction to get their gap indexes.
    pub(crate) unindexed: Vec<Arc<Replica>>,
    pub(crate) lines: Vec<LogLine>,
}

impl Pass {
    pub(crate) fn new(began: Timestamp) -> Self {
        let key = Some((TopicId(Uuid::ZERO), PartitionIndex(0)));
        Self { began, key, cursor: ScrubCursor::default(), is_whole: true }
    }

    pub(crate) const fn is_complete(&self) -> bool {
        self.key.is_none()
    }

    /// The pass that an earlier process has saved. Waits for the device.
    pub(crate) fn load(disk: &dyn Disk) -> Option<Self> {
        let sealed = read_small(disk, FILE).ok()??;
        let (VERSION, mut body) = unseal(MAGIC, &sealed)? else { return None };
        let (began, from) = (Timestamp(body.try_get_i64().ok()?), EndOffset(body.try_get_i64().ok()?));
        let topic = body.try_get_u128().ok().map(|id| TopicId(Uuid(id.to_be_bytes())));
        let key = topic.zip(body.try_get_i32().ok().map(PartitionIndex));
        Some(Self { began, key, cursor: ScrubCursor::at(from), is_whole: false })
    }

    fn save(&self, disk: &dyn Disk) {
        let mut body = Vec::new();
        body.put_i64(self.began.0);
        body.put_i64(self.cursor.from.0);
        if let Some((topic, index)) = self.key {
            body.put_slice(&topic.0.0);
            body.put_i32(index.0);
        }
        let _repeated_after_a_restart = write_small(disk, FILE, &seal(MAGIC, VERSION, &body));
    }

    /// Goes on with the first replica from a bound on.
    fn advance(&mut self, replicas: &Replicas, from: Bound<Key>) {
        let key = replicas.range((from, Bound::Unbounded)).next().map(|(key, _)| *key);
        *self = Self { key, ..Self::new(self.began) };
    }
}

impl Scrub {
    /// Waits for the device. `disk` has the file with the progress.
    pub(crate) fn run(self, disk: &dyn Disk) -> Scrubbed {
        let Self { replicas, pass, bytes, saves } = self;
        let (damaged, whole, unindexed, lines) = Default::default();
        let mut done = Scrubbed { pass, bytes: 0, cost: 0, damaged, whole, unindexed, lines };
        while let Some(key) = done.pass.key.filter(|_| done.cost < bytes) {
            match replicas.get(&key) {
                Some(replica) if done.step(replica, bytes - done.cost) => {}
                Some(_) | None => done.pass.advance(&replicas, Bound::Excluded(key)),
            }
        }
        if saves || done.pass.is_complete() {
            done.pass.save(disk);
        }
        done
    }
}

impl Scrubbed {
    /// False at the end of the replica.
    fn step(&mut self, replica: &Arc<Replica>, bytes: u64) -> bool {
        self.lines.extend(replica.write_back_unlinked());
        let mut step = replica.scrub(&mut self.pass.cursor, bytes);
        step.is_damaged |= replica.has_unlinked();
        self.bytes += step.bytes;
        self.cost += step.cost + REPLICA_COST;
        self.pass.is_whole &= !step.is_damaged;
        self.damaged.extend(step.is_damaged.then(|| replica.clone()));
        self.unindexed.extend(step.needs_compaction.then(|| replica.clone()));
        self.lines.extend(step.news.map(|what| LogLine {
            level: Level::Error,
            text: format!("The scrubber has found damage in {}-{}: {what}", replica.name, replica.index),
        }));
        self.whole.extend((step.is_last && self.pass.is_whole).then(|| replica.clone()));
        !step.is_last
    }
}
