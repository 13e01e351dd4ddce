//! Rebuilds a lost manifest from the data objects, and from the leader's log where they end.
//!
//! The result has to cover all committed offsets: its commit makes an orphan of every other object, also of one that is
//! put back later.

use super::footers::Footers;
use crate::format::fingerprint::COVERING_SEQUENCE;
use crate::format::garbage_list::GarbageList;
use crate::format::lineage::{may_follow, reused_terms};
use crate::format::manifest::{Entry, Manifest, Tail};
use crate::format::replay::{Replay, Replayed, cover};
use crate::step::action::{Action, Inspection, Outbox, Requester};
use crate::step::context::{Facts, StepContext};
use crate::store::failure::Failure;
use crate::store::request::{Answer, Task};
use crate::store::retry::RetryingRequest;
use base::{EndOffset, Instant, LeaderEpoch, Span, planted};
use cluster::tier::{ObjectName, TierPoint};
use std::collections::BTreeMap;
use std::ops::Range;

/// How soon it notices that objects are back.
const RETRY_AFTER: Span = Span::from_secs(30);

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
    /// The metadata may be older than the store, or have given a term to two writers. So nothing shows which objects are committed.
    Refused,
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
    /// The objects that this sum shows to have been committed, and whose records are deleted.
    expired: GarbageList,
    /// The last object after the tier end, until the log is known to have its records.
    later: Option<Entry>,
    is_refused: bool,
    /// It has the batch at the end of `later`.
    log: Option<Inspection>,
}

#[derive(Debug)]
pub(super) struct Rebuilder {
    pub(super) request: RetryingRequest,
    pub(super) state: Rebuild,
    pub(super) result: Option<Manifest>,
    /// The lost page, whose objects all have lower names. `None` for a manifest.
    page: Option<ObjectName>,
    footers: Footers,
    plan: Option<Plan>,
    /// The answer to a replay, until a step has checked it.
    answer: Option<Answer>,
    /// The beginning of the chain, and the state at its end. Both outlast a retry.
    replayed: Vec<Entry>,
    tail: Tail,
    blocked_since: Option<Instant>,
}

