//! Promotes mirror topics, so that clients can write to them: after the last record is mirrored, or by a failover.

mod risks;
mod steps;

pub use steps::{SourceProducers, fail_over, promote};

use client::{Admin, Transport};
use mirror::admin::{Outcome, Status};
use std::collections::BTreeSet;
use std::time::Duration;

/// The cluster that has the mirror topics.
pub trait TargetCluster: Sync {
    /// How requests reach it.
    type Transport: Transport;

    /// Its admin client.
    fn admin(&self) -> &Admin<Self::Transport>;

    /// The current state, never a cached one. A node reads the mirror topics from its own metadata.
    fn status(&self) -> impl Future<Output = Outcome<Status>> + Send;
}

/// How topics are promoted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Without loss: when they have all records of their sources.
    Planned(SourceProducers),
    /// Immediately, whatever their lag.
    Failover,
}

/// The promotion of some mirror topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The topics.
    pub topics: BTreeSet<String>,
    /// What a failover loses or may lose, a sentence each.
    pub risks: Vec<String>,
    mode: Mode,
}

impl Plan {
    /// Plans the promotion of `topics`, which are mirror topics in `status`.
    pub async fn new(
        cluster: &impl TargetCluster,
        status: &Status,
        topics: BTreeSet<String>,
        mode: Mode,
    ) -> Self {
        let risks = match mode {
            Mode::Planned(_) => Vec::new(),
            Mode::Failover => risks::failover_risks(cluster, status, &topics).await,
        };
        Self { topics, risks, mode }
    }

    /// Promotes the topics. `done` is called with each one as soon as it is writable, and with what differs from its source.
    ///
    /// # Errors
    /// Says what has become of each topic that is not writable within `patience`.
    pub async fn apply(
        &self,
        cluster: &impl TargetCluster,
        patience: Duration,
        done: impl FnMut(&str, Vec<String>),
    ) -> Outcome {
        match self.mode {
            Mode::Planned(producers) => promote(cluster, &self.topics, (producers, patience), done).await,
            Mode::Failover => fail_over(cluster, &self.topics, patience, done).await,
        }
    }
}

/// A sentence for each source topic of a link that is not among `covered`.
#[must_use]
pub fn left_out(status: &Status, link: &str, covered: &BTreeSet<String>) -> Vec<String> {
    let all = status.left_out(link, covered).into_iter().chain(status.omitted(link));
    all.map(|(topic, why)| format!("{topic} is left out: {why}")).collect()
}

impl TargetCluster for Admin {
    type Transport = client::Sockets;

    fn admin(&self) -> &Self {
        self
    }

    async fn status(&self) -> Outcome<Status> {
        mirror::admin::status(self).await
    }
}
