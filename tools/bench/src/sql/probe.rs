//! The time from an input record to its committed result, for a job that groups by the field `page`.

use crate::Done;
use crate::producer::Producer;
use crate::reader::{Polled, Reader};
use std::process::Command;
use std::time::{Duration, Instant};

/// Records are due at this interval, whether or not the producer keeps up. Each has a page of its own: its number.
const INTERVAL: Duration = Duration::from_millis(1);
/// The records before the measurement, while the clients connect.
const WARM: u32 = 2_000;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Prints percentiles. The process `victim` is killed when the first measured record is due, so `first_ms` is the
/// time from the kill to the first result of later input.
pub fn measure(node: &str, input: &str, output: &str, seconds: u32, victim: Option<&str>) -> Done {
    let (count, start) = (WARM + seconds * 1_000, Instant::now());
    let mut times = std::thread::scope(|scope| -> Done<_> {
        let reader = scope.spawn(|| receive(node, output, count, start).map_err(|error| error.to_string()));
        send(super::producer(node, input)?, count, start, victim)?;
        Ok(reader.join().map_err(|_| "the reader has panicked")??)
    })?;
    let times = &mut times[WARM as usize..];
    println!("first_ms={:.1}", times[0]);
    times.sort_by(f64::total_cmp);
    for (name, percent) in [("p50_ms", 50), ("p99_ms", 99), ("max_ms", 100)] {
        println!("{name}={:.1}", times[(times.len() - 1) * percent / 100]);
    }
    Ok(())
}

fn send(mut producer: Producer, count: u32, start: Instant, victim: Option<&str>) -> Done {
    for page in 0..count {
        std::thread::sleep((INTERVAL * page).saturating_sub(start.elapsed()));
        if let Some(pid) = victim.filter(|_| page == WARM)
            && !Command::new("kill").args(["-KILL", pid]).status()?.success()
        {
            return Err(format!("the process {pid} cannot be killed").into());
        }
        producer.send(None, &format!(r#"{{"page":"{page}"}}"#), 0)?;
        producer.poll(0, |_| {})?;
    }
    producer.flush()?;
    Ok(())
}

/// The milliseconds that each record took. Every page must be counted exactly once.
fn receive(node: &str, topic: &str, count: u32, start: Instant) -> Done<Vec<f64>> {
    let (mut reader, mut times, mut missing) =
        (Reader::new(node, topic)?, vec![f64::NAN; count as usize], count);
    while missing > 0 {
        if start.elapsed() > INTERVAL * count + TIMEOUT {
            return Err(format!("{missing} of {count} results are missing").into());
        }
        let Polled::Record { value: Some(value), .. } = reader.poll(100)? else { continue };
        let row: serde_json::Value = serde_json::from_slice(&value)?;
        let page: u32 = row["page"].as_str().unwrap_or_default().parse()?;
        let time = times.get_mut(page as usize).filter(|time| time.is_nan() && row["n"] == 1);
        *time.ok_or_else(|| format!("a wrong or repeated result: {row}"))? =
            start.elapsed().saturating_sub(INTERVAL * page).as_secs_f64() * 1e3;
        missing -= 1;
    }
    Ok(times)
}
