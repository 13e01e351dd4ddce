//! Applies a reassignment plan, and prints its progress.

use crate::connect::{Done, Failure};
use crate::output::note;
use admin::reassignment::{BATCH_MAX, Options, Plan, PlanError, Progress};
use client::Admin;
use std::ops::ControlFlow;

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
    Ok(())
}

impl From<PlanError> for Failure {
    fn from(error: PlanError) -> Self {
        match error {
            PlanError::UnknownTopic(_) | PlanError::UnknownBroker(_) => Self::not_found(error.to_string()),
            PlanError::UnusableBroker(_) | PlanError::NoOtherBroker(_) | PlanError::TooFewBrokers(_) => {
                Self::failed(format!("{error}; see `ottla cluster info`"))
            }
            PlanError::OutOfSync(..) => Self::failed(error.to_string()),
        }
    }
}
