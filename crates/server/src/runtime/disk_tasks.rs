//! The threads that run disk tasks, in lanes: a flush or a write of the metadata log never waits behind reads
//! and deletions.

use super::flush_pool::{self, FlushPool};
use super::router::Router;
use crate::process::clock::Clock;
use broker::{Effects, FLUSH_TRACKS, Input, Job, Lane, Owner, Shared};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// The threads of a lane.
struct Threads {
    lane: Lane,
    name: &'static str,
    count: usize,
    /// Their nice value: connections, flushes and the metadata have priority.
    nice: i32,
}

/// Writes of the metadata log run one at a time. [`Lane::Flush`] has a thread for each track of each log directory.
const LANES: [Threads; 4] = [
    Threads { lane: Lane::Metadata, name: "raft", count: 1, nice: 0 },
    Threads { lane: Lane::Requests, name: "job", count: 3, nice: 5 },
    Threads { lane: Lane::Validation, name: "validate", count: 2, nice: 5 },
    Threads { lane: Lane::Background, name: "upkeep", count: 2, nice: 10 },
];

type Started = (Owner, Job);

/// Where jobs are handed in. The queues are bounded by what can be under way: every job belongs to a request, to a partition,
/// or to an owner that starts one of its kind at a time.
#[derive(Clone, Debug)]
pub(crate) struct Jobs {
    lanes: [Sender<Started>; 4],
    /// A track's next round usually follows at once, and then needs no wake-up on a thread of its own.
    flushes: Arc<OnceLock<Vec<Sender<Started>>>>,
}

/// Where the threads take them.
pub(crate) struct Queues([Receiver<Started>; 4]);

pub(crate) fn queues() -> (Jobs, Queues) {
    let [metadata, requests, validation, background] = [(); 4].map(|()| channel());
    let jobs = Jobs { lanes: [metadata.0, requests.0, validation.0, background.0], flushes: Arc::default() };
    (jobs, Queues([metadata.1, requests.1, validation.1, background.1]))
}

impl Jobs {
    /// False if the job threads have ended.
    pub(crate) fn start(&self, owner: Owner, job: Job) -> bool {
        let queue = match job.flush_thread() {
            Some(number) => self.flushes.get().and_then(|queues| queues.get(number)),
            None => LANES.iter().position(|threads| threads.lane == job.lane()).map(|at| &self.lanes[at]),
        };
        queue.is_some_and(|queue| queue.send((owner, job)).is_ok())
    }
}

/// Starts the threads.
pub(crate) fn run(
    queues: Queues,
    shared: &Arc<Shared>,
    router: &Router,
    clock: Clock,
) -> std::io::Result<()> {
    let start = |name: String, nice, queue: Arc<Mutex<Receiver<Started>>>| {
        let (shared, router, end) = (shared.clone(), router.clone(), router.end.clone());
        let work = move || {
            // Where this is not allowed all threads are equal.
            let _equal = rustix::process::setpriority_process(Some(rustix::thread::gettid()), nice);
            run_lane(&queue, &shared, &router, clock);
        };
        crate::process::thread::start(&name, end, work).map(drop)
    };
    let directories = shared.directories.all();
    for directory in directories {
        let pool = Arc::new(FlushPool::default());
        for (number, pool) in std::iter::repeat_n(pool.clone(), flush_pool::THREADS).enumerate() {
            crate::process::thread::start_shallow(&format!("sync-{number}"), router.end.clone(), || {
                pool.serve()
            })?;
        }
        directory.use_threads(pool);
    }
    let (senders, flushes): (_, Vec<_>) = (0..directories.len() * FLUSH_TRACKS).map(|_| channel()).unzip();
    router.jobs.flushes.get_or_init(|| senders);
    for (number, queue) in flushes.into_iter().enumerate() {
        start(format!("flush-{number}"), 0, Arc::new(queue.into()))?;
    }
    for (Threads { name, count, nice, .. }, queue) in LANES.into_iter().zip(queues.0) {
        let queue = Arc::new(Mutex::new(queue));
        (0..count).try_for_each(|number| start(format!("{name}-{number}"), nice, queue.clone()))?;
    }
    Ok(())
}

fn run_lane(queue: &Mutex<Receiver<Started>>, shared: &Shared, router: &Router, clock: Clock) {
    loop {
        let next = queue.lock().unwrap_or_else(PoisonError::into_inner).recv();
        let Ok((owner, job)) = next else { return };
        let is_flush = job.lane() == Lane::Flush;
        let done = job.run(shared);
        if is_flush {
            // Waiters are notified, and the next round begins, without a detour through the thread of the owner.
            let mut effects = Effects::default();
            shared.job_done(clock.now(), done, &mut effects);
            router.pass_on(owner, effects);
        } else {
            router.owners.deliver(owner, Input::JobDone(done));
        }
    }
}
