//! The partitions of a reader, and which of them have to be read.
//!
//! A fetch session is a reader, and so is a connection without a session. When a partition had nothing to read, it
//! notifies the reader of new records. A fetch reads only partitions that are due, so its cost does not depend on how
//! many others there are.

use crate::node::view::View;
use crate::owner::Owner;
use base::{EndOffset, PartitionIndex, TopicId, Uuid};
use replica::{Replica, Waiter};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use wire::fetch::{FetchPartition, FetchTopic, ForgottenTopic};

/// A topic as the client names it: by id where it uses ids, else by name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TopicKey {
    pub(crate) id: Uuid,
    pub(crate) name: String,
}

/// The high watermark, last stable offset and log start offset of a partition, which each Fetch response contains.
pub(crate) type LogOffsets = (i64, i64, i64);

/// One partition that a reader follows.
#[derive(Debug)]
pub(crate) struct CachedPartition {
    pub(crate) topic: Arc<TopicKey>,
    pub(crate) wanted: FetchPartition,
    /// The offsets at the last read.
    pub(crate) last_read: LogOffsets,
    /// The replica, until its metadata change. The reference does not keep a deleted partition in memory.
    pub(crate) replica: Weak<Replica>,
    /// The offsets in the last response. A partition is in the next response if they have changed.
    sent: Option<LogOffsets>,
    /// True if there was nothing to read and there was no notification since.
    is_waiting: bool,
    /// The readable bytes that this reader has counted.
    readable_bytes: u64,
    /// The order of reading: a partition whose records were sent goes to the end, so that all get their turn.
    turn: u64,
    /// The request that named it last.
    named: u64,
}

/// The kind of a reader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReaderKind {
    /// Responses contain only what has changed.
    pub(crate) is_session: bool,
    /// It is a follower: it reads up to the end of the log, not to the high watermark.
    pub(crate) is_follower: bool,
}

impl CachedPartition {
    /// The high watermark that the follower has. There is none at the start of a leader epoch. The follower then gets a
    /// response at once even without records, because it must not report its flushed offset before it knows that its
    /// log matches the leader's.
    pub(crate) fn follower_high_watermark(&self) -> Option<EndOffset> {
        self.sent.map(|(high_watermark, _, _)| EndOffset(high_watermark))
    }

    /// The log start offset that the follower has of the leader.
    pub(crate) fn follower_log_start(&self) -> Option<EndOffset> {
        self.sent.map(|(_, _, start)| EndOffset(start))
    }
}

/// The changes of a topic in a view.
#[derive(Debug)]
pub(crate) struct TopicChange {
    /// The topic by id, and by name.
    keys: [TopicKey; 2],
    /// `None` if the topic was deleted.
    partitions: Option<Vec<i32>>,
}

impl TopicChange {
    fn new(id: TopicId, name: &str, partitions: Option<Vec<i32>>) -> Self {
        let by_id = TopicKey { id: id.0, name: String::new() };
        let by_name = TopicKey { id: Uuid::default(), name: name.to_owned() };
        Self { keys: [by_id, by_name], partitions }
    }

    /// All changes of a view, collected once for all readers.
    pub(crate) fn all_in(view: &View) -> Vec<Self> {
        let of_topic = |due: &[(TopicId, PartitionIndex)]| {
            let topic = view.image.topic_by_id(due.first()?.0)?;
            let indexes = due.iter().map(|(_, index)| index.0).collect();
            Some(Self::new(topic.id, &topic.name, Some(indexes)))
        };
        let changed = view.changes.partitions.chunk_by(|one, next| one.0 == next.0).filter_map(of_topic);
        let gone = view.changes.removed.iter().map(|(id, name)| Self::new(*id, name, None));
        changed.chain(gone).collect()
    }
}

/// A reader and its partitions.
#[derive(Debug)]
pub(crate) struct Reader {
    pub(crate) id: u64,
    owner: Owner,
    kind: ReaderKind,
    partitions: BTreeMap<u32, CachedPartition>,
    by_topic: BTreeMap<Arc<TopicKey>, BTreeMap<i32, u32>>,
    /// Partitions that have to be read, in the order of reading.
    due: BTreeSet<(u64, u32)>,
    next_part: u32,
    next_turn: u64,
    requests: u64,
    /// Partitions that the latest request names repeatedly.
    repeated: Vec<u32>,
}

/// Partitions that a client without a session no longer names are forgotten once they are more than those that it names,
/// and as many as this besides.
const UNNAMED_MAX: usize = 16;

