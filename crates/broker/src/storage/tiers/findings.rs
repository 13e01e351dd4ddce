//! What is wrong with the tiers of a node, for `ottla doctor` and the log.

use super::losses::SAVE_LOCAL;
use super::marker::Marker;
use super::{Part, Storage};
use crate::monitoring::health::{Check, Finding};
use crate::owner::effects::{Effects, Level};
use base::{Instant, Now, Span};
use cluster::Delta;
use cluster::config::{PURGE_SUSPENDED_KEY, REMOTE_URL_KEY, ResourceKind, TIERING_KEY, is_tiering_requested};
use cluster::tier::{Phase, Tier};
use replica::Hold;
use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, PoisonError};
use tier::{Failure, FailureKind, TierPartition, tier_folder};

/// A failure that ends sooner is no finding: an object may have been replaced while it was read.
pub(super) const REPORTED_AFTER: Span = Span::from_secs(2);
pub(super) const NAMED_MAX: usize = 5;

#[derive(Debug, Default)]
pub(super) struct Watch {
    /// Topics that have the key from a release in which it had no effect.
    untiered: BTreeSet<Arc<str>>,
    /// The remedies of the present findings, each of which is logged once.
    logged: BTreeSet<String>,
    /// When a request was last found slow, and how long it had waited.
    pub(super) slow: Option<(Instant, Span)>,
}

impl Watch {
    pub(super) fn is_quiet(&self) -> bool {
        self.untiered.is_empty() && self.logged.is_empty()
    }
}

pub(super) fn and_others(count: usize) -> String {
    if count > 1 { format!(" and {} more", count - 1) } else { String::new() }
}

/// Whether the store fails, and no particular object.
fn is_outage(failure: &Failure) -> bool {
    failure.kind == FailureKind::Store && failure.offsets.is_none()
}

fn listed(names: &[impl Borrow<str>]) -> String {
    format!(
        "{}{}",
        names[..names.len().min(NAMED_MAX)].join(", "),
        if names.len() > NAMED_MAX { " and others" } else { "" }
    )
}

impl Storage {
    pub(super) fn note_tiering_requests(&mut self, delta: &Delta) {
        let configured = delta
            .configs
            .iter()
            .filter(|resource| resource.kind == ResourceKind::Topic)
            .map(|resource| &resource.name);
        let changed =
            delta.tiers.iter().filter(|(_, index)| index.is_none()).map(|(id, _)| id).chain(&delta.topics);
        let changed = changed.filter_map(|id| Some(&self.image.topic_by_id(*id)?.name));
        for name in configured.chain(changed).chain(delta.removed.iter().map(|(_, name)| name)) {
            let is_requested =
                self.image.overrides(ResourceKind::Topic, name).is_some_and(|set| is_tiering_requested(set));
            match is_requested
                && self.image.topic(name).is_some_and(|topic| self.image.tiers.active(topic.id).is_none())
            {
                true => self.tiers.watch.untiered.insert(name.clone()),
                false => self.tiers.watch.untiered.remove(name),
            };
        }
    }

