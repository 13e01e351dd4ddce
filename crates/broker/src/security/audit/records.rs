//! The records for the topic `__ottla_audit`. They wait here until the schemas owner, which also writes dead letters, appends
//! them. Requests never wait for them: what does not fit is counted and left out.

use super::{AuditLog, Change};
use crate::security::authorizer::{Operation, ResourceType};
use crate::security::caller::Caller;
use base::BrokerId;
use bytes::Bytes;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use wire::ErrorCode;
use wire::record::{BatchBuilder, BatchMeta, RecordFields};

/// As many bytes of records wait at most, for instance while the topic has no leader.
const WAITING_BYTES_MAX: usize = 8 << 20;
/// Refusals wait in at most this part of the room, so that a client that is refused all the time does not displace changes.
const WAITING_REFUSALS_BYTES_MAX: usize = WAITING_BYTES_MAX / 2;
/// Refusals that are recorded at once. Clients could fill the disk otherwise.
const REFUSALS_MAX: u32 = 1_000;
/// What is added to them with each [`AuditRecords::take`], up to this number.
const REFUSALS_PER_TAKE: u32 = 10;
/// The most bytes of a batch, unless one record has more.
const BATCH_BYTES_MAX: usize = 256 << 10;
/// Clients choose the names in a record. Longer ones are cut.
const TEXT_BYTES_MAX: usize = 4 << 10;

/// The records that are not written yet.
#[derive(Debug)]
pub struct AuditRecords {
    node: BrokerId,
    queue: Mutex<Queue>,
    /// Records that were left out or could not be written.
    pub lost: AtomicU64,
}

#[derive(Debug)]
struct Queue {
    waiting: VecDeque<Waiting>,
    /// Their size.
    bytes: usize,
    /// Refusals that may still be recorded.
    refusals: u32,
}

#[derive(Debug)]
struct Waiting {
    principal: String,
    value: Vec<u8>,
}

/// Records in a batch, ready to be appended.
#[derive(Clone, Debug)]
pub(crate) struct AuditBatch {
    pub(crate) bytes: Bytes,
    pub(crate) records: u64,
}

impl AuditRecords {
    pub(crate) const fn new(node: BrokerId) -> Self {
        let queue = Queue { waiting: VecDeque::new(), bytes: 0, refusals: REFUSALS_MAX };
        Self { node, queue: Mutex::new(queue), lost: AtomicU64::new(0) }
    }

    fn refused(&self, caller: &Caller, operation: Operation, resource: ResourceType, name: &str) {
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        if !queue.admit_refusal() {
            return self.count_lost(1);
        }
        let mut value = self.client(caller, "refused");
        value["operation"] = operation.to_string().into();
        value["resource_type"] = resource.to_string().into();
        value["resource"] = cut(name).into();
        queue.add(caller, &value);
    }

    fn changed(&self, caller: &Caller, change: &Change) {
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        if queue.bytes >= WAITING_BYTES_MAX || (change.outcome != ErrorCode::None && !queue.admit_refusal()) {
            return self.count_lost(1);
        }
        let mut value = self.client(caller, "changed");
        value["request"] = change.api.into();
        value["what"] = cut(&change.what).into();
        value["outcome"] = change.outcome.to_string().into();
        queue.add(caller, &value);
    }

    fn client(&self, caller: &Caller, event: &str) -> Value {
        json!({
            "event": event,
            "node": self.node.0,
            "user": cut(&caller.principal.to_string()),
            "host": caller.host.to_string(),
            "listener": &*caller.listener,
            "client_id": caller.client_id.as_deref().map(cut),
        })
    }

    pub(crate) fn count_lost(&self, records: u64) {
        self.lost.fetch_add(records, Ordering::Relaxed);
    }

    /// Allows some more refusals. To be called at regular intervals.
    pub(crate) fn allow_more(&self) {
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        queue.refusals = (queue.refusals + REFUSALS_PER_TAKE).min(REFUSALS_MAX);
    }

    /// The next records, if there are any. Their time is that of the batch: they have not waited for long, unless the topic
    /// had no leader.
    pub(crate) fn take(&self, timestamp: i64) -> Option<AuditBatch> {
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        let mut batch = BatchBuilder::new(BatchMeta::default());
        let (mut bytes, mut records) = (0, 0);
        while let Some(next) = queue.waiting.pop_front() {
            if records > 0 && bytes + next.size() > BATCH_BYTES_MAX {
                queue.waiting.push_front(next);
                break;
            }
            (bytes, records) = (bytes + next.size(), records + 1);
            let (key, value) = (Some(next.principal.as_bytes()), Some(&*next.value));
            batch.push(&RecordFields { timestamp, key, value, headers: &[] });
        }
        queue.bytes -= bytes;
        (records > 0).then(|| AuditBatch { bytes: batch.finish().into(), records })
    }
}

