//! A connection that keeps Produce requests in flight, on one thread.

use super::batches::Frame;
use super::progress::{Run, now, sleep_exactly};
use super::report::Tally;
use super::socket::{decode, read_frame};
use crate::failure::{Done, Failure};
use client::ErrorCode;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::collections::VecDeque;
use std::io::{self, BufReader, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};
use wire::produce::{ProduceRequest, ProduceResponse};

/// A connection and the requests that it sends in rotation.
pub(super) struct Lane {
    pub(super) stream: TcpStream,
    pub(super) frames: Vec<Frame>,
    pub(super) version: i16,
    /// The interval between scheduled sends, or `None` for a closed loop.
    pub(super) interval: Option<Duration>,
    pub(super) in_flight_max: usize,
    pub(super) answered: bool,
}

/// A request that was sent.
#[derive(Clone, Copy)]
struct Sent {
    intended: Instant,
    records: u64,
    bytes: u64,
}

/// Runs all lanes to the end of the run.
pub(super) fn drive(run: &Run, lanes: Vec<Lane>) -> Done<Vec<Tally>> {
    std::thread::scope(|scope| {
        run.show_progress(scope);
        let threads: Vec<_> =
            lanes.into_iter().map(|lane| scope.spawn(move || lane.drive(run, |_, _| {}))).collect();
        let joined = threads.into_iter().map(|thread| match thread.join() {
            Ok(done) => done,
            Err(_) => Err(Failure::failed("a thread of the load generator panicked")),
        });
        joined.collect()
    })
}

impl Lane {
    /// Sends requests and reads their responses until the run ends. Before each request is sent, `stamp` is called with it and
    /// its scheduled send time.
    pub(super) fn drive(mut self, run: &Run, mut stamp: impl FnMut(&mut Frame, Instant)) -> Done<Tally> {
        sleep_exactly();
        let (mut tally, mut reader) = (Tally::new()?, BufReader::new(&self.stream));
        let (mut flight, mut frames) = (VecDeque::new(), (0..self.frames.len()).cycle());
        let (mut correlation, mut due) = (0_i32, self.interval.map(|interval| run.start() + interval));
        loop {
            let is_over = run.is_over() || due.is_some_and(|due| due >= run.end());
            if is_over && flight.is_empty() {
                return Ok(tally);
            }
            let is_full = is_over || flight.len() >= self.in_flight_max;
            let pause = due.map_or(Duration::ZERO, |due| due.saturating_duration_since(now()));
            // Responses go first, so that the broker never waits for them to be read.
            if is_full || !reader.buffer().is_empty() || is_readable(&self.stream, pause)? {
                let response = match read_frame(&mut reader) {
                    Ok(frame) => decode::<ProduceRequest>(frame, self.version)?.1,
                    Err(error) => {
                        tally.complain(format!("no response: {error}"));
                        return Ok(tally);
                    }
                };
                let sent: Sent =
                    flight.pop_front().ok_or_else(|| Failure::failed("a response without a request"))?;
                sent.note_response(&response, run, &mut tally);
            } else if due.is_none_or(|due| due <= now()) {
                let Some(frame) = frames.next().map(|at| &mut self.frames[at]) else { return Ok(tally) };
                let intended = due.unwrap_or_else(now);
                due = self.interval.map(|interval| intended + interval);
                frame.patch(correlation);
                stamp(frame, intended);
                correlation = correlation.wrapping_add(1) & i32::MAX;
                if let Err(error) = (&self.stream).write_all(&frame.bytes) {
                    tally.complain(error.to_string());
                    return Ok(tally);
                }
                let sent = Sent { intended, records: frame.records(), bytes: frame.bytes.len() as u64 };
                if self.answered { flight.push_back(sent) } else { sent.count(run, &mut tally) }
            }
        }
    }
}

impl Sent {
    fn note_response(self, response: &ProduceResponse, run: &Run, tally: &mut Tally) {
        if let Some(code) = refusal(response) {
            return tally.complain(format!("{}: {}", code.name(), code.message()));
        }
        self.count(run, tally);
        if run.counts(self.intended) {
            tally.note(now().saturating_duration_since(self.intended));
        }
    }

    fn count(self, run: &Run, tally: &mut Tally) {
        run.add(self.records, self.bytes);
        if run.counts(self.intended) {
            tally.records += self.records;
            tally.bytes += self.bytes;
            tally.requests += 1;
        }
    }
}

/// Waits for at most `pause`.
fn is_readable(stream: &TcpStream, pause: Duration) -> io::Result<bool> {
    let timeout = Timespec::try_from(pause).map_err(io::Error::other)?;
    match poll(&mut [PollFd::new(stream, PollFlags::IN)], Some(&timeout)) {
        Err(rustix::io::Errno::INTR) => Ok(false),
        ready => Ok(ready? > 0),
    }
}

fn refusal(response: &ProduceResponse) -> Option<ErrorCode> {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    partitions.map(|p| ErrorCode::from_code(p.error_code)).find(|code| *code != ErrorCode::None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::perf::batches::{Destination, Shape};
    use crate::commands::perf::progress::sleep_until;
    use client::{Acks, Codec};
    use std::net::TcpListener;
    use wire::{ApiKey, encode_response};

    const VERSION: i16 = 13;
    const STALL: Duration = Duration::from_millis(100);

    /// Answers at once, but for one stall.
    fn answer(listener: &TcpListener, stall_at: u64) {
        let (stream, _) = listener.accept().unwrap();
        let mut reader = BufReader::new(stream.try_clone().unwrap());
        let mut count = 0;
        while read_frame(&mut reader).is_ok() {
            count += 1;
            if count == stall_at {
                sleep_until(now() + STALL);
            }
            let answer = encode_response(ApiKey::Produce, VERSION, 0, &ProduceResponse::default()).unwrap();
            (&stream).write_all(&answer.bytes).unwrap();
        }
    }

    fn lane(stream: TcpStream) -> Lane {
        let shape =
            Shape { records: 1, record_bytes: 100, codec: Codec::None, acks: Acks::All, producer: None };
        let to =
            Destination { topic: "t", topic_id: base::Uuid([1; 16]), partitions: &[0], version: VERSION };
        Lane {
            stream,
            frames: vec![Frame::encode(&shape, &to).unwrap()],
            version: VERSION,
            interval: Some(Duration::from_millis(1)),
            in_flight_max: 5,
            answered: true,
        }
    }

    #[test]
    fn a_stall_shows_in_the_tail_however_few_requests_met_it() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let run = Run::new(Duration::ZERO, Duration::from_millis(1_000));
        let tally = std::thread::scope(|scope| {
            scope.spawn(|| answer(&listener, 500));
            lane(stream).drive(&run, |_, _| {}).unwrap()
        });
        // No more than five requests were under way; a hundred were to be sent during the stall, and the one percent
        // that waited longest waited for most of it.
        let p99 = Duration::from_nanos(tally.latency.value_at_quantile(0.99));
        assert!(p99 > STALL / 2, "p99 is {p99:?}");
        assert_eq!(tally.errors, 0);
    }
}