    pub(super) fn report_tiers(&mut self, now: Now, fx: &mut Effects) {
        self.note_slow_request(now.mono);
        for part in self.tiers.parts.values_mut() {
            let is_troubled = part.hold.is_some() || part.failures().next().is_some();
            part.troubled_since = is_troubled.then(|| part.troubled_since.unwrap_or(now.mono));
            let Some(facts) = &part.facts else { continue };
            let uploads = part.place.is_some() && !facts.config.tiering.is_copy_disabled;
            let due = Some((facts.due_end, now.mono));
            part.overdue = [part.overdue, due]
                .into_iter()
                .flatten()
                .find(|(end, _)| *end > facts.tier_end.max(facts.log_start) && uploads);
        }
        let mut findings = self.of_partitions(now.mono);
        findings.extend(
            self.of_delays(now.mono).filter(|delay| findings.iter().all(|it| delay.is_fault && !it.is_fault)),
        );
        if findings.is_empty() {
            findings.extend(self.of_deletions(now.mono));
        }
        self.shared.health.set_store_failing(!findings.is_empty());
        if findings.is_empty() {
            findings.extend(self.of_scrubbing(now.mono));
        }
        findings.extend(self.of_orphans());
        findings.extend(self.of_cluster().into_iter().filter(|_| self.is_purger()));
        for finding in findings.iter().filter(|finding| !self.tiers.watch.logged.contains(&finding.remedy)) {
            fx.log(if finding.is_fault { Level::Error } else { Level::Warn }, finding.to_string());
        }
        if findings.is_empty() && !self.tiers.watch.logged.is_empty() {
            fx.log(Level::Info, "Tiered storage works again");
        }
        self.tiers.watch.logged = findings.iter().map(|finding| finding.remedy.clone()).collect();
        self.shared.health.set(Check::Tier, findings);
    }

    /// The cluster's folder in the store.
    pub(super) fn folder(&self) -> String {
        let url = self.node.config.remote.url.as_deref().unwrap_or(REMOTE_URL_KEY);
        format!("{}/{}", url.trim_end_matches('/'), self.tiers.requests.cluster())
    }

    pub(super) fn lag(&self) -> String {
        let bytes: u64 = self
            .tiers
            .parts
            .values()
            .filter(|part| part.place.is_some())
            .filter_map(|part| Some(part.facts.as_ref()?.lag_bytes))
            .sum();
        format!(
            "{} MiB on this broker are not uploaded{}",
            bytes.div_ceil(1 << 20),
            self.tiers.disk.outlook()
        )
    }

    fn of_partitions(&self, now: Instant) -> Vec<Finding> {
        let troubled: Vec<_> = self.tiers.parts.values().filter(|part| part.is_reported(now)).collect();
        let mut failures: Vec<_> = troubled
            .iter()
            .flat_map(|part| part.failures().map(|it| (part.name(), it.clone(), part.affects_consumers(it))))
            .collect();
        let downloads = self.shared.downloads.lock().unwrap_or_else(PoisonError::into_inner);
        for (place, failure) in downloads.failures() {
            let topic = self.image.tiers.get(place.tier).and_then(|tier| self.image.topic_by_id(tier.topic));
            failures.extend(
                topic.map(|topic| (format!("{}-{}", topic.name, place.partition), failure.clone(), true)),
            );
        }
        drop(downloads);
        for (name, failure, _) in failures.iter().filter(|(.., is_read)| *is_read) {
            self.remember_corruption(name, failure);
        }

        let (marker, outage) =
            (self.tiers.requests.marker.found, self.tiers.requests.marker.failure.as_ref());
        let of_all = outage
            .cloned()
            .or((marker == Marker::Missing).then(|| Failure::new(FailureKind::NoMarker, tier::MARKER)));
        let tiered = self.tiers.parts.values().filter(|part| part.place.is_some());
        failures.extend(tiered.filter_map(|part| Some((part.name(), of_all.clone()?, false))));
        let is_new =
            |own: &&Failure| self.is_purger() && failures.iter().all(|(_, it, _)| it.kind != own.kind);
        let of_purger = self.tiers.purger.failure().filter(is_new);
        let work = match self.image.tiers.has_marker {
            true => "the removal of unused objects",
            false => "the search for unknown folders",
        };
        failures.extend(of_purger.map(|it| (work.into(), it.clone(), false)));
        let of_catalog = self.tiers.catalog.failure().filter(|_| failures.is_empty() && self.is_purger());
        failures.extend(of_catalog.map(|it| ("the catalog".into(), it.clone(), false)));
        let unreadable = failures.iter().filter(|(_, failure, is_read)| *is_read && is_outage(failure));
        let unreadable = BTreeSet::from_iter(unreadable.map(|(name, ..)| name.clone()));
        // A group is reported with the failure of its first partition.
        failures.sort_by(|one, other| one.0.cmp(&other.0));
        // A lost object is named. Other failures have one cause for many partitions.
        let mut groups: BTreeMap<_, (Failure, BTreeSet<String>, bool)> = BTreeMap::new();
        for (name, mut failure, is_read) in failures {
            // An unmounted share lacks every object, and must not lead an operator to give up records.
            if failure.kind == FailureKind::Missing && !matches!(marker, Marker::Size(_)) {
                failure = Failure::new(FailureKind::NoMarker, tier::MARKER);
            }
            let object = (failure.is_loss() || failure.offsets.is_some()).then(|| failure.detail.clone());
            let affects_only_uploads = is_outage(&failure) && !unreadable.contains(&name);
            let group = groups.entry((failure.kind, object, affects_only_uploads)).or_insert((
                failure,
                BTreeSet::new(),
                false,
            ));
            group.1.insert(name);
            group.2 |= is_read;
        }
        // Losses that repair themselves must not displace the others.
        let repaired: BTreeSet<_> = (troubled.iter())
            .flat_map(|part| part.failures().filter(|it| part.will_replace(it)).map(|it| &it.detail))
            .collect();
        let mut groups = Vec::from_iter(groups.into_values());
        groups.sort_by_key(|(failure, ..)| repaired.contains(&failure.detail));
        let mut findings: Vec<_> = groups
            .iter()
            .take(2 * NAMED_MAX)
            .map(|(failure, names, is_read)| self.of_failure(failure, names, *is_read))
            .collect();
        if groups.len() > findings.len() {
            let what =
                format!("Tiered storage has {} more findings on this broker", groups.len() - findings.len());
            findings.push(Finding::warning(what, self.find_the_cause()));
        }
        findings
            .extend(troubled.iter().filter_map(|part| Some(self.of_hold(part, part.hold?))).take(NAMED_MAX));
        findings
    }

