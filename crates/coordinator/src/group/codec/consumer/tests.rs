use super::*;
use base::Uuid;
use std::vec;

fn bytes(hex: &str) -> Bytes {
    let digits = hex.as_bytes().chunks(2);
    digits.map(|pair| u8::from_str_radix(core::str::from_utf8(pair).unwrap(), 16).unwrap()).collect()
}

fn partitions<V>(partitions: impl IntoIterator<Item = (i32, V)>) -> PartitionMap<V> {
    let topic = TopicId(Uuid(core::array::from_fn(|k| u8::try_from(k).unwrap())));
    partitions.into_iter().map(|(index, value)| (topic, PartitionIndex(index), value)).collect()
}

fn member(classic: Option<ClassicSettings>) -> ConsumerRecord {
    let member = ConsumerMember {
        instance: Some(InstanceId::from("i")),
        rack: None,
        client_id: Label::from("c"),
        client_host: Label::from("/h"),
        topics: Arc::from([TopicName::from("t")]),
        pattern: None,
        rebalance_timeout: Span::from_millis(7),
        assignor: Some(AssignorName::from("range")),
        classic,
    };
    ConsumerRecord::Member(MemberId::from("m"), Some(Arc::new(member)))
}

/// The hex was written by Kafka's own library.
#[test]
fn writes_what_kafka_writes() {
    let classic = ClassicSettings {
        session_timeout: Span::from_millis(8),
        protocols: vec![Protocol {
            name: ProtocolName::from("range"),
            metadata: Bytes::from_static(&[1, 2]),
        }],
    };
    let assignment = MemberAssignment {
        epoch: Epoch(5),
        previous_epoch: Epoch(4),
        state: MemberState::UnrevokedPartitions,
        assigned: partitions([(0, Epoch(4))]),
        pending_revocation: partitions([(3, Epoch(5))]),
    };
    let resolved = ResolvedPattern {
        topics: [TopicName::from("t")].into_iter().collect(),
        version: 3,
        timestamp: Timestamp(1_000),
    };
    let target = TargetEpoch { epoch: Epoch(5), timestamp: Some(Timestamp(1_000)) };
    for (record, key, value) in [
        (
            ConsumerRecord::Epoch(Some(GroupEpoch { epoch: Epoch(5), metadata_hash: 9 })),
            "0003000167",
            "0000000000050100080000000000000009",
        ),
        (member(None), "000500016700016d", "00000269000263032f6802027401000000070672616e676501000100"),
        (
            member(Some(classic)),
            "000500016700016d",
            "00000269000263032f6802027401000000070672616e67650100110100000008020672616e67650301020000",
        ),
        (ConsumerRecord::TargetEpoch(Some(target)), "0006000167", "00000000000501000800000000000003e8"),
        (
            ConsumerRecord::Target(MemberId::from("m"), Some(Arc::new(partitions([(0, ()), (3, ())])))),
            "000700016700016d",
            "000002000102030405060708090a0b0c0d0e0f0300000000000000030000",
        ),
        (
            ConsumerRecord::Assignment(MemberId::from("m"), Some(Arc::new(assignment))),
            "000800016700016d",
            "000000000005000000040102000102030405060708090a0b0c0d0e0f020000000001000502000000040200010203040506\
             0708090a0b0c0d0e0f0200000003010005020000000500",
        ),
        (
            ConsumerRecord::Pattern(TopicPattern::from("t.*"), Some(Arc::new(resolved))),
            "00100001670003742e2a",
            "0000020274000000000000000300000000000003e800",
        ),
    ] {
        let (key, value) = (bytes(key), bytes(value));
        let group = GroupId::from("g");
        assert_eq!(encode(&group, &record).unwrap(), (key.clone(), Some(value.clone())), "{record:?}");
        let number = i16::from_be_bytes([key[0], key[1]]);
        assert_eq!(decode(number, key, Some(value)).unwrap(), Some((group, record)));
    }
}
