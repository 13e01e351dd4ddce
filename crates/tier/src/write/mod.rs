//! The leader's side of a tier: takes it over, advances its log start, and begins rounds of uploads.

pub(crate) mod buffers;
pub(crate) mod catalog_writer;
pub(crate) mod cleaner;
mod compose;
mod cut;
mod footers;
mod lost_page;
mod rebuild;
mod reupload;
mod round;
pub(crate) mod scrubber;
mod takeover;

pub use rebuild::Rebuild;

use crate::format::manifest::{Entry, Manifest, after};
use crate::format::names::TierPartition;
use crate::gc::collector::Collector;
use crate::gc::orphans::Orphans;
use crate::step::action::{Action, Outbox, Requester};
use crate::step::context::{Facts, StepContext};
use crate::store::failure::Failure;
use crate::store::request::{Answer, Task};
use crate::store::retry::RetryingRequest;
use crate::write::cleaner::Cleaner;
use crate::write::scrubber::Scrubber;
use base::{EndOffset, Instant, LeaderEpoch, Rng, planted};
use cluster::tier::{ManifestName, ObjectName, TierAction, TierPoint};
use lost_page::LostPage;
use rebuild::Rebuilder;
use reupload::Reuploads;
use round::Round;
use seglog::{Limits, may_delete};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use takeover::Takeover;

/// The billions of a sequence number are the version of the name. Readers find the earlier versions in `fingerprint` and `lineage`.
const FIRST_SEQUENCE: u64 = 4_000_000_000;

/// The pages that are in memory.
type Pages = BTreeMap<ObjectName, Arc<Vec<Entry>>>;

#[derive(Debug)]
pub(crate) struct Writer {
    place: TierPartition,
    epoch: LeaderEpoch,
    rng: Rng,
    request: RetryingRequest,
    takeover: Takeover,
    /// The store may have commits that the metadata lack.
    may_be_stale: bool,
    rebuilder: Option<Box<Rebuilder>>,
    /// The manifest is rebuilt and not committed yet. It may end before the tier end, so only a round uses it.
    is_rebuilt: bool,
    /// Identifies this writer's claim.
    token: u64,
    highest_term: u64,
    term: Option<u64>,
    /// The committed manifest, or the one that is being adopted.
    manifest: Arc<Manifest>,
    /// The name that the metadata have for it.
    committed: Option<ManifestName>,
    /// Its uploads since then. The next commit drops those that it does not take.
    uploads: BTreeSet<ObjectName>,
    is_published: bool,
    pages: Pages,
    pager: RetryingRequest,
    /// Those that were missing or corrupt since the last commit.
    unreadable_pages: BTreeSet<ObjectName>,
    lost_page: Option<Box<LostPage>>,
    /// The page that was requested last.
    reading: ObjectName,
    round: Option<Round>,
    last_round: Option<Instant>,
    /// When the manifest was last found to describe the topic.
    described_at: Instant,
    /// Since when there are stable records after the tier end.
    waiting_since: Option<Instant>,
    pub(crate) collector: Collector,
    pub(crate) orphans: Orphans,
    pub(crate) cleaner: Cleaner,
    pub(crate) reuploads: Reuploads,
    pub(crate) scrubber: Scrubber,
    pub(crate) is_obsolete: bool,
}

impl Writer {
    pub(crate) fn new(place: TierPartition, epoch: LeaderEpoch, seed: u64) -> Self {
        Self {
            place,
            epoch,
            rng: Rng::new(seed),
            request: RetryingRequest::default(),
            takeover: Takeover::Begun,
            may_be_stale: false,
            rebuilder: None,
            is_rebuilt: false,
            // Release 0.2.0 reads the leader epoch from an odd token.
            token: u64::from(epoch.0.cast_unsigned()) << 32 | seed >> 32 | 1,
            highest_term: 0,
            term: None,
            manifest: Arc::default(),
            committed: None,
            uploads: BTreeSet::new(),
            is_published: false,
            pages: Pages::new(),
            pager: RetryingRequest::default(),
            unreadable_pages: BTreeSet::new(),
            lost_page: None,
            reading: ObjectName::default(),
            round: None,
            last_round: None,
            described_at: Instant::ZERO,
            waiting_since: None,
            collector: Collector::default(),
            orphans: Orphans::default(),
            cleaner: Cleaner::default(),
            reuploads: Reuploads::default(),
            scrubber: Scrubber::default(),
            is_obsolete: false,
        }
    }

