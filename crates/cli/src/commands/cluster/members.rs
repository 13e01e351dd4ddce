//! `ottla cluster add|drain|remove`: who belongs to the cluster, and what it holds.

use crate::commands::moves;
use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure};
use crate::output::{list, note, say, table};
use admin::health::{Finding, Severity};
use admin::reassignment::{
    Layout, Move, Plan, PlanError, cancel_drain, require_visible_topics, set_cordon, until_uncordoned,
};
use admin::retained::{Retained, may_have_uploads, retained_on};
use clap::Args;
use client::{Admin, AdminError, AlterOp, ConfigResource, ErrorCode, QuorumDescription, QuorumMember};
use cluster::config::{CORDON_KEY, REMOVAL_KEY};
use std::time::Duration;
use tokio::time::Instant;

/// The pause between two looks at what a node still holds.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How long partitions may stay on a node without any of them moving before `remove --wait` gives up.
const STANDSTILL_MAX: Duration = Duration::from_secs(5);
/// The pause before the controller is asked again.
const AGAIN_AFTER: Duration = Duration::from_millis(300);

/// `ottla cluster add`
#[derive(Debug, Args)]
pub(crate) struct Add {
    /// The node to add as a voter. It must have joined the cluster as an observer.
    #[arg(long, value_name = "ID")]
    voter: i32,
    /// Show the plan and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla cluster drain`
#[derive(Debug, Args)]
pub(crate) struct Drain {
    /// The id of the broker.
    id: i32,
    /// Wait until the broker has no replicas.
    #[arg(long)]
    wait: bool,
    /// Limit replication from and to each broker to this many bytes per second, such as 10M.
    #[arg(long, value_name = "BYTES", value_parser = input::rate)]
    throttle: Option<u64>,
    /// Cancel the reassignments in progress, and let the broker take new replicas again.
    #[arg(long, conflicts_with_all = ["wait", "throttle", "dry_run"])]
    cancel: bool,
    /// Show the plan and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla cluster remove`
#[derive(Debug, Args)]
pub(crate) struct Remove {
    /// The id of the node. Drain it first.
    id: i32,
    /// Wait until the node may be stopped, if it is still being drained.
    #[arg(long)]
    wait: bool,
    /// Show the plan and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Add {
    pub(crate) fn run(self) -> Done {
        block_on(self.add())
    }

    async fn add(self) -> Done {
        let admin = self.connect.admin()?;
        let quorum = admin.describe_quorum().await?;
        let id = self.voter;
        let old = newest(&quorum.voters, id);
        // A node that came back with another disk is a learner, and its vote is with the old one.
        let learner = newest(&quorum.observers, id);
        let learner = learner.filter(|learner| old.is_none_or(|old| learner.log_end > old.log_end));
        if old.is_some() && learner.is_none() {
            return say(&format!("node {id} is a voter already"));
        }
        let member = learner.ok_or_else(|| {
            Failure::not_found(format!(
                "node {id} is not a member of this cluster: start it with controller.quorum.bootstrap.servers naming a node of this cluster"
            ))
        })?;
        let after = quorum.voters.len() + usize::from(old.is_none());
        if self.dry_run {
            return say(&format!("node {id} would become a voter: {after} voters"));
        }
        if let Some(old) = old {
            patiently(&self.connect, || admin.remove_voter(id, old.directory)).await?;
            note(&format!("removed the voter for the previous disk of node {id}"));
        }
        patiently(&self.connect, || admin.add_voter(id, member.directory)).await?;
        say(&format!("node {id} is a voter: {after} voters"))
    }
}

/// A node that came with another disk stands there twice: the one that has more of the log lives.
fn newest(members: &[QuorumMember], id: i32) -> Option<&QuorumMember> {
    members.iter().filter(|member| member.id == id).max_by_key(|member| member.log_end)
}

/// Asks until the controller has time for it.
async fn patiently<F>(connect: &Connect, ask: impl Fn() -> F) -> Done
where
    F: Future<Output = Result<(), AdminError>>,
{
    let until = Instant::now() + connect.patience();
    loop {
        match ask().await {
            Err(error) if error.code() == ErrorCode::RequestTimedOut && Instant::now() < until => {
                note(&format!("{error}"));
                tokio::time::sleep(AGAIN_AFTER).await;
            }
            other => return Ok(other?),
        }
    }
}

impl Drain {
    pub(crate) fn run(self) -> Done {
        block_on(self.drain())
    }

