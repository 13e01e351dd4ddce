//! Records of share groups and streams groups.

use super::{detached, load_value};
use crate::group::consumer::{GroupEpoch, TargetEpoch};
use crate::group::ids::{Epoch, GroupId, MemberId};
use crate::group::roster::{RosterFormat, RosterRecord};
use alloc::sync::Arc;
use base::Timestamp;
use bytes::Bytes;
use wire::stored::share_group::{
    ShareGroupMetadataValue as EpochValue, ShareGroupTargetAssignmentMetadataValue as TargetEpochValue,
};
use wire::stored::versioned_to_bytes;
use wire::{DecodeError, EncodeError, Reader, Stored, Writer};

pub(super) fn encode<F: RosterFormat>(
    group: &GroupId,
    record: &RosterRecord<F>,
) -> Result<(Bytes, Option<Bytes>), EncodeError> {
    let (number, member, value) = match record {
        RosterRecord::Epoch(value) => (F::EPOCH, None, store(value.map(store_epoch).as_ref())?),
        RosterRecord::Member(id, value) => (F::Member::NUMBER, Some(id), store(value.as_deref())?),
        RosterRecord::TargetEpoch(value) => {
            (F::TARGET_EPOCH, None, store(value.map(store_target_epoch).as_ref())?)
        }
        RosterRecord::Target(id, value) => (F::Target::NUMBER, Some(id), store(value.as_deref())?),
        RosterRecord::Assignment(id, value) => (F::Assignment::NUMBER, Some(id), store(value.as_deref())?),
        RosterRecord::Topics(value) => (F::Topics::NUMBER, None, store(value.as_deref())?),
    };
    let mut key = Writer::default();
    key.i16(number);
    key.string(false, &group.as_str().into());
    member.into_iter().for_each(|id| key.string(false, &id.as_str().into()));
    Ok((key.finish()?.bytes, value))
}

/// True for the number of one of the format's records.
pub(super) fn has<F: RosterFormat>(number: i16) -> bool {
    let values = [F::Member::NUMBER, F::Target::NUMBER, F::Assignment::NUMBER, F::Topics::NUMBER];
    values.contains(&number) || number == F::EPOCH || number == F::TARGET_EPOCH
}

pub(super) fn decode<F: RosterFormat>(
    key: Bytes,
    value: Option<&Bytes>,
) -> Result<(GroupId, RosterRecord<F>), DecodeError> {
    let mut key = Reader::new(key);
    let (number, group) = (key.i16()?, GroupId::from(key.string(false)?.as_str()));
    let mut member = || key.string(false).map(|id| MemberId::from(id.as_str()));
    let record = if number == F::EPOCH {
        RosterRecord::Epoch(load(value)?.as_deref().map(load_epoch))
    } else if number == F::TARGET_EPOCH {
        RosterRecord::TargetEpoch(load(value)?.as_deref().map(load_target_epoch))
    } else if number == F::Member::NUMBER {
        RosterRecord::Member(member()?, load(value)?)
    } else if number == F::Target::NUMBER {
        RosterRecord::Target(member()?, load(value)?)
    } else if number == F::Assignment::NUMBER {
        RosterRecord::Assignment(member()?, load(value)?)
    } else {
        RosterRecord::Topics(load(value)?)
    };
    Ok((group, record))
}

fn store<M: Stored>(value: Option<&M>) -> Result<Option<Bytes>, EncodeError> {
    value.map(|value| versioned_to_bytes(value, 0)).transpose()
}

fn load<M: Stored>(value: Option<&Bytes>) -> Result<Option<Arc<M>>, DecodeError> {
    value.map(|value| load_value(detached(value)).map(Arc::new)).transpose()
}

fn store_epoch(value: GroupEpoch) -> EpochValue {
    EpochValue { epoch: value.epoch.0, metadata_hash: value.metadata_hash, ..EpochValue::default() }
}

fn load_epoch(stored: &EpochValue) -> GroupEpoch {
    GroupEpoch { epoch: Epoch(stored.epoch), metadata_hash: stored.metadata_hash }
}

fn store_target_epoch(value: TargetEpoch) -> TargetEpochValue {
    let assignment_timestamp = value.timestamp.map_or(0, |at| at.0);
    TargetEpochValue { assignment_epoch: value.epoch.0, assignment_timestamp, ..TargetEpochValue::default() }
}

fn load_target_epoch(stored: &TargetEpochValue) -> TargetEpoch {
    let timestamp = (stored.assignment_timestamp > 0).then_some(Timestamp(stored.assignment_timestamp));
    TargetEpoch { epoch: Epoch(stored.assignment_epoch), timestamp }
}
