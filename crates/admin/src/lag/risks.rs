//! Health findings about records that groups have lost, may lose, or cannot get.

use super::Position;
use super::ages::Oldest;
use super::leaders::Part;
use super::survey::{Key, PartitionLag, TopicLag};
use crate::health::some_of;
use base::{Instant, Span};
use broker::health::shell_word;
use broker::{Blockage, LOSS_REPORTED_FOR, QueueCensus};
use cluster::config::TopicConfig;
use cluster::health::Finding;
use std::collections::{BTreeMap, HashMap};
use std::fmt::Display;
use std::ops::Range;

/// From this percentage of a topic's retention on, a backlog is a warning. `packaging/alerts.yml` has the same limit.
const RETENTION_USED_MAX: u64 = 75;
/// For how long the loss of a share group is a fault. The group moves on by itself, so nothing else ends it.
const FAULT_FOR: Span = Span::from_secs(600);
/// The most findings of one kind.
const LISTED_MAX: usize = 50;
const AFTER_A_LOSS: &str =
    "Produce them again or restore them from a backup, and raise the topic's retention";

/// The losses that are faults now, by their subjects. `None` for one that has been averted.
pub(super) type Losses = Vec<(String, Option<Finding>)>;

/// The positions that are or were outside their logs.
#[derive(Debug, Default)]
pub(super) struct Incidents(HashMap<Key, Incident>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Incident {
    /// The latest loss, and when the group was last seen before it.
    lost: Option<(Range<i64>, Instant)>,
    /// From the log end to the offset beyond it. It lasts until the offset changes, also if the log grows past it.
    skipped: Option<Range<i64>>,
    /// Whether two surveys have seen that. A single one may have asked a replaced leader.
    is_confirmed: bool,
    /// The first record after the group's offset, as last seen before its deletion.
    oldest: Option<Oldest>,
}

impl Incident {
    /// Returns how many offsets the group has lost at its present position.
    fn update(&mut self, at: &Position, oldest: Option<&Oldest>, now: Instant) -> u64 {
        let known = self
            .skipped
            .take()
            .filter(|range| range.end == at.offset && (self.is_confirmed || at.is_beyond_end()));
        self.is_confirmed = known.is_some();
        self.skipped = known.or_else(|| at.is_beyond_end().then_some(at.log.end..at.offset));
        self.lost.take_if(|(_, seen)| now.since(*seen) > LOSS_REPORTED_FOR);
        let is_here = |it: &Oldest| it.from == at.offset && at.lost().is_some();
        self.oldest = oldest.copied().filter(is_here).or(self.oldest.filter(is_here));
        let lost = self.oldest.map_or(at.offset, |it| it.offset)..at.log.start;
        if lost.is_empty() || (self.oldest.is_none() && at.may_have_lost_only_a_marker()) {
            return 0;
        }
        self.lost = Some((lost.clone(), now));
        length(&lost)
    }
}

impl Incidents {
    /// Sets [`PartitionLag::missed`]. The losses of share groups are left to their leaders, which see each of them.
    pub(super) fn update(
        &mut self,
        topics: &mut [TopicLag],
        oldest: &HashMap<Key, Oldest>,
        now: Instant,
        acute: &mut Losses,
    ) -> Vec<Finding> {
        let (mut before, mut losses, mut skips) = (std::mem::take(&mut self.0), Vec::new(), Vec::new());
        for TopicLag { group, topic, partitions, id, is_share, watched, .. } in topics {
            if watched.is_none() {
                // A restore makes the topic a mirror while it moves the group.
                let keys = partitions.iter().map(|it| (group.clone(), (*id, it.index)));
                self.0.extend(keys.filter_map(|key| before.remove_entry(&key)));
                continue;
            }
            let (mut lost, mut overtaken, mut skip) = (Vec::new(), Vec::new(), Skip::default());
            for it in partitions {
                let key = (group.clone(), (*id, it.index));
                let mut incident = before.remove(&key).unwrap_or_default();
                if let Some(at) = it.position.as_ref().filter(|at| !*is_share || at.lost().is_none()) {
                    skip.has_moved_back |=
                        incident.skipped.as_ref().is_some_and(|range| at.offset < range.end);
                    it.missed = incident.update(at, oldest.get(&key), now);
                }
                overtaken.extend((it.missed > 0).then(|| it.index.to_string()));
                skip.partitions.extend(incident.skipped.clone().map(|range| (it.index, range)));
                skip.is_confirmed |= incident.is_confirmed;
                it.missed += incident.skipped.as_ref().map_or(0, length);
                lost.extend(incident.lost.iter().map(|(range, _)| offsets(topic, it.index, range)));
                self.0.extend((incident != Incident::default()).then_some((key, incident)));
            }
            let is_fault = !overtaken.is_empty();
            let remedy = || {
                if !is_fault {
                    return AFTER_A_LOSS.to_owned();
                }
                let reset = reset(group, topic, overtaken.join(","), "beginning");
                format!(
                    "{AFTER_A_LOSS}. Start the consumers, move the group with {reset}, or delete it if it is unused"
                )
            };
            let what = || {
                format!("Records were deleted before the group {group} committed them: {}", some_of(&lost))
            };
            losses.extend(
                (!lost.is_empty()).then(|| Finding { is_fault, ..Finding::warning(what(), remedy()) }),
            );
            acute.extend(
                is_fault.then(|| (format!("{topic} {group}"), Some(Finding::warning(what(), AFTER_A_LOSS)))),
            );
            skips.extend(skip.finding(group, topic, acute));
        }
        [limited(losses), limited(skips)].concat()
    }
}

/// The offsets that a group would skip in a topic.
#[derive(Default)]
struct Skip {
    partitions: Vec<(i32, Range<i64>)>,
    is_confirmed: bool,
    has_moved_back: bool,
}

impl Skip {
    /// The fault. It also counts as a loss until the group moves back, because a coordinator that loads the group after the log
    /// has grown cannot see it.
    fn finding(&self, group: &str, topic: &str, acute: &mut Losses) -> Option<Finding> {
        let subject = format!("{topic} {group} skips");
        if self.partitions.is_empty() {
            acute.extend(self.has_moved_back.then_some((subject, None)));
            return None;
        }
        let (skipped, resets): (Vec<_>, Vec<_>) = (self.partitions.iter())
            .map(|(index, range)| (offsets(topic, *index, range), reset(group, topic, index, range.start)))
            .unzip();
        let (skipped, resets) = (some_of(&skipped), some_of(&resets));
        let what = format!(
            "The group {group} has an offset beyond the log end, and would skip new records: {skipped}"
        );
        let positions = Vec::from_iter(
            self.partitions.iter().map(|(index, range)| format!("{} in {topic}-{index}", range.end)),
        );
        let remedy = format!(
            "Do nothing if `ottla group describe {}` shows a lower offset than {}. Otherwise stop its consumers, and run {resets}",
            shell_word(group),
            some_of(&positions)
        );
        let later = Finding::warning(&what, remedy);
        acute.extend(self.is_confirmed.then_some((subject, Some(later))));
        Some(Finding::fault(what, format!("Before its consumers start, run {resets}")))
    }
}

/// Sets [`PartitionLag::retention_used`], and warns of backlogs that retention is about to reach.
pub(super) fn of_retention(topics: &mut [TopicLag], sizes: &HashMap<Part, i64>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for TopicLag { group, topic, partitions, id, watched, .. } in topics {
        let Some(config) = watched.as_ref().filter(|config| config.cleanup.delete) else { continue };
        let mut near = Vec::new();
        for it in partitions {
            let Some((percent, key)) = retention_used(it, config, sizes.get(&(*id, it.index))) else {
                continue;
            };
            it.retention_used = Some(percent);
            near.extend(
                (percent >= RETENTION_USED_MAX)
                    .then(|| format!("{topic}-{} at {percent} % of {key}", it.index)),
            );
        }
        findings.extend((!near.is_empty()).then(|| {
            Finding::warning(
                format!(
                    "Retention is about to delete records that the group {group} has not processed: {}",
                    some_of(&near)
                ),
                "Start or add consumers, raise the topic's retention, or delete the group if it is unused",
            )
        }));
    }
    limited(findings)
}

/// The percentage, and the key of the limit. The size of a backlog is estimated by its share of the log's offsets.
fn retention_used(
    it: &PartitionLag,
    config: &TopicConfig,
    size: Option<&i64>,
) -> Option<(u64, &'static str)> {
    let at = it.position.as_ref()?;
    let percent =
        |part: u128, whole: u64| u64::try_from(part * 100 / u128::from(whole.max(1))).unwrap_or(u64::MAX);
    let by_age =
        it.age.zip(config.retention).map(|(age, limit)| percent(age.as_millis().into(), limit.as_millis()));
    let size = if at.lag()? == 0 { Some(&0) } else { size };
    let by_size = size.zip(config.retention_bytes).map(|(size, limit)| {
        let backlog = u128::from(size.unsigned_abs()) * u128::from(length(&(at.next()..at.log.end)));
        percent(backlog / u128::from(length(&at.log).max(1)), limit)
    });
    by_age.zip(Some("retention.ms")).max(by_size.zip(Some("retention.bytes")))
}

/// The losses and blockages in the share partitions that the node leads.
pub(super) fn of_queues(queues: &QueueCensus, acute: &mut Losses) -> Vec<Finding> {
    let mut by_group: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    queues
        .losses
        .iter()
        .for_each(|(at, loss, ago)| by_group.entry(&at.group).or_default().push((at, loss, *ago)));
    let losses = by_group.into_iter().map(|(group, all)| {
        let count: u64 = all.iter().map(|(_, loss, _)| loss.count).sum();
        let ranges: Vec<_> =
            all.iter().map(|(at, loss, _)| offsets(&at.topic, at.partition, &loss.range)).collect();
        let what = format!(
            "{count} records were deleted before the share group {group} finished them: {}",
            some_of(&ranges)
        );
        let is_fault = all.iter().any(|(.., ago)| *ago < FAULT_FOR);
        let finding = Finding { is_fault, ..Finding::warning(what, AFTER_A_LOSS) };
        acute.extend(is_fault.then(|| (group.to_owned(), Some(finding.clone()))));
        finding
    });
    let blocked = queues.blocked.iter().map(|(at, blockage)| {
        let (why, remedy) = match blockage {
            Blockage::DeadLetters(problem) => (
                format!("its dead letters wait, because {problem}"),
                "Correct the dead-letter topic, or the group's errors.deadletterqueue.topic.name",
            ),
            Blockage::HotKey => (
                "too many records wait for an earlier one with their key, so it reads no further".to_owned(),
                "`ottla group describe` shows the oldest record. Spread the records over more keys",
            ),
            Blockage::Retries => (
                "too many records wait for a retry, so it reads no further".to_owned(),
                "Find out why the workers release them, or lower ottla.share.retry.backoff.ms",
            ),
            Blockage::FutureTimestamp(offset, ahead) => (
                format!("offset {offset} has a timestamp {} s in the future, and delays all later records", ahead.as_millis() / 1_000),
                "Set message.timestamp.type=LogAppendTime on the topic. To deliver them now, set ottla.share.delivery.delay.ms=0",
            ),
        };
        Finding::warning(format!("The share group {} is held up in {}-{}: {why}", at.group, at.topic, at.partition), remedy)
    });
    [limited(losses.collect()), limited(blocked.collect()), limited(of_dead_letters(queues))].concat()
}

/// Dead letters do not count as lag, so nothing else shows that their work is not done.
fn of_dead_letters(queues: &QueueCensus) -> Vec<Finding> {
    let mut counts: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    for (at, count) in &queues.dead_letters {
        *counts.entry((&at.group, &at.topic)).or_default() += count;
    }
    let finding = |((group, topic), count)| {
        Finding::warning(
            format!("The share group {group} has moved {count} records of {topic} to its dead-letter topic"),
            format!(
                "`ottla redrive {topic} --group {}` sends them again, and lists them with --dry-run. This warning ends a day after the last one",
                shell_word(group)
            ),
        )
    };
    counts.into_iter().map(finding).collect()
}

fn limited(mut findings: Vec<Finding>) -> Vec<Finding> {
    findings.sort_by_key(|finding| !finding.is_fault);
    let others = findings.len().saturating_sub(LISTED_MAX);
    findings.truncate(LISTED_MAX);
    if let Some(last) = findings.last_mut().filter(|_| others > 0) {
        last.what += &format!(". There are {others} more findings of this kind; see /metrics");
    }
    findings
}

/// Names the partitions, so that the group's other offsets stay.
fn reset(group: &str, topic: &str, partitions: impl Display, to: impl Display) -> String {
    format!("`ottla group reset {} {topic}:{partitions} --to {to}`", shell_word(group))
}

fn offsets(topic: &str, partition: i32, range: &Range<i64>) -> String {
    format!("{topic}-{partition} offsets {} to {}", range.start, range.end - 1)
}

const fn length(range: &Range<i64>) -> u64 {
    range.end.abs_diff(range.start)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(offset: i64, log: Range<i64>) -> Position {
        Position { offset, unfinished: None, log }
    }

    #[test]
    fn an_offset_beyond_the_end_is_reported_until_it_changes() {
        let skipped = |positions: &[Position]| {
            let mut incident = Incident::default();
            for position in positions {
                incident.update(position, None, Instant::ZERO);
            }
            incident.skipped
        };
        assert_eq!(skipped(&[at(100, 0..0), at(100, 0..20), at(100, 0..150)]), Some(0..100));
        assert_eq!(skipped(&[at(100, 0..0), at(100, 0..20), at(0, 0..150)]), None);
        assert_eq!(skipped(&[at(100, 0..99), at(100, 0..100)]), None);
    }

    #[test]
    fn deleted_transaction_markers_are_no_loss() {
        let mut incident = Incident::default();
        let markers = Oldest { from: 7, offset: 9, timestamp: None, read_at: Instant::ZERO };
        for oldest in [Some(&markers), None] {
            assert_eq!((incident.update(&at(7, 9..9), oldest, Instant::ZERO), &incident.lost), (0, &None));
        }
        assert_eq!(incident.update(&at(7, 10..10), None, Instant::ZERO), 1);
    }

    #[test]
    fn one_deleted_offset_is_a_loss_only_if_it_was_seen_to_be_a_record() {
        let mut incident = Incident::default();
        assert_eq!((incident.update(&at(10, 11..11), None, Instant::ZERO), &incident.lost), (0, &None));
        let record =
            Oldest { from: 10, offset: 10, timestamp: Some(base::Timestamp(1)), read_at: Instant::ZERO };
        assert_eq!(incident.update(&at(10, 11..11), Some(&record), Instant::ZERO), 1);
    }

    #[test]
    fn a_loss_is_remembered_for_a_day_after_the_group_has_moved_on() {
        let mut incident = Incident::default();
        assert_eq!(incident.update(&at(3, 53..60), None, Instant::ZERO), 50);
        for (hours, is_reported) in [(23, true), (25, false)] {
            assert_eq!(
                incident.update(&at(60, 53..60), None, Instant::ZERO + Span::from_secs(hours * 3_600)),
                0
            );
            assert_eq!(incident.lost.is_some(), is_reported);
        }
    }
}
