//! Carries out deletions: frees the names of directories, removes their files when the delay is over, and finds what was deleted or
//! moved while the node was down.

use super::{FULL_RETRY, Storage};
use crate::directories::Deletion;
use crate::job::{Deletions, Discard, Discarded, Fate, Files, FindLeftovers, Job, Leftovers, Purged, Upkeep};
use crate::owner::effects::{Effects, Level};
use crate::raft_store::METADATA_TOPIC;
use base::{BrokerId, Instant, Now, PartitionIndex, Span, TopicId, hit};
use cluster::config::TopicConfig;
use cluster::{DeletedTopic, Delta, Image, Topic};
use seglog::PartitionName;
use seglog::dir::RemoveDirJob;
use seglog::disk::DiskError;
use std::collections::BTreeSet;
use std::sync::Arc;

/// How often the delays and the free space are looked at while there are deleted files.
const PURGE_EVERY: Span = Span::from_secs(1);

/// The job that removes deleted files.
#[derive(Debug, Default)]
pub(super) struct Purge {
    is_running: bool,
    began: Option<Instant>,
}

impl Storage {
    /// Notes the topics that a delta deletes. `self.view` is still the one before it.
    pub(super) fn note_deletions(&mut self, delta: &Delta, now: Now, fx: &mut Effects) {
        let (own, mut has_unopened) = (self.node.config.node_id, false);
        for deleted in &delta.deleted {
            if !self.local.has_roles && self.shared.directories.has_deleted(deleted.topic.id) {
                continue;
            }
            let DeletedTopic { topic, configs } = deleted;
            let delay = self
                .image
                .with_layers(own, &self.node.fixed, |layers| TopicConfig::resolve(layers, configs))
                .file_delete_delay;
            let deletion = Deletion {
                topic: deleted.clone(),
                at: now.wall,
                expires: self.shared.clock.latest(now).plus(delay),
            };
            self.local.removed.insert(topic.id, (delay > Span::ZERO).then(|| Arc::new(deletion)));
            has_unopened |= (0..).map(PartitionIndex).zip(&topic.partitions).any(|(index, state)| {
                let key = (topic.id, index);
                state.is_on(own)
                    && !self.view.replicas.contains_key(&key)
                    && !self.local.transit.opening.contains(&key)
            });
        }
        // The directory of a partition that could not be opened belongs to no replica.
        if has_unopened && self.is_serving {
            self.find_leftovers(fx);
        }
    }

    /// Starts the jobs that take directories away.
    pub(super) fn start_discards(&mut self, discards: impl IntoIterator<Item = Discard>, fx: &mut Effects) {
        for mut discard in discards {
            if let (Fate::Remove, Some(Some(deletion))) =
                (&discard.fate, self.local.removed.get(&discard.topic))
            {
                discard.fate = Fate::Trash(deletion.clone());
            }
            if matches!(discard.fate, Fate::Remove)
                && self.has_uploads((discard.topic, discard.name.partition()))
            {
                discard.fate = Fate::Retain;
                self.begin_retaining();
            }
            self.local.removals += 1;
            fx.jobs.push(Job::Discard(discard));
        }
    }

    /// The name of a directory is free, or could not be freed.
    pub(super) fn discarded(&mut self, discarded: Discarded, now: Now, fx: &mut Effects) {
        let Discarded { discard, outcome } = discarded;
        match outcome {
            Ok(Some(removal)) => fx.jobs.push(Job::Remove(removal)),
            Ok(None) => self.local.removals -= 1,
            Err(error) if error.is_retriable() => {
                hit!(discard_tried_again);
                return self.postpone(Job::Discard(discard), now, fx);
            }
            // The next start finds it.
            Err(error) => {
                fx.log(Level::Error, format!("Replica {} cannot be deleted: {error}", discard.name))
            }
        }
        if matches!(discard.fate, Fate::Retain) {
            self.end_retaining(now.mono, fx);
        }
        self.local.transit.names.remove(&discard.name);
        self.open_blocked(now, fx);
    }

    pub(super) fn remove_files(
        &mut self,
        removals: impl IntoIterator<Item = RemoveDirJob>,
        fx: &mut Effects,
    ) {
        for removal in removals {
            self.local.removals += 1;
            fx.jobs.push(Job::Remove(removal));
        }
    }

    /// The files of a deleted partition are removed, or not yet. Until then the metadata log keeps the deletion.
    pub(super) fn removed(
        &mut self,
        removal: RemoveDirJob,
        outcome: Result<(), DiskError>,
        now: Now,
        fx: &mut Effects,
    ) {
        match outcome {
            Ok(()) => self.local.removals -= 1,
            Err(error) if error.is_retriable() => self.postpone(Job::Remove(removal), now, fx),
            Err(error) => {
                // The node outlives such a directory, and has to take snapshots.
                self.local.removals -= usize::from(!self.shared.directories.is_first(removal.dir()));
                fx.log(
                    Level::Error,
                    format!("Files of a deleted partition are left for the next start: {error}"),
                );
            }
        }
    }

    /// No snapshot is taken until the search has ended: the next start would not know what is deleted.
    pub(super) fn find_leftovers(&mut self, fx: &mut Effects) {
        self.local.removals += 1;
        self.report_leftover_search();
        fx.jobs.push(Job::FindLeftovers(self.search()));
    }

    pub(super) fn search(&self) -> FindLeftovers {
        FindLeftovers { open: self.view.replicas.clone(), image: Box::new(self.image.clone()) }
    }

