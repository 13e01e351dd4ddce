//! Rebuilds a lost manifest from the data objects, and from the leader's log where they end (ADR 0050).
//!
//! The result has to cover all committed offsets: its commit makes garbage of every other object, also of one that is
//! put back later.

use crate::action::{Action, Asker, Inspection, Outbox};
use crate::failure::Failure;
use crate::fingerprint::COVERING_SEQUENCE;
use crate::line::Line;
use crate::manifest::{Entry, Manifest, Tail};
use crate::names::{parse_data_path, parse_manifest_path};
use crate::request::{Answer, Task};
use crate::situation::{Facts, Situation};
use crate::unlisted::{Replay, Replayed, cover};
use base::{EndOffset, Instant, LeaderEpoch, Span};
use cluster::tier::{ObjectName, TierPoint};
use std::collections::BTreeMap;
use std::ops::Range;

/// How soon it notices that objects are back.
const RETRY_AFTER: Span = Span::from_secs(30);
/// A footer is larger than the first only with about 1,000 aborted transactions, and never than the second.
const FOOTER_BYTES: (u64, u64) = (16 << 10, 4 << 20);

/// The state of the rebuild of a lost manifest or page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rebuild {
    /// The objects before this offset have been read.
    Running(EndOffset),
    /// It needs objects back, or a later log start offset.
    Blocked {
        /// The last offsets without a usable object. `None` if compacted objects may not be the committed ones.
        missing: Option<Range<EndOffset>>,
        /// That log start offset.
        start: EndOffset,
    },
    /// The metadata may be older than the store, so nothing shows which objects are committed.
    Refused,
}

/// Which objects are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    Manifest,
    /// Those of this page, which all have lower names.
    Page(ObjectName),
    /// Those above this mark. Nothing is rebuilt: an empty result means that the log has their records.
    Leftovers(Option<ObjectName>),
}

/// The objects that one listing offers for the committed offsets.
#[derive(Debug)]
struct Plan {
    start: EndOffset,
    /// Those before the first hole.
    chain: Vec<Entry>,
    holes: Vec<Range<EndOffset>>,
    /// Their sizes add up to the committed size.
    is_complete: bool,
    /// The last object after the tier end, until the log is known to have its records.
    later: Option<Entry>,
    is_refused: bool,
    /// It has the batch at the end of `later`.
    log: Option<Inspection>,
}

#[derive(Debug)]
pub(super) struct Rebuilder {
    pub(super) line: Line,
    pub(super) state: Rebuild,
    pub(super) result: Option<Manifest>,
    pub(super) scope: Scope,
    /// The object after the tier end whose records the log lacks.
    pub(super) foreign: Option<Entry>,
    /// The ranges that are still to be searched for footers. `None` before the listing.
    unread: Option<Vec<(ObjectName, Range<u64>)>>,
    found: BTreeMap<ObjectName, Entry>,
    newest_manifest: Option<ObjectName>,
    plan: Option<Plan>,
    /// The answer to a replay, until a step has checked it.
    answer: Option<Answer>,
    /// The beginning of the chain, and the state at its end. Both outlast a retry.
    replayed: Vec<Entry>,
    tail: Tail,
    blocked_since: Option<Instant>,
}

impl Plan {
    fn new(found: &BTreeMap<ObjectName, Entry>, point: &TierPoint) -> Self {
        let mark = point.manifest.map(|manifest| manifest.name);
        let (earlier, later): (Vec<Entry>, Vec<Entry>) = found.values().partition(|it| Some(it.name) < mark);
        let (mut chain, mut holes) = (Vec::new(), Vec::new());
        let mut pieces = cover(earlier.iter().copied(), point.start..point.end);
        if pieces.iter().filter_map(|(_, entry)| Some(entry.as_ref()?.bytes)).sum::<u64>() == point.bytes {
            close_gaps(&mut pieces);
        }
        for (offsets, entry) in pieces {
            match entry.filter(|entry| entry.first == offsets.start || offsets.start == point.start) {
                Some(entry) => chain.extend(holes.is_empty().then_some(entry)),
                None => holes.push(offsets),
            }
        }
        // The committed size includes the objects whose records were deleted after the commit.
        let deleted = cover(earlier, EndOffset::ZERO..chain.first().map_or(point.start, |entry| entry.first));
        let mut bytes: u64 = chain.iter().map(|entry| entry.bytes).sum();
        for entry in deleted.into_iter().rev().map_while(|(_, entry)| entry) {
            bytes += if bytes < point.bytes { entry.bytes } else { 0 };
        }
        let later = later.into_iter().filter(|entry| entry.end > point.end).max_by_key(|entry| entry.end);
        let is_complete = holes.is_empty() && bytes == point.bytes;
        Self { start: point.start, chain, holes, is_complete, later, is_refused: false, log: None }
    }