    async fn drain(self) -> Done {
        let admin = self.connect.admin()?;
        if self.cancel {
            return self.cancel(&admin).await;
        }
        let layout = Layout::describe(&admin).await?;
        let plan = Plan::drain(&layout, self.id)?;
        require_visible_topics(&admin, self.id).await?;
        moves::warn_of_losses(&layout, &plan);
        if self.dry_run {
            return say(&shown(&plan.moves));
        }
        // A fenced broker gets no new replicas anyway.
        if layout.serves(self.id) {
            set_cordon(&admin, self.id, true).await?;
            note(&format!("node {} gets no new replicas any more ({CORDON_KEY})", self.id));
        }
        tokio::select! {
            outcome = moves::apply(&admin, &plan, self.wait, self.throttle) => outcome?,
            () = until_uncordoned(&admin, self.id), if layout.serves(self.id) => {
                let remedy = if self.throttle.is_some() { "; `ottla cluster unthrottle` removes its throttle" } else { "" };
                return Err(Failure::failed(format!("the drain of node {} was cancelled{remedy}", self.id)));
            }
        }
        if !layout.serves(self.id) {
            warn_of_unchecked_disks(&admin, self.id).await?;
        } else if self.wait {
            until_read_back(&admin, &self.connect, self.id, true).await?;
        }
        let state = if self.wait { "has no replicas" } else { "is being drained" };
        say(&format!("node {} {state}", self.id))
    }

    async fn cancel(&self, admin: &Admin) -> Done {
        let id = self.id;
        let brokers = admin.describe_cluster().await?.brokers;
        let broker = brokers.iter().find(|broker| broker.id == id).ok_or(PlanError::UnknownBroker(id))?;
        let count = cancel_drain(admin, id).await?;
        if broker.is_fenced {
            return say(&format!(
                "{count} partitions stay on node {id}. It is fenced, so a cordon stays too: cancel again when it is back"
            ));
        }
        say(&format!("{count} partitions stay on node {id}, which gets new replicas again"))
    }
}

/// A drained broker may have the last intact copy of tiered records until it has read their objects back.
async fn until_read_back(admin: &Admin, connect: &Connect, id: i32, waits: bool) -> Done {
    let (mut last, mut answered_at, mut reconnected) = (String::new(), Instant::now(), None);
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let (text, is_final) = match retained_on(reconnected.as_ref().unwrap_or(admin), id).await {
            Retained::Nothing => return Ok(()),
            // It has reported files before, or other brokers report uploads.
            Retained::Unknown(cause) if !last.is_empty() || may_have_uploads(admin, id).await? => {
                // A client gives up on an address that has refused a connection.
                reconnected = Some(connect.admin()?);
                (
                    format!(
                        "node {id} may have the last copy of tiered records. {cause}. Keep its disks, and run this again once `ottla doctor` finds no fault on it"
                    ),
                    answered_at.elapsed() >= connect.patience(),
                )
            }
            Retained::Unknown(_) => return Ok(()),
            Retained::Files(Finding { severity, what, remedy, .. }) => {
                answered_at = Instant::now();
                (
                    format!("node {id} is still needed. {what}. {remedy}"),
                    severity == Severity::Fault || !waits,
                )
            }
        };
        let text = crate::commands::sql::visible(&text);
        if is_final {
            return Err(Failure::failed(text));
        }
        if text != last {
            note(&text);
        }
        last = text;
    }
}

/// A broker that is lost for good has to be removable, so this is no error.
async fn warn_of_unchecked_disks(admin: &Admin, id: i32) -> Done {
    if may_have_uploads(admin, id).await? {
        note(&format!(
            "warning: node {id} is down, so it cannot check that tiered storage has its records. Keep its disks until `ottla storage verify URL` has passed"
        ));
    }
    Ok(())
}

fn shown(moves: &[Move]) -> String {
    let row = |one: &Move| vec![one.topic.to_string(), one.partition.to_string(), list(&one.then)];
    table(&["topic", "partition", "new replicas"], moves.iter().map(row))
}

impl Remove {
    pub(crate) fn run(self) -> Done {
        block_on(self.remove())
    }

