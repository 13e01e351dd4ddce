//! Applies a reassignment plan, and prints its progress.

use crate::failure::{Done, Failure};
use crate::output::note;
use admin::reassignment::{BATCH_MAX, Layout, Options, Plan, PlanError, Progress};
use client::Admin;
use std::ops::ControlFlow;
use std::time::Duration;

/// The metadata of a broker can lag behind the controller, so the result of a plan is checked several times.
const CHECKS_MAX: usize = 15;
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Warns if a plan leaves partitions with less redundancy.
pub(crate) fn warn_of_losses(layout: &Layout, plan: &Plan) {
    let fewer = plan.moves.iter().filter(|one| one.shrinks()).count();
    if fewer > 0 {
        note(&format!(
            "warning: the replication factor of {fewer} partitions drops, because no other broker can take their replicas"
        ));
    }
    let narrower = plan.fewer_racks(layout);
    if narrower > 0 {
        note(&format!("warning: {narrower} partitions end up in fewer racks"));
    }
}

/// `throttle` is in bytes per second and broker.
pub(crate) async fn apply(admin: &Admin, plan: &Plan, wait: bool, throttle: Option<u64>) -> Done {
    let (total, mut printed) = (plan.moves.len(), None);
    let print = |Progress { done, .. }| {
        if total > 0 && printed.replace(done) != Some(done) {
            note(&format!("{done} of {total} partitions are reassigned"));
        }
        ControlFlow::Continue(())
    };
    if let Some(rate) = throttle.filter(|_| total > 0) {
        note(&format!("throttling replication to {rate} bytes per second and broker"));
    }
    if plan.apply(admin, Options { batch: BATCH_MAX, throttle, wait }, print).await?.is_some() {
        note("run `ottla cluster unthrottle` to remove the throttle when the reassignments are complete");
    }
    if wait { require_finished(admin, plan).await } else { Ok(()) }
}

/// A reassignment also ends when it is cancelled or replaced.
async fn require_finished(admin: &Admin, plan: &Plan) -> Done {
    let mut left = 0;
    for _ in 0..CHECKS_MAX {
        left = plan.unfinished(&Layout::describe(admin).await?);
        if left == 0 {
            return Ok(());
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    Err(Failure::failed(format!(
        "{left} partitions are not reassigned, because they were created or their reassignment was cancelled or replaced meanwhile; \
         run the command again to reassign them"
    )))
}

impl From<PlanError> for Failure {
    fn from(error: PlanError) -> Self {
        match error {
            PlanError::UnknownTopic(_) | PlanError::UnknownPartition(..) | PlanError::UnknownBroker(_) => {
                Self::not_found(error.to_string())
            }
            PlanError::UnusableBroker(_) | PlanError::NoOtherBroker(_) | PlanError::TooFewBrokers(_) => {
                Self::failed(format!("{error}; see `ottla cluster info`"))
            }
            PlanError::OutOfSync(..) => Self::failed(error.to_string()),
        }
    }
}