    fn obstacle(&self, point: &TierPoint, facts: &Facts) -> Option<Rebuild> {
        if self.is_refused {
            return Some(Rebuild::Refused);
        }
        let may_upload =
            facts.leads_in.is_some() && !facts.must_settle && !facts.config.tiering.is_copy_disabled;
        let local = if may_upload { facts.remote_end.max(facts.local_start) } else { point.end };
        let missing =
            self.holes.iter().rfind(|hole| hole.start < local || is_compacted(point, facts)).cloned();
        // An object that compaction has replaced may have values whose tombstones are gone.
        let verified_from = if self.is_complete { point.start } else { point.cleaned_to };
        let start = missing.iter().map(|hole| hole.end.min(local)).fold(verified_from, Ord::max);
        (start > point.start).then_some(Rebuild::Blocked { missing, start })
    }
}

/// Gives the offsets before an object to it, if its footer cannot have them.
fn close_gaps(pieces: &mut Vec<(Range<EndOffset>, Option<Entry>)>) {
    pieces.dedup_by(|(offsets, entry), (gap, before)| {
        let Some(entry) = entry.filter(|it| before.is_none() && it.name.sequence < COVERING_SEQUENCE) else {
            return false;
        };
        (gap.end, *before) = (offsets.end, Some(Entry { first: gap.start, ..entry }));
        true
    });
}

/// The log of such a partition can replace all of its objects or none: it may lack tombstones that they need.
fn is_compacted(point: &TierPoint, facts: &Facts) -> bool {
    facts.config.cleanup.compact || point.cleaned_to > EndOffset::ZERO
}

fn last_epoch(tail: &Tail) -> Option<LeaderEpoch> {
    tail.epochs.last().map(|(epoch, _)| *epoch)
}

/// The epoch of the leader's own record before an offset.
fn local_epoch(facts: &Facts, end: EndOffset) -> Option<LeaderEpoch> {
    let last = EndOffset(end.0 - 1);
    let is_local = facts.leads_in.is_some() && facts.has_locally(&(last..end));
    facts.epochs.epoch_of(last).filter(|_| is_local)
}

/// Whether an unclean election or a failback has replaced the last record before a tail.
fn is_discarded(tail: &Tail, point: &TierPoint, Situation { facts, cut, .. }: &Situation<'_>) -> bool {
    let committed = Some(point.last_epoch).filter(|it| *it != LeaderEpoch::UNKNOWN && tail.end == point.end);
    committed.or_else(|| local_epoch(facts, tail.end)).is_some_and(|epoch| last_epoch(tail) != Some(epoch))
        || cut.is_some_and(|cut| tail.end > cut.offset && last_epoch(tail) < Some(cut.epoch))
}

impl Rebuilder {
    pub(super) fn new(scope: Scope) -> Self {
        Self {
            line: Line::default(),
            state: Rebuild::Running(EndOffset::ZERO),
            result: None,
            scope,
            foreign: None,
            unread: None,
            found: BTreeMap::new(),
            newest_manifest: None,
            plan: None,
            answer: None,
            replayed: Vec::new(),
            tail: Tail::default(),
            blocked_since: None,
        }
    }

    /// It does not read the footers of the previous one again.
    pub(super) fn for_page(name: ObjectName, previous: Option<Self>) -> Self {
        Self { found: previous.map(|it| it.found).unwrap_or_default(), ..Self::new(Scope::Page(name)) }
    }