    /// Directories were found that no partition had open.
    pub(super) fn leftovers_found(
        &mut self,
        found: Result<Leftovers, DiskError>,
        now: Now,
        fx: &mut Effects,
    ) {
        let Leftovers { mut removals, directories } = match found {
            Ok(found) => found,
            Err(error) if error.is_retriable() => {
                return self.postpone(Job::FindLeftovers(self.search()), now, fx);
            }
            Err(error) => {
                // The log keeps the deletions for the next start, because no snapshot is taken.
                let text = format!("Directories of deleted topics are left for the next start: {error}");
                return fx.log(Level::Warn, text);
            }
        };
        self.local.removals -= 1;
        // Later, such directories belong to moves and deletions that are under way.
        let is_first = !core::mem::replace(&mut self.local.has_swept, true);
        if is_first {
            self.shared.directories.spare_kept(&mut removals);
            self.remove_files(removals, fx);
        }
        let (search, mut discards, mut strays) = (self.search(), Vec::new(), BTreeSet::new());
        // A directory may have been opened or taken away since it was listed.
        for (dir, name, topic) in directories.into_iter().filter(|(dir, name, _)| !search.is_open(dir, name))
        {
            let is_in_transit = self.local.transit.names.contains(&name);
            let path = self.partition_path(&dir, &name);
            let (topic, fate) = match Leftover::of(
                &name,
                topic,
                (self.node.config.node_id, &self.image),
                &self.local.removed,
            ) {
                _ if is_in_transit => continue,
                Leftover::Unneeded(topic) => (topic, Fate::Remove),
                Leftover::Expected(Some(topic))
                    if is_first && search.open.contains_key(&(topic, name.partition())) =>
                {
                    fx.log(Level::Warn, format!("{path} is a second copy of a replica: it is set aside"));
                    (topic, Fate::SetAside)
                }
                Leftover::Stray if is_first => {
                    let text = format!(
                        "The directory {path} belongs to no topic; it is left alone. `ottla storage import` makes a topic of it"
                    );
                    fx.log(Level::Warn, text);
                    strays.insert(path);
                    continue;
                }
                Leftover::Expected(_) | Leftover::Stray => continue,
            };
            discards.push(Discard { name, topic, files: Files::In(dir), fate });
        }
        self.local.transit.names.extend(discards.iter().map(|discard| discard.name.clone()));
        self.start_discards(discards, fx);
        self.report_leftover_search();
        if is_first {
            self.report_strays(strays, now.mono);
        }
    }

    /// True once all partitions are open. Later deletions then find all of their directories at once.
    pub(super) fn has_all_open(&self) -> bool {
        self.is_serving && self.local.unopened.is_none() && self.local.opening_jobs().0.is_none()
    }

    /// Records the deletions that are carried out, and removes deleted files when their time has come.
    pub(super) fn purge_when_due(&mut self, now: Now, fx: &mut Effects) {
        let (has_all_open, directories) = (self.has_all_open(), &self.shared.directories);
        if !self.local.removed.is_empty() && self.local.removals == 0 && has_all_open {
            directories.note_deleted(core::mem::take(&mut self.local.removed).into_keys());
        }
        let pause = match directories.is_trash_unsaved() {
            _ if self.purge.is_running => return,
            true => FULL_RETRY,
            false if directories.has_deleted_files() => PURGE_EVERY,
            false => return,
        };
        match self.purge.began.map(|began| began + pause).filter(|due| now.mono < *due) {
            Some(due) => fx.wake(due),
            None => {
                self.purge = Purge { is_running: true, began: Some(now.mono) };
                fx.jobs.push(Upkeep::Purge(self.shared.clock.for_expiry(now)).into());
            }
        }
    }

    pub(super) fn purged(&mut self, purged: Purged, fx: &mut Effects) {
        self.purge.is_running = false;
        fx.log.extend(purged.lines);
        self.remove_files(purged.postponed, fx);
        self.remove_or_retain(purged.replaced, fx);
    }
}

/// What to do with a directory that no open partition uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Leftover {
    /// Its partition will be opened, or the reason will be logged.
    Expected(Option<TopicId>),
    /// Its topic is deleted, or the partition is on other nodes now.
    Unneeded(TopicId),
    /// Its topic is unknown: it is logged and left alone (rule B11).
    Stray,
}

impl Leftover {
    fn of(
        name: &PartitionName,
        topic: Option<TopicId>,
        (own, image): (BrokerId, &Image),
        removed: &Deletions,
    ) -> Self {
        // `None` if there is no such partition.
        let is_here = |topic: Option<&Arc<Topic>>| Some(topic?.partition(name.partition())?.is_on(own));
        let Some(id) = topic else {
            // Its topic id is missing or unreadable: this is handled when the partition is opened.
            let is_known = name.topic() == METADATA_TOPIC || is_here(image.topic(name.topic())).is_some();
            return if is_known { Self::Expected(None) } else { Self::Stray };
        };
        match is_here(image.topic_by_id(id)) {
            _ if name.topic() == METADATA_TOPIC => Self::Expected(None),
            Some(true) => Self::Expected(topic),
            Some(false) => {
                // It was moved while this node was down, or just before.
                hit!(moved_partition_swept);
                Self::Unneeded(id)
            }
            None if removed.contains_key(&id) => {
                hit!(deleted_partition_swept);
                Self::Unneeded(id)
            }
            None => Self::Stray,
        }
    }
}
