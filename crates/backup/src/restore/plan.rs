//! Decides what each topic becomes, and how far an earlier run has got with it. Changes nothing.

use super::Restore;
use crate::error::{BackupError, Outcome};
use crate::manifest::{Manifest, Topic};
use crate::run::{Run, each, is_job_state, listed};
use base::{Timestamp, Uuid};
use client::{AdminError, ConfigResource, ConfigSource, OffsetSpec, TopicDescription};
use cluster::config::{
    Layers, MIRROR_ADOPTING_KEY, MIRROR_FOLLOWS_START_KEY, MIRROR_LINK_KEY, MIRROR_ORIGINS_KEY,
    MIRROR_PROMOTED_KEY, MIRROR_SKIPPED_KEY, MIRROR_SOURCE_ID_KEY, MIRROR_SOURCE_KEY, MIRROR_STATE_KEY,
    MIRROR_TRIMMED_KEY, Mirroring, Overrides, REMOTE_URL_KEY, RESTORE_LINK, is_tiering_key,
    is_tiering_requested,
};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use wire::record::Crc32c;

const RETENTION: &str = "retention.ms";
const RETENTION_BYTES: &str = "retention.bytes";
const MIN_ISR: &str = "min.insync.replicas";
/// The settings by which a mirror topic continues with its link.
const LINK_KEYS: [&str; 7] = [
    MIRROR_FOLLOWS_START_KEY,
    MIRROR_LINK_KEY,
    MIRROR_ORIGINS_KEY,
    MIRROR_SKIPPED_KEY,
    MIRROR_SOURCE_ID_KEY,
    MIRROR_SOURCE_KEY,
    MIRROR_TRIMMED_KEY,
];

/// How far a topic is in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Missing,
    /// It exists, and the partitions to restore never had a record.
    Empty,
    /// It is being restored from the same files.
    Writing,
    /// It has all records, and is about to become writable.
    Promoting,
    /// It was restored from the same files.
    Finished,
}

/// A topic that is restored.
pub(super) struct Planned<'a> {
    pub(super) source: &'a Topic,
    /// Its name in the cluster.
    pub(super) name: String,
    /// The partitions to restore. If it is empty, all.
    pub(super) only: BTreeSet<i32>,
    /// Its id in the cluster. Zero while it is missing.
    pub(super) id: Uuid,
    /// Identifies its records in the settings of the topic, so that no run continues it with others.
    pub(super) token: String,
    /// As the run has found it.
    pub(super) stage: Stage,
    pub(super) replication_factor: Option<i16>,
    /// Whether the user has given that factor. Otherwise it is the source's, and the cluster's default applies if it is higher.
    pub(super) is_factor_explicit: bool,
    /// Its settings in the end.
    pub(super) settings: Overrides,
    pub(super) copied_bytes: Cell<u64>,
}

/// Fails if a topic cannot be restored, and names all such topics.
pub(super) async fn plan<'a>(
    run: &Run<'_>,
    manifest: &'a Manifest,
    how: &Restore,
    now: Timestamp,
) -> Outcome<Vec<Planned<'a>>> {
    let brokers = run.admin.brokers().await?;
    let described = run
        .admin
        .describe_configs(&ConfigResource::Broker(brokers.first().copied().unwrap_or(0)), None)
        .await?;
    let set = described.into_iter().filter(|entry| entry.source != ConfigSource::Default);
    let defaults: Overrides = set.filter_map(|entry| Some((entry.name, entry.value?))).collect();
    let brokers = i16::try_from(brokers.len()).unwrap_or(i16::MAX);
    if let Some(factor) = how.replication_factor.filter(|factor| *factor > brokers) {
        return Err(BackupError::Refused(format!(
            "--replication-factor {factor} needs more than the {brokers} brokers that run"
        )));
    }
    let planned = each(&manifest.topics, async |source| {
        let name = how.new_name.clone().unwrap_or_else(|| source.name.clone());
        cluster::controller::check_topic_name(&name)
            .map_err(|refusal| BackupError::Refused(refusal.message))?;
        let replication_factor =
            how.replication_factor.or(source.replication_factor).map(|factor| factor.min(brokers));
        let (token, settings, copied_bytes) = (token(source), Overrides::new(), Cell::new(0));
        let mut topic = Planned {
            source,
            name,
            only: how.partitions.clone(),
            id: Uuid::ZERO,
            token,
            stage: Stage::Missing,
            replication_factor,
            is_factor_explicit: how.replication_factor.is_some(),
            settings,
            copied_bytes,
        };
        let mut notes = topic.choose_settings(how, &defaults, now);
        if let Err(conflict) = topic.locate(run, &mut notes).await? {
            return Ok(Err(format!("{}: {conflict}", topic.name)));
        }
        if topic.stage == Stage::Finished && !how.configs.is_empty() {
            notes.push(format!("--config does not change it: use `ottla config set --topic {}`", topic.name));
        }
        notes.into_iter().for_each(|note| run.note(format!("{}: {note}", topic.name)));
        Ok(Ok(topic))
    });
    let planned = planned.await?;
    let conflicts: Vec<&str> =
        planned.iter().filter_map(|topic| topic.as_ref().err().map(String::as_str)).collect();
    if !conflicts.is_empty() {
        let remedy = match how.partitions.is_empty() {
            true => {
                "Delete them, leave them out with --exclude, or give one another name with --topic and --as. `ottla backup restore --partition` fills empty partitions"
            }
            false => "--as restores the partitions into a new topic",
        };
        return Err(BackupError::Refused(format!(
            "nothing was restored, because topics are in the way:\n  {}\n{remedy}",
            conflicts.join("\n  ")
        )));
    }
    Ok(planned.into_iter().flatten().collect())
}

