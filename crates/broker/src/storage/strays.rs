//! Reports the directories that belong to no topic. They may be all that is left of a topic that restored metadata have lost.

use super::Storage;
use crate::job::{Leftovers, Upkeep};
use crate::monitoring::health::{Check, Finding};
use crate::owner::effects::Effects;
use base::{Instant, Span};
use seglog::dir::LogDir;
use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;

/// How soon a finding ends after its directories are gone.
const SEARCH_EVERY: Span = Span::from_secs(30);

/// Those that the start has found, and that every later search has found too.
#[derive(Debug, Default)]
pub(super) struct Strays {
    paths: BTreeSet<String>,
    search_at: Option<Instant>,
}

impl Storage {
    pub(super) fn partition_path(&self, dir: &Arc<LogDir>, name: impl Display) -> String {
        format!("{}/{name}", self.shared.directories.describe(dir).1)
    }

    pub(super) fn report_strays(&mut self, paths: BTreeSet<String>, now: Instant) {
        let finding = paths.first().map(|first| {
            Finding::warning(
                format!("Directories belong to no topic, as after a restore or a recovery of the metadata: {first}, {} in all", paths.len()),
                "The broker has logged each at its start. `ottla storage import DIRECTORY` makes a topic of one. Then delete them, or move them out of the data directory",
            )
        });
        self.local.strays = Strays { search_at: finding.is_some().then(|| now + SEARCH_EVERY), paths };
        self.shared.health.set_part(Check::Damage, "strays", finding);
    }

    pub(super) fn search_strays_when_due(&mut self, now: Instant, fx: &mut Effects) {
        if self.local.strays.search_at.take_if(|at| *at <= now).is_some() {
            fx.jobs.push(Upkeep::FindStrays(self.search()).into());
        }
        self.local.strays.search_at.into_iter().for_each(|at| fx.wake(at));
    }

    /// `None` if the search has failed.
    pub(super) fn strays_found(&mut self, found: Option<Leftovers>, now: Instant) {
        let mut paths = std::mem::take(&mut self.local.strays.paths);
        if let Some(Leftovers { directories, .. }) = found {
            let present =
                BTreeSet::from_iter(directories.iter().map(|(dir, name, _)| self.partition_path(dir, name)));
            paths.retain(|path| present.contains(path));
        }
        self.report_strays(paths, now);
    }
}