impl Reader {
    pub(crate) fn new(id: u64, owner: Owner, kind: ReaderKind) -> Self {
        Self {
            id,
            owner,
            kind,
            partitions: BTreeMap::new(),
            by_topic: BTreeMap::new(),
            due: BTreeSet::new(),
            next_part: 0,
            next_turn: 0,
            requests: 0,
            repeated: Vec::new(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    pub(crate) fn partition(&self, part: u32) -> Option<&CachedPartition> {
        self.partitions.get(&part)
    }

    /// The waiter by which a partition notifies this reader.
    pub(crate) fn waiter(&self, part: u32) -> Waiter {
        self.owner.waiter(self.id, part)
    }

    /// Updates the partitions from a request and returns those that it names, in its order. Outside of sessions, a
    /// partition that is named twice is answered twice, as in Kafka.
    pub(crate) fn set_wanted(&mut self, topics: Vec<FetchTopic>) -> Vec<u32> {
        self.requests += 1;
        for part in core::mem::take(&mut self.repeated) {
            self.drop_partition(part);
        }
        let mut named = Vec::new();
        for topic in topics {
            let key = TopicKey { id: topic.topic_id, name: topic.topic.as_str().to_owned() };
            for wanted in topic.partitions {
                named.extend(self.set_wanted_one(&key, wanted));
            }
        }
        if !self.kind.is_session && self.partitions.len() > 2 * named.len() + UNNAMED_MAX {
            self.drop_unnamed();
        }
        named
    }

    /// Updates one partition. `None` if the request has named it before and the repetition is ignored.
    fn set_wanted_one(&mut self, key: &TopicKey, wanted: FetchPartition) -> Option<u32> {
        let wanted = wanted.detached();
        let known = self.by_topic.get(key).and_then(|parts| parts.get(&wanted.partition)).copied();
        let Some(part) = known else { return Some(self.add(key, wanted, true)) };
        let partition = self.partitions.get_mut(&part)?;
        let is_repeated = partition.named == self.requests;
        if is_repeated && !self.kind.is_session {
            let part = self.add(key, wanted, false);
            self.repeated.push(part);
            return Some(part);
        }
        partition.named = self.requests;
        if partition.wanted != wanted {
            if partition.wanted.current_leader_epoch != wanted.current_leader_epoch {
                partition.sent = None;
            }
            partition.wanted = wanted;
            partition.is_waiting = false;
            self.update_due(part);
        }
        (!is_repeated).then_some(part)
    }

    fn add(&mut self, key: &TopicKey, wanted: FetchPartition, is_first: bool) -> u32 {
        let known = self.by_topic.get_key_value(key).map(|(topic, _)| topic.clone());
        let topic = known.unwrap_or_else(|| Arc::new(key.clone()));
        let part = self.next_part;
        self.next_part = self.next_part.wrapping_add(1);
        if is_first {
            self.by_topic.entry(topic.clone()).or_default().insert(wanted.partition, part);
        }
        let partition = CachedPartition {
            topic,
            wanted,
            last_read: (-1, -1, -1),
            replica: Weak::new(),
            sent: None,
            is_waiting: false,
            readable_bytes: 0,
            turn: self.next_turn,
            named: self.requests,
        };
        self.next_turn += 1;
        self.partitions.insert(part, partition);
        self.update_due(part);
        part
    }

    fn drop_unnamed(&mut self) {
        let now = self.requests;
        let unnamed =
            self.partitions.iter().filter(|(_, partition)| partition.named != now).map(|(part, _)| *part);
        for part in unnamed.collect::<Vec<_>>() {
            self.drop_partition(part);
        }
    }

    /// Removes partitions from the session.
    pub(crate) fn forget(&mut self, topics: Vec<ForgottenTopic>) {
        for topic in topics {
            let key = TopicKey { id: topic.topic_id, name: topic.topic.as_str().to_owned() };
            for index in topic.partitions {
                if let Some(part) = self.by_topic.get(&key).and_then(|parts| parts.get(&index)).copied() {
                    self.drop_partition(part);
                }
            }
        }
    }

    fn drop_partition(&mut self, part: u32) {
        let waiter = self.waiter(part);
        let Some(partition) = self.partitions.remove(&part) else { return };
        self.due.remove(&(partition.turn, part));
        if let Some(parts) = self.by_topic.get_mut(&partition.topic) {
            if parts.get(&partition.wanted.partition) == Some(&part) {
                parts.remove(&partition.wanted.partition);
            }
            if parts.is_empty() {
                self.by_topic.remove(&partition.topic);
            }
        }
        if let Some(replica) = partition.replica.upgrade() {
            replica.unwatch(waiter);
        }
    }

    /// Stops all notifications to this reader.
    pub(crate) fn close(mut self) {
        for part in self.partitions.keys().copied().collect::<Vec<_>>() {
            self.drop_partition(part);
        }
    }

    /// Partitions have changed: they have to be read again. True if the reader has any of them.
    pub(crate) fn invalidate_changed(&mut self, changes: &[TopicChange]) -> bool {
        let mut changed = Vec::new();
        for TopicChange { keys, partitions } in changes {
            for parts in keys.iter().filter_map(|key| self.by_topic.get(key)) {
                match partitions {
                    Some(indexes) => changed.extend(indexes.iter().filter_map(|index| parts.get(index))),
                    None => changed.extend(parts.values()),
                }
            }
        }
        if !changed.is_empty() {
            changed.extend(&self.repeated);
        }
        changed.iter().for_each(|part| self.invalidate(*part));
        !changed.is_empty()
    }

    /// All partitions have to be read again.
    pub(crate) fn invalidate_all(&mut self) {
        for part in self.partitions.keys().copied().collect::<Vec<_>>() {
            self.invalidate(part);
        }
    }

    fn invalidate(&mut self, part: u32) {
        if let Some(partition) = self.partitions.get_mut(&part) {
            partition.replica = Weak::new();
            partition.is_waiting = false;
        }
        self.update_due(part);
    }

    /// The partitions that have to be read, in the order of reading.
    pub(crate) fn due(&self) -> Vec<u32> {
        self.due.iter().map(|(_, part)| *part).collect()
    }

    pub(crate) fn is_due(&self, part: u32) -> bool {
        self.partitions.get(&part).is_some_and(|partition| self.due.contains(&(partition.turn, part)))
    }

    pub(crate) fn found(&mut self, part: u32, replica: &Arc<Replica>) {
        if let Some(partition) = self.partitions.get_mut(&part) {
            partition.replica = Arc::downgrade(replica);
        }
    }

    /// Notes the result of a read; `is_waiting` if there was nothing to read and the partition will notify this reader.
    pub(crate) fn was_read(
        &mut self,
        part: u32,
        last_read: LogOffsets,
        readable_bytes: u64,
        is_waiting: bool,
    ) {
        if let Some(partition) = self.partitions.get_mut(&part) {
            (partition.last_read, partition.readable_bytes, partition.is_waiting) =
                (last_read, readable_bytes, is_waiting);
        }
        self.update_due(part);
    }

    /// The partition has new records.
    pub(crate) fn became_readable(&mut self, part: u32, bytes: u64) {
        if let Some(partition) = self.partitions.get_mut(&part) {
            partition.is_waiting = false;
            partition.readable_bytes = partition.readable_bytes.saturating_add(bytes);
        }
        self.update_due(part);
    }

    /// Waits for more records of a partition that has some. Returns the bytes that were added meanwhile.
    pub(crate) fn watch(&mut self, part: u32) -> u64 {
        let waiter = self.waiter(part);
        let Some(partition) = self.partitions.get_mut(&part) else { return 0 };
        let Some(replica) = partition.replica.upgrade() else { return 0 };
        let more = match self.kind.is_follower {
            true => replica.watch_end(waiter, partition.readable_bytes),
            false => replica.watch(waiter, partition.readable_bytes),
        };
        partition.readable_bytes = partition.readable_bytes.saturating_add(more);
        more
    }

    /// True if the offsets have changed since the last response.
    pub(crate) fn needs_sending(&self, part: u32, now: LogOffsets) -> bool {
        self.partitions.get(&part).is_none_or(|partition| partition.sent != Some(now))
    }

    /// Notes the offsets in a response. There are none for a partition with an error, so that the error is repeated in
    /// every response.
    pub(crate) fn sent(&mut self, part: u32, marks: Option<LogOffsets>, with_records: bool) {
        let Some(partition) = self.partitions.get_mut(&part) else { return };
        partition.sent = marks;
        if with_records {
            self.due.remove(&(partition.turn, part));
            partition.turn = self.next_turn;
            self.next_turn += 1;
        }
        self.update_due(part);
    }

    /// Updates whether a partition has to be read.
    fn update_due(&mut self, part: u32) {
        let Some(partition) = self.partitions.get(&part) else { return };
        let is_sent = !self.kind.is_session || partition.sent == Some(partition.last_read);
        if partition.is_waiting && is_sent {
            self.due.remove(&(partition.turn, part));
        } else {
            self.due.insert((partition.turn, part));
        }
    }
}