impl Queue {
    /// Counts a refusal or a change that has failed. False if there are too many.
    const fn admit_refusal(&mut self) -> bool {
        let is_admitted = self.refusals > 0 && self.bytes < WAITING_REFUSALS_BYTES_MAX;
        self.refusals -= is_admitted as u32;
        is_admitted
    }

    fn add(&mut self, caller: &Caller, value: &Value) {
        let principal = cut(&caller.principal.to_string()).to_owned();
        let waiting = Waiting { principal, value: value.to_string().into_bytes() };
        self.bytes += waiting.size();
        self.waiting.push_back(waiting);
    }
}

impl Waiting {
    const fn size(&self) -> usize {
        self.principal.len() + self.value.len()
    }
}

fn cut(text: &str) -> &str {
    &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]
}

/// Writes to another log, and keeps records for the topic.
#[derive(Debug)]
pub(crate) struct WithRecords {
    pub(crate) log: Arc<dyn AuditLog>,
    pub(crate) records: AuditRecords,
}

impl AuditLog for WithRecords {
    fn refused(&self, caller: &Caller, operation: Operation, resource: ResourceType, name: &str) {
        self.log.refused(caller, operation, resource, name);
        self.records.refused(caller, operation, resource, name);
    }

    fn changed(&self, caller: &Caller, change: &Change) {
        self.log.changed(caller, change);
        self.records.changed(caller, change);
    }

    fn records(&self) -> Option<&AuditRecords> {
        Some(&self.records)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::caller::Principal;
    use wire::record::{Records, parse_batches};

    fn caller(user: &str) -> Caller {
        let principal = Principal::user(user);
        Caller { principal, ..Caller::new([10, 0, 0, 7].into(), "CLIENTS".into()) }
    }

    fn change(what: &str) -> Change {
        Change { api: "DeleteTopics", what: what.into(), outcome: ErrorCode::None }
    }

    /// Keys and values of everything that waits.
    fn drain(records: &AuditRecords) -> Vec<(String, Value)> {
        let mut all = Vec::new();
        while let Some(taken) = records.take(7) {
            let before = all.len();
            for batch in parse_batches(&taken.bytes).map(Result::unwrap) {
                for record in Records::new(batch.payload(), batch.header().record_count).map(Result::unwrap) {
                    let key = String::from_utf8(record.key.unwrap().to_vec()).unwrap();
                    all.push((key, serde_json::from_slice(record.value.unwrap()).unwrap()));
                }
            }
            assert_eq!((all.len() - before) as u64, taken.records);
        }
        all
    }

    #[test]
    fn refusals_without_end_are_counted_and_do_not_displace_changes() {
        let records = AuditRecords::new(BrokerId(3));
        for _ in 0..REFUSALS_MAX + 5 {
            records.refused(&caller("bob"), Operation::Read, ResourceType::Topic, "orders");
        }
        records.changed(&caller("admin"), &change("topic orders"));
        assert_eq!(records.lost.load(Ordering::Relaxed), 5);
        let found = drain(&records);
        assert_eq!(found.len(), REFUSALS_MAX as usize + 1);
        let refused = json!({
            "event": "refused", "node": 3, "user": "User:bob", "host": "10.0.0.7", "listener": "CLIENTS",
            "client_id": null, "operation": "Read", "resource_type": "Topic", "resource": "orders",
        });
        assert_eq!(found[0], ("User:bob".to_owned(), refused));
        let (key, value) = found.last().unwrap();
        assert_eq!(
            (&**key, &value["what"], &value["outcome"]),
            ("User:admin", &"topic orders".into(), &"NONE".into())
        );
        records.allow_more();
        records.refused(&caller("bob"), Operation::Read, ResourceType::Topic, "orders");
        assert_eq!(drain(&records).len(), 1);
    }

    #[test]
    fn what_waits_is_bounded_in_number_and_size() {
        let records = AuditRecords::new(BrokerId(3));
        let long = "ä".repeat(TEXT_BYTES_MAX);
        while records.lost.load(Ordering::Relaxed) == 0 {
            records.changed(&caller(&long), &change("x"));
        }
        let waiting = records.queue.lock().unwrap().bytes;
        assert!((WAITING_BYTES_MAX..WAITING_BYTES_MAX + 5 * TEXT_BYTES_MAX).contains(&waiting), "{waiting}");
        let batch = records.take(7).unwrap();
        assert!(batch.bytes.len() <= BATCH_BYTES_MAX + 1_024, "{}", batch.bytes.len());
        let (key, _) = drain(&records).pop().unwrap();
        assert!(key.len() <= TEXT_BYTES_MAX && key.ends_with('ä'));
    }
}
