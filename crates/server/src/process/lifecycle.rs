//! What the process waits for: the start of serving, signals, and fatal errors.

use crate::error::ServerError;
use broker::loggers::NODE;
use std::convert::Infallible;
use std::sync::PoisonError;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc::UnboundedReceiver;

/// How long a controlled shutdown may take, besides its wait for followers.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// When the log first names the nodes that cannot be reached. Nodes that are started together need no such line.
pub(crate) const PROGRESS_FIRST: Duration = Duration::from_secs(1);
/// The interval of such lines.
pub(crate) const PROGRESS_EVERY: Duration = Duration::from_secs(5);

/// Why the process ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// The metadata owner serves: not an end but the beginning.
    Serving,
    /// Other nodes lead what this one led: it may end.
    Left,
    /// Going on would break a promise.
    Fatal(String),
}

/// What the process waits for besides its work.
pub(crate) struct Lifecycle {
    pub(crate) end: UnboundedReceiver<End>,
    pub(crate) signals: Signals,
}

/// The signals that end the process.
pub(crate) struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    pub(crate) fn catch() -> std::io::Result<Self> {
        Ok(Self { terminate: signal(SignalKind::terminate())?, interrupt: signal(SignalKind::interrupt())? })
    }

    pub(crate) async fn next(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }
}

impl Lifecycle {
    /// Waits until the node serves. False if a signal came first.
    pub(crate) async fn serving(&mut self, shared: &broker::Shared) -> Result<bool, ServerError> {
        tokio::select! {
            never = log_waiting(shared) => match never {},
            end = self.end.recv() => match end {
                Some(End::Serving) => Ok(true),
                Some(End::Fatal(reason)) => Err(ServerError(reason)),
                Some(End::Left) => Ok(false),
                None => Err(ServerError("all threads have ended".into())),
            },
            () = self.signals.next() => Ok(false),
        }
    }

    /// Waits until the controlled shutdown is complete, its timeout is over, or a signal comes.
    pub(crate) async fn leadership_handed_over(
        &mut self,
        shared: &broker::Shared,
    ) -> Result<(), ServerError> {
        let timeout = async {
            tokio::time::sleep(SHUTDOWN_TIMEOUT).await;
            while shared.awaits_followers.load(Ordering::Relaxed) {
                tokio::time::sleep(SHUTDOWN_TIMEOUT).await;
            }
        };
        tokio::select! {
            end = self.end.recv() => {
                if let Some(End::Fatal(reason)) = end {
                    return Err(ServerError(reason));
                }
            }
            () = timeout => {
                tracing::warn!(target: NODE, "no controller has found other leaders in time: ending all the same");
            }
            () = self.signals.next() => {}
        }
        Ok(())
    }

    /// Waits for a signal or a fatal error.
    pub(crate) async fn ended(&mut self) -> Result<(), ServerError> {
        loop {
            tokio::select! {
                end = self.end.recv() => if let Some(End::Fatal(reason)) = end { return Err(ServerError(reason)) },
                () = self.signals.next() => return Ok(()),
            }
        }
    }
}

async fn log_waiting(shared: &broker::Shared) -> Infallible {
    let mut progress =
        tokio::time::interval_at(tokio::time::Instant::now() + PROGRESS_FIRST * 2, PROGRESS_EVERY);
    loop {
        progress.tick().await;
        let reason = shared.waits_for.lock().unwrap_or_else(PoisonError::into_inner).clone();
        tracing::info!(target: NODE, "not ready yet: waiting for {reason}");
    }
}