    fn of_failure(&self, failure: &Failure, names: &BTreeSet<String>, is_read: bool) -> Finding {
        let (name, folder) = (
            format!("{}{}", names.first().map_or("", String::as_str), and_others(names.len())),
            self.folder(),
        );
        let stopped = format!("Tiering of {name} has stopped: {failure}");
        match failure.kind {
            FailureKind::Store => {
                let (cause, remedy) =
                    failure.detail.rsplit_once(". ").unwrap_or((&failure.detail, "Check the store"));
                let effect = if is_read {
                    "Consumers cannot read the remote records of"
                } else {
                    "The store fails for"
                };
                Finding {
                    is_fault: is_read || self.tiers.disk.is_crowded,
                    what: format!("{effect} {name}: {cause}. {}", self.lag()),
                    remedy: remedy.into(),
                }
            }
            FailureKind::NoMarker => Finding::fault(
                format!("{stopped}, {folder}/marker. {}", self.lag()),
                format!(
                    "Check that {REMOTE_URL_KEY} names the same store on all brokers, and that a shared directory is mounted. Only if its content is lost for good, create an empty object named marker there, and run `ottla doctor` a minute later for the records that are lost"
                ),
            ),
            FailureKind::Missing | FailureKind::Damaged => self.of_loss(failure, &name),
            FailureKind::Ahead | FailureKind::Hole => Finding::fault(
                format!(
                    "{stopped}. {}{}",
                    if failure.kind == FailureKind::Ahead {
                        "Its remote records cannot be read if their manifest has been deleted since. "
                    } else {
                        ""
                    },
                    self.lag()
                ),
                format!(
                    "If this cluster is a copy of another, take its access to the store away. If it has returned to a snapshot, run {}. If consumers can still read a topic from its start, also save it with `ottla backup create DIRECTORY --topic TOPIC`. {SAVE_LOCAL}",
                    self.import_topics(names)
                ),
            ),
            FailureKind::Local => Finding::warning(stopped, "Check the disk, and the findings about damage"),
        }
    }

