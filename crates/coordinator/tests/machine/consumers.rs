//! Consumer groups in scripts: the commands of their members, the metadata of the cluster, and what is shown of both.

use crate::script::Line;
use crate::show::{Names, join, opt, span};
use base::{BrokerId, PartitionIndex, TopicId, Uuid};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use cluster::config::ResourceKind;
use cluster::record::{Record, Registration, Resource};
use cluster::{Delta, Image, PartitionState};
use ottla_coordinator::group::{
    AssignorName, ConsumerBeat, ConsumerHeartbeat, ConsumerRecord, DescribedConsumerGroup,
    DescribedPartitions, Epoch, GroupId, InstanceId, Label, MemberId, MetadataChange, PartitionMap,
    Partitions, RackId, TopicFilter, TopicName, TopicPattern,
};
use std::sync::Arc;

/// A heartbeat. A member that joins subscribes to topic `t` unless the line has something else. Topics whose names begin with `x`
/// are hidden from all clients.
pub(crate) fn heartbeat(
    line: &Line<'_>,
    (member, epoch): (MemberId, Epoch),
    reported: &Partitions,
) -> ConsumerHeartbeat {
    let is_joining = epoch == Epoch::JOINING;
    let topics = line.get("topics").or((is_joining && line.get("pattern").is_none()).then_some("t"));
    let names = |list: &str| list.split('+').filter(|name| !name.is_empty()).map(TopicName::from).collect();
    let owned = match line.get("owned") {
        Some("told") => Some(reported.clone()),
        Some("-") => Some(Partitions::default()),
        Some(_) => Some(line.list("owned").into_iter().flat_map(topic_partitions).collect()),
        None => is_joining.then(Partitions::default),
    };
    ConsumerHeartbeat {
        group: GroupId::from(line.get("group").unwrap_or("g")),
        member,
        epoch,
        instance: line.get("instance").map(InstanceId::from),
        rack: line.get("rack").map(RackId::from),
        client_id: Label::from(line.target),
        client_host: Label::from("/10.0.0.1"),
        rebalance_timeout: line.get("rebalance").or(is_joining.then_some("60s")).map(span),
        topics: topics.map(names),
        pattern: line.get("pattern").map(TopicPattern::from),
        assignor: line.get("assignor").map(AssignorName::from),
        owned,
        visible: TopicFilter::new(|topic| !topic.starts_with('x')),
        classic: None,
    }
}

/// The id of a topic is its name, filled up with zeros.
fn topic_id(name: &str) -> TopicId {
    TopicId(Uuid(core::array::from_fn(|at| name.as_bytes().get(at).copied().unwrap_or(0))))
}

fn topic_partitions(entry: &str) -> Vec<(TopicId, PartitionIndex, ())> {
    let (topic, indexes) = entry.split_once(':').unwrap();
    let index = |index: &str| (topic_id(topic), PartitionIndex(index.parse().unwrap()), ());
    indexes.split('+').map(index).collect()
}

/// `topics t=4 u=0 racks=r0,r1`: topics with so many partitions, on a broker in each of the racks; one without is deleted. Keys with a dot are settings
/// of group `g`.
pub(crate) fn metadata<'a>(arguments: impl Iterator<Item = (&'a str, &'a str)>) -> MetadataChange {
    let mut image = Image::new(Uuid::ZERO);
    let mut replay = |record| image.replay(&record, &mut Delta::default());
    let (mut topics, mut brokers) = (Vec::new(), 1);
    for (key, value) in arguments {
        if key == "racks" {
            brokers = value.split(',').count();
            (0..).zip(value.split(',')).for_each(|(id, rack)| replay(broker(id, rack)));
        } else if key.contains('.') {
            let resource = Resource { kind: ResourceKind::Group, name: "g".into() };
            replay(Record::Config { resource, key: key.into(), value: Some(value.into()) });
        } else {
            topics.push((TopicName::from(key), value.parse::<usize>().unwrap()));
        }
    }
    for (name, partitions) in topics.iter().filter(|(_, partitions)| *partitions > 0) {
        let topic = topic_id(name.as_str());
        replay(Record::Topic {
            name: name.as_str().into(),
            id: topic,
            factor_source: cluster::FactorSource::Explicit,
            restored_from: None,
        });
        for index in 0..*partitions {
            let replicas = vec![BrokerId(i32::try_from(index % brokers).unwrap())];
            let index = PartitionIndex(i32::try_from(index).unwrap());
            replay(Record::Partition { topic, index, state: PartitionState::new(replicas) });
        }
    }
    MetadataChange { image: Arc::new(image), topics: topics.into_iter().map(|(name, _)| name).collect() }
}

fn broker(id: i32, rack: &str) -> Record {
    Record::RegisterBroker(Registration {
        id: BrokerId(id),
        incarnation: Uuid::ZERO,
        epoch: 0,
        endpoints: Vec::new(),
        peer_listener: String::new(),
        rack: Some(rack.into()),
        directories: Vec::new(),
        settings: None,
        fenced: false,
    })
}

