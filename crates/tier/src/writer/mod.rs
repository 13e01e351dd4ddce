//! The leader's side of a tier: takes it over, advances its log start, and begins rounds of uploads.

mod compose;
mod cut;
mod footers;
mod lost_commits;
mod lost_page;
mod orphan_check;
mod orphans;
mod pins;
mod probe;
mod rebuild;
mod reupload;
mod round;
mod takeover;

pub(crate) use footers::{footer_range, wider};
pub use rebuild::Rebuild;

use crate::action::{Action, Asker, Outbox};
use crate::author::Author;
use crate::cleaner::Cleaner;
use crate::collector::Collector;
use crate::failure::Failure;
use crate::garbage_list::{LISTED_SEQUENCE, data_sequence};
use crate::line::Line;
use crate::lineage::LINKED_SEQUENCE;
use crate::manifest::{Entry, Manifest, after};
use crate::names::Place;
use crate::pointer::Pointer;
use crate::request::{Answer, Task};
use crate::scrubber::Scrubber;
use crate::situation::{Facts, Situation};
use base::{EndOffset, Instant, LeaderEpoch, Rng, planted};
use cluster::tier::{ManifestName, ObjectName, TierAction, TierPoint};
use lost_page::LostPage;
use orphans::Orphans;
use probe::Listing;
use rebuild::Rebuilder;
use reupload::Reuploads;
use round::Round;
use seglog::{Limits, may_delete};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use takeover::Takeover;

/// The pages that are in memory.
type Pages = BTreeMap<ObjectName, Arc<Vec<Entry>>>;

