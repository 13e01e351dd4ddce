//! The topics that `promote`, `failover` and `verify` work on, and those that they leave out.

use crate::failure::{Done, Failure};
use crate::output::note;
use clap::Args;
use client::Admin;
use mirror::admin::{Status, is_copy, status};
use std::collections::BTreeSet;

/// Which topics are meant.
#[derive(Debug, Args)]
pub(crate) struct Selection {
    /// The mirror topics.
    #[arg(required_unless_present = "link", conflicts_with = "link")]
    topics: Vec<String>,
    /// All topics of this link.
    #[arg(long, value_name = "NAME")]
    link: Option<String>,
}

impl Selection {
    pub(super) const fn is_whole_link(&self) -> bool {
        self.link.is_some()
    }

    /// The selected topics, and a status that has no others.
    pub(super) async fn resolve(&self, admin: &Admin) -> Done<(BTreeSet<String>, Status)> {
        let mut status = status(admin).await?;
        for topic in self.topics.iter().filter(|topic| !status.topics.contains_key(*topic)) {
            // A topic that does not exist has its own error and exit code.
            is_copy(admin, topic).await?;
        }
        let topics = status.select(&self.topics, self.link.as_deref()).inspect_err(|_| {
            self.name_left_out(&status, &BTreeSet::new());
        })?;
        status.topics.retain(|topic, _| topics.contains(topic));
        Ok((topics, status))
    }

    /// Names the link's topics that are not among `covered`. Returns how many of them should have been.
    pub(super) fn name_left_out(&self, status: &Status, covered: &BTreeSet<String>) -> usize {
        let Some(link) = &self.link else { return 0 };
        for line in admin::promotion::left_out(status, link, covered) {
            note(&line);
        }
        status.left_out(link, covered).len()
    }

    /// Fails if the link has topics by now that are not among `covered`.
    pub(super) async fn check_covered(&self, admin: &Admin, covered: &BTreeSet<String>) -> Done {
        if self.link.is_none() {
            return Ok(());
        }
        match self.name_left_out(&status(admin).await?, covered) {
            0 => Ok(()),
            count => Err(Failure::unhealthy(format!(
                "{count} topics of the link are left out: mirror them and repeat the command, or add them to topics.exclude"
            ))),
        }
    }
}