    pub(super) fn step(&mut self, point: &TierPoint, situation: &Situation<'_>, out: &mut Outbox<'_>) {
        let now = situation.now.mono;
        if !self.line.is_free(now) || self.result.is_some() {
            return;
        }
        if self.plan.take_if(|plan| plan.start != point.start).is_some() {
            (self.answer, self.state) = (None, Rebuild::Running(point.start));
        }
        if self.blocked_since.take_if(|since| now.since(*since) >= RETRY_AFTER).is_some() {
            (self.unread, self.plan) = (None, None);
        }
        let task = match self.unread.as_deref() {
            None => Some(Task::ListPartition),
            Some([.., (name, range)]) => Some(Task::FindFooter(*name, range.clone())),
            Some([]) => {
                let mut plan = self.plan.take().unwrap_or_else(|| self.plan(point));
                if plan.log.is_none() && situation.facts.leads_in.is_some() {
                    let end = self.plan.insert(plan).later.map_or(point.end, |later| later.end);
                    return out.start(&mut self.line, Action::Inspect(EndOffset(end.0 - 1)));
                }
                self.check_answer(&mut plan, point, situation);
                let task = self.advance(&plan, point, situation);
                self.plan = Some(plan);
                task
            }
        };
        if let Some(task) = task {
            self.blocked_since = None;
            let page = if let Scope::Page(name) = self.scope { Some(name) } else { None };
            out.start(&mut self.line, Action::Request(Asker::Rebuilder(page), task));
        }
    }

    fn plan(&mut self, point: &TierPoint) -> Plan {
        let (plan, name) = (Plan::new(&self.found, point), |entry: &Entry| entry.name);
        if !plan.chain.iter().take(self.replayed.len()).map(name).eq(self.replayed.iter().map(name)) {
            (self.replayed, self.tail) = Default::default();
        }
        plan
    }

    /// Accepts the object that has been replayed, or ends the chain before it.
    fn check_answer(&mut self, plan: &mut Plan, point: &TierPoint, situation: &Situation<'_>) {
        let Some(answer) = self.answer.take() else { return };
        let replayed = if let Answer::Replayed(replayed) = answer { Some(*replayed) } else { None };
        if let Some(later) = plan.later.take() {
            // Restored disks use leader epochs again, so only the content counts.
            let own = plan.log.as_ref().and_then(|log| log.batch);
            let is_repaired = plan.log.as_ref().is_some_and(|log| log.is_repaired);
            plan.is_refused = !is_repaired
                && own.is_none_or(|own| replayed.is_some_and(|stored| !own.is_copy_of(&stored.last_batch)));
            self.foreign = plan.is_refused.then_some(later);
            return;
        }
        let is_accepted = |Replayed { entry, tail, .. }: &Replayed| {
            !is_discarded(tail, point, situation) && !self.may_be_orphan(plan, entry, tail, situation.facts)
        };
        if let Some(Replayed { entry, tail, .. }) = replayed.filter(is_accepted) {
            // Compaction removes the first records of transactions.
            let settled_to = if entry.first < point.cleaned_to { EndOffset::ZERO } else { entry.settled_to };
            self.replayed.push(Entry { settled_to, ..entry });
            (self.state, self.tail) = (Rebuild::Running(tail.end), tail);
        } else if let Some(entry) = plan.chain.drain(self.replayed.len()..).next() {
            plan.holes.insert(0, entry.first.max(plan.start)..entry.end);
        }
    }

    /// Whether the log would continue an object in another epoch, and nothing shows that the object was committed.
    fn may_be_orphan(&self, plan: &Plan, entry: &Entry, tail: &Tail, facts: &Facts) -> bool {
        plan.holes.first().is_some_and(|hole| hole.start == entry.end)
            && local_epoch(facts, entry.end).is_none()
            && facts.epochs.epoch_of(entry.end) != last_epoch(tail)
            && self.newest_manifest < Some(entry.name)
    }

