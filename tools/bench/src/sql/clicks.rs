//! Clicks on pages as JSON, with the page as the record's key.

use super::START_MILLIS;
use crate::Done;
use crate::producer::Producer;

/// Clicks per millisecond of the records' timestamps.
const RATE: u64 = 10;
/// A prime above any number of pages: its multiples visit each page once, in scattered order.
const STRIDE: u64 = 2_654_435_761;
const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// Each click has a note of random text, which LZ4 cannot compress.
pub fn produce(mut producer: Producer, events: u64, pages: u64, note_bytes: usize) -> Done {
    let (mut random, mut note) = (0x9e37_79b9_7f4a_7c15_u64, Vec::new());
    for event in 0..events {
        note.clear();
        while note.len() < note_bytes {
            random ^= random << 13;
            random ^= random >> 7;
            random ^= random << 17;
            note.extend(random.to_le_bytes().map(|byte| ALPHABET[usize::from(byte % 64)]));
        }
        let (page, note) =
            (format!("/page/{}", event * STRIDE % pages), str::from_utf8(&note[..note_bytes])?);
        let value = format!(r#"{{"page":"{page}","visitor":{},"note":"{note}"}}"#, random % 1_000_000);
        producer.send(Some(&page), &value, i64::try_from(START_MILLIS + event / RATE)?)?;
    }
    producer.flush()?;
    Ok(())
}