/// The assignment `t:0+1` as members of the classic protocol write it.
pub(crate) fn assignment(text: &str) -> Bytes {
    let (topic, indexes) = text.split_once(':').unwrap();
    let indexes: Vec<_> = indexes.split('+').map(|index| index.parse().unwrap()).collect();
    let mut bytes = BytesMut::new();
    bytes.put_i16(1);
    bytes.put_i32(1);
    bytes.put_i16(i16::try_from(topic.len()).unwrap());
    bytes.put_slice(topic.as_bytes());
    bytes.put_i32(i32::try_from(indexes.len()).unwrap());
    indexes.into_iter().for_each(|index| bytes.put_i32(index));
    bytes.put_i32(-1);
    bytes.freeze()
}

// --- what is shown ---

/// The reverse of [`assignment`]; none for another payload.
pub(crate) fn assigned(mut bytes: Bytes) -> Option<String> {
    if bytes.try_get_i16().ok()? != 1 {
        return None;
    }
    let mut topics = Vec::new();
    for _ in 0..bytes.try_get_i32().ok()? {
        let length = usize::try_from(bytes.try_get_i16().ok()?).ok()?;
        let name = String::from_utf8(bytes.split_to(length).to_vec()).ok()?;
        let count = bytes.try_get_i32().ok()?;
        let indexes: Option<Vec<_>> =
            (0..count).map(|_| Some(bytes.try_get_i32().ok()?.to_string())).collect();
        topics.push(format!("{name}:{}", indexes?.join("+")));
    }
    (bytes[..] == [0xff; 4]).then(|| if topics.is_empty() { "none".into() } else { topics.join(",") })
}

/// `t:0+1,u:3`
pub(crate) fn partitions<V>(partitions: &PartitionMap<V>) -> String {
    let topics = partitions.topics().map(|(topic, indexes)| {
        let indexes: Vec<_> = indexes.keys().map(ToString::to_string).collect();
        let name = String::from_utf8_lossy(&topic.0.0);
        format!("{}:{}", name.trim_end_matches('\0'), indexes.join("+"))
    });
    let topics: Vec<_> = topics.collect();
    if topics.is_empty() { "-".into() } else { topics.join(",") }
}

pub(crate) fn beat(beat: &ConsumerBeat) -> String {
    let assignment = beat.assignment.as_ref().map(|assigned| format!(" assignment={}", partitions(assigned)));
    format!("epoch={} next={:?}{}", beat.epoch, beat.heartbeat_interval, assignment.unwrap_or_default())
}

pub(crate) fn described(names: &Names, group: &DescribedConsumerGroup) -> String {
    let topics = |topics: &[DescribedPartitions]| {
        let all = topics.iter().flat_map(|topic| topic.partitions.iter().map(|index| (topic.id, *index, ())));
        partitions(&all.collect::<Partitions>())
    };
    let members = group.members.iter().map(|member| {
        let kind = if member.member.classic.is_some() { " classic" } else { "" };
        let (has, shall_have) = (topics(&member.assignment), topics(&member.target));
        format!("{} epoch={} has={has} target={shall_have}{kind}", names.of(&member.id), member.epoch)
    });
    let DescribedConsumerGroup { group: id, state, epoch, assignment_epoch, assignor, .. } = group;
    let members: Vec<_> = members.collect();
    format!(
        "{id} state={} epoch={epoch} target-epoch={assignment_epoch} assignor={assignor} members=[{}]",
        state.name(),
        members.join(", ")
    )
}

pub(crate) fn record(names: &Names, group: &GroupId, record: &ConsumerRecord) -> String {
    let text = match record {
        ConsumerRecord::Epoch(value) => format!("epoch={}", opt(value.as_ref().map(|value| &value.epoch))),
        ConsumerRecord::PartitionMetadata(value) => format!("partition-metadata={}", value.is_some()),
        ConsumerRecord::TargetEpoch(value) => {
            format!("target-epoch={}", opt(value.as_ref().map(|value| &value.epoch)))
        }
        ConsumerRecord::Member(id, None) => format!("member={} tombstone", names.of(id)),
        ConsumerRecord::Member(id, Some(member)) => {
            let topics: Vec<_> = member.topics.iter().map(TopicName::as_str).collect();
            let pattern = member.pattern.as_ref().map(|pattern| format!(" pattern={pattern}"));
            let kind = if member.classic.is_some() { " classic" } else { "" };
            let name = names.with_instance(Some(id), member.instance.as_ref());
            format!("member={name} topics={}{}{kind}", topics.join("+"), pattern.unwrap_or_default())
        }
        ConsumerRecord::Target(id, None) => format!("target of {} tombstone", names.of(id)),
        ConsumerRecord::Target(id, Some(target)) => {
            format!("target of {}: {}", names.of(id), partitions(target))
        }
        ConsumerRecord::Assignment(id, None) => format!("assignment of {} tombstone", names.of(id)),
        ConsumerRecord::Assignment(id, Some(value)) => {
            let (assigned, revoked) = (partitions(&value.assigned), partitions(&value.pending_revocation));
            let revoked = if revoked == "-" { revoked } else { format!("{revoked} to give up") };
            format!(
                "assignment of {}: {:?} epoch={} {assigned} {revoked}",
                names.of(id),
                value.state,
                value.epoch
            )
            .trim_end_matches(" -")
            .into()
        }
        ConsumerRecord::Pattern(pattern, value) => {
            let topics = value.as_ref().map(|value| join(value.topics.iter().map(ToString::to_string)));
            format!("pattern {pattern} [{}]", topics.unwrap_or("tombstone".into()))
        }
    };
    format!("record group={group} {text}")
}