    fn of_hold(&self, part: &Part, hold: Hold) -> Finding {
        let name = part.name();
        let remedy = "Make the store reachable from this broker, or follow the finding about the manifest";
        match hold {
            Hold::Unverified => Finding::fault(
                format!(
                    "{name} is offline until its leader has verified its tier after a recovery or a failback"
                ),
                remedy,
            ),
            Hold::Behind => Finding::fault(
                format!(
                    "{name} is offline until its leader, which lacks uploaded records, has read the manifest"
                ),
                remedy,
            ),
            Hold::UnknownTier => Finding {
                is_fault: part.leads_in.is_some(),
                what: format!(
                    "{name} cannot be led by this broker, because its earlier records are in a tier that the metadata have lost"
                ),
                remedy: format!(
                    "Copy them to a new topic with `{}`. To serve the local records, stop the broker and remove the file {name}/{}",
                    self.import_topic((part.replica.relied_tier(), &part.replica.name), &[]),
                    seglog::TIER_FILE
                ),
            },
        }
    }

    fn of_cluster(&self) -> Vec<Finding> {
        let (untiered, unknown) = (&self.tiers.watch.untiered, self.tiers.purger.unknown_folders());
        let is_kept = |tier: &&Tier| self.local.settings.tiers.is_purge_suspended && tier.awaits_purge();
        let kept = Vec::from_iter(self.image.tiers.iter().filter(is_kept).map(|tier| tier_folder(tier.id)));
        let findings = [
            (!untiered.is_empty()).then(|| {
                Finding::warning(
                    format!("{TIERING_KEY} has no effect on {}, where it was set without a store", listed(&Vec::from_iter(untiered.iter().map(|it| &**it)))),
                    format!("Set {REMOTE_URL_KEY} on all brokers and set the key again, or remove it"),
                )
            }),
            (!kept.is_empty()).then(|| {
                Finding::warning(
                    format!("Purges are suspended, because a recovery or a return to a snapshot may have undone the restore of a topic: the cluster was recovered, restarted or paused, or its clock has stepped. {} keeps the folders of deleted tiers: {}", self.folder(), listed(&kept)),
                    format!("`ottla storage verify {}` shows their topics. Import those that are missing, and then run `ottla config set --brokers --delete {PURGE_SUSPENDED_KEY}`", self.folder()),
                )
            }),
            (!unknown.is_empty()).then(|| {
                Finding::warning(
                    format!("{} has folders of no tier that the metadata know: {}", self.folder(), listed(unknown)),
                    format!("`ottla storage verify {}` shows what they have. Import what is needed, and delete the folders", self.folder()),
                )
            }),
        ];
        findings.into_iter().flatten().chain(self.of_unknown_partitions()).collect()
    }

    /// A partition that exists is checked by its leader.
    fn of_unknown_partitions(&self) -> Option<Finding> {
        let named = |place: TierPartition| {
            let tier = self.image.tiers.get(place.tier).filter(|tier| tier.phase == Phase::Active)?;
            let topic =
                self.image.topic_by_id(tier.topic).filter(|it| it.partition(place.partition).is_none())?;
            Some((format!("{}-{}", topic.name, place.partition), place.folder()))
        };
        let (names, folders): (BTreeSet<_>, Vec<_>) =
            self.tiers.purger.unknown_partitions().filter_map(named).unzip();
        let (name, folder) = (names.first()?, self.folder());
        Some(Finding::warning(
            format!(
                "The metadata lack {name}{}, as after a return to a snapshot, and {folder} has their objects: {}",
                and_others(names.len()),
                listed(&folders)
            ),
            format!(
                "Run {}. Add --accept-gaps if a partition has never had an upload. Then delete the folders of those partitions",
                self.import_topics(&names)
            ),
        ))
    }
}
