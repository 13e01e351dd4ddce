//! The payloads of `consumer` members, which are otherwise a matter between the members.
//!
//! The topics of a subscription decide whether a committed offset may expire, and whether an operator may delete it. If a
//! payload cannot be read, the group counts as subscribed to every topic. The other fields are needed if members of both
//! protocols are in one group: then the coordinator assigns the partitions.

use crate::group::ids::{RackId, TopicName};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use base::PartitionIndex;
use bytes::{Buf, BufMut, Bytes, BytesMut};

/// The newest version of both payloads.
const VERSION_MAX: i16 = 3;

/// What a member subscribes to, and what it has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::group) struct Subscription {
    /// The version of the payload. The assignment has the same.
    pub(in crate::group) version: i16,
    pub(in crate::group) topics: BTreeSet<TopicName>,
    /// Empty in version 0, whose members give up all partitions before they join.
    pub(in crate::group) owned: Vec<(TopicName, PartitionIndex)>,
    pub(in crate::group) rack: Option<RackId>,
}

/// The topics of all subscriptions, or none if one of them cannot be read.
pub(super) fn subscribed_topics(subscriptions: impl Iterator<Item = Bytes>) -> Option<BTreeSet<TopicName>> {
    let mut topics = BTreeSet::new();
    for mut subscription in subscriptions {
        read_topics(&mut subscription, &mut topics)?;
    }
    Some(topics)
}

/// A subscription of any version.
pub(in crate::group) fn read_subscription(mut bytes: Bytes) -> Option<Subscription> {
    let mut topics = BTreeSet::new();
    let version = read_topics(&mut bytes, &mut topics)?;
    let owned = if version >= 1 { read_partitions(&mut bytes)? } else { Vec::new() };
    if version >= 2 {
        let _generation = bytes.try_get_i32().ok()?;
    }
    let rack = if version >= 3 { read_rack(&mut bytes)? } else { None };
    Some(Subscription { version, topics, owned, rack })
}

/// An assignment of any version, which is empty for a member that has none. None also if an assignor has added data of its
/// own, which the coordinator could not compute.
pub(in crate::group) fn read_assignment(bytes: Bytes) -> Option<Vec<(TopicName, PartitionIndex)>> {
    read_assignment_and_data(bytes).filter(|(_, data)| data.is_empty()).map(|(partitions, _)| partitions)
}

/// The same with the data that the assignor has added.
pub(super) fn read_assignment_and_data(
    mut bytes: Bytes,
) -> Option<(Vec<(TopicName, PartitionIndex)>, Bytes)> {
    if bytes.is_empty() {
        return Some((Vec::new(), Bytes::new()));
    }
    read_version(&mut bytes)?;
    Some((read_partitions(&mut bytes)?, take_user_data(&mut bytes)?))
}

/// The assignment of these partitions, for a member whose subscription has this version.
pub(in crate::group) fn write_assignment(version: i16, topics: &[(TopicName, Vec<PartitionIndex>)]) -> Bytes {
    write_assignment_and_data(version, topics, &[])
}

/// The same with data of the assignor.
pub(super) fn write_assignment_and_data(
    version: i16,
    topics: &[(TopicName, Vec<PartitionIndex>)],
    data: &[u8],
) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_i16(version.clamp(0, VERSION_MAX));
    put_len(&mut bytes, topics.len());
    for (name, partitions) in topics {
        // Kafka's limit for names of topics is 249 bytes.
        bytes.put_i16(i16::try_from(name.as_str().len()).unwrap_or(i16::MAX));
        bytes.put_slice(name.as_str().as_bytes());
        put_len(&mut bytes, partitions.len());
        partitions.iter().for_each(|index| bytes.put_i32(index.0));
    }
    if data.is_empty() {
        bytes.put_i32(-1);
    } else {
        put_len(&mut bytes, data.len());
        bytes.put_slice(data);
    }
    bytes.freeze()
}

fn put_len(bytes: &mut BytesMut, len: usize) {
    bytes.put_i32(i32::try_from(len).unwrap_or(i32::MAX));
}

/// Every version of a subscription begins with version, topics and user data. Returns the version.
fn read_topics(bytes: &mut Bytes, topics: &mut BTreeSet<TopicName>) -> Option<i16> {
    let version = read_version(bytes)?;
    for _ in 0..read_len(bytes)? {
        topics.insert(read_name(bytes)?);
    }
    take_user_data(bytes)?;
    Some(version)
}

fn read_partitions(bytes: &mut Bytes) -> Option<Vec<(TopicName, PartitionIndex)>> {
    let mut partitions = Vec::new();
    for _ in 0..read_len(bytes)? {
        let name = read_name(bytes)?;
        for _ in 0..read_len(bytes)? {
            partitions.push((name.clone(), PartitionIndex(bytes.try_get_i32().ok()?)));
        }
    }
    Some(partitions)
}

