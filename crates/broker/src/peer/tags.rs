//! Tagged fields of the messages between nodes, which earlier releases skip.

use crate::node::report::Report;
use base::{BrokerId, PartitionIndex, TopicId, Uuid};
use bytes::{Buf as _, BufMut as _, Bytes};
use cluster::load::{LARGEST_MAX, Load, Room};
use cluster::traffic::{BUSIEST_MAX, Key, Traffic};
use seglog::Repairs;
use wire::UnknownTags;

/// In a PeerHello request, without content: the link only tries whether the node is accepted.
const PROBE: u32 = 0;
/// In a PeerHello response: the cluster id that clients get, as text.
const CLUSTER_NAME: u32 = 0;
/// In a PeerHello request and its response: the sender's health report,
const REPORT: u32 = 10_004;
/// and zeros that make the message larger than an Ethernet frame.
const PADDING: u32 = 10_005;
const PADDED_BYTES: usize = 1_600;
/// In a PeerHello request of a node that does not join, because its settings name another cluster: that id, as text.
const EXPECTED_CLUSTER: u32 = 10_006;
const CLUSTER_NAME_CHARS_MAX: usize = 255;
/// In a BrokerHeartbeat request: broker ids of four bytes each.
const UNVERIFIED: u32 = 10_002;
/// In a BrokerHeartbeat request: the free and the total bytes of the disks, then the topic id, partition and bytes of some replicas.
const LOAD: u32 = 10_003;
/// Likewise: the rate of the unlisted partitions, then the topic id, partition and rate of the busiest.
const TRAFFIC: u32 = 10_007;
/// In a partition of a Fetch response to a follower: the gaps that repairs have left in the leader's log, if any.
const REPAIRS: u32 = 10_008;

/// The size of a health probe and of its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProbeSize {
    /// Without findings, so that it fits into a small packet.
    Small,
    /// At least one full-size packet.
    Full,
}

pub(crate) fn with_report(tags: UnknownTags, mut report: Report, size: ProbeSize) -> UnknownTags {
    if size == ProbeSize::Small {
        report.findings.clear();
    }
    let content = report.encode();
    let padding = (size == ProbeSize::Full).then(|| vec![0; PADDED_BYTES.saturating_sub(content.len())]);
    with(with(tags, REPORT, Some(content)), PADDING, padding)
}

pub(crate) fn report(tags: &UnknownTags) -> Option<(Report, ProbeSize)> {
    let size = if find(tags, PADDING).is_some() { ProbeSize::Full } else { ProbeSize::Small };
    Some((Report::decode(find(tags, REPORT)?)?, size))
}

pub(crate) fn of_probe(is_probe: bool) -> UnknownTags {
    with(UnknownTags::default(), PROBE, is_probe.then(Vec::new))
}

pub(crate) fn is_probe(tags: &UnknownTags) -> bool {
    find(tags, PROBE).is_some()
}

pub(crate) fn of_cluster_name(name: Option<&str>) -> UnknownTags {
    with(UnknownTags::default(), CLUSTER_NAME, name.map(Vec::from))
}

pub(crate) fn cluster_name(tags: &UnknownTags) -> Option<String> {
    Some(String::from_utf8_lossy(find(tags, CLUSTER_NAME)?).into_owned())
}

pub(crate) fn of_expected_cluster(name: Option<&str>) -> UnknownTags {
    with(of_probe(true), EXPECTED_CLUSTER, name.map(Vec::from))
}

pub(crate) fn expected_cluster(tags: &UnknownTags) -> Option<String> {
    Some(
        String::from_utf8_lossy(find(tags, EXPECTED_CLUSTER)?).chars().take(CLUSTER_NAME_CHARS_MAX).collect(),
    )
}

pub(crate) fn with_unverified(tags: UnknownTags, brokers: Option<&[BrokerId]>) -> UnknownTags {
    with(tags, UNVERIFIED, brokers.map(|brokers| brokers.iter().flat_map(|id| id.0.to_be_bytes()).collect()))
}

pub(crate) fn unverified(tags: &UnknownTags) -> Option<Vec<BrokerId>> {
    let (ids, _) = find(tags, UNVERIFIED)?.as_chunks();
    Some(ids.iter().map(|id| BrokerId(i32::from_be_bytes(*id))).collect())
}

pub(crate) fn with_load(tags: UnknownTags, load: Option<&Load>) -> UnknownTags {
    with(tags, LOAD, load.map(|Load { room, largest }| encode_figures(&[room.free, room.total], largest)))
}

pub(crate) fn load(tags: &UnknownTags) -> Option<Load> {
    let mut content = &find(tags, LOAD)?[..];
    let room = Room { free: content.try_get_u64().ok()?, total: content.try_get_u64().ok()? };
    Some(Load { room, largest: decode_figures(content).take(LARGEST_MAX).collect() })
}

pub(crate) fn with_traffic(tags: UnknownTags, traffic: Option<&Traffic>) -> UnknownTags {
    with(tags, TRAFFIC, traffic.map(|Traffic { busiest, rest }| encode_figures(&[*rest], busiest)))
}

pub(crate) fn traffic(tags: &UnknownTags) -> Option<Traffic> {
    let mut content = &find(tags, TRAFFIC)?[..];
    let rest = content.try_get_u64().ok()?;
    Some(Traffic { rest, busiest: decode_figures(content).take(BUSIEST_MAX).collect() })
}

pub(crate) fn of_repairs(repairs: Repairs) -> UnknownTags {
    with(UnknownTags::default(), REPAIRS, (repairs != Repairs::default()).then(|| repairs.encode().into()))
}

pub(crate) fn repairs(tags: &UnknownTags) -> Repairs {
    find(tags, REPAIRS).map(|content| Repairs::decode(content)).unwrap_or_default()
}

fn encode_figures(head: &[u64], by_partition: &[(Key, u64)]) -> Vec<u8> {
    let mut content: Vec<u8> = head.iter().flat_map(|figure| figure.to_be_bytes()).collect();
    for ((topic, index), figure) in by_partition {
        content.put_slice(&topic.0.0);
        content.put_i32(index.0);
        content.put_u64(*figure);
    }
    content
}

fn decode_figures(mut content: &[u8]) -> impl Iterator<Item = (Key, u64)> {
    std::iter::from_fn(move || {
        let topic = TopicId(Uuid(content.try_get_u128().ok()?.to_be_bytes()));
        Some(((topic, PartitionIndex(content.try_get_i32().ok()?)), content.try_get_u64().ok()?))
    })
}

fn with(mut tags: UnknownTags, tag: u32, content: Option<Vec<u8>>) -> UnknownTags {
    if let Some(content) = content {
        tags.insert(tag, content.into());
    }
    tags
}

fn find(tags: &UnknownTags, wanted: u32) -> Option<&Bytes> {
    tags.as_slice().iter().find(|(tag, _)| *tag == wanted).map(|(_, content)| content)
}
