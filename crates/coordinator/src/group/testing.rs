//! Metadata for the unit tests of groups.

use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::{BrokerId, PartitionIndex, TopicId, Uuid};
use cluster::record::{Record, Registration};
use cluster::{Delta, Image, PartitionState};

/// The id whose bytes count up from `first`.
pub(super) fn topic_id(first: u8) -> TopicId {
    TopicId(Uuid(core::array::from_fn(|byte| first + u8::try_from(byte).unwrap())))
}

/// A name, the first byte of the id, and the replicas of each partition.
pub(super) type TestTopic<'a> = (&'a str, u8, &'a [&'a [i32]]);

/// Metadata with a broker in each of these racks, and these topics.
pub(super) fn image(racks: &[Option<&str>], topics: &[TestTopic<'_>]) -> Image {
    let mut image = Image::new(Uuid::ZERO);
    let mut replay = |record| image.replay(&record, &mut Delta::default());
    for (id, rack) in racks.iter().enumerate() {
        replay(Record::RegisterBroker(Registration {
            id: BrokerId(i32::try_from(id).unwrap()),
            incarnation: Uuid::ZERO,
            epoch: 0,
            endpoints: Vec::new(),
            peer_listener: "".to_string(),
            rack: rack.map(ToString::to_string),
            directories: Vec::new(),
            settings: None,
            fenced: false,
        }));
    }
    for (name, first, partitions) in topics {
        let id = topic_id(*first);
        replay(Record::Topic {
            name: Arc::from(*name),
            id,
            factor_source: cluster::FactorSource::Explicit,
            restored_from: None,
        });
        for (index, replicas) in (0..).map(PartitionIndex).zip(*partitions) {
            let state = PartitionState::new(replicas.iter().copied().map(BrokerId).collect());
            replay(Record::Partition { topic: id, index, state });
        }
    }
    image
}
