//! `ottla mirror …`

mod client_file;
mod failback;
mod link;
mod list;
mod promote;
mod selection;
mod verify;

use crate::connect::block_on;
use crate::failure::Done;
use clap::Subcommand;

/// `ottla mirror …`
#[derive(Debug, Subcommand)]
pub(crate) enum Mirror {
    /// Manage links to source clusters.
    #[command(subcommand)]
    Link(link::Link),
    /// List mirror topics and their lag.
    List(list::List),
    /// Make mirror topics writable in a planned cutover: waits until their lag is zero.
    Promote(promote::Promote),
    /// Fail over: make mirror topics writable immediately, after the source cluster has failed.
    Failover(promote::Failover),
    /// Reverse the mirroring after a failover, without copying records that both clusters have.
    Failback(failback::Failback),
    /// Compare mirror topics with their source topics, record by record.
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