fn read_version(bytes: &mut Bytes) -> Option<i16> {
    bytes.try_get_i16().ok().filter(|version| *version >= 0)
}

/// Each element takes at least two bytes, so the length of the payload bounds the loops over this number.
fn read_len(bytes: &mut Bytes) -> Option<usize> {
    usize::try_from(bytes.try_get_i32().ok()?).ok()
}

fn read_name(bytes: &mut Bytes) -> Option<TopicName> {
    let length = usize::try_from(bytes.try_get_i16().ok()?).ok()?;
    Some(TopicName::from(core::str::from_utf8(&take(bytes, length)?).ok()?))
}

fn read_rack(bytes: &mut Bytes) -> Option<Option<RackId>> {
    let Ok(length) = usize::try_from(bytes.try_get_i16().ok()?) else { return Some(None) };
    Some(RackId::from_wire(core::str::from_utf8(&take(bytes, length)?).ok()?))
}

fn take_user_data(bytes: &mut Bytes) -> Option<Bytes> {
    let length = bytes.try_get_i32().ok()?;
    if length == -1 { Some(Bytes::new()) } else { take(bytes, usize::try_from(length).ok()?) }
}

fn take(bytes: &mut Bytes, length: usize) -> Option<Bytes> {
    (length <= bytes.len()).then(|| bytes.split_to(length))
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    fn subscription(topics: &[&str]) -> Vec<u8> {
        let mut bytes = alloc::vec![0, 1, 0, 0, 0, u8::try_from(topics.len()).unwrap()];
        for topic in topics {
            bytes.extend([0, u8::try_from(topic.len()).unwrap()]);
            bytes.extend(topic.as_bytes());
        }
        bytes.extend([0xff; 4]);
        bytes
    }

    #[test]
    fn reads_the_topics_of_every_member() {
        let all = [subscription(&["b", "a"]), subscription(&["a", "c"]), subscription(&[])];
        let topics = subscribed_topics(all.into_iter().map(Bytes::from)).unwrap();
        assert_eq!(topics.iter().map(TopicName::as_str).collect::<Vec<_>>(), ["a", "b", "c"]);
    }

    #[test]
    fn a_payload_cut_anywhere_is_unreadable() {
        let whole = subscription(&["orders", "payments"]);
        for cut in 0..whole.len() {
            let bytes = Bytes::copy_from_slice(&whole[..cut]);
            assert_eq!(subscribed_topics(core::iter::once(bytes)), None, "cut at {cut}");
        }
    }

    #[test]
    fn a_hostile_count_costs_nothing() {
        let bytes = Bytes::from_static(&[0, 0, 0x7f, 0xff, 0xff, 0xff, 0, 0]);
        assert_eq!(subscribed_topics(core::iter::once(bytes)), None);
    }

    #[test]
    fn reads_what_the_member_has_and_where_it_is() {
        let mut bytes = BytesMut::from(&subscription(&["a"])[..]);
        assert_eq!(bytes[..2], [0, 1]);
        bytes[1] = 3;
        bytes.put_slice(b"\0\0\0\x01\0\x01a\0\0\0\x02\0\0\0\x05\0\0\0\x07\0\0\0\x09\0\x02r1");
        let whole = bytes.freeze();
        let read = read_subscription(whole.clone()).unwrap();
        let owned = [5, 7].map(|index| (TopicName::from("a"), PartitionIndex(index)));
        assert_eq!((read.version, read.owned), (3, owned.to_vec()));
        assert_eq!(read.rack, Some(RackId::from("r1")));
        for cut in 0..whole.len() {
            assert_eq!(read_subscription(whole.slice(..cut)), None, "cut at {cut}");
        }
        let oldest = Bytes::from_static(b"\0\0\0\0\0\x01\0\x01a\xff\xff\xff\xff");
        assert_eq!(read_subscription(oldest).unwrap().owned, []);
    }

    #[test]
    fn an_assignment_is_read_as_it_was_written() {
        let topics = [("a", vec![1, 3]), ("b", vec![0])].map(|(name, indexes)| {
            (TopicName::from(name), indexes.into_iter().map(PartitionIndex).collect())
        });
        let bytes = write_assignment(1, &topics);
        let expected =
            b"\0\x01\0\0\0\x02\0\x01a\0\0\0\x02\0\0\0\x01\0\0\0\x03\0\x01b\0\0\0\x01\0\0\0\0\xff\xff\xff\xff";
        assert_eq!(bytes[..], expected[..]);
        assert_eq!(read_assignment(bytes.clone()).unwrap().len(), 3);
        assert_eq!(read_assignment(Bytes::new()), Some(Vec::new()));
        let with_data = [&bytes[..bytes.len() - 4], b"\0\0\0\x01x"].concat();
        assert_eq!(read_assignment(with_data.into()), None, "data of the assignor would be lost");
    }
}
