//! The file with the arrival times of all logs in a directory. One write per pass of retention stores them all.
//!
//! The file may lag: records that it does not cover count as having arrived when their log is opened, which only keeps them
//! longer (B51). A directory without the file was written by a release that stored no arrival times. Its records get none,
//! and expire by their timestamps alone.

use super::{FlushPoints, LogDir, PartitionKey};
use crate::disk::{Disk, DiskError};
use crate::durable::{read_small, seal, unseal, write_small};
use crate::names::ARRIVAL_TIMES;
use base::{EndOffset, LeaderEpoch, PartitionIndex, Timestamp, TopicId, Uuid};
use bytes::{Buf as _, BufMut as _};
use std::collections::BTreeMap;
use std::sync::{MutexGuard, PoisonError};

const MAGIC: [u8; 4] = *b"OTAT";
const VERSION: u32 = 1;

/// The time by which the records before an offset had arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredArrival {
    pub(crate) end: EndOffset,
    /// The leader epoch of the last of these records. A log that has another one there was truncated since.
    pub(crate) epoch: Option<LeaderEpoch>,
    pub(crate) time: Timestamp,
}

/// The content of the file.
#[derive(Debug, Default)]
pub(super) struct ArrivalTimes {
    /// Each log's entries are in the order of their offsets.
    logs: BTreeMap<PartitionKey, Vec<StoredArrival>>,
    is_unsaved: bool,
    /// Whether the file may be written: see [`LogDir::store_arrivals`].
    is_stored: bool,
}

impl ArrivalTimes {
    /// Reads the file, or creates it in a new directory. A corrupt file counts as empty. Waits for the device.
    pub(super) fn open(disk: &dyn Disk, points: &FlushPoints) -> Result<Self, DiskError> {
        if let Some(sealed) = read_small(disk, ARRIVAL_TIMES)? {
            return Ok(Self {
                logs: decode(&sealed).unwrap_or_default(),
                is_unsaved: false,
                is_stored: true,
            });
        }
        let existing = points.iter().map(|(key, point)| {
            (key, vec![StoredArrival { end: point.end, epoch: point.last_epoch, time: Timestamp::NONE }])
        });
        let mut times = Self { logs: existing.collect(), is_unsaved: true, is_stored: points.is_empty() };
        if times.is_stored {
            match write_small(disk, ARRIVAL_TIMES, &encode(&times.logs)) {
                Ok(()) => times.is_unsaved = false,
                // A node has to start on a full disk (rule B10).
                Err(error) if error.is_retriable() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(times)
    }
}

impl LogDir {
    /// Lets a directory of an earlier release have the file, once no rollback to that release is possible.
    pub fn store_arrivals(&self) {
        self.arrivals().is_stored = true;
    }

    /// Stores what [`crate::Log::report_arrivals`] has changed. Waits for the device.
    ///
    /// # Errors
    /// As the disk. The directory is fenced if that is the error's consequence.
    pub fn save_arrivals(&self) -> Result<(), DiskError> {
        let is_due = |times: MutexGuard<'_, ArrivalTimes>| times.is_stored && times.is_unsaved;
        if !is_due(self.arrivals()) || self.fenced().is_some() {
            return Ok(());
        }
        // Deleted logs have no flush point. Logs take the other lock, so it is not held while this one is awaited.
        let keys: Vec<_> = self.arrivals().logs.keys().copied().collect();
        let deleted: Vec<_> = keys.into_iter().filter(|key| !self.is_recorded(*key)).collect();
        let mut arrivals = self.arrivals();
        deleted.iter().for_each(|key| drop(arrivals.logs.remove(key)));
        arrivals.is_unsaved = false;
        let content = encode(&arrivals.logs);
        drop(arrivals);
        let written = write_small(&*self.disk, ARRIVAL_TIMES, &content);
        self.fence_on_error(written).inspect_err(|_| self.arrivals().is_unsaved = true)
    }

    pub(crate) fn arrivals_of(&self, key: PartitionKey) -> Vec<StoredArrival> {
        self.arrivals().logs.get(&key).cloned().unwrap_or_default()
    }

    pub(crate) fn set_arrivals(&self, key: PartitionKey, entries: Vec<StoredArrival>) {
        let mut arrivals = self.arrivals();
        if arrivals.logs.get(&key).map_or(&[][..], Vec::as_slice) != entries {
            arrivals.logs.insert(key, entries);
            arrivals.is_unsaved = true;
        }
    }

    fn arrivals(&self) -> MutexGuard<'_, ArrivalTimes> {
        self.arrivals.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn encode(logs: &BTreeMap<PartitionKey, Vec<StoredArrival>>) -> Vec<u8> {
    let mut body = Vec::new();
    for (key, entries) in logs {
        body.put_slice(&key.topic.0.0);
        body.put_i32(key.partition.0);
        body.put_u64(entries.len() as u64);
        for entry in entries {
            body.put_i64(entry.end.0);
            body.put_i32(entry.epoch.unwrap_or(LeaderEpoch::UNKNOWN).0);
            body.put_i64(entry.time.0);
        }
    }
    seal(MAGIC, VERSION, &body)
}

fn decode(sealed: &[u8]) -> Option<BTreeMap<PartitionKey, Vec<StoredArrival>>> {
    let (VERSION, mut body) = unseal(MAGIC, sealed)? else { return None };
    let mut logs = BTreeMap::new();
    while body.has_remaining() {
        let topic = TopicId(Uuid(body.try_get_u128().ok()?.to_be_bytes()));
        let partition = PartitionIndex(body.try_get_i32().ok()?);
        let entries = (0..body.try_get_u64().ok()?).map(|_| {
            Some(StoredArrival {
                end: EndOffset(body.try_get_i64().ok()?),
                epoch: Some(LeaderEpoch(body.try_get_i32().ok()?)).filter(|it| *it != LeaderEpoch::UNKNOWN),
                time: Timestamp(body.try_get_i64().ok()?),
            })
        });
        logs.insert(PartitionKey { topic, partition }, entries.collect::<Option<_>>()?);
    }
    Some(logs)
}
