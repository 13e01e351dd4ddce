//! `ottla cluster demote|reinstate`: moves the leaderships of a broker, and no data.

use crate::connect::Connect;
use crate::failure::{Done, Failure};
use crate::output::say;
use admin::demotion::{Leaderships, leaderships, set_demoted};
use admin::health::some_of;
use clap::Args;
use client::Admin;
use std::time::Duration;
use tokio::time::Instant;

/// How long the metadata of a broker may lag behind the controller's decision.
const LAG_MAX: Duration = Duration::from_secs(5);
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// `ottla cluster demote` and `ottla cluster reinstate`
#[derive(Debug, Args)]
pub(crate) struct Demotion {
    /// The id of the broker.
    id: i32,
    /// Show how many leaderships would move, and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Demotion {
    pub(crate) async fn demote(self) -> Done {
        let (id, (admin, before)) = (self.id, self.look().await?);
        let (movable, pinned) = (before.movable.len(), before.pinned.len());
        if self.dry_run {
            return say(&format!(
                "broker {id} would hand over {movable} partitions, and keep {pinned} that have no other in-sync replica"
            ));
        }
        set_demoted(&admin, id, true).await.map_err(Failure::failed)?;
        let after = self.until(&admin, |now| now.movable.is_empty()).await?;
        let left = [after.movable, after.pinned].concat();
        if left.is_empty() {
            return say(&format!("broker {id} is demoted, and has handed over {movable} partitions"));
        }
        Err(Failure::failed(format!(
            "broker {id} is demoted, but still leads {}. Each moves once it has an in-sync replica on a broker that is not demoted: reinstate one of its other brokers, or add replicas with `ottla topic alter --replication-factor`",
            some_of(&left)
        )))
    }

    pub(crate) async fn reinstate(self) -> Done {
        let (id, (admin, before)) = (self.id, self.look().await?);
        let count = before.elsewhere.len();
        if self.dry_run {
            return say(&format!(
                "broker {id} is the preferred leader of {count} partitions that it does not lead"
            ));
        }
        set_demoted(&admin, id, false).await.map_err(Failure::failed)?;
        let left = self.until(&admin, |now| now.elsewhere.is_empty()).await?.elsewhere;
        if left.is_empty() {
            return say(&format!("broker {id} is reinstated, and has taken back {count} partitions"));
        }
        Err(Failure::failed(format!(
            "broker {id} has no manual demotion now, but does not lead {} yet. The next preferred election moves them if it is healthy and in sync; see `ottla doctor`",
            some_of(&left)
        )))
    }

    async fn look(&self) -> Done<(Admin, Leaderships)> {
        let admin = self.connect.admin()?;
        if !admin.describe_cluster().await?.brokers.iter().any(|broker| broker.id == self.id) {
            return Err(Failure::not_found(format!(
                "there is no broker {}; see `ottla cluster info`",
                self.id
            )));
        }
        let found = leaderships(&admin, self.id).await?;
        Ok((admin, found))
    }

    async fn until(&self, admin: &Admin, is_done: fn(&Leaderships) -> bool) -> Done<Leaderships> {
        let deadline = Instant::now() + LAG_MAX;
        loop {
            let now = leaderships(admin, self.id).await?;
            if is_done(&now) || Instant::now() >= deadline {
                return Ok(now);
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}
