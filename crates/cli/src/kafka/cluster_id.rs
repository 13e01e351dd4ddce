//! `kafka-cluster cluster-id`

use super::connection::Connection;
use super::flags::Flags;
use crate::failure::Done;
use crate::output::say;

pub(super) const FLAGS: &[&str] = &["bootstrap-server|b|bootstrap-controller|C= command-config|config|c="];

pub(super) async fn run(mut flags: Flags) -> Done {
    flags.subcommand(&["cluster-id"])?;
    say(&format!("Cluster ID: {}", Connection::new(flags)?.wait_for(0).await?.cluster_id().await?))
}
