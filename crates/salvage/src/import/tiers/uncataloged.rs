//! What a store has beyond its catalog: first uploads that never got a manifest, and the tiers of deleted topics.

use super::Tiers;
use super::report::{TierReport, TieredPartition};
use backup::{Outcome, Progress, Selection};
use broker::health::shell_word;
use cluster::tier::TierId;
use std::collections::BTreeMap;

/// The topic of a folder without any manifest, unless the import selects another name.
const UNNAMED: &str = "unnamed";

impl Tiers {
    /// The first upload of a partition can be the only copy of its records, if the disks have returned to a snapshot. An import
    /// takes it if its topic is known or its folder is named, and no directory has the partition.
    pub(crate) async fn add_uncommitted(
        &self,
        found: &mut [(TierId, TierReport)],
        selection: &Selection,
        progress: &dyn Fn(Progress),
    ) -> Outcome {
        let cataloged = self.current.iter().map(|(topic, tier)| (*tier, topic.clone()));
        let described = found.iter().filter_map(|(tier, one)| Some((*tier, one.topic.clone()?)));
        let topics: BTreeMap<_, _> = cataloged.chain(described).collect();
        let given = self.only.map(|_| selection.topics.first().map_or(UNNAMED, String::as_str));
        for (tier, report) in found {
            let topic = topics.get(tier).map(String::as_str).or(given);
            let Some(place) = report.uncommitted.filter(|_| topic.is_none_or(|it| selection.has_topic(it)))
            else {
                continue;
            };
            let lacks_directory = |topic: &&str| {
                self.replicas.get(*topic).is_none_or(|all| !all.contains_key(&place.partition.0))
            };
            match topic.filter(lacks_directory).filter(|_| self.unverified.is_some()) {
                Some(topic) => self.salvage((place, topic), report, progress).await?,
                None => report.limitations.push(format!(
                    "{self}/{} has uploads and no manifest. Unless its cluster is committing or purging them, `ottla storage import --accept-gaps --include-unverified {}` saves them",
                    place.folder(),
                    shell_word(&self.url(*tier))
                )),
            }
        }
        Ok(())
    }

    /// A note on the partitions of a topic whose cluster has retired their tier, or does not know it.
    pub(crate) fn note_of_retired(&self, found: &[TieredPartition]) -> Option<String> {
        // The rescue folders of release 0.2.0 have no settings.
        let one =
            found.iter().find(|it| it.start < it.end && !it.manifest.description.settings.is_empty())?;
        (self.has_catalog && self.current.get(&one.topic) != Some(&one.tier)).then(|| {
            format!(
                "{}: the catalog does not list its tier, as after the deletion of the topic or of all uploaded records, the end of its tiering or a return to a snapshot. Records that were deleted with the tier come back. If only its tiering has ended, a data directory prevents that",
                one.topic
            )
        })
    }
}