    fn advance(&mut self, plan: &Plan, point: &TierPoint, situation: &Situation<'_>) -> Option<Task> {
        let Situation { facts, now, latest, .. } = *situation;
        let replay = |entry, tail| {
            let producer_expiration = facts.producer_expiration;
            Some(Task::Replay(Box::new(Replay { entry, tail, now: latest, producer_expiration })))
        };
        if let Some(later) = plan.later {
            return replay(later, Tail::default());
        }
        if matches!(self.scope, Scope::Leftovers(_)) && !plan.is_refused {
            self.result = Some(Manifest::default());
            return None;
        }
        if let Some(obstacle) = plan.obstacle(point, facts) {
            self.state = obstacle;
            self.blocked_since.get_or_insert(now.mono);
            return None;
        }
        if !plan.holes.is_empty() && is_compacted(point, facts) {
            (self.replayed, self.tail) = Default::default();
        } else if let Some(next) = plan.chain.get(self.replayed.len()) {
            return replay(*next, self.tail.clone());
        }
        self.state = Rebuild::Running(self.tail.end);
        self.result = (plan.holes.is_empty() || facts.stable_end >= point.end).then(|| Manifest {
            name: point.manifest,
            start: point.start,
            cleaned_to: point.cleaned_to,
            entries: self.replayed.clone(),
            tail: self.final_tail(plan),
            ..Manifest::default()
        });
        None
    }

    /// The state of a producer outlives its batches.
    fn final_tail(&self, plan: &Plan) -> Tail {
        let (end, mut producers) = (self.tail.end.max(plan.start), self.tail.producer_states());
        plan.log.iter().for_each(|log| producers.adopt_idle(&log.producers, end.0));
        Tail { end, epochs: self.tail.epochs.clone(), producers: seglog::producer::encode(&producers).into() }
    }

    pub(super) fn inspected(&mut self, inspection: Inspection) {
        self.line.is_busy = false;
        if let Some(plan) = &mut self.plan {
            plan.log = Some(inspection);
        }
    }

    pub(super) fn answered(&mut self, result: Result<Answer, Failure>, now: Instant) {
        let result =
            result.or_else(|failure| if failure.is_loss() { Ok(Answer::Done) } else { Err(failure) });
        let Some(answer) = self.line.end(result, now) else { return };
        self.line.succeed();
        match (self.unread.as_mut().and_then(Vec::pop), answer) {
            (_, Answer::Listing(listed)) => self.listed(&listed),
            (_, Answer::Entry(entry)) => _ = self.found.insert(entry.name, entry),
            (Some((name, range)), _) => {
                let wider = range.end.saturating_sub(FOOTER_BYTES.1)..range.end;
                self.unread.get_or_insert_default().extend((wider != range).then_some((name, wider)));
            }
            (None, answer) => self.answer = Some(answer),
        }
    }

    fn listed(&mut self, listed: &BTreeMap<String, u64>) {
        let mut sizes: BTreeMap<_, _> =
            listed.iter().filter_map(|(path, size)| Some((parse_data_path(path)?, *size))).collect();
        sizes.retain(|name, _| match self.scope {
            Scope::Manifest => true,
            Scope::Page(page) => *name < page,
            Scope::Leftovers(mark) => Some(*name) > mark,
        });
        self.found.retain(|name, entry| sizes.get(name) == Some(&entry.size()));
        let new = sizes.into_iter().filter(|(name, size)| *size > 0 && !self.found.contains_key(name));
        self.unread =
            Some(new.map(|(name, size)| (name, size.saturating_sub(FOOTER_BYTES.0)..size)).collect());
        self.newest_manifest = listed.keys().filter_map(|path| Some(parse_manifest_path(path)?.name)).max();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Timestamp;
    use cluster::tier::ManifestName;

    #[test]
    fn a_gap_before_an_object_of_an_earlier_release_is_no_loss_if_the_sizes_add_up() {
        for (sequence, bytes, is_complete) in
            [(1, 100, true), (1, 150, false), (COVERING_SEQUENCE, 100, false)]
        {
            let (name, end, time) =
                (ObjectName { sequence, ..ObjectName::default() }, EndOffset(9), Timestamp::NONE);
            let entry = Entry {
                name,
                first: EndOffset(5),
                end,
                bytes: 100,
                footer_bytes: 30,
                greatest: time,
                youngest: time,
                settled_to: end,
            };
            let manifest = Some(ManifestName { name: ObjectName { term: 1, ..name }, generation: 1 });
            let plan = Plan::new(
                &[(name, entry)].into(),
                &TierPoint { end, bytes, manifest, ..TierPoint::at(EndOffset::ZERO) },
            );
            assert_eq!(plan.is_complete, is_complete);
            assert_eq!(plan.chain.first().map(|it| it.first), is_complete.then_some(EndOffset::ZERO));
        }
    }
}
