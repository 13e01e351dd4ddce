//! `ottla topic move`

use crate::connect::{Connect, Done, Failure};
use crate::members::usable;
use crate::moves::{Brokers, Manner, carry_out, to_brokers};
use crate::output::say;
use clap::Args;
use client::{Admin, OngoingReassignment, Reassignment};

/// `ottla topic move`
#[derive(Debug, Args)]
pub(crate) struct Relocate {
    /// The topic.
    name: String,
    /// The target brokers. Replicas that are already on one of them stay.
    #[arg(long, value_name = "IDS", value_delimiter = ',', required_unless_present = "cancel")]
    to: Vec<i32>,
    /// Only these partitions.
    #[arg(long, value_name = "NUMBERS", value_delimiter = ',')]
    partitions: Vec<i32>,
    /// Wait until the reassignment is complete.
    #[arg(long)]
    wait: bool,
    /// Throttle replication from and to each broker to this many bytes per second, such as 10M.
    #[arg(long, value_name = "BYTES", value_parser = input::rate)]
    throttle: Option<u64>,
    /// Cancel reassignments in progress, and keep the original replicas.
    #[arg(long, conflicts_with_all = ["to", "throttle", "wait"])]
    cancel: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Relocate {
    pub(super) async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        if self.cancel {
            return self.cancel(&admin).await;
        }
        let (cluster, topics) = (admin.describe_cluster().await?, admin.describe_all_topics().await?);
        let topic = topics.iter().find(|topic| topic.name == self.name);
        let topic = topic.ok_or_else(|| Failure::not_found(format!("there is no topic {}", self.name)))?;
        let usable = usable(&admin, &cluster.brokers, None).await?;
        if let Some(id) = self.to.iter().find(|id| !usable.contains(id)) {
            return Err(Failure::failed(format!("broker {id} takes no replicas; see `ottla cluster info`")));
        }
        let is_meant = |partition: i32| self.partitions.is_empty() || self.partitions.contains(&partition);
        let moves = to_brokers(topic, is_meant, &mut Brokers::new(self.to.iter().copied(), &topics))?;
        carry_out(&admin, &moves, &topics, Manner { waits: self.wait, throttle: self.throttle }).await?;
        say(&format!("{} partitions of {} move", moves.len(), self.name))
    }

    async fn cancel(&self, admin: &Admin) -> Done {
        let is_meant = |one: &OngoingReassignment| {
            one.topic == self.name && (self.partitions.is_empty() || self.partitions.contains(&one.partition))
        };
        let moving = admin.list_reassignments().await?.into_iter().filter(is_meant);
        let back = |one: OngoingReassignment| Reassignment {
            topic: one.topic,
            partition: one.partition,
            replicas: None,
        };
        let moves: Vec<Reassignment> = moving.map(back).collect();
        if !moves.is_empty() {
            admin.reassign(&moves).await?;
        }
        say(&format!("{} partitions of {} stay where they were", moves.len(), self.name))
    }
}