/// Adds the tier settings of a topic, or returns why not.
fn keep_tiering(explicit: &Overrides, defaults: &Overrides, set: &mut Overrides) -> Option<String> {
    if is_tiering_requested(explicit) && defaults.get(REMOTE_URL_KEY).is_none_or(|url| url.is_empty()) {
        return Some(format!(
            "its tier settings are dropped, because the brokers have no {REMOTE_URL_KEY}. All of its records are on their disks"
        ));
    }
    let own = explicit.iter().filter(|(key, _)| is_tiering_key(key));
    set.extend(own.map(|(key, value)| (key.clone(), value.clone())));
    None
}

/// Brokers refuse a tiered topic whose retention is below their default local retention.
fn fit_local_retention(defaults: &Overrides, set: &mut Overrides) -> Option<String> {
    let none = Overrides::new();
    let layers = Layers { broker: &none, cluster: &none, fixed: defaults };
    let number = |key| layers.topic_value(set, key).0?.parse::<i64>().ok();
    let exceeds = |&(whole, local): &(&'static str, &'static str)| {
        let limits = number(whole)
            .zip(number(local))
            .filter(|_| is_tiering_requested(set) && !set.contains_key(local));
        limits.is_some_and(|(whole, local)| whole >= 0 && (local == -1 || local > whole))
    };
    let keys = [(RETENTION, "local.retention.ms"), (RETENTION_BYTES, "local.retention.bytes")];
    let keys: Vec<_> = keys.into_iter().filter(exceeds).map(|(_, local)| local).collect();
    set.extend(keys.iter().map(|key| ((*key).to_owned(), "-2".to_owned())));
    (!keys.is_empty())
        .then(|| format!("set to -2, because the brokers' default exceeds its retention: {}", listed(keys)))
}

/// The retention limits of a topic that some of its records exceed now.
fn exceeded_limits(topic: &Topic, now: Timestamp) -> impl Iterator<Item = (&'static str, i64)> {
    let deletes = topic.effective.get("cleanup.policy").is_none_or(|policy| policy.contains("delete"));
    let age = topic
        .segments()
        .filter_map(|segment| segment.oldest_ms)
        .min()
        .map(|oldest| now.0.saturating_sub(oldest));
    // The restored segments can be smaller than the source's, so any excess may be deleted.
    let sizes =
        topic.partitions.iter().map(|it| it.segments.iter().map(|segment| segment.bytes).sum::<u64>());
    let bytes = sizes.max().map(u64::cast_signed);
    [(RETENTION, age), (RETENTION_BYTES, bytes)].into_iter().filter_map(move |(key, actual)| {
        let limit: i64 = topic.effective.get(key)?.parse().ok()?;
        (deletes && (0..actual?).contains(&limit)).then_some((key, limit))
    })
}

fn token(topic: &Topic) -> String {
    let mut crc = Crc32c::new();
    for partition in &topic.partitions {
        crc.update(&[partition.start.to_be_bytes(), partition.end.to_be_bytes()].concat());
        partition.segments.iter().for_each(|segment| crc.update(&segment.crc32c.to_be_bytes()));
    }
    format!("{}.{:08x}", topic.id, crc.finish())
}