    /// Of the lost data objects of each check, only the first and last remote one and the first local one.
    pub(crate) fn failures(&self, facts: &Facts) -> impl Iterator<Item = &Failure> {
        let (remote, local) = self.swept_losses(facts);
        let suspects = &self.collector.suspects;
        let suspected =
            |is_local| suspects.losses().filter(move |lost| facts.has_records_of(lost) == is_local);
        let requests = [
            &self.request,
            &self.pager,
            &self.collector.request,
            &self.cleaner.request,
            &self.scrubber.request,
            &suspects.request,
            &self.orphans.request,
        ]
        .map(|request| &request.failure);
        // After the loss of a store, the data objects tell more than the manifest.
        let manifest = self.collector.lost_manifest.as_ref().filter(|_| self.collector.lost.is_empty());
        let others = [
            remote.first(),
            remote.last(),
            local.first(),
            suspected(false).next(),
            suspected(false).next_back(),
            suspected(true).next(),
            suspects.refused().map(|(_, failure)| failure),
            manifest,
            self.any_rebuilder().and_then(|rebuilder| rebuilder.request.failure.as_ref()),
            self.collector.unreadable.as_ref(),
            self.collector.unlisted.as_ref(),
            self.reuploads.failure.as_ref(),
        ];
        requests.into_iter().flatten().chain(others.into_iter().flatten())
    }

    fn any_rebuilder(&self) -> Option<&Rebuilder> {
        self.rebuilder.as_deref().or(self.lost_page.as_ref().map(|lost| &lost.rebuilder))
    }

    /// What becomes of a lost manifest or page.
    pub(crate) fn rebuild(&self) -> Rebuild {
        match self.any_rebuilder() {
            _ if self.may_be_stale && self.takeover != Takeover::Complete => Rebuild::Refused,
            Some(rebuilder) => rebuilder.state.clone(),
            None => Rebuild::Running(self.manifest.tail.end),
        }
    }

    /// A store returns about as many objects per list request as a page has.
    pub(crate) fn lists_per_sweep(&self) -> u64 {
        1 + self.manifest.pages.len() as u64
    }

    pub(crate) fn next_scrub(&mut self, now: Instant) -> Option<Task> {
        self.scrubber.next_read(&self.manifest, &mut self.collector, now)
    }

