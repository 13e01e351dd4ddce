//! Groups with the consumer protocol (KIP-848), and exactly-once processing with both protocols.

use super::flaky;
use crate::rust_client::{Broker, is_final_error, number, record, with_broker};
use base::Span;
use client::{
    ClusterSettings, Consumer, ConsumerEvent, ConsumerSettings, ErrorCode, GroupProtocol, GroupSettings,
    ProducerSettings, TransactionError, TransactionSettings, TransactionalProducer,
};
use std::cell::Cell;
use std::time::Duration;

const CONSUMER: GroupProtocol = GroupProtocol::Consumer { assignor: None };

/// A member of the group with the topic's name.
fn member(broker: &Broker, group: GroupSettings, protocol: GroupProtocol) -> Consumer {
    member_over(broker, broker.cluster.clone(), group, protocol)
}

fn member_over(
    broker: &Broker,
    cluster: ClusterSettings,
    group: GroupSettings,
    protocol: GroupProtocol,
) -> Consumer {
    let topic = group.id.as_str().into();
    let settings = ConsumerSettings {
        cluster,
        group: Some(group),
        fetch_wait: Span::from_millis(50),
        ..broker.consumer()
    };
    let consumer = Consumer::with_protocol(settings, protocol);
    consumer.subscribe(&[topic]);
    consumer
}

/// Polls the members in turn until a condition holds. No partition ever has two owners.
async fn poll_until(members: &[&Consumer], read: &mut Vec<i32>, is_done: impl Fn(&[usize], &[i32]) -> bool) {
    loop {
        let mut owned: Vec<_> = members.iter().flat_map(|member| member.assignment()).collect();
        owned.sort();
        assert!(owned.windows(2).all(|pair| pair[0] != pair[1]), "{owned:?}");
        if is_done(&members.iter().map(|member| member.assignment().len()).collect::<Vec<_>>(), read) {
            return read.sort_unstable();
        }
        for member in members {
            let polled =
                tokio::time::timeout(Duration::from_millis(20), member.poll(7)).await.unwrap_or_default();
            assert!(!polled.events.iter().any(is_final_error), "{:?}", polled.events);
            read.extend(polled.records.iter().map(number));
        }
    }
}

#[test]
fn members_hand_partitions_over_without_repeating_a_record() {
    with_broker(async |broker| {
        broker.create("shared", 4, &[]).await;
        broker.produce("shared", 4, 0..100).await;
        let (first, mut read) = (member(broker, GroupSettings::new("shared"), CONSUMER), Vec::new());
        poll_until(&[&first], &mut read, |owned, read| owned == [4] && read.len() >= 50).await;
        let second = member(broker, GroupSettings::new("shared"), CONSUMER);
        broker.produce("shared", 4, 100..200).await;
        poll_until(&[&first, &second], &mut read, |owned, read| owned == [2, 2] && read.len() >= 200).await;
        first.leave().await;
        broker.produce("shared", 4, 200..300).await;
        poll_until(&[&second], &mut read, |owned, read| owned == [4] && read.len() >= 300).await;
        second.leave().await;
        assert_eq!(read, (0..300).collect::<Vec<_>>());
        assert_eq!(broker.offsets("shared").await, [75; 4]);
        assert!(broker.admin().describe_group("shared").await.unwrap().members.is_empty());
    });
}

#[test]
fn the_last_commit_of_a_member_survives_broken_connections() {
    with_broker(async |broker| {
        broker.create("parting", 1, &[]).await;
        broker.produce("parting", 1, 0..20).await;
        for next in 0..20 {
            let member = member_over(
                broker,
                flaky::over(&broker.cluster, next),
                GroupSettings::new("parting"),
                CONSUMER,
            );
            let mut read = Vec::new();
            while read.is_empty() {
                read = member.poll(1).await.records;
            }
            assert_eq!(u64::try_from(number(&read[0])), Ok(next));
            member.leave().await;
        }
    });
}

#[test]
fn new_partitions_and_topics_are_assigned() {
    with_broker(async |broker| {
        broker.create("growing", 1, &[]).await;
        let (only, mut read) = (member(broker, GroupSettings::new("growing"), CONSUMER), Vec::new());
        poll_until(&[&only], &mut read, |owned, _| owned == [1]).await;
        broker.admin().create_partitions("growing", 3).await.unwrap();
        only.subscribe(&["growing".into(), "growing-later".into()]);
        broker.create("growing-later", 2, &[]).await;
        broker.produce("growing-later", 2, 0..2).await;
        poll_until(&[&only], &mut read, |owned, _| owned == [5]).await;
        broker.produce("growing", 3, 2..5).await;
        poll_until(&[&only], &mut read, |_, read| read.len() >= 5).await;
        assert_eq!(read, [0, 1, 2, 3, 4]);
    });
}

#[test]
fn a_static_member_keeps_its_partitions_while_it_restarts() {
    with_broker(async |broker| {
        broker.create("static", 2, &[]).await;
        let start = |id: &str| {
            member(
                broker,
                GroupSettings { instance_id: Some(id.to_owned()), ..GroupSettings::new("static") },
                CONSUMER,
            )
        };
        let (a, b) = (start("a"), start("b"));
        poll_until(&[&a, &b], &mut Vec::new(), |owned, _| owned == [1, 1]).await;
        assert_eq!(
            start("a").poll(1).await.events,
            [ConsumerEvent::Refused(ErrorCode::UnreleasedInstanceId)]
        );
        let before = (a.assignment(), b.assignment());
        a.leave().await;
        tokio::time::sleep(Duration::from_millis(500)).await;
        assert_eq!(b.assignment(), before.1);
        let a = start("a");
        poll_until(&[&a, &b], &mut Vec::new(), |owned, _| owned == [1, 1]).await;
        assert_eq!((a.assignment(), b.assignment()), before);
    });
}

