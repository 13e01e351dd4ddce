//! Chooses the settings of an imported topic. Outdated ones can make retention or compaction remove the imported records.

use super::Source;
use crate::import::tiers::report::TieredPartition;
use backup::{Partition, Topic, listed};
use base::TopicId;
use cluster::config::{CONTENT_KEYS, Overrides};
use std::collections::BTreeSet;

const POLICY: &str = "cleanup.policy";

/// Where settings are from, and so what they may lack.
#[derive(Clone, Copy)]
pub(crate) enum Origin {
    /// No change reaches a store that is down.
    Manifest,
    /// Their brokers may have stopped before the others.
    OutdatedMetadata,
}

impl Source {
    /// A topic with empty partitions, from the metadata of the directories unless the store has a later commit. There is no origin
    /// if its settings are known to be the latest.
    pub(crate) fn latest_settings(
        &mut self,
        (name, id): (&str, Option<TopicId>),
        tiered: &[TieredPartition],
        is_latest: bool,
    ) -> Option<(Topic, Option<Origin>)> {
        let dir = id.and_then(|id| self.latest_dir(id, |dir| dir.has_topic(id)));
        let is_behind = dir.is_some_and(|dir| !tiered.iter().all(|it| dir.has_commit(it.place(), it.commit)));
        let stored = dir.zip(id).and_then(|(dir, id)| dir.topic(id));
        let mut topic = stored.or_else(|| tiered.first().map(|_| Topic::default()))?;
        let counts = tiered.iter().map(|it| it.manifest.description.partitions as usize);
        topic.partitions.resize_with(counts.fold(topic.partitions.len(), usize::max), Partition::default);
        let dirs = dir.into_iter().chain(self.rivals().map(|(_, dir)| dir));
        let own = Vec::from_iter(dirs.filter_map(|dir| Some(dir.settings(id?))).flatten());
        let uploaded = of_manifests(tiered);
        let has_records = tiered.iter().any(|it| it.content.start < it.end);
        let lacks_policy = !has_records && dir.zip(id).is_some_and(|(dir, id)| !dir.has_default_policy(id));
        let (candidates, origin) = if own.is_empty() || is_behind {
            self.notes
                .extend(own.first().zip(uploaded.first()).and_then(|both| note_of_outdated(name, both)));
            (uploaded, Some(Origin::Manifest))
        } else if has_records {
            let inherits_removal =
                uploaded.iter().flat_map(|all| inherited(all, &own[0])).any(removes_records);
            let otherwise = (!is_latest).then_some(Origin::OutdatedMetadata);
            (with_defaults(&own, &uploaded), inherits_removal.then_some(Origin::Manifest).or(otherwise))
        } else {
            // The manifests of an empty or a disabled tier no longer follow the settings.
            (own, (!is_latest).then_some(Origin::OutdatedMetadata))
        };
        topic.explicit = self.agreed(name, &candidates);
        if lacks_policy && !topic.explicit.contains_key(POLICY) && topic.explicit.iter().any(removes_records)
        {
            self.unknown_policies.insert(name.to_owned());
        }
        topic.effective.clone_from(&topic.explicit);
        Some((topic, origin))
    }

    /// The first of these settings, without those that remove records unless all agree on them.
    fn agreed(&mut self, name: &str, all: &[Overrides]) -> Overrides {
        let differ_in = |is_compared: fn(&str) -> bool| {
            let compared =
                all.iter().map(|one| Vec::from_iter(one.iter().filter(|(key, _)| is_compared(key))));
            BTreeSet::from_iter(compared).len() > 1
        };
        let mut agreed = all.first().cloned().unwrap_or_default();
        // Without its policy, retention would delete the keys of a compacted topic.
        let (what, result) = if differ_in(is_compaction_key) {
            agreed.retain(|key, _| !is_compaction_key(key) && !is_retention_key(key));
            ("compaction", "it keeps all records")
        } else if differ_in(is_retention_key) {
            agreed.retain(|key, _| !is_retention_key(key));
            ("retention", "it gets none")
        } else {
            return agreed;
        };
        self.notes.push(format!(
            "{name}: its brokers, metadata or manifests differ in {what}, so {result} unless --config sets that"
        ));
        agreed
    }

