//! Reads the changes of a replication slot, and keeps its connection alive while the job is busy.

use crate::oversized::{self, OVERSIZED};
use crate::server::Allowed;
use crate::session::{Session, failed};
use bytes::Bytes;
use pg_walstream::{
    CancellationToken, INVALID_XLOG_REC_PTR, ReplicationError, parse_keepalive_message, parse_lsn,
};
use std::convert::Infallible;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval};
use worker_base::clock;
use worker_base::stop::Stop;

/// A change with invalid UTF-8 would fail each time.
const INVALID_TEXT: &str = "SQLSTATE 22021";
/// How often the server is asked for the end of its WAL, and told what is committed.
pub const PROBE_EVERY: Duration = Duration::from_secs(1);
/// How often a position is committed that only the changes of other tables have moved.
pub const IDLE_EVERY: Duration = Duration::from_secs(10);
/// After this time without a response a job is waiting, and after the second it connects again.
pub const SILENT_MILLIS: i64 = 10_000;
const DEAD_MILLIS: i64 = 180_000;
/// The flushed WAL of an idle server can end within a record for 15 seconds.
const STALLED_MILLIS: i64 = 20_000;
/// The server sends each change by itself. After this pause, one read gets many.
const LINGER: Duration = Duration::from_millis(2);
/// The bytes before the message in a frame of WAL data: its type, two LSNs and a time.
const WAL_HEADER_BYTES: usize = 25;

/// What the server sends.
pub enum Frame {
    /// A message of pgoutput.
    Message(Bytes),
    /// The server reports its progress.
    Keepalive {
        /// How far it has decoded.
        lsn: u64,
        /// Whether it awaits a confirmation, as before it shuts down.
        is_awaited: bool,
    },
}

/// Collects frames into the messages for a job.
pub trait Collector {
    /// What the job gets.
    type Message;

    /// Takes the next frame.
    fn add(&mut self, frame: Frame) -> Result<(), Stop>;
    /// Whether it takes no more frames before the job has got a message.
    fn is_full(&self) -> bool;
    /// Whether it has a message.
    fn is_due(&mut self) -> bool;
    /// Removes that message.
    fn take(&mut self) -> Self::Message;
    /// The job's failure for a change that can never be read.
    fn unreadable(&self, cause: &str) -> Stop;

    /// Whether the server may be told what the job has committed.
    fn may_confirm(&self) -> bool {
        true
    }
}

/// What a stream shares with other threads.
#[derive(Default)]
pub struct Link {
    confirmed: AtomicU64,
    /// When the stream last had a frame, or no room for one. 0 before it has begun.
    active_ms: AtomicI64,
    /// The end of the flushed WAL at the last probe.
    end: AtomicU64,
    /// When the stream last advanced, was at that end, or had no room.
    advanced_ms: AtomicI64,
    /// Ends the stream. A server does not shut down while it has sent changes that are not confirmed.
    pub closed: CancellationToken,
    /// Notified after each message.
    pub wake: std::sync::Arc<tokio::sync::Notify>,
}

/// A slot, and what is read from it.
pub struct Slot<'a> {
    /// Its server.
    pub source: &'a Allowed,
    /// Its name.
    pub name: &'a str,
    /// Those whose changes it sends.
    pub publications: &'a [String],
}

impl Slot<'_> {
    /// Sends the changes to a job, until something fails. The session is closed by then, so that its server can shut down.
    pub fn read<C: Collector>(
        &self,
        mut session: Session,
        link: &Link,
        mut collector: C,
        sender: &mpsc::Sender<Result<C::Message, Stop>>,
    ) -> Stop {
        let Err(stop) = session.stream(self.name, self.publications, link, &mut collector, sender);
        drop(session);
        match stop {
            Stop::Retry(cause) if cause.contains(INVALID_TEXT) => {
                collector.unreadable(&format!("{cause}. Correct that text in the source"))
            }
            Stop::Retry(cause) if cause.contains(OVERSIZED) => {
                collector.unreadable(&oversized::explain(self.source, self.name, self.publications))
            }
            Stop::Retry(_) | Stop::Fail(_) => stop,
        }
    }
}

/// The figures of an earlier probe would show no lag while the server is frozen.
pub fn is_recent(probed_ms: Option<i64>) -> bool {
    probed_ms.is_some_and(|at| clock::now_millis() - at < SILENT_MILLIS)
}