#[test]
fn the_remote_assignor_reaches_the_broker() {
    with_broker(async |broker| {
        broker.create("assignor", 1, &[]).await;
        let with = |name: &str| {
            member(
                broker,
                GroupSettings::new("assignor"),
                GroupProtocol::Consumer { assignor: Some(name.to_owned()) },
            )
        };
        assert_eq!(
            with("other").poll(1).await.events,
            [ConsumerEvent::Refused(ErrorCode::UnsupportedAssignor)]
        );
        poll_until(&[&with("range")], &mut Vec::new(), |owned, _| owned == [1]).await;
    });
}

#[test]
fn a_member_that_does_not_revoke_in_time_cannot_commit_its_transaction() {
    with_broker(async |broker| {
        broker.create("zombie", 2, &[]).await;
        broker.create("zombie-out", 1, &[]).await;
        broker.produce("zombie", 2, 0..2).await;
        let settings = TransactionSettings::new("zombie");
        let mut producer = TransactionalProducer::init(broker.producer(), settings).await.unwrap();
        let group = GroupSettings {
            auto_commit: None,
            rebalance_timeout: Span::from_secs(1),
            ..GroupSettings::new("zombie")
        };
        let slow = member(broker, group, CONSUMER);
        let (mut count, mut offsets) = (0, None);
        while count < 2 {
            let (polled, consumed) = slow.poll_with_offsets(2).await;
            (count, offsets) = (count + polled.records.len(), consumed);
        }
        let other =
            member(broker, GroupSettings { auto_commit: None, ..GroupSettings::new("zombie") }, CONSUMER);
        while other.assignment().is_empty() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        producer.send(record("zombie-out", 0, 1)).await.unwrap();
        producer.send_offsets(offsets.unwrap()).await.unwrap();
        let outcome = producer.commit().await;
        assert!(matches!(outcome, Err(TransactionError::Aborted(_))), "{outcome:?}");
        assert_eq!(broker.committed("zombie-out", 1).await, [0; 0]);
        while !slow.poll(1).await.events.iter().any(|event| matches!(event, ConsumerEvent::Lost(_))) {}
    });
}

#[test]
fn records_are_processed_exactly_once_with_the_consumer_protocol() {
    with_broker(async |broker| process_exactly_once(broker, "once-consumer", CONSUMER).await);
}

#[test]
fn records_are_processed_exactly_once_with_the_classic_protocol() {
    with_broker(async |broker| process_exactly_once(broker, "once-classic", GroupProtocol::Classic).await);
}

const RECORDS: i32 = 600;

/// Two processors copy a topic over connections that break. Each abandons a transaction now and then, and starts again.
async fn process_exactly_once(broker: &Broker, topic: &str, protocol: GroupProtocol) {
    let output = format!("{topic}-out");
    broker.create(topic, 4, &[]).await;
    broker.create(&output, 4, &[]).await;
    broker.produce(topic, 4, 0..RECORDS).await;
    let copied = Cell::new(0);
    let run = async |processor: u64| {
        for life in 0.. {
            let cluster = flaky::over(&broker.cluster, 1_000 * processor + life);
            let settings = ProducerSettings { cluster: cluster.clone(), ..broker.producer() };
            let id = TransactionSettings::new(&format!("{topic}-{processor}"));
            let mut producer = TransactionalProducer::init(settings, id).await.unwrap();
            let group = GroupSettings {
                auto_commit: None,
                // A member whose LeaveGroup or JoinGroup response is lost stays until one of these has passed.
                session_timeout: Span::from_secs(6),
                rebalance_timeout: Span::from_secs(2),
                heartbeat_interval: Span::from_millis(100),
                ..GroupSettings::new(topic)
            };
            let consumer = member_over(broker, cluster, group, protocol.clone());
            copy_until_failure(&consumer, &mut producer, &output, &copied).await;
            consumer.leave().await;
            if copied.get() >= RECORDS {
                // Aborts the transaction that was abandoned last.
                return producer.abort().await.unwrap();
            }
        }
    };
    tokio::join!(run(1), run(2));
    assert_eq!(broker.committed(&output, 4).await, (0..RECORDS).collect::<Vec<_>>());
    assert_eq!(broker.offsets(topic).await, [i64::from(RECORDS / 4); 4]);
}

/// Returns when all is copied, after a failed commit, or with the tenth transaction open.
async fn copy_until_failure(
    consumer: &Consumer,
    producer: &mut TransactionalProducer,
    output: &str,
    copied: &Cell<i32>,
) {
    let mut transactions = 0;
    while copied.get() < RECORDS {
        let polled = tokio::time::timeout(Duration::from_millis(100), consumer.poll_with_offsets(15)).await;
        let (polled, offsets) = polled.unwrap_or_default();
        assert!(!polled.events.iter().any(is_final_error), "{:?}", polled.events);
        let mut last = None;
        for input in &polled.records {
            last = Some(producer.send(record(output, input.partition, number(input))).await.unwrap());
        }
        let Some(last) = last else { continue };
        producer.send_offsets(offsets.unwrap()).await.unwrap();
        transactions += 1;
        if transactions == 10 {
            return drop(last.await);
        }
        match producer.commit().await {
            Ok(()) => copied.set(copied.get() + i32::try_from(polled.records.len()).unwrap()),
            Err(TransactionError::Aborted(_)) => return,
            Err(error) => panic!("{error}"),
        }
    }
}
