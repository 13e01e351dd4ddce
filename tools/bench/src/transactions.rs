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
    let mut producer = Producer::new(settings, topic)?;
    producer.begin_transactions()?;
    let (start, mut times) = (Instant::now(), Vec::new());
    while start.elapsed().as_secs_f64() < WARM.as_secs_f64() + seconds {
        let begin = Instant::now();
        producer.begin()?;
        for partition in 0..partitions {
            producer.produce(partition, &mut [Message::of(VALUE); RECORDS])?;
        }
        producer.commit()?;
        if start.elapsed() > WARM {
            times.push(begin.elapsed().as_micros());
        }
    }
    times.sort_unstable();
    let part = |percent: usize| times.get(times.len() * percent / 100).copied().unwrap_or(0);
    println!("transactions_per_s={:.1}\np50={}\np99={}", times.len() as f64 / seconds, part(50), part(99));
    Ok(())
}