    async fn remove(self) -> Done {
        let admin = self.connect.admin()?;
        let id = self.id;
        let quorum = admin.describe_quorum().await?;
        self.until_drained(&admin).await?;
        match admin.describe_cluster().await?.brokers.iter().find(|broker| broker.id == id) {
            Some(broker) if broker.is_fenced => warn_of_unchecked_disks(&admin, id).await?,
            Some(_) => until_read_back(&admin, &self.connect, id, self.wait && !self.dry_run).await?,
            None => {}
        }
        let voter = quorum.voters.iter().find(|voter| voter.id == id);
        if self.dry_run {
            let vote = if voter.is_some() { "stop being a voter and " } else { "" };
            return say(&format!("node {id} would {vote}be removed"));
        }
        if let Some(voter) = voter {
            self.check_quorum(&quorum)?;
            patiently(&self.connect, || admin.remove_voter(id, voter.directory)).await?;
            note(&format!("node {id} is no longer a voter"));
        }
        if admin.describe_cluster().await?.brokers.iter().any(|broker| broker.id == id && !broker.is_fenced) {
            return self.mark(&admin).await;
        }
        let is_member = voter.is_some() || quorum.observers.iter().any(|observer| observer.id == id);
        match admin.unregister_broker(id).await {
            Err(error) if error.code() == ErrorCode::BrokerIdNotRegistered && is_member => {
                self.forget_controller(&admin).await?;
            }
            other => other?,
        }
        say(&format!("node {id} is removed"))
    }

    /// A broker that runs would register again: the controller unregisters it once its process has ended.
    async fn mark(&self, admin: &Admin) -> Done {
        let broker = ConfigResource::Broker(self.id);
        if admin.describe_configs(&broker, Some(&[REMOVAL_KEY])).await?.is_empty() {
            let text = "this cluster cannot remove a running node: stop it, then run this again";
            return Err(Failure::failed(text));
        }
        let marks = [(CORDON_KEY, "*"), (REMOVAL_KEY, "true")];
        let marks = marks.map(|(key, value)| (key.to_owned(), AlterOp::Set(value.to_owned())));
        admin.alter_configs(&broker, &marks).await?;
        // It could get new partitions until now.
        self.until_drained(admin).await?;
        say(&format!("node {} may be stopped now, and is removed once its process has ended", self.id))
    }

    /// A node that was a controller and no broker follows on without its vote, until it is forgotten. Kafka knows how since 4.4.
    async fn forget_controller(&self, admin: &Admin) -> Done {
        let ask = || async {
            match admin.unregister_controller(self.id).await {
                Err(error)
                    if matches!(
                        error.code(),
                        ErrorCode::ControllerIdNotRegistered | ErrorCode::UnsupportedVersion
                    ) =>
                {
                    Ok(())
                }
                other => other,
            }
        };
        patiently(&self.connect, ask).await
    }

    /// Fails if the node holds partitions, unless they are on their way to other nodes and this may wait.
    async fn until_drained(&self, admin: &Admin) -> Done {
        let id = self.id;
        let mut moved_at = Instant::now();
        loop {
            let topics = admin.describe_all_topics().await?;
            let partitions = topics.iter().flat_map(|topic| &topic.partitions);
            let held = partitions.filter(|partition| partition.replicas.contains(&id)).count();
            if held == 0 {
                return Ok(require_visible_topics(admin, id).await?);
            }
            if admin.list_reassignments().await?.iter().any(|moving| moving.removing.contains(&id)) {
                moved_at = Instant::now();
            }
            if !self.wait || self.dry_run || moved_at.elapsed() > STANDSTILL_MAX {
                return Err(Failure::failed(format!(
                    "node {id} holds {held} partitions: run `ottla cluster drain {id} --wait` first"
                )));
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    fn check_quorum(&self, quorum: &QuorumDescription) -> Done {
        if quorum.voters.len() > 1 {
            return Ok(());
        }
        Err(Failure::failed(format!("node {} is the last voter: add another one first", self.id)))
    }
}