    /// Names the settings that remove records, if they may be wrong and the operator has not `given` others.
    pub(crate) fn note_cleanup(
        &mut self,
        name: &str,
        origin: Origin,
        settings: &Overrides,
        given: &Overrides,
    ) {
        let removing =
            in_words(settings.iter().filter(|it| removes_records(*it) && !given.contains_key(it.0)));
        if removing.is_empty() {
            return;
        }
        let source = match origin {
            Origin::Manifest => "its last manifest has",
            Origin::OutdatedMetadata => "the metadata of the directories have",
        };
        self.notes.push(format!(
            "{name}: {source} {removing}, which removes records. If that was changed later, delete the imported topic and import it with --config"
        ));
    }
}

pub(crate) fn note_of_unknown_policies(topics: &BTreeSet<String>, given: &Overrides) -> Option<String> {
    (!topics.is_empty() && !given.contains_key(POLICY)).then(|| {
        format!(
            "retention deletes records of {}. If their brokers had log.cleanup.policy=compact, delete the imported topics and import them with --config cleanup.policy=compact",
            listed(topics)
        )
    })
}

/// A policy that was set by mistake is a reason for an import, and its next compaction would undo that.
pub(crate) fn note_of_compacted(topics: &[Topic], given: &Overrides) -> Option<String> {
    let is_compacted = |topic: &&Topic| {
        topic.name != cluster::SCHEMAS_TOPIC
            && topic.explicit.get(POLICY).is_some_and(|policy| policy.contains("compact"))
            && topic.partitions.iter().any(|it| it.start < it.end)
    };
    let names = listed(topics.iter().filter(is_compacted).map(|topic| &topic.name));
    (!names.is_empty() && !given.contains_key(POLICY)).then(|| {
        format!(
            "compaction keeps only the latest record of each key in {names}, as in the source. To keep all, import such a topic under another name with --config cleanup.policy=delete --config retention.ms=-1"
        )
    })
}

fn note_of_outdated(name: &str, (own, newest): (&Overrides, &Overrides)) -> Option<String> {
    let outdated = in_words(own.iter().filter(|(key, value)| newest.get(*key) != Some(value)));
    (!outdated.is_empty()).then(|| {
        format!("{name}: the metadata of the directories are older than its last manifest, so their {outdated} is not taken")
    })
}

/// Each broker's `own` settings with the defaults of each manifest. Earlier releases have not registered all of theirs.
fn with_defaults(own: &[Overrides], manifests: &[Overrides]) -> Vec<Overrides> {
    let merge = |own: &Overrides, manifest: &Overrides| {
        inherited(manifest, own).chain(own).map(|(key, value)| (key.clone(), value.clone())).collect()
    };
    own.iter().flat_map(|own| manifests.iter().map(move |manifest| merge(own, manifest))).collect()
}

fn removes_records((key, value): (&String, &String)) -> bool {
    (key.starts_with("retention.") && value != "-1") || (key == POLICY && value.contains("compact"))
}

fn in_words<'a>(settings: impl Iterator<Item = (&'a String, &'a String)>) -> String {
    listed(settings.map(|(key, value)| format!("{key}={value}")))
}

fn is_retention_key(key: &str) -> bool {
    key.starts_with("retention.")
}

fn is_compaction_key(key: &str) -> bool {
    [POLICY, "delete.retention.ms", "min.compaction.lag.ms"].contains(&key)
}

/// The settings in the manifests of a topic, the newest first. Leaders can have different defaults, and a change may have
/// reached only some manifests. That of an empty partition is not updated.
fn of_manifests(found: &[TieredPartition]) -> Vec<Overrides> {
    let settings =
        |it: &TieredPartition| Overrides::from_iter(it.manifest.description.settings.iter().cloned());
    let newest = found.iter().max_by_key(|it| it.written_ms).map(settings);
    let others = BTreeSet::from_iter(found.iter().filter(|it| it.start < it.end).map(settings));
    newest.into_iter().chain(others).collect()
}

/// The settings of a manifest that may be defaults, and that a broker's `own` lack.
fn inherited<'a>(
    manifest: &'a Overrides,
    own: &'a Overrides,
) -> impl Iterator<Item = (&'a String, &'a String)> {
    manifest.iter().filter(|(key, _)| CONTENT_KEYS.contains(&key.as_str()) && !own.contains_key(*key))
}
