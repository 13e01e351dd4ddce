//! Single small records, while another client writes in bulk.

use crate::producer::{Message, Producer};
use crate::{Done, pairs};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const SMALL: &[u8] = &[b'v'; 100];
static LARGE: [u8; 100_000] = [b'v'; 100_000];
const BURST_EVERY: Duration = Duration::from_millis(100);
/// The pauses between small records are below this, and vary, so that the records meet every phase of a burst.
const PAUSE_MICROS: u64 = 10_000;
const WARM: Duration = Duration::from_secs(1);

/// Prints the latency of one record at a time in the last partition of a topic. Meanwhile the first `busy`
/// partitions get a burst of a large record each, every 100 ms or as soon as the last burst is acknowledged.
pub fn measure(servers: &str, topic: &str, [busy, last]: [i32; 2], seconds: f64) -> Done {
    let settings = pairs(&[&format!("bootstrap.servers={servers}"), "linger.ms=0", "acks=-1"])?;
    let is_over = AtomicBool::new(false);
    let (mut times, bulk) = std::thread::scope(|scope| -> Done<_> {
        let bulk = scope.spawn(|| bursts(Producer::new(&settings, topic)?, busy, &is_over));
        let times = Producer::new(&settings, topic).and_then(|producer| latencies(producer, last, seconds));
        is_over.store(true, Ordering::Relaxed);
        Ok((times?, bulk.join().map_err(|_| "the bulk writer has panicked")??))
    })?;
    times.sort_unstable();
    let part = |percent: usize| times[times.len() * percent / 100].as_micros();
    println!("p50={}\np99={}\nmb_per_s={bulk:.1}", part(50), part(99));
    Ok(())
}

/// At least one.
fn latencies(mut producer: Producer, partition: i32, seconds: f64) -> Result<Vec<Duration>, String> {
    let (start, mut times, mut pause) = (Instant::now(), Vec::new(), 0);
    while times.is_empty() || start.elapsed().as_secs_f64() < WARM.as_secs_f64() + seconds {
        let begin = Instant::now();
        producer.produce(partition, &mut [Message::of(SMALL)])?;
        producer.flush()?;
        times.extend((begin > start + WARM).then(|| begin.elapsed()));
        pause = (pause + 6_181) % PAUSE_MICROS;
        std::thread::sleep(Duration::from_micros(pause));
    }
    Ok(times)
}

/// Returns the MB/s that it has reached.
fn bursts(mut producer: Producer, partitions: i32, is_over: &AtomicBool) -> Result<f64, String> {
    let (start, mut records) = (Instant::now(), 0);
    while !is_over.load(Ordering::Relaxed) {
        let begin = Instant::now();
        (0..partitions).try_for_each(|at| producer.produce(at, &mut [Message::of(&LARGE)]).map(drop))?;
        records += producer.flush()?;
        std::thread::sleep(BURST_EVERY.saturating_sub(begin.elapsed()));
    }
    Ok(records as f64 * LARGE.len() as f64 / 1e6 / start.elapsed().as_secs_f64())
}
