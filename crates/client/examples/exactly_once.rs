//! Copies `orders-rust` to `orders-rust-upper` in capital letters, each record exactly once. Run `orders` first.

use ottla_client::core::parse_addresses;
use ottla_client::{
    Consumer, ConsumerSettings, GroupProtocol, GroupSettings, Isolation, OffsetReset, ProducerRecord,
    ProducerSettings, TransactionSettings, TransactionalProducer,
};
use std::error::Error;
use std::time::Duration;

/// The example ends after this long without a record.
const IDLE: Duration = Duration::from_secs(5);

/// Any error ends the program. The next run aborts the open transaction and continues at the committed offsets.
#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let brokers = parse_addresses(&std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:9092".into()))?;
    let settings = ProducerSettings::new(brokers.clone());
    let mut producer = TransactionalProducer::init(settings, TransactionSettings::new("upper-1")).await?;
    let settings = ConsumerSettings {
        group: Some(GroupSettings { auto_commit: None, ..GroupSettings::new("upper") }),
        isolation: Isolation::ReadCommitted,
        offset_reset: OffsetReset::Earliest,
        ..ConsumerSettings::new(brokers)
    };
    let consumer = Consumer::with_protocol(settings, GroupProtocol::Consumer { assignor: None });
    consumer.subscribe(&["orders-rust".into()]);
    while let Ok((polled, Some(offsets))) = tokio::time::timeout(IDLE, consumer.poll_with_offsets(500)).await
    {
        if polled.records.is_empty() {
            continue;
        }
        for record in polled.records {
            let value = record.value.map(|value| value.to_ascii_uppercase().into());
            let topic = "orders-rust-upper".into();
            producer.send(ProducerRecord { topic, key: record.key, value, ..Default::default() }).await?;
        }
        producer.send_offsets(offsets).await?;
        producer.commit().await?;
    }
    consumer.leave().await;
    Ok(())
}
