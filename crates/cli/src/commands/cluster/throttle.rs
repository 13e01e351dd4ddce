//! `ottla cluster unthrottle`

use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure};
use crate::output::say;
use admin::reassignment::throttle::Throttle;
use clap::Args;

/// `ottla cluster unthrottle`
#[derive(Debug, Args)]
pub(crate) struct Unthrottle {
    #[command(flatten)]
    connect: Connect,
}

impl Unthrottle {
    pub(crate) fn run(self) -> Done {
        block_on(self.unthrottle())
    }

    async fn unthrottle(self) -> Done {
        let admin = self.connect.admin()?;
        let ongoing = admin.list_reassignments().await?.len();
        if ongoing > 0 {
            return Err(Failure::failed(format!(
                "{ongoing} reassignments are in progress: run this again when they are complete"
            )));
        }
        let throttle = Throttle::find(&admin).await?;
        throttle.remove(&admin).await?;
        let (topics, brokers) = (throttle.topics.len(), throttle.brokers.len());
        say(&format!("{topics} topics and {brokers} brokers are not throttled any more"))
    }
}
