//! The `ottla storage import` commands that remedies print. They name a tier's own folder, because a deleted topic of the
//! same name may have a tier too.

use super::Storage;
use crate::monitoring::health::shell_word;
use cluster::tier::TierId;
use std::collections::{BTreeMap, BTreeSet};
use tier::{Failure, tier_folder};

/// The limit for a remedy that has to be applied to each topic.
const TOPICS_MAX: usize = 100;

impl Storage {
    fn replication_factor(&self, topic: &str) -> Option<usize> {
        Some(self.image.topic(topic)?.partitions.first()?.replicas.len())
    }

    /// The command up to its sources. `folder` is in the cluster's.
    fn import_from(&self, folder: &str, factor: Option<usize>, options: &[&str]) -> String {
        let factor = factor.map(|count| format!("--replication-factor {count} ")).unwrap_or_default();
        let options: String = options.iter().flat_map(|option| [option, " "]).collect();
        let url = format!("{}/{folder}", self.folder());
        format!("ottla storage import {factor}{options}{}", shell_word(&url))
    }

    /// Without a tier, the command finds the topic by its name.
    pub(super) fn import_topic(&self, (tier, topic): (Option<TierId>, &str), options: &[&str]) -> String {
        let folder = tier.map(tier_folder).unwrap_or_default();
        let command = self.import_from(&folder, self.replication_factor(topic), options);
        format!("{command} --topic {topic} --as NEW")
    }

    /// The step that imports the topics of some partitions.
    pub(super) fn import_topics(&self, partitions: &BTreeSet<String>) -> String {
        let tier_of = |topic| Some(self.image.tiers.active(self.image.topic(topic)?.id)?.id);
        let topics = partitions.iter().filter_map(|name| Some(name.rsplit_once('-')?.0));
        let tiers: BTreeMap<_, _> = topics.filter_map(|topic| Some((topic, tier_of(topic)?))).collect();
        if let Some((topic, tier)) = tiers.first_key_value().filter(|_| tiers.len() == 1) {
            return format!("`{}`", self.import_topic((Some(*tier), topic), &[]));
        }
        let factor = tiers.keys().filter_map(|topic| self.replication_factor(topic)).max();
        let named = tiers.iter().map(|(topic, tier)| format!("{topic} ({})", tier_folder(*tier)));
        let others = match tiers.len().saturating_sub(TOPICS_MAX) {
            0 => String::new(),
            more => format!(" and {more} more, which `doctor` names once these are replaced"),
        };
        format!(
            "`{} --topic TOPIC --as NEW` for each of these topics, with its folder: {}{others}",
            self.import_from("FOLDER", factor, &[]),
            Vec::from_iter(named.take(TOPICS_MAX)).join(", ")
        )
    }

    /// Imports what a loss has left of a topic's tier, and a directory.
    pub(super) fn import_command(
        &self,
        (tier, topic): (Option<TierId>, &str),
        loss: &Failure,
        directory: Option<&str>,
    ) -> String {
        let folder = tier.map(tier_folder).unwrap_or_default();
        let factor = self.replication_factor(topic);
        let options: &[_] = match (&loss.offsets, directory) {
            // The records after the tier end stay in the original topic.
            (Some(_), Some(_)) => &["--skip-unverified"],
            (Some(_), None) => &["--accept-gaps", "--skip-unverified"],
            (None, _) if factor.is_some() => &["--accept-gaps", "--like-original"],
            (None, _) => &["--accept-gaps"],
        };
        let directory = directory.map(|path| format!(" {path}")).unwrap_or_default();
        format!("{}{directory} --topic {topic} --as NEW", self.import_from(&folder, factor, options))
    }
}
