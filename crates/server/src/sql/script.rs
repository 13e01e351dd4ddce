//! Runs a script of an HTTP client in a worker, and streams its events.

use super::worker::{Node, Worker};
use broker::Caller;
use bytes::Bytes;
use jobs::protocol::{Event, Request};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::sync::mpsc::{Receiver, Sender, channel};

/// About the most bytes in one part of the response.
const PART_BYTES: usize = 64 << 10;

/// Limits the scripts that run at once.
#[derive(Default)]
pub(crate) struct Scripts(OnceLock<Arc<Semaphore>>);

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
    let turn =
        scripts.0.get_or_init(|| Arc::new(Semaphore::new(config.workers_max))).clone().try_acquire_owned();
    let turn = turn.map_err(|_| {
        format!("this node runs at most {} queries at once (ottla.sql.workers.max)", config.workers_max)
    })?;
    let worker =
        node.start(Arc::new(Caller::of_worker(client.principal.clone(), client.host, None)), request).await?;
    let (sender, receiver) = channel(4);
    tokio::spawn(async move {
        let timeout = config.query_timeout.as_millis();
        let outcome = tokio::select! {
            outcome = stream(worker, &sender) => outcome,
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

async fn stream(mut worker: Worker, sender: &Sender<Bytes>) -> Result<(), String> {
    let (mut part, mut has_failed) = (Vec::new(), false);
    while let Some(line) = worker.next().await {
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
