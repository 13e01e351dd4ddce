//! Runs a script of an HTTP client in a worker, and streams its events.

use super::worker::{Node, Worker};
use broker::Caller;
use bytes::Bytes;
use jobs::protocol::{Event, Request, VERSION};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::time::Instant;

/// About the most bytes in one part of the response.
const PART_BYTES: usize = 64 << 10;

/// How many workers wait for another script of their client, and for how long. Starting one takes longer than a lookup.
const IDLE_MAX: usize = 4;
const IDLE_FOR: Duration = Duration::from_secs(10);

/// The workers of scripts.
#[derive(Default)]
pub(crate) struct Scripts {
    /// Limits those that run at once.
    turns: OnceLock<Arc<Semaphore>>,
    idle: Idle,
}

/// Workers that wait, each with the time when it ends, the oldest first.
#[derive(Clone, Default)]
struct Idle(Arc<Mutex<Vec<(Instant, Worker)>>>);

impl Idle {
    fn lock(&self) -> MutexGuard<'_, Vec<(Instant, Worker)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A worker has the permissions of one client, and serves no other.
    fn take(&self, caller: &Caller) -> Option<Worker> {
        let mut all = self.lock();
        all.retain_mut(|(_, worker)| worker.process.is_running());
        let at = all.iter().rposition(|(_, worker)| *worker.caller == *caller)?;
        Some(all.remove(at).1)
    }

    fn keep(self, worker: Worker) {
        let (until, mut all) = (Instant::now() + IDLE_FOR, self.lock());
        all.push((until, worker));
        if all.len() > IDLE_MAX {
            all.remove(0);
        }
        drop(all);
        tokio::spawn(async move {
            tokio::time::sleep_until(until).await;
            self.lock().retain(|(own, _)| *own > until);
        });
    }
}

/// The lines of a script's events, which end with an error if it fails. It is cancelled when the receiver is dropped.
///
/// # Errors
/// If no worker can be started now.
pub(crate) async fn run_script(
    node: &Node,
    scripts: &Scripts,
    client: &Caller,
    request: Request,
) -> Result<Receiver<Bytes>, String> {
    let config = node.view().node.config.sql.clone();
    let turn = scripts
        .turns
        .get_or_init(|| Arc::new(Semaphore::new(config.workers_max)))
        .clone()
        .try_acquire_owned();
    let turn = turn.map_err(|_| {
        format!("this node runs at most {} queries at once (ottla.sql.workers.max)", config.workers_max)
    })?;
    let caller = Arc::new(Caller::of_worker(client.principal.clone(), client.host, None));
    let request = Request { stays: true, ..request };
    let worker = match scripts.idle.take(&caller) {
        Some(mut worker) => {
            worker.process.send(&Request { version: VERSION.to_owned(), ..request }).await;
            worker
        }
        None => node.start(caller, request).await?,
    };
    let ((sender, receiver), idle) = (channel(4), scripts.idle.clone());
    tokio::spawn(async move {
        let timeout = config.query_timeout.as_millis();
        let outcome = tokio::select! {
            outcome = stream(worker, &sender, idle) => outcome,
            () = sender.closed() => Ok(()),
            () = tokio::time::sleep(Duration::from_millis(timeout)) => {
                Err(format!("the script has run for {timeout} ms (ottla.sql.query.timeout.ms): use ottla sql, or a job"))
            }
        };
        drop(turn);
        if let Err(cause) = outcome {
            let _gone = sender.send(Event::error(cause).to_line().into()).await;
        }
    });
    Ok(receiver)
}

async fn stream(mut worker: Worker, sender: &Sender<Bytes>, idle: Idle) -> Result<(), String> {
    let (mut part, mut has_failed) = (Vec::new(), false);
    while let Some(line) = worker.next().await {
        if line.starts_with(b"{\"ready\"") {
            idle.keep(worker);
            let _gone = sender.send(part.into()).await;
            return Ok(());
        }
        has_failed |= line.starts_with(b"{\"error\"");
        part.extend(line);
        if part.len() >= PART_BYTES || !worker.process.has_more() {
            // The parts outlive the script if its client does not read, so they must be small.
            for piece in std::mem::take(&mut part).chunks(2 * PART_BYTES) {
                let _gone = sender.send(Bytes::copy_from_slice(piece)).await;
            }
        }
    }
    let _gone = sender.send(part.into()).await;
    if has_failed { Ok(()) } else { worker.finish().await }
}
