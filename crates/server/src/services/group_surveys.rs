//! The thread that surveys the node's groups: periodically for its health findings, and for each scrape of the metrics.

use crate::process::clock::Clock;
use crate::process::lifecycle::End;
use crate::process::thread;
use crate::runtime::gateway;
use crate::runtime::router::Router;
use admin::lag::{Survey, Surveyor};
use broker::health::{Check, Finding, Standing};
use broker::{Caller, CensusCallback, GroupCensus, GroupsMail, Shared, View};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;

/// The pause between two surveys grows by a millisecond for each offset, within these limits.
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// How long a scrape waits for a new survey before it takes the last one.
const SCRAPE_WAIT: Duration = Duration::from_secs(3);
/// How long the groups owner may take.
const CENSUS_TIMEOUT: Duration = Duration::from_secs(10);
/// How many scrapes can wait.
const WAITING_MAX: usize = 64;

/// A handle of the thread.
#[derive(Clone, Debug)]
pub(crate) struct GroupSurveys {
    /// Each sender is dropped after a survey that began later.
    requests: mpsc::Sender<oneshot::Sender<()>>,
    latest: watch::Receiver<Option<Arc<Survey>>>,
}

impl GroupSurveys {
    pub(crate) fn start(
        router: Router,
        shared: Arc<Shared>,
        (view, clock): (Arc<Mutex<Arc<View>>>, Clock),
        end: mpsc::UnboundedSender<End>,
    ) -> std::io::Result<Self> {
        let ((requests, mut scrapes), (publish, latest)) = (mpsc::channel(WAITING_MAX), watch::channel(None));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
        let mut run = async move || {
            let current = || view.lock().unwrap_or_else(PoisonError::into_inner).clone();
            let caller = Arc::new(Caller::of_node(current().node.config.node_id));
            let mut surveyor = Surveyor::new(gateway::transport(router.clone(), view.clone(), caller));
            let (mut pause, mut waiting) = (PAUSE_MIN / 4, Vec::new());
            while timeout(pause, scrapes.recv_many(&mut waiting, WAITING_MAX)).await != Ok(0) {
                let survey =
                    surveyor.survey(&current(), clock.now().wall, async || count(&router).await).await;
                // Other brokers may have its groups and partitions by now, so its offsets and log ends are stale.
                let is_stale = shared.health.board.status().standing != Standing::Connected;
                let survey = survey.filter(|_| !is_stale);
                let offsets: usize =
                    survey.iter().flat_map(|it| &it.topics).map(|it| it.partitions.len()).sum();
                pause = Duration::from_millis(offsets as u64).clamp(PAUSE_MIN, PAUSE_MAX);
                let findings = match &survey {
                    Some(survey) => survey.findings.clone(),
                    None if is_stale => Vec::new(),
                    None => unchecked(),
                };
                shared.health.set(Check::Groups, findings);
                for (subject, loss) in survey.iter().flat_map(|it| it.losses.clone()) {
                    shared.health.note_loss(Check::Groups, subject, loss);
                }
                publish.send_replace(survey.map(Arc::new));
                waiting.clear();
            }
        };
        thread::start("lag", end, move || runtime.block_on(run()))?;
        Ok(Self { requests, latest })
    }

    /// `None` if the groups owner does not respond, or the node is cut off.
    pub(crate) async fn fresh(&self) -> Option<Arc<Survey>> {
        let (sender, done) = oneshot::channel();
        if self.requests.try_send(sender).is_ok() {
            let _late = timeout(SCRAPE_WAIT, done).await;
        }
        self.latest.borrow().clone()
    }
}

async fn count(router: &Router) -> Option<GroupCensus> {
    let (sender, receiver) = oneshot::channel();
    // Sending fails only after the timeout.
    router.send(GroupsMail::Count(CensusCallback::new(move |census| drop(sender.send(census)))));
    timeout(CENSUS_TIMEOUT, receiver).await.ok()?.ok()
}

fn unchecked() -> Vec<Finding> {
    vec![Finding::warning(
        "Its group coordinator does not respond, so the lag of its groups is unknown",
        "Check the node's disks and load",
    )]
}