    pub(crate) fn step(&mut self, cx: &StepContext<'_>, out: &mut Outbox<'_>) {
        let serves = cx.facts.leads_in == Some(self.epoch);
        let Some(point) = cx.point else {
            if serves && !cx.facts.relies {
                out.push(Action::Propose(TierAction::Trim(cx.facts.log_start)));
            }
            return;
        };
        self.note_commit(point, cx, out);
        if self.term.is_none() && point.claim == self.token {
            self.term = Some(point.term);
        }
        self.is_obsolete |= self.term.is_some() && point.claim != self.token;
        self.is_obsolete |= self.takeover == Takeover::Complete && point.manifest != self.committed;
        let lacking = self.manifest.tail.end.max(point.start)..point.end;
        self.is_obsolete |= self.is_rebuilt && !lacking.is_empty() && !cx.facts.has_locally(&lacking);
        // Without a controller, that term is probably its successor's.
        self.is_obsolete |= self.is_overtaken(point) && cx.has_controller;
        if self.is_obsolete || self.is_overtaken(point) {
            return;
        }
        let start = self.next_start(point, cx);
        if serves && start > point.start {
            out.push(Action::Propose(TierAction::Trim(start)));
        }
        if !self.take_over(point, cx, out) {
            return;
        }
        if self.is_rebuilt {
            return self.drive_round(point, cx, out);
        }
        if !point.is_unverified {
            if !std::mem::replace(&mut self.is_published, true) {
                out.push(Action::Publish(self.manifest.clone()));
            }
            self.collector.step((self.place, &self.manifest), cx, out);
            // The rebuild of a page may take an orphan in place of a lost object.
            if serves && self.lost_page.is_none() {
                self.orphans.step((self.place, &self.manifest), &mut self.collector, cx, out);
            }
            self.rebuild_page(point, cx, out);
            self.collector.suspects.step(self.place, cx, out);
            self.scrubber.step(point, self.collector.suspects.are_flagged(), cx, out);
        }
        if serves {
            self.maintain(cx, out);
        }
        if serves || point.is_unverified {
            self.drive_round(point, cx, out);
        }
    }

    /// Whether the store has a term that neither the metadata nor the takeover know, as on a machine that is resumed
    /// from a snapshot of its memory. A new takeover then decides whether the partition may continue (T49).
    fn is_overtaken(&self, point: &TierPoint) -> bool {
        self.collector.highest_seen.term > point.term.max(self.highest_term) && !planted!(T49)
    }

    fn request(&mut self, task: Task, out: &mut Outbox<'_>) {
        out.start(&mut self.request, Action::Request(Requester::Writer, task));
    }

    pub(crate) fn answered(&mut self, requester: Requester, result: Result<Answer, Failure>, now: Instant) {
        match requester {
            Requester::Collector => self.collector.answered(self.place, result, now),
            Requester::Cleaner => self.cleaner.answered(result, now),
            Requester::Scrubber => self.scrubber.read(result, now),
            Requester::Checkpoint => self.scrubber.checkpoint_answered(result, now),
            Requester::Suspects => self.collector.suspects.answered(result.map(drop), now),
            Requester::Upload(name) => self.uploaded(name, result.map(drop), now),
            Requester::Rebuilder(Some(_)) => {
                if let Some(lost) = &mut self.lost_page {
                    lost.rebuilder.answered(result, now);
                }
            }
            Requester::Rebuilder(None) => {
                if let Some(rebuilder) = &mut self.rebuilder {
                    rebuilder.answered(result, now);
                }
            }
            Requester::Orphans => self.orphans.answered(result, now),
            Requester::Pager => {
                self.unreadable_pages
                    .extend(result.as_ref().is_err_and(Failure::is_loss).then_some(self.reading));
                if let Some(Answer::Page(entries)) = self.pager.end(result, now) {
                    self.pages.insert(self.reading, entries);
                    self.pager.succeed();
                }
            }
            Requester::Writer | Requester::LocalRetention | Requester::OutcomeLookup => {
                if self.takeover == Takeover::Complete {
                    return self.round_answered(result, now);
                }
                self.takeover_answered(result, now);
            }
        }
    }

    /// True if the wanted pages are in memory. Otherwise the next one is requested.
    fn load_pages(&mut self, is_wanted: impl Fn(&Entry) -> bool, now: Instant, out: &mut Outbox<'_>) -> bool {
        let absent = self
            .manifest
            .pages
            .iter()
            .find(|page| is_wanted(page) && !self.pages.contains_key(&page.name))
            .copied();
        if let Some(page) = absent.filter(|_| self.pager.is_free(now)) {
            self.reading = page.name;
            out.start(&mut self.pager, Action::Request(Requester::Pager, Task::ReadPage(page)));
        }
        absent.is_none()
    }