/// The error of a job whose reader is gone.
pub fn ended() -> Stop {
    Stop::Retry("the reader of PostgreSQL has ended".to_owned())
}

impl Link {
    /// Lets the server remove the WAL before an LSN.
    pub fn confirm(&self, lsn: u64) {
        self.confirmed.store(lsn, Relaxed);
    }

    /// Takes the result of `pg_current_wal_flush_lsn`.
    pub fn note_end(&self, lsn: &str) {
        self.end.store(parse_lsn(lsn).unwrap_or_default(), Relaxed);
    }

    /// Why no changes arrive, if that has lasted for a while.
    pub fn outage(&self) -> Option<String> {
        let seconds_beyond = |at: &AtomicI64, limit| {
            let millis = clock::now_millis() - Some(at.load(Relaxed)).filter(|at| *at > 0)?;
            (millis > limit).then_some(millis / 1_000)
        };
        if let Some(seconds) = seconds_beyond(&self.active_ms, SILENT_MILLIS) {
            return Some(format!("its WAL sender has not responded for {seconds} s"));
        }
        seconds_beyond(&self.advanced_ms, STALLED_MILLIS).map(|seconds| {
            format!(
                "its WAL sender has not advanced for {seconds} s: a standby in synchronized_standby_slots may be down, \
                 or it decodes a large transaction. See its wait_event in pg_stat_activity"
            )
        })
    }
}

impl Session {
    fn stream<C: Collector>(
        &mut self,
        slot: &str,
        publications: &[String],
        link: &Link,
        next: &mut C,
        sender: &mpsc::Sender<Result<C::Message, Stop>>,
    ) -> Result<Infallible, Stop> {
        let (Self { connection, runtime, subject }, names) = (self, super::quoting::quote_all(publications));
        let (failed, note_activity) =
            (|error| failed(subject, &error), || link.active_ms.store(clock::now_millis(), Relaxed));
        note_activity();
        connection
            .start_replication(
                slot,
                INVALID_XLOG_REC_PTR,
                &[("proto_version", "1"), ("publication_names", &names)],
            )
            .map_err(failed)?;
        runtime.block_on(async {
            let (mut ticks, never, mut has_frames) = (interval(PROBE_EVERY), CancellationToken::new(), false);
            let (mut decoded, mut has_advanced) = (0, true);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                let (is_due, is_full) = (next.is_due(), next.is_full());
                tokio::select! {
                    biased;
                    _ = ticks.tick() => {
                        if std::mem::take(&mut has_frames) || is_full {
                            note_activity();
                        }
                        if std::mem::take(&mut has_advanced) || is_full || decoded >= link.end.load(Relaxed) {
                            link.advanced_ms.store(clock::now_millis(), Relaxed);
                        }
                        if link.closed.is_cancelled() || clock::now_millis() - link.active_ms.load(Relaxed) > DEAD_MILLIS {
                            return Err(Stop::Retry(format!("{subject}: PostgreSQL is shutting down, or does not respond")));
                        }
                        // What is only received is not reported, because the server may take that for flushed.
                        let lsn = if next.may_confirm() { link.confirmed.load(Relaxed) } else { INVALID_XLOG_REC_PTR };
                        connection.send_standby_status_update(lsn, lsn, lsn, true).await.map_err(failed)?;
                    }
                    frame = connection.get_copy_data_async(&never), if !is_full => {
                        has_frames = true;
                        let frame = frame.and_then(Frame::parse).map_err(failed)?;
                        has_advanced |= match frame {
                            Frame::Message(_) => true,
                            Frame::Keepalive { lsn, .. } => std::mem::replace(&mut decoded, lsn) != lsn,
                        };
                        next.add(frame)?;
                    }
                    permit = sender.reserve(), if is_due => {
                        permit.map_err(|_| ended())?.send(Ok(next.take()));
                        link.wake.notify_one();
                        if !is_full {
                            clock::sleep(LINGER);
                        }
                    }
                    () = sender.closed() => return Err(ended()),
                }
            }
        })
    }
}

impl Frame {
    fn parse(mut frame: Bytes) -> Result<Self, ReplicationError> {
        if frame.first() == Some(&b'k') {
            return parse_keepalive_message(&frame)
                .map(|it| Self::Keepalive { lsn: it.wal_end, is_awaited: it.reply_requested });
        }
        Ok(Self::Message(frame.split_off(WAL_HEADER_BYTES.min(frame.len()))))
    }
}
