//! Transactions one after the other, as an application that writes a little at a time makes them.

use crate::Done;
use crate::producer::{Message, Producer};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const VALUE: &[u8] = &[b'v'; 1024];
/// Records for each partition in a transaction.
const RECORDS: usize = 10;
/// How long transactions are made before they count.
const WARM: Duration = Duration::from_secs(2);

/// Prints how many transactions per second were committed, and how long each took from its first record.
pub fn commit(topic: &str, partitions: i32, seconds: f64, settings: &BTreeMap<String, String>) -> Done {
    repeat(Producer::new(settings, topic)?, partitions, seconds, |producer| producer.commit().map(drop))
}

/// The same with an offset in each transaction, and librdkafka's default settings. The group and the transactional id have the
/// topic's name.
pub fn commit_with_offsets(servers: &str, topic: &str, partitions: i32, seconds: f64) -> Done {
    let settings = [("bootstrap.servers", servers), ("transactional.id", topic)];
    let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let mut offset = 0;
    repeat(Producer::without_events(&settings, topic)?, partitions, seconds, |producer| {
        offset += 1;
        producer.commit_with_offset(topic, offset)
    })
}

fn repeat(
    mut producer: Producer,
    partitions: i32,
    seconds: f64,
    mut commit: impl FnMut(&mut Producer) -> Result<(), String>,
) -> Done {
    producer.begin_transactions()?;
    let (start, mut times) = (Instant::now(), Vec::new());
    while start.elapsed().as_secs_f64() < WARM.as_secs_f64() + seconds {
        let begin = Instant::now();
        producer.begin()?;
        for partition in 0..partitions {
            producer.produce(partition, &mut [Message::of(VALUE); RECORDS])?;
        }
        commit(&mut producer)?;
        if start.elapsed() > WARM {
            times.push(begin.elapsed().as_micros());
        }
    }
    times.sort_unstable();
    let part = |percent: usize| times.get(times.len() * percent / 100).copied().unwrap_or(0);
    println!("transactions_per_s={:.1}\np50={}\np99={}", times.len() as f64 / seconds, part(50), part(99));
    Ok(())
}
