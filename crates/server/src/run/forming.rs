//! A node that belongs to no cluster yet: other nodes are listened to and called, clients are not served.

use crate::net::link_security::LinkSecurity;
use crate::net::listen::BoundListener;
use crate::process::clock::Clock;
use crate::process::lifecycle::{End, PROGRESS_EVERY, PROGRESS_FIRST};
use crate::process::thread;
use crate::runtime::accept::{Acceptor, LimitsNow};
use crate::runtime::reactor::{self, Core, Limits};
use crate::runtime::router::{Mailbox, Owners, Router, ToLinks, ToReactor};
use crate::runtime::{disk_tasks, links};
use base::{Instant, Now};
use broker::loggers::NODE;
use broker::{ConnId, Effects, Founding, Input, Owner};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

/// The nodes that cannot be reached yet.
type UnreachableNodes = Arc<Mutex<Vec<String>>>;

/// A node on its way into a cluster, as a shell of connections drives it.
struct FormingCore {
    founding: Box<Founding>,
    unreachable: UnreachableNodes,
}

impl Core for FormingCore {
    fn owner(&self) -> Owner {
        Owner::Metadata
    }
    fn start(&mut self, now: Now, fx: &mut Effects) {
        self.founding.start(now, fx);
    }
    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        self.founding.handle(now, input, fx);
        *self.unreachable.lock().unwrap_or_else(PoisonError::into_inner) = self.founding.waits_for();
    }
    fn may_read(&self, _conn: ConnId) -> bool {
        true
    }
    fn in_flight(&self, _conn: ConnId) -> usize {
        0
    }
    fn is_peer(&self, _conn: ConnId) -> bool {
        true
    }
    fn note_done(&mut self, _now: impl FnOnce() -> Instant) {}
    fn is_over(&self) -> bool {
        self.founding.is_done()
    }
}

/// The threads of a node on its way into a cluster.
pub(crate) struct Forming {
    accepting: JoinSet<()>,
    threads: Vec<JoinHandle<()>>,
    /// Ends when the thread ends.
    over: oneshot::Receiver<()>,
    unreachable: UnreachableNodes,
}

impl Forming {
    /// Starts them. Only other nodes are listened to.
    pub(crate) fn start(
        founding: Box<Founding>,
        (peers, security): (&BoundListener, LinkSecurity),
        limits: (Limits, (LimitsNow, u32)),
        clock: Clock,
        end: UnboundedSender<End>,
    ) -> io::Result<Self> {
        let (limits, limits_now) = limits;
        let (shell, mailbox) = unbounded_channel();
        let (router, wanted) = route(&shell, end.clone());
        let acceptor = Acceptor::new(vec![shell], limits_now, Default::default(), clock);
        let mut accepting = JoinSet::new();
        acceptor.accept_on([peers], &mut accepting)?;
        let (tell_over, over) = oneshot::channel();
        let unreachable = UnreachableNodes::default();
        let core = FormingCore { founding, unreachable: unreachable.clone() };
        let frame_bytes_max = limits.frame_bytes_max;
        let owners = router.owners.clone();
        let work = move || {
            if let Err(error) = reactor::run(core, mailbox, router.clone(), clock, limits) {
                router.fatal(format!("the thread that forms a cluster could not start: {error}"));
            }
            drop(tell_over);
        };
        let forming = thread::start("forming", end.clone(), work)?;
        let links = links::start(wanted, owners, (frame_bytes_max, security), None, end)?;
        Ok(Self { accepting, threads: vec![forming, links], over, unreachable })
    }

    /// Waits until the node belongs to a cluster, and logs the progress.
    pub(crate) async fn wait(&mut self) {
        let first = tokio::time::Instant::now() + PROGRESS_FIRST;
        let mut progress = tokio::time::interval_at(first, PROGRESS_EVERY);
        loop {
            tokio::select! {
                // The other end is dropped when it is done.
                _over = &mut self.over => break,
                _ = progress.tick() => self.log_progress(),
            }
        }
        self.accepting.shutdown().await;
        for thread in self.threads.drain(..) {
            // A panic has ended the process already.
            let _panicked = thread.join();
        }
    }

    fn log_progress(&self) {
        let unreachable = self.unreachable.lock().unwrap_or_else(PoisonError::into_inner).join(", ");
        if !unreachable.is_empty() {
            tracing::info!(target: NODE, "not in a cluster yet: waiting for {unreachable}");
        }
    }
}

/// All inputs of such a node go to its one shell.
fn route(
    shell: &UnboundedSender<ToReactor>,
    end: UnboundedSender<End>,
) -> (Router, UnboundedReceiver<ToLinks>) {
    let (links, wanted) = unbounded_channel();
    let others = Owner::others().map(|owner| (owner, Mailbox::Shell(shell.clone())));
    let owners = Owners { reactors: Vec::new(), others: Arc::new(others.collect()) };
    // It starts no jobs: what it writes it waits for.
    let (jobs, _nobody) = disk_tasks::queues();
    (Router { owners, jobs, links, objects: Arc::default(), end }, wanted)
}
