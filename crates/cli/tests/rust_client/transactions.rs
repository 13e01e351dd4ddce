//! Commits, aborts, fencing and failures of the transactional producer.

use super::flaky;
use crate::rust_client::{Broker, record, with_broker};
use base::{EndOffset, Span};
use client::{
    ConsumedOffsets, ErrorCode, ProduceError, ProducerRecord, ProducerSettings, TopicPartition,
    TransactionError, TransactionSettings, TransactionalProducer,
};
use std::time::Duration;

async fn init(broker: &Broker, id: &str) -> TransactionalProducer {
    TransactionalProducer::init(broker.producer(), TransactionSettings::new(id)).await.unwrap()
}

/// An offset of partition 0, for the group with the topic's name.
fn offset(topic: &str, offset: i32) -> ConsumedOffsets {
    ConsumedOffsets::new(
        topic,
        vec![(TopicPartition { topic: topic.into(), partition: 0 }, EndOffset(offset.into()))],
    )
}

#[test]
fn only_committed_records_and_offsets_are_visible() {
    with_broker(async |broker| {
        broker.create("ends", 2, &[]).await;
        let mut producer = init(broker, "ends").await;
        producer.commit().await.unwrap();
        producer.abort().await.unwrap();
        for round in 0..6 {
            let deliveries = [
                producer.send(record("ends", 0, 2 * round)).await.unwrap(),
                producer.send(record("ends", 1, 2 * round + 1)).await.unwrap(),
            ];
            producer.send_offsets(offset("ends", round)).await.unwrap();
            if round % 3 == 1 {
                for delivery in deliveries {
                    delivery.await.unwrap();
                }
            }
            if round % 3 == 0 { producer.commit().await } else { producer.abort().await }.unwrap();
        }
        assert_eq!(broker.committed("ends", 2).await, [0, 1, 6, 7]);
        assert_eq!(broker.offsets("ends").await, [3]);
    });
}

#[test]
fn a_new_producer_fences_the_previous_one() {
    with_broker(async |broker| {
        broker.create("fenced", 1, &[]).await;
        let mut old = init(broker, "fenced").await;
        old.send(record("fenced", 0, 1)).await.unwrap().await.unwrap();
        let mut new = init(broker, "fenced").await;
        new.send(record("fenced", 0, 2)).await.unwrap();
        old.send(record("fenced", 0, 3)).await.unwrap();
        assert!(matches!(old.commit().await, Err(TransactionError::Fenced)));
        assert!(matches!(old.send(record("fenced", 0, 4)).await, Err(TransactionError::Fenced)));
        assert!(matches!(old.commit().await, Err(TransactionError::Fenced)));
        new.commit().await.unwrap();
        assert_eq!(broker.committed("fenced", 1).await, [2]);
    });
}

#[test]
fn a_failed_record_aborts_its_transaction_and_no_other() {
    with_broker(async |broker| {
        broker.create("failed", 1, &[("max.message.bytes", "1000")]).await;
        let mut producer = init(broker, "failed").await;
        let large = ProducerRecord { value: Some(vec![b'0'; 2_000].into()), ..record("failed", 0, 0) };
        for (number, bad, cause) in
            [(1, large, "MESSAGE_TOO_LARGE"), (3, record("failed", 7, 0), "no partition 7")]
        {
            producer.send(record("failed", 0, number)).await.unwrap().await.unwrap();
            producer.send(bad).await.unwrap();
            producer.send_offsets(offset("failed", 99)).await.unwrap();
            let error = producer.commit().await.unwrap_err();
            assert!(!error.is_fatal() && error.to_string().contains(cause), "{error}");
            producer.send(record("failed", 0, number + 1)).await.unwrap();
            producer.commit().await.unwrap();
        }
        assert_eq!(broker.committed("failed", 1).await, [2, 4]);
        assert_eq!(broker.offsets("failed").await, [0; 0]);
    });
}

#[test]
fn a_transaction_that_has_timed_out_does_not_commit() {
    with_broker(async |broker| {
        broker.create("late", 1, &[]).await;
        let mut settings = TransactionSettings::new("late");
        settings.timeout = Span::from_secs(3);
        let mut producer = TransactionalProducer::init(broker.producer(), settings).await.unwrap();
        producer.send(record("late", 0, 1)).await.unwrap().await.unwrap();
        assert_eq!(broker.committed("late", 1).await, [0; 0]);
        let error = producer.commit().await.unwrap_err();
        assert!(matches!(error, TransactionError::Fenced), "{error}");
    });
}

#[test]
fn a_timeout_above_the_limit_of_the_broker_is_rejected() {
    with_broker(async |broker| {
        let mut settings = TransactionSettings::new("long");
        settings.timeout = Span::from_secs(86_400);
        let error = TransactionalProducer::init(broker.producer(), settings).await.err().unwrap();
        let code = ErrorCode::InvalidTransactionTimeout;
        assert!(
            matches!(&error, TransactionError::Failed(cause) if *cause == ProduceError::Refused { code, message: None }),
            "{error}"
        );
    });
}

/// Polls a future once.
async fn abandon(end: impl Future<Output = Result<(), TransactionError>>) {
    tokio::select! {
        biased;
        outcome = end => panic!("{outcome:?} without a request"),
        () = std::future::ready(()) => {}
    }
}

#[test]
fn an_end_whose_future_is_dropped_reports_to_the_next_call() {
    with_broker(async |broker| {
        broker.create("dropped", 1, &[]).await;
        let mut producer = init(broker, "dropped").await;
        producer.send(record("dropped", 0, 1)).await.unwrap();
        abandon(producer.commit()).await;
        assert!(matches!(producer.abort().await, Err(TransactionError::AlreadyCommitted)));
        producer.send(record("dropped", 0, 2)).await.unwrap().await.unwrap();
        abandon(producer.abort()).await;
        assert!(matches!(producer.commit().await, Err(TransactionError::Aborted(_))));
        producer.send(record("dropped", 0, 3)).await.unwrap().await.unwrap();
        producer.send(record("dropped", 7, 4)).await.unwrap();
        abandon(producer.commit()).await;
        assert!(matches!(producer.send(record("dropped", 0, 5)).await, Err(TransactionError::Aborted(_))));
        assert_eq!(broker.committed("dropped", 1).await, [1]);
    });
}

#[test]
fn lost_requests_and_responses_change_no_outcome() {
    with_broker(async |broker| {
        broker.create("lossy", 3, &[]).await;
        let settings = ProducerSettings {
            cluster: flaky::over(&broker.cluster, 1),
            batch_bytes: 100,
            ..broker.producer()
        };
        let mut producer =
            TransactionalProducer::init(settings, TransactionSettings::new("lossy")).await.unwrap();
        let mut committed = Vec::new();
        for round in 0..60 {
            let numbers = 20 * round..20 * round + 20;
            for number in numbers.clone() {
                producer.send(record("lossy", number % 3, number)).await.unwrap();
            }
            producer.send_offsets(offset("lossy", round)).await.unwrap();
            if round % 4 == 3 {
                tokio::time::sleep(Duration::from_millis(round.unsigned_abs().into())).await;
                producer.abort().await.unwrap();
            } else {
                producer.commit().await.unwrap();
                committed.extend(numbers);
            }
        }
        assert_eq!(broker.committed("lossy", 3).await, committed);
        assert_eq!(broker.offsets("lossy").await, [58]);
    });
}