#[derive(Debug)]
pub(crate) struct Writer {
    place: Place,
    epoch: LeaderEpoch,
    rng: Rng,
    line: Line,
    takeover: Takeover,
    listing: Listing,
    /// The store may have commits that the metadata lack.
    may_be_stale: bool,
    rebuilder: Option<Box<Rebuilder>>,
    /// The manifest is rebuilt and not committed yet. It may end before the tier end, so only a round uses it.
    is_rebuilt: bool,
    /// Identifies this writer's claim.
    token: u64,
    highest_term: u64,
    /// The pointer, while the committed manifest that it names is taken over.
    own_pointer: Option<Box<Pointer>>,
    term: Option<u64>,
    /// Its names have higher sequence numbers.
    first_sequence: u64,
    /// The committed manifest, or the one that is being adopted.
    manifest: Arc<Manifest>,
    /// The name that the metadata have for it.
    committed: Option<ManifestName>,
    /// When this writer has made its last commit.
    committed_at: Option<Instant>,
    is_published: bool,
    pages: Pages,
    pager: Line,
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
    pub(crate) fn new(place: Place, epoch: LeaderEpoch, seed: u64) -> Self {
        Self {
            place,
            epoch,
            rng: Rng::new(seed),
            line: Line::default(),
            takeover: Takeover::Begun,
            listing: if planted!(T38) { Listing::Confirmed } else { Listing::Empty },
            may_be_stale: false,
            rebuilder: None,
            is_rebuilt: false,
            token: TierPoint::token(epoch, seed),
            highest_term: 0,
            own_pointer: None,
            term: None,
            first_sequence: LINKED_SEQUENCE,
            manifest: Arc::default(),
            committed: None,
            committed_at: None,
            is_published: false,
            pages: Pages::new(),
            pager: Line::default(),
            unreadable_pages: BTreeSet::new(),
            lost_page: None,
            reading: ObjectName::default(),
            round: None,
            last_round: None,
            described_at: Instant::ZERO,
            waiting_since: None,
            collector: Collector::default(),
            orphans: Orphans::new(place),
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
        let lines = [
            &self.line,
            &self.pager,
            &self.collector.line,
            &self.cleaner.line,
            &self.scrubber.line,
            &suspects.line,
        ]
        .map(|line| &line.failure);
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
            self.any_rebuilder().and_then(|rebuilder| rebuilder.line.failure.as_ref()),
            self.orphans.failure.as_ref(),
            self.collector.unreadable.as_ref(),
            self.collector.unlisted.as_ref(),
            self.reuploads.failure.as_ref(),
        ];
        lines.into_iter().flatten().chain(others.into_iter().flatten())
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

    pub(crate) fn step(&mut self, situation: &Situation<'_>, out: &mut Outbox<'_>) {
        let serves = situation.facts.leads_in == Some(self.epoch);
        let Some(point) = situation.point else {
            if serves && !situation.facts.relies {
                out.push(Action::Propose(TierAction::Trim(situation.facts.log_start)));
            }
            return;
        };
        if situation.lists_garbage {
            self.first_sequence = LISTED_SEQUENCE;
        }
        self.note_commit(point, situation, out);
        if self.term.is_none() && point.claim == self.token {
            self.term = Some(point.term);
            self.collector.own.author = Some(Author::new(point.term, self.token));
        }
        self.is_obsolete |= self.term.is_some() && point.claim != self.token;
        self.is_obsolete |= self.takeover == Takeover::Complete && point.manifest != self.committed;
        let lacking = self.manifest.tail.end.max(point.start)..point.end;
        self.is_obsolete |= self.is_rebuilt && !lacking.is_empty() && !situation.facts.has_locally(&lacking);
        // Without a controller, that term is probably its successor's.
        self.is_obsolete |= self.is_overtaken(point) && situation.has_controller;
        if self.is_obsolete || self.is_overtaken(point) {
            return;
        }
        if serves && !point.is_unverified {
            self.orphans.note_takeover(point, situation.facts);
        }
        let start = self.next_start(point, situation);
        if serves && start > point.start {
            out.push(Action::Propose(self.trim(start, point, situation.facts)));
        }
        if !self.take_over(point, situation, out) {
            return;
        }
        self.orphans.note_writers((point, &self.manifest), situation, self.token);
        if self.is_rebuilt {
            return self.drive_round(point, situation, out);
        }
        if !point.is_unverified {
            if !std::mem::replace(&mut self.is_published, true) {
                out.push(Action::Publish(self.manifest.clone()));
            }
            self.collector.step((self.place, &self.manifest), situation, out);
            self.orphans.step(&self.manifest, &mut self.collector, situation, out);
            self.rebuild_page(point, situation, out);
            self.collector.suspects.step(self.place, situation, out);
            self.scrubber.step(point, self.collector.suspects.are_flagged(), situation, out);
        }
        if serves {
            if self.orphans.pins.are_owed() && self.term.is_none() && point.claim != TierPoint::UNCLEAN_CLAIM
            {
                // If the store refuses them, the next leader has to write them, whatever is deleted by then.
                out.push(Action::Propose(self.claim(point, TierPoint::UNCLEAN_CLAIM, situation)));
            }
            self.maintain(situation, out);
        }
        // The mark of a commit passes the objects that need a pin, and its manifest hides the later ones.
        let must_wait = self.orphans.pins.next_task().is_some()
            || (self.orphans.lost_commits.is_running() && !planted!(T56));
        if (serves && !must_wait) || point.is_unverified {
            self.drive_round(point, situation, out);
        }
    }

    /// Whether the store has a term that neither the metadata nor the takeover know, as on a machine that is resumed
    /// from a snapshot of its memory. A new takeover then decides whether the partition may continue (T49).
    fn is_overtaken(&self, point: &TierPoint) -> bool {
        let is_later = |name: ObjectName| name.term > point.term.max(self.highest_term);
        self.collector.highest_foreign.is_some_and(is_later) && !planted!(T49)
    }

    fn request(&mut self, task: Task, out: &mut Outbox<'_>) {
        out.start(&mut self.line, Action::Request(Asker::Writer, task));
    }

    pub(crate) fn answered(&mut self, asker: Asker, result: Result<Answer, Failure>, now: Instant) {
        match asker {
            Asker::Collector => self.collector.answered(self.place, result, now),
            Asker::Cleaner => self.cleaner.answered(result, now),
            Asker::Scrubber => self.scrubber.read(result, now),
            Asker::Checkpoint => self.scrubber.checkpoint_answered(result, now),
            Asker::Suspects => self.collector.suspects.answered(result.map(drop), now),
            Asker::Upload(name) => self.uploaded(name, result.map(drop), now),
            Asker::Rebuilder(Some(_)) => {
                if let Some(lost) = &mut self.lost_page {
                    lost.rebuilder.answered(result, now);
                }
            }
            Asker::Rebuilder(None) => {
                if let Some(rebuilder) = &mut self.rebuilder {
                    rebuilder.answered(result, now);
                }
            }
            Asker::Orphans => self.orphans.answered(result, &self.manifest, &mut self.collector, now),
            Asker::Pager => {
                self.unreadable_pages
                    .extend(result.as_ref().is_err_and(Failure::is_loss).then_some(self.reading));
                if let Some(Answer::Page(entries)) = self.pager.end(result, now) {
                    self.pages.insert(self.reading, entries);
                    self.pager.succeed();
                }
            }
            Asker::Writer | Asker::Keeper | Asker::Settler => {
                if self.takeover == Takeover::Complete && self.listing != Listing::Confirmed {
                    return self.probe_answered(result, now);
                }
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
            out.start(&mut self.pager, Action::Request(Asker::Pager, Task::ReadPage(page)));
        }
        absent.is_none()
    }

    /// The same for a commit. The pages that it drops are read for its garbage list, unless they are lost.
    fn load_changed_pages(
        &mut self,
        is_needed: impl Fn(&Entry) -> bool,
        is_dropped: impl Fn(&Entry) -> bool,
        situation: &Situation<'_>,
        out: &mut Outbox<'_>,
    ) -> bool {
        let lost = self.unreadable_pages.clone();
        let is_listed =
            |page: &Entry| situation.lists_garbage && is_dropped(page) && !lost.contains(&page.name);
        self.load_pages(|page| is_needed(page) || is_listed(page), situation.now.mono, out)
    }

    /// Reads the page that retention needs, and drives compaction.
    fn maintain(&mut self, situation: &Situation<'_>, out: &mut Outbox<'_>) {
        let (config, now) = (&situation.facts.config, situation.now.mono);
        if self.round.is_none() {
            if !self.reuploads.is_paused(now)
                && self.cleaner.is_due(&self.manifest, situation)
                && self.load_pages(|_| true, now, out)
            {
                self.cleaner.begin(
                    &self.manifest,
                    &compose::all_entries(&self.manifest, &self.pages),
                    situation,
                );
            } else if config.cleanup.delete
                && (config.retention.is_some() || config.retention_bytes.is_some())
            {
                let first = self.manifest.pages.first().copied();
                self.load_pages(|page| Some(*page) == first, now, out);
            }
        }
        self.cleaner.step(situation, out);
    }

    /// The log start that DeleteRecords and retention ask for.
    fn next_start(&self, point: &TierPoint, situation: &Situation<'_>) -> EndOffset {
        let facts = situation.facts;
        // Retention has deleted more on this replica than on the first leader of the tier.
        let local_start = (!point.has_records() && !facts.relies).then_some(facts.local_start);
        let expired_to = self.expired_to(point, situation);
        [Some(facts.wanted_start), local_start, expired_to].into_iter().flatten().fold(point.start, Ord::max)
    }

    /// The size of the log is that of the objects plus the local bytes after the tier end. Unknown state deletes nothing.
    fn expired_to(
        &self,
        point: &TierPoint,
        Situation { facts, now, .. }: &Situation<'_>,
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
        self.name_at(self.next_sequence())
    }

    fn next_data_name(&mut self, is_replacement: bool) -> ObjectName {
        self.name_at(data_sequence(self.next_sequence(), is_replacement))
    }

    fn next_sequence(&self) -> u64 {
        // The next mark passes all objects of a reused term, so they are checked and no import takes their manifest.
        let foreign = self.collector.highest_foreign.filter(|name| Some(name.term) == self.term);
        foreign.map_or(0, |name| name.sequence).max(self.collector.own.sequence).max(self.first_sequence) + 1
    }

    fn name_at(&mut self, sequence: u64) -> ObjectName {
        self.collector.own.sequence = sequence;
        match planted!(T5) {
            true => ObjectName { term: 1, sequence: sequence - self.first_sequence, random: 0 },
            false => self.collector.own.author.unwrap_or_default().name(sequence, self.rng.next_u64()),
        }
    }
}
