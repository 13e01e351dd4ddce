//! Starts the reassignments of a plan in batches, and cancels them.

use super::layout::has_cordon;
use super::throttle::Throttle;
use super::{Layout, Move, Plan, is_cordoned};
use base::{BrokerId, Span};
use client::{
    Admin, AdminError, AlterOp, ConfigResource, ErrorCode, OngoingReassignment, Reassignment, Transport,
};
use cluster::Image;
use cluster::config::CORDON_KEY;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

/// The usual number of reassignments in progress: replication shares the network with clients.
pub const BATCH_MAX: usize = 20;
const POLL_INTERVAL: Span = Span::from_millis(500);
/// A drain in the background ends after this many plans in a row that have started nothing.
const FRUITLESS_MAX: usize = 20;
/// How often reassignments are listed and cancelled while that races with their start or their completion.
const CANCELS_MAX: usize = 5;

/// How a plan is applied.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The maximum number of its reassignments in progress.
    pub batch: usize,
    /// Bytes per second and broker.
    pub throttle: Option<u64>,
    /// Whether to return when all reassignments are complete, or when the last one has started.
    pub wait: bool,
}

/// The state of a plan before each batch.
#[derive(Clone, Copy, Debug)]
pub struct Progress<'a> {
    /// The number of complete reassignments.
    pub done: usize,
    /// Those that are about to start.
    pub next: &'a [Move],
}

impl Plan {
    /// Sets the throttle and starts the reassignments. `observe` can end that early; those in progress continue.
    ///
    /// Returns the throttle if it is still set, because the reassignments were not waited for or others are in progress.
    ///
    /// # Errors
    /// The first request or partition that is rejected. Reassignments in progress continue, with their throttle.
    pub async fn apply<'a, T: Transport>(
        &'a self,
        admin: &Admin<T>,
        options: Options,
        observe: impl FnMut(Progress<'a>) -> ControlFlow<()>,
    ) -> Result<Option<Throttle>, AdminError> {
        let rate = options.throttle.filter(|_| !self.moves.is_empty());
        let throttle = rate.map(|rate| (Throttle::plan(&self.moves), rate));
        if let Some((throttle, rate)) = &throttle {
            throttle.apply(admin, *rate).await?;
        }
        let is_complete = self.start(admin, options, observe).await?;
        let Some((throttle, _)) = throttle else { return Ok(None) };
        let is_released = is_complete && throttle.release(admin).await?;
        Ok((!is_released).then_some(throttle))
    }

    /// Returns whether all reassignments are known to be complete.
    async fn start<'a, T: Transport>(
        &'a self,
        admin: &Admin<T>,
        Options { batch, wait, .. }: Options,
        mut observe: impl FnMut(Progress<'a>) -> ControlFlow<()>,
    ) -> Result<bool, AdminError> {
        let mut started = 0;
        loop {
            let ongoing = self.count_ongoing(admin, started).await?;
            let rest = &self.moves[started..];
            let next = &rest[..rest.len().min(batch.saturating_sub(ongoing))];
            if observe(Progress { done: started.saturating_sub(ongoing), next }).is_break() {
                return Ok(false);
            }
            if rest.is_empty() && ongoing == 0 {
                return Ok(true);
            }
            if !next.is_empty() {
                let requested: Vec<Reassignment> = next.iter().map(requested).collect();
                admin.reassign(&requested).await?;
                started += next.len();
            }
            if started == self.moves.len() && !wait {
                return Ok(false);
            }
            admin.transport().sleep(POLL_INTERVAL).await;
        }
    }

    async fn count_ongoing<T: Transport>(
        &self,
        admin: &Admin<T>,
        started: usize,
    ) -> Result<usize, AdminError> {
        if started == 0 && self.drained.is_none() {
            return Ok(0);
        }
        let all = admin.list_reassignments().await?;
        let ours: BTreeSet<(&str, i32)> =
            self.moves[..started].iter().map(|one| (&*one.topic, one.partition)).collect();
        let is_ours = |one: &&OngoingReassignment| {
            ours.contains(&(one.topic.as_str(), one.partition))
                || self.drained.is_some_and(|id| one.removing.contains(&id))
        };
        Ok(all.iter().filter(is_ours).count())
    }
}

/// Sets or removes the setting that keeps new replicas away from a broker. The broker has to serve.
///
/// # Errors
/// If the request fails.
pub async fn set_cordon<T: Transport>(admin: &Admin<T>, broker: i32, is_set: bool) -> Result<(), AdminError> {
    let change = if is_set { AlterOp::Set("*".to_owned()) } else { AlterOp::Delete };
    admin.alter_configs(&ConfigResource::Broker(broker), &[(CORDON_KEY.to_owned(), change)]).await
}

