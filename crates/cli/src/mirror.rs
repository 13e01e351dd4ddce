//! `ottla mirror …`

mod client_file;
mod failback;
mod link;
mod list;
mod promote;
mod selection;
mod verify;

use crate::connect::{Done, block_on};
use clap::Subcommand;

/// `ottla mirror …`
#[derive(Debug, Subcommand)]
pub(crate) enum Mirror {
    /// Connect this cluster to others, and look at the connections.
    #[command(subcommand)]
    Link(link::Link),
    /// List the topics that are copied, and how far they are behind.
    List(list::List),
    /// Make copies ordinary topics after their producers have stopped: waits until nothing is missing.
    Promote(promote::Promote),
    /// Make copies ordinary topics at once, because the other cluster has failed.
    Failover(promote::Failover),
    /// Copy topics from the cluster that has taken over, without copying again what both clusters have.
    Failback(failback::Failback),
    /// Compare copies with the topics in the other cluster, record for record.
    Verify(verify::Verify),
}

impl Mirror {
    pub(crate) fn run(self) -> Done {
        match self {
            Self::Link(link) => block_on(link.run()),
            Self::List(list) => block_on(list.run()),
            Self::Promote(promote) => block_on(promote.run()),
            Self::Failover(failover) => block_on(failover.run()),
            Self::Failback(failback) => block_on(failback.run()),
            Self::Verify(verify) => block_on(verify.run()),
        }
    }
}