    /// The same for a commit. The pages that it drops are read for its garbage list, unless they are lost.
    fn load_changed_pages(
        &mut self,
        is_needed: impl Fn(&Entry) -> bool,
        is_dropped: impl Fn(&Entry) -> bool,
        cx: &StepContext<'_>,
        out: &mut Outbox<'_>,
    ) -> bool {
        let lost = self.unreadable_pages.clone();
        let is_listed = |page: &Entry| is_dropped(page) && !lost.contains(&page.name);
        self.load_pages(|page| is_needed(page) || is_listed(page), cx.now.mono, out)
    }

    /// Reads the page that retention needs, and drives compaction.
    fn maintain(&mut self, cx: &StepContext<'_>, out: &mut Outbox<'_>) {
        let (config, now) = (&cx.facts.config, cx.now.mono);
        if self.round.is_none() {
            if !self.reuploads.is_paused(now)
                && self.cleaner.is_due(&self.manifest, cx)
                && self.load_pages(|_| true, now, out)
            {
                self.cleaner.begin(&self.manifest, &compose::all_entries(&self.manifest, &self.pages), cx);
            } else if config.cleanup.delete
                && (config.retention.is_some() || config.retention_bytes.is_some())
            {
                let first = self.manifest.pages.first().copied();
                self.load_pages(|page| Some(*page) == first, now, out);
            }
        }
        self.cleaner.step(cx, out);
    }

    /// The log start that DeleteRecords and retention ask for.
    fn next_start(&self, point: &TierPoint, cx: &StepContext<'_>) -> EndOffset {
        let facts = cx.facts;
        // Retention has deleted more on this replica than on the first leader of the tier.
        let local_start = (!point.has_records() && !facts.relies).then_some(facts.local_start);
        let expired_to = self.expired_to(point, cx);
        [Some(facts.wanted_start), local_start, expired_to].into_iter().flatten().fold(point.start, Ord::max)
    }

    /// The size of the log is that of the objects plus the local bytes after the tier end. Unknown state deletes nothing.
    fn expired_to(
        &self,
        point: &TierPoint,
        StepContext { facts, now, .. }: &StepContext<'_>,
    ) -> Option<EndOffset> {
        let (config, manifest) = (&facts.config, &self.manifest);
        if !config.cleanup.delete || facts.tier_end != point.end {
            return None;
        }
        if !point.has_records() {
            return Some(facts.expired_to);
        }
        let front = match manifest.pages.first() {
            _ if self.takeover != Takeover::Complete || self.is_rebuilt => return None,
            Some(page) => self.pages.get(&page.name)?,
            None => &manifest.entries,
        };
        let (time, bytes) = (config.retention, config.retention_bytes);
        let counts_arrival = config.retention_counts_arrival;
        let limits = Limits {
            time,
            counts_arrival,
            bytes,
            start: point.start.0,
            high_watermark: i64::MAX,
            now: now.wall,
        };
        let (mut total, mut start) = (manifest.bytes() + facts.lag_bytes, point.start);
        for entry in after(front, manifest.start) {
            if !may_delete(&entry.candidate(now.wall), total, &limits) {
                return Some(start);
            }
            (total, start) = (total - entry.bytes, entry.end);
        }
        Some(if manifest.pages.is_empty() { start.max(facts.expired_to) } else { start })
    }

    fn next_name(&mut self) -> ObjectName {
        let (term, seen) = (self.term.unwrap_or_default(), self.collector.highest_seen);
        // A machine that is resumed from a snapshot finds later objects of its own term. The next mark passes them.
        let taken = if seen.term == term { seen.sequence } else { 0 };
        let sequence = taken.max(self.collector.last_name.sequence).max(FIRST_SEQUENCE) + 1;
        self.collector.last_name = ObjectName { term, sequence, random: self.rng.next_u64() };
        match planted!(T5) {
            true => ObjectName { term: 1, sequence: sequence - FIRST_SEQUENCE, random: 0 },
            false => self.collector.last_name,
        }
    }
}