/// Drains a broker from a node, as long as it is cordoned in the node's latest `image`. Plans again if a partition is
/// rejected or has changed since the plan, or if a target broker is fenced or cordoned by then.
pub async fn drain_while_cordoned<T: Transport>(
    admin: &Admin<T>,
    broker: BrokerId,
    image: impl Fn() -> Arc<Image>,
) {
    let (mut left, mut fruitless) = (usize::MAX, 0);
    while fruitless < FRUITLESS_MAX && is_cordoned(&image(), broker) {
        let plan = Plan::drain(&Layout::of(&image()), broker.0).unwrap_or_default();
        if plan.moves.is_empty() {
            return;
        }
        fruitless = if plan.moves.len() < left { 0 } else { fruitless + 1 };
        left = plan.moves.len();
        let observe = |progress: Progress<'_>| {
            let image = image();
            let is_usable = |id| image.serves(BrokerId(id)) && !is_cordoned(&image, BrokerId(id));
            let is_current =
                |one: &Move| one.target_in(&image).as_ref() == Some(&one.now) && one.added().all(is_usable);
            if progress.next.iter().all(is_current) && is_cordoned(&image, broker) {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        };
        drop(plan.apply(admin, Options { batch: BATCH_MAX, throttle: None, wait: false }, observe).await);
        admin.transport().sleep(POLL_INTERVAL).await;
    }
}

/// Returns once a broker's cordon has been seen and is gone, which is how a drain is cancelled.
pub async fn until_uncordoned(admin: &Admin, broker: i32) {
    let mut was_set = false;
    loop {
        match has_cordon(admin, broker).await {
            Ok(false) if was_set => return,
            outcome => was_set |= outcome == Ok(true),
        }
        admin.transport().sleep(POLL_INTERVAL).await;
    }
}

/// Lets a broker take replicas again, and cancels the reassignments away from it. Returns their number.
///
/// # Errors
/// If a request fails, or a cancellation is rejected.
pub async fn cancel_drain<T: Transport>(admin: &Admin<T>, broker: i32) -> Result<usize, AdminError> {
    if admin.brokers().await?.contains(&broker) {
        set_cordon(admin, broker, false).await?;
    }
    let is_meant = |one: &OngoingReassignment| one.removing.contains(&broker);
    let mut cancelled = cancel(admin, is_meant).await?;
    // A node that drains the broker may start one more batch before its metadata has the change.
    for _ in 0..CANCELS_MAX {
        admin.transport().sleep(POLL_INTERVAL).await;
        let more = cancel(admin, is_meant).await?;
        if more.is_empty() {
            break;
        }
        cancelled.extend(more);
    }
    Ok(cancelled.len())
}

/// Cancels the reassignments of some partitions of a topic, or of all. Returns their number.
///
/// # Errors
/// If a request fails, or a cancellation is rejected.
pub async fn cancel_topic<T: Transport>(
    admin: &Admin<T>,
    topic: &str,
    partitions: Option<&BTreeSet<i32>>,
) -> Result<usize, AdminError> {
    let is_meant = |one: &OngoingReassignment| {
        one.topic == topic && partitions.is_none_or(|some| some.contains(&one.partition))
    };
    Ok(cancel(admin, is_meant).await?.len())
}

async fn cancel<T: Transport>(
    admin: &Admin<T>,
    is_meant: impl Fn(&OngoingReassignment) -> bool,
) -> Result<BTreeSet<(String, i32)>, AdminError> {
    let mut cancelled = BTreeSet::new();
    let mut attempts = 0;
    loop {
        attempts += 1;
        let mut ongoing = admin.list_reassignments().await?;
        ongoing.retain(&is_meant);
        if ongoing.is_empty() {
            return Ok(cancelled);
        }
        let mut requested = Vec::new();
        for OngoingReassignment { topic, partition, .. } in ongoing {
            cancelled.insert((topic.clone(), partition));
            requested.push(Reassignment { topic, partition, replicas: None });
        }
        match admin.reassign(&requested).await {
            // One has completed or was deleted meanwhile. Its error hides those of the others.
            Err(error)
                if attempts < CANCELS_MAX
                    && (error.code() == ErrorCode::NoReassignmentInProgress || error.is_not_found()) => {}
            outcome => return outcome.map(|()| cancelled),
        }
    }
}

fn requested(one: &Move) -> Reassignment {
    Reassignment { topic: one.topic.to_string(), partition: one.partition, replicas: Some(one.then.clone()) }
}
