//! The format of the records: that of Kafka's `__share_group_state`.

use super::ShareKey;
use super::deliveries::Deliveries;
use super::state::{Snapshot, StateRecord, Update};
use crate::Encoded;
use crate::group::codec::load_value;
use alloc::vec::Vec;
use base::{LeaderEpoch, PartitionIndex, Timestamp, TopicId, Uuid};
use bytes::Bytes;
use wire::stored::share_state::{
    ShareSnapshotKey, ShareSnapshotValue, ShareUpdateKey, ShareUpdateValue, StateBatch,
};
use wire::stored::{key_from_bytes, key_number, key_to_bytes, versioned_to_bytes};
use wire::{DecodeError, EncodeError, Stored};

/// Encodes a record.
///
/// # Errors
/// When the name of the group is longer than the format allows.
pub fn encode(record: &StateRecord) -> Result<Encoded, EncodeError> {
    let (StateRecord::Snapshot(key, _) | StateRecord::Update(key, _)) = record;
    let (group_id, topic_id, partition) = (key.group.as_str().into(), key.topic.0, key.partition.0);
    let (key, value) = match record {
        StateRecord::Snapshot(_, snapshot) => (
            key_to_bytes(&ShareSnapshotKey { group_id, topic_id, partition })?,
            snapshot.as_ref().map(|snapshot| versioned_to_bytes(&store_snapshot(snapshot), 0)),
        ),
        StateRecord::Update(_, update) => (
            key_to_bytes(&ShareUpdateKey { group_id, topic_id, partition })?,
            update.as_ref().map(|update| versioned_to_bytes(&store_update(update), 0)),
        ),
    };
    Ok(Encoded::Plain { key, value: value.transpose()? })
}

/// Decodes a record; `None` for one of an unknown type.
///
/// # Errors
/// When the bytes do not fit their type and version, or the version is newer than this code.
pub fn decode(key: Bytes, value: Option<Bytes>) -> Result<Option<StateRecord>, DecodeError> {
    Ok(Some(match key_number(&key)? {
        ShareSnapshotKey::NUMBER => {
            let key = key_from_bytes::<ShareSnapshotKey>(key)?;
            let value = value.map(load_value).transpose()?.as_ref().map(load_snapshot);
            StateRecord::Snapshot(load_key(&key.group_id, key.topic_id, key.partition), value)
        }
        ShareUpdateKey::NUMBER => {
            let key = key_from_bytes::<ShareUpdateKey>(key)?;
            let value = value.map(load_value).transpose()?.as_ref().map(load_update);
            StateRecord::Update(load_key(&key.group_id, key.topic_id, key.partition), value)
        }
        _ => return Ok(None),
    }))
}

fn load_key(group: &str, topic: Uuid, partition: i32) -> ShareKey {
    ShareKey { group: group.into(), topic: TopicId(topic), partition: PartitionIndex(partition) }
}

fn store_snapshot(snapshot: &Snapshot) -> ShareSnapshotValue {
    ShareSnapshotValue {
        snapshot_epoch: snapshot.snapshot_epoch,
        state_epoch: snapshot.state_epoch,
        leader_epoch: snapshot.leader_epoch.0,
        start_offset: snapshot.deliveries.start(),
        delivery_complete_count: i32::try_from(snapshot.deliveries.finished()).unwrap_or(-1),
        create_timestamp: snapshot.created.0,
        write_timestamp: snapshot.written.0,
        state_batches: store_batches(&snapshot.deliveries),
        ..ShareSnapshotValue::default()
    }
}

fn load_snapshot(stored: &ShareSnapshotValue) -> Snapshot {
    Snapshot {
        snapshot_epoch: stored.snapshot_epoch,
        state_epoch: stored.state_epoch,
        leader_epoch: LeaderEpoch(stored.leader_epoch),
        created: Timestamp(stored.create_timestamp),
        written: Timestamp(stored.write_timestamp),
        deliveries: load_batches(stored.start_offset, &stored.state_batches),
    }
}

fn store_update(update: &Update) -> ShareUpdateValue {
    ShareUpdateValue {
        snapshot_epoch: update.snapshot_epoch,
        leader_epoch: update.leader_epoch.0,
        start_offset: update.changes.start(),
        state_batches: store_batches(&update.changes),
        ..ShareUpdateValue::default()
    }
}

fn load_update(stored: &ShareUpdateValue) -> Update {
    Update {
        snapshot_epoch: stored.snapshot_epoch,
        leader_epoch: LeaderEpoch(stored.leader_epoch),
        changes: load_batches(stored.start_offset, &stored.state_batches),
    }
}

fn store_batches(deliveries: &Deliveries) -> Vec<StateBatch> {
    let store = |(first_offset, last_offset, delivery_state, delivery_count)| StateBatch {
        first_offset,
        last_offset,
        delivery_state,
        delivery_count,
        ..StateBatch::default()
    };
    deliveries.batches().map(store).collect()
}

fn load_batches(start: i64, batches: &[StateBatch]) -> Deliveries {
    let load = |it: &StateBatch| (it.first_offset, it.last_offset, it.delivery_state, it.delivery_count);
    Deliveries::from_batches(start, batches.iter().map(load))
}
