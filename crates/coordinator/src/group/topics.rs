//! The topics of the cluster, as groups need them whose partitions the coordinator assigns.
//!
//! The metadata image is immutable and shared, so a shard has all topics at no cost. What a group needs of them is condensed
//! into a hash, which the log keeps: if it differs, the group needs a new assignment. The hash is Kafka's (KIP-1101), so that
//! groups keep their assignment when a directory moves from one broker to the other.

use super::command::MetadataChange;
use super::ids::TopicName;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::{BrokerId, TopicId};
use cluster::{Image, PartitionState, Topic};
use twox_hash::XxHash3_64;

/// The topics of the cluster.
#[derive(Debug, Default)]
pub(super) struct Topics {
    image: Option<Arc<Image>>,
    /// The hashes of topics, as far as they were needed. Each is that of a topic in `image`.
    hashes: BTreeMap<TopicName, i64>,
}

/// Which groups a change of the metadata may concern.
pub(super) enum AffectedGroups {
    /// All, because a broker has moved to another rack, or because there were no topics before.
    All,
    /// Those that subscribe to one of the topics in the change.
    Subscribers,
}

impl Topics {
    /// The metadata; none before the first change was sent.
    pub(super) fn image(&self) -> Option<&Arc<Image>> {
        self.image.as_ref()
    }

    /// The id of a topic; `id` itself if it is known already.
    pub(super) fn id_of(&self, name: &TopicName, id: TopicId) -> TopicId {
        let found = || self.image.as_ref().and_then(|image| image.topic(name.as_str())).map(|topic| topic.id);
        if id == TopicId::ZERO { found().unwrap_or(id) } else { id }
    }

    /// Takes newer metadata.
    pub(super) fn update(&mut self, change: &MetadataChange) -> AffectedGroups {
        let old = self.image.replace(change.image.clone());
        if old.is_some_and(|old| racks(&old).eq(racks(&change.image))) {
            self.hashes.retain(|topic, _| !change.topics.contains(topic));
            return AffectedGroups::Subscribers;
        }
        self.hashes.clear();
        AffectedGroups::All
    }

    /// The hash of the topics that exist.
    pub(super) fn hash<'t>(&mut self, topics: impl Iterator<Item = &'t TopicName>) -> i64 {
        let Some(image) = &self.image else { return 0 };
        let mut hashes = Vec::new();
        for name in topics {
            let hash = match self.hashes.get(name) {
                Some(hash) => *hash,
                None => {
                    let Some(topic) = image.topic(name.as_str()) else { continue };
                    let hash = hash_topic(image, topic);
                    self.hashes.insert(name.clone(), hash);
                    hash
                }
            };
            hashes.extend(hash.to_le_bytes());
        }
        if hashes.is_empty() { 0 } else { hash(&hashes) }
    }
}

fn racks(image: &Image) -> impl Iterator<Item = (BrokerId, Option<&str>)> {
    image.brokers().map(|broker| (broker.id, broker.rack.as_deref()))
}

/// The racks in which a partition has replicas. One with several replicas is there several times.
pub(super) fn racks_of<'i>(image: &'i Image, partition: &'i PartitionState) -> impl Iterator<Item = &'i str> {
    partition.replicas.iter().filter_map(|id| image.broker(*id)?.rack.as_deref())
}

fn hash(bytes: &[u8]) -> i64 {
    XxHash3_64::oneshot(bytes).cast_signed()
}

fn hash_topic(image: &Image, topic: &Topic) -> i64 {
    /// Names the way in which the hash is computed.
    const MAGIC: u8 = 0;
    let mut bytes = alloc::vec![MAGIC];
    // Kafka feeds numbers into the hash with their lowest byte first.
    let (high, low) = topic.id.0.0.split_at(8);
    bytes.extend(high.iter().rev().chain(low.iter().rev()));
    put_text(&topic.name, &mut bytes);
    put_number(topic.partitions.len(), &mut bytes);
    for (index, partition) in topic.partitions.iter().enumerate() {
        put_number(index, &mut bytes);
        let mut racks: Vec<_> = racks_of(image, partition).collect();
        racks.sort_unstable();
        for rack in racks {
            put_number(rack.encode_utf16().count(), &mut bytes);
            put_text(rack, &mut bytes);
        }
    }
    hash(&bytes)
}

fn put_number(number: usize, bytes: &mut Vec<u8>) {
    bytes.extend(u32::try_from(number).unwrap_or(u32::MAX).to_le_bytes());
}

/// Kafka feeds text into the hash as UTF-16, followed by its length.
fn put_text(text: &str, bytes: &mut Vec<u8>) {
    bytes.extend(text.encode_utf16().flat_map(u16::to_le_bytes));
    put_number(text.encode_utf16().count(), bytes);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::group::testing::{image, topic_id};

    /// The numbers are those of Kafka's own library.
    #[test]
    fn hashes_are_kafkas() {
        let racks = ["rack0", "rack1", "rack2"].map(Some);
        let image = image(&racks, &[("foo", 0, &[&[0, 1], &[2, 1]]), ("ba", 0, &[&[7]])]);
        let names = ["ba", "foo", "none"].map(TopicName::from);
        let mut topics = Topics::default();
        assert_eq!(topics.hash(names.iter()), 0, "no metadata yet");
        topics.update(&MetadataChange { image: Arc::new(image), topics: Vec::new() });
        assert_eq!(topic_id(0).0.0, core::array::from_fn(|byte| u8::try_from(byte).unwrap()));
        assert_eq!(topics.hash(names[2..].iter()), 0);
        assert_eq!(topics.hash(names.iter()), 842_092_017_502_909_737);
        assert_eq!(topics.hashes[&names[1]], 8_068_632_560_534_658_911);
        assert_eq!(topics.hashes[&names[0]], 3_889_334_460_922_018_250);
    }
}