impl Planned<'_> {
    pub(super) fn restores(&self, partition: i32) -> bool {
        self.only.is_empty() || self.only.contains(&partition)
    }

    /// Whether it continues as a mirror topic of its link, instead of being promoted.
    pub(super) fn is_mirror(&self) -> bool {
        self.settings.contains_key(MIRROR_LINK_KEY)
    }

    /// Its token until it has all records. If an operator promotes it before that, it does not pass for restored.
    pub(super) fn incomplete_token(&self) -> String {
        format!("{}.incomplete", self.token)
    }

    /// The settings of the topic in the cluster that show its stage.
    pub(super) async fn marks(&self, run: &Run<'_>) -> Result<Overrides, AdminError> {
        let keys = [
            MIRROR_ADOPTING_KEY,
            MIRROR_LINK_KEY,
            MIRROR_PROMOTED_KEY,
            MIRROR_SOURCE_ID_KEY,
            MIRROR_STATE_KEY,
        ];
        let described =
            run.admin.describe_configs(&ConfigResource::Topic(self.name.clone()), Some(&keys)).await?;
        let set = described.into_iter().filter(|entry| entry.source == ConfigSource::Topic);
        Ok(set.filter_map(|entry| Some((entry.name, entry.value?))).collect())
    }

    /// The stage of a topic with these marks, if a restore of the same files has set them.
    pub(super) fn stage_of(&self, marks: &Overrides) -> Option<Stage> {
        let is_same = |key: &str| marks.get(key) == self.settings.get(key);
        match marks.get(MIRROR_LINK_KEY) {
            Some(link) if link == RESTORE_LINK => {
                let (stage, token) = match Mirroring::of(marks) == Mirroring::Ends {
                    true => (Stage::Promoting, self.token.clone()),
                    false => (Stage::Writing, self.incomplete_token()),
                };
                (marks.get(MIRROR_SOURCE_ID_KEY) == Some(&token)).then_some(stage)
            }
            Some(_) => (is_same(MIRROR_LINK_KEY) && is_same(MIRROR_SOURCE_ID_KEY)).then_some(Stage::Finished),
            None => (marks.get(MIRROR_PROMOTED_KEY)?.split(':').next() == Some(&self.token))
                .then_some(Stage::Finished),
        }
    }

    /// Returns how the topic will differ from its source, in words.
    fn choose_settings(&mut self, how: &Restore, defaults: &Overrides, now: Timestamp) -> Vec<String> {
        let source = self.source;
        let (mut set, differences) =
            mirror::admin::restored_settings(&source.effective, &source.explicit, defaults);
        let mut notes: Vec<String> = (!differences.is_empty())
            .then(|| format!("settings differ: {}", listed(differences)))
            .into_iter()
            .collect();
        notes.extend(keep_tiering(&source.explicit, defaults, &mut set));
        if let Some((own, factor)) = source
            .replication_factor
            .zip(self.replication_factor)
            .filter(|(own, factor)| factor < own && how.replication_factor.is_none())
        {
            notes.push(format!("its replication factor is {factor} instead of {own}, for lack of brokers. It grows to the default as brokers join, and `ottla topic alter` raises it further"));
        }
        if let Some(factor) = self
            .replication_factor
            .filter(|factor| set.get(MIN_ISR).and_then(|least| least.parse().ok()) > Some(*factor))
        {
            notes.push(format!("{MIN_ISR} is lowered to {factor}, its replication factor"));
            // An explicit 1 would still apply when the topic has grown to three replicas.
            match factor {
                1 => set.remove(MIN_ISR),
                _ => set.insert(MIN_ISR.to_owned(), factor.to_string()),
            };
        }
        let open = source.open_transactions();
        if Mirroring::of(&source.explicit) == Mirroring::Copies && self.name == source.name {
            set.extend(
                LINK_KEYS
                    .iter()
                    .filter_map(|key| Some(((*key).to_owned(), source.explicit.get(*key)?.clone()))),
            );
            notes
                .push(format!("it is a mirror topic of the link {} again", source.explicit[MIRROR_LINK_KEY]));
        } else if !open.is_empty() {
            notes.push(format!(
                "open transactions are aborted, although they may be committed in other partitions: {}",
                listed(open)
            ));
        }
        if Mirroring::of(&source.explicit) == Mirroring::Stopped {
            notes.push("it was stopped after a move to another cluster, and is writable now".to_owned());
        }
        if !set.contains_key(MIRROR_FOLLOWS_START_KEY) {
            for (key, limit) in
                exceeded_limits(source, now).filter(|(key, _)| !how.configs.contains_key(*key))
            {
                if how.applies_retention {
                    notes.push(format!("{key}={limit} applies, although restored records exceed it"));
                } else {
                    set.insert(key.to_owned(), "-1".to_owned());
                    notes.push(format!(
                        "{key} is -1, because restored records exceed {limit}. To set it back: ottla config set --topic {} {key}={limit}",
                        self.name
                    ));
                }
            }
        }
        set.extend(how.configs.clone());
        notes.extend(fit_local_retention(defaults, &mut set));
        self.settings = set;
        notes
    }

    /// Finds its stage and its id, or why the topic of its name is in the way.
    async fn locate(&mut self, run: &Run<'_>, notes: &mut Vec<String>) -> Outcome<Result<(), &'static str>> {
        let present = match run.admin.describe_topics(&[&self.name]).await {
            Err(error) if error.is_not_found() => None,
            described => described?.pop(),
        };
        if cluster::is_internal(&self.name) {
            return Ok(Err("the name is that of an internal topic"));
        }
        let Some(present) = present else { return Ok(Ok(())) };
        let marks = self.marks(run).await?;
        self.id = present.id;
        let mut stage = self.stage_of(&marks);
        // The mark of a finished restore stays when its records are deleted or lost.
        if stage == Some(Stage::Finished) && !self.is_mirror() && !self.has_all_offsets(run).await? {
            stage = None;
        }
        self.stage = match stage {
            Some(stage) => stage,
            None => match self.obstacle(run, &present, &marks).await? {
                Some(obstacle) => return Ok(Err(obstacle)),
                None => Stage::Empty,
            },
        };
        if !self.only.is_empty() {
            self.settings.retain(|key, value| self.source.effective.get(key) != Some(value));
        }
        if self.stage == Stage::Empty && !self.only.is_empty() {
            notes.push(
                "its other partitions keep their records, and are read-only during the restore".to_owned(),
            );
        } else if self.stage == Stage::Empty {
            notes.push("it exists without records, and keeps its replicas".to_owned());
        } else if self.stage == Stage::Finished && self.is_mirror() {
            *notes = vec!["it exists as a mirror topic of the same source, and is left as it is".to_owned()];
        } else if self.stage == Stage::Finished {
            notes.push("an earlier run has restored it, and it is left as it is".to_owned());
        }
        Ok(Ok(()))
    }

    async fn has_all_offsets(&self, run: &Run<'_>) -> Outcome<bool> {
        let list = async |spec| {
            let listed = run.admin.list_offsets(&self.name, None, spec).await?.into_iter();
            Outcome::Ok(
                listed.filter_map(|at| Some((at.partition, at.offset?.0))).collect::<BTreeMap<_, _>>(),
            )
        };
        let (starts, ends) = (list(OffsetSpec::Earliest).await?, list(OffsetSpec::Latest).await?);
        Ok((0..).zip(&self.source.partitions).filter(|(_, saved)| saved.start < saved.end).all(
            |(index, saved)| {
                starts
                    .get(&index)
                    .zip(ends.get(&index))
                    .is_some_and(|(start, end)| *start <= saved.start && *end >= saved.end)
            },
        ))
    }

    async fn obstacle(
        &self,
        run: &Run<'_>,
        present: &TopicDescription,
        marks: &Overrides,
    ) -> Outcome<Option<&'static str>> {
        Ok(Some(match marks.get(MIRROR_LINK_KEY) {
            Some(link) if link == RESTORE_LINK => {
                "a restore of other records has begun it, and has not finished"
            }
            Some(_) => "it is a mirror topic",
            // The step that follows an interrupted adoption makes the topic writable again if it has records.
            None if marks.contains_key(MIRROR_ADOPTING_KEY) => return Ok(None),
            None => {
                let ends = run.admin.list_offsets(&self.name, None, OffsetSpec::Latest).await?;
                if ends
                    .iter()
                    .any(|end| self.restores(end.partition) && end.offset.is_some_and(|offset| offset.0 > 0))
                {
                    if self.only.is_empty() {
                        "it exists, and has or had records"
                    } else {
                        "a partition to restore has or had records"
                    }
                } else if self.only.is_empty() && present.partitions.len() > self.source.partitions.len() {
                    "it exists with more partitions"
                } else if is_job_state(&self.name) || marks.contains_key(MIRROR_STATE_KEY) {
                    "it exists, and is stopped or belongs to the cluster"
                } else {
                    return Ok(None);
                }
            }
        }))
    }
}