impl Plan {
    /// The objects of a commit that restored disks have lost can have the terms and leader epochs of committed ones, so
    /// two writers of one term stop the rebuild (T46).
    fn new(found: &BTreeMap<ObjectName, Entry>, point: &TierPoint, garbage: &GarbageList) -> Self {
        let mark = point.manifest.map(|manifest| manifest.name);
        let current = found.values().filter(|it| !garbage.contains(it.name));
        let (earlier, later): (Vec<Entry>, Vec<Entry>) = current.partition(|it| Some(it.name) < mark);
        let reused = reused_terms(earlier.iter().map(|entry| entry.name).filter(|_| !planted!(T46)));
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
        let mut expired = GarbageList::default();
        for entry in deleted.into_iter().rev().map_while(|(_, entry)| entry) {
            if bytes < point.bytes {
                bytes += entry.bytes;
                expired.add([entry.name]);
            }
        }
        let later = later.into_iter().filter(|entry| entry.end > point.end).max_by_key(|entry| entry.end);
        let is_complete = holes.is_empty() && bytes == point.bytes;
        let is_refused = !reused.is_empty();
        expired.retain(|_| is_complete);
        Self { start: point.start, chain, holes, is_complete, expired, later, is_refused, log: None }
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
        let verified_from = if self.is_complete || planted!(T31) { point.start } else { point.cleaned_to };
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
fn is_discarded(tail: &Tail, point: &TierPoint, StepContext { facts, cut, .. }: &StepContext<'_>) -> bool {
    let committed = Some(point.last_epoch).filter(|it| *it != LeaderEpoch::UNKNOWN && tail.end == point.end);
    committed.or_else(|| local_epoch(facts, tail.end)).is_some_and(|epoch| last_epoch(tail) != Some(epoch))
        || super::cut::discards(*cut, tail.end, last_epoch(tail))
}

impl Rebuilder {
    pub(super) fn new() -> Self {
        Self {
            request: RetryingRequest::default(),
            state: Rebuild::Running(EndOffset::ZERO),
            result: None,
            page: None,
            footers: Footers::default(),
            plan: None,
            answer: None,
            replayed: Vec::new(),
            tail: Tail::default(),
            blocked_since: None,
        }
    }

    /// It does not read the footers of the previous one again.
    pub(super) fn for_page(name: ObjectName, previous: Option<Self>) -> Self {
        let mut footers = previous.map(|it| it.footers).unwrap_or_default();
        footers.list_again();
        Self { page: Some(name), footers, ..Self::new() }
    }

    /// It takes no object of `garbage`, since those are about to be deleted.
    pub(super) fn step(
        &mut self,
        (point, garbage): (&TierPoint, &GarbageList),
        cx: &StepContext<'_>,
        out: &mut Outbox<'_>,
    ) {
        let now = cx.now.mono;
        if !self.request.is_free(now) || self.result.is_some() {
            return;
        }
        if self.plan.take_if(|plan| plan.start != point.start).is_some() {
            (self.answer, self.state) = (None, Rebuild::Running(point.start));
        }
        if self.blocked_since.take_if(|since| now.since(*since) >= RETRY_AFTER).is_some() {
            self.footers.list_again();
            self.plan = None;
        }
        let task = match self.footers.next_task() {
            Some(task) => Some(task),
            None => {
                let mut plan = self.plan.take().unwrap_or_else(|| self.plan(point, garbage));
                if plan.log.is_none() && cx.facts.leads_in.is_some() {
                    let end = self.plan.insert(plan).later.map_or(point.end, |later| later.end);
                    return out.start(&mut self.request, Action::Inspect(EndOffset(end.0 - 1)));
                }
                self.check_answer(&mut plan, point, cx);
                let task = self.advance(&plan, point, cx);
                self.plan = Some(plan);
                task
            }
        };
        if let Some(task) = task {
            self.blocked_since = None;
            out.start(&mut self.request, Action::Request(Requester::Rebuilder(self.page), task));
        }
    }

    fn plan(&mut self, point: &TierPoint, garbage: &GarbageList) -> Plan {
        let (plan, name) = (Plan::new(&self.footers.found, point, garbage), |entry: &Entry| entry.name);
        if !plan.chain.iter().take(self.replayed.len()).map(name).eq(self.replayed.iter().map(name)) {
            (self.replayed, self.tail) = Default::default();
        }
        plan
    }

    /// Accepts the object that has been replayed, or ends the chain before it.
    fn check_answer(&mut self, plan: &mut Plan, point: &TierPoint, cx: &StepContext<'_>) {
        let Some(answer) = self.answer.take() else { return };
        let replayed = if let Answer::Replayed(replayed) = answer { Some(*replayed) } else { None };
        if plan.later.take().is_some() {
            plan.is_refused |= !plan.log.as_ref().is_some_and(|log| {
                log.is_repaired
                    || replayed.map_or(log.batch.is_some(), |it| log.has(&it.last_batch, cx.facts))
            });
            return;
        }
        let is_accepted = |Replayed { entry, tail, last_batch }: &Replayed| {
            let next = plan
                .chain
                .get(self.replayed.len() + 1)
                .filter(|next| next.name > entry.name && next.first == last_batch.end_offset());
            next.is_none_or(|next| may_follow(next.name, last_epoch(tail)))
                && !is_discarded(tail, point, cx)
                && !self.may_be_orphan(plan, entry, tail, cx.facts)
        };
        if let Some(Replayed { entry, tail, .. }) = replayed.filter(is_accepted) {
            // Compaction removes the first records of transactions.
            let settled_to = if entry.first < point.cleaned_to { EndOffset::ZERO } else { entry.settled_to };
            self.replayed.push(Entry { settled_to, ..entry });
            (self.state, self.tail) = (Rebuild::Running(tail.end), tail);
        } else if let Some(entry) = plan.chain.split_off(self.replayed.len()).first() {
            plan.holes.insert(0, entry.first.max(plan.start)..entry.end);
            if let Some(last) =
                self.replayed.last().filter(|last| self.may_be_orphan(plan, last, &self.tail, cx.facts))
            {
                plan.holes.insert(0, last.first.max(plan.start)..last.end);
            }
        }
    }

    /// Whether the log would continue an object in another epoch, and nothing shows that the object was committed.
    fn may_be_orphan(&self, plan: &Plan, entry: &Entry, tail: &Tail, facts: &Facts) -> bool {
        plan.holes.first().is_some_and(|hole| hole.start == entry.end)
            && local_epoch(facts, entry.end).is_none()
            && facts.epochs.epoch_of(entry.end) != last_epoch(tail)
            && self.footers.newest_manifest < Some(entry.name)
    }

    fn advance(&mut self, plan: &Plan, point: &TierPoint, cx: &StepContext<'_>) -> Option<Task> {
        let StepContext { facts, now, .. } = *cx;
        let replay = |entry, tail| {
            Some(Task::Replay(Replay::new(entry, tail, cx.latest, facts.producer_expiration).into()))
        };
        if let Some(later) = plan.later {
            return replay(later, Tail::default());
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
            garbage: Some(plan.expired.clone()),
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
        self.request.is_busy = false;
        if let Some(plan) = &mut self.plan {
            plan.log = Some(inspection);
        }
    }

    pub(super) fn answered(&mut self, result: Result<Answer, Failure>, now: Instant) {
        let result =
            result.map(Some).or_else(|failure| if failure.is_loss() { Ok(None) } else { Err(failure) });
        let Some(answer) = self.request.end(result, now) else { return };
        self.request.succeed();
        if self.footers.next_task().is_some() {
            self.footers.answered(answer, |name| self.page.is_none_or(|page| name < page));
        } else {
            self.answer = Some(answer.unwrap_or(Answer::Done));
        }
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
                &GarbageList::default(),
            );
            assert_eq!(plan.is_complete, is_complete);
            assert_eq!(plan.chain.first().map(|it| it.first), is_complete.then_some(EndOffset::ZERO));
        }
    }
}
