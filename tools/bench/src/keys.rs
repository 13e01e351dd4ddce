//! Writes a log for the compaction benchmark: every key twice, in an order without locality.

use crate::Done;
use crate::raw::{append, connect, now_millis};
use wire::record::{BatchBuilder, BatchMeta, RecordFields};

const VALUE_BYTES: usize = 100;
const BATCH_BYTES: usize = 128 << 10;
/// The age of the records. It is above the topic's `segment.ms`, so a current record closes their last segment.
const AGE_MILLIS: i64 = 2 * 3_600_000;
/// The steps by which the two passes go through the keys. They are primes above any number of keys, so each pass has
/// every key once.
const STRIDES: [u64; 2] = [2_654_435_761, 2_246_822_519];

/// Writes `2 * count` records with keys of 16 bytes to the first partition, and one more in a new segment.
pub fn write(node: &str, topic: &str, count: u32) -> Done {
    let mut stream = connect(node)?;
    let (count, now) = (u64::from(count), now_millis()?);
    let numbers = STRIDES.into_iter().flat_map(|stride| (0..count).map(move |n| n * stride % count));
    let mut values = crate::text().chunks_exact(VALUE_BYTES).cycle();
    let mut numbers = numbers.peekable();
    while numbers.peek().is_some() {
        let mut batch = BatchBuilder::new(BatchMeta::default());
        while batch.total_bytes() < BATCH_BYTES
            && let Some(number) = numbers.next()
        {
            let key = format!("key-{number:012}");
            let (key, value) = (Some(key.as_bytes()), values.next());
            batch.push(&RecordFields { timestamp: now - AGE_MILLIS, key, value, headers: &[] });
        }
        append(&mut stream, topic, batch.finish())?;
    }
    let mut batch = BatchBuilder::new(BatchMeta::default());
    batch.push(&RecordFields { timestamp: now, key: Some(b"last"), value: values.next(), headers: &[] });
    append(&mut stream, topic, batch.finish())
}
