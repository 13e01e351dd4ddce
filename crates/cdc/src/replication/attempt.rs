//! Follows the slot until something fails.
//!
//! The WAL has no DDL, so no transaction is applied before a probe has shown that the catalog is as it was after that
//! transaction. If it is not, the destinations are prepared for the new catalog, and a *barrier* is set at its LSN:
//! there they have the rows of exactly that catalog, and store its shapes.

use super::context::Context;
use super::cutover::Cutover;
use super::feed::Feed;
use super::halt::Halt;
use super::shape::{Catalog, Name};
use super::source::{Omissions, Probe, Snapshot, Source, Survey};
use super::target::{self, Target};
use super::topics::Topics;
use super::verify::{Report, Verification};
use super::{catalog, monitor, preflight};
use jobs::Operation;
use postgres::ledger::Ledger;
use postgres::pgoutput::{Change, Decoder, Step};
use postgres::slot::{Frame, IDLE_EVERY, PROBE_EVERY};
use sql::TablePattern;
use std::collections::{BTreeSet, HashSet};
use std::convert::Infallible;
use std::time::{Duration, Instant};
use worker_base::clock;
use worker_base::cluster::FINALIZE;

/// The shortest time between two commits, and between two probes.
const INTERVAL: Duration = Duration::from_millis(100);
/// The longest time between two commits during a backlog.
const CATCH_UP_INTERVAL: Duration = jobs::commit::CATCH_UP_INTERVAL;
/// A probe of a large catalog takes about a fifth of the time.
const PROBE_SHARE: u32 = 5;
/// A probe also takes long during an outage, which must not delay the changes after it.
const PROBE_PAUSE_MAX: Duration = Duration::from_secs(2);
/// How often a snapshot is taken again for tables that were created meanwhile. After that they follow later.
const SNAPSHOTS_MAX: usize = 3;

/// What an attempt leaves to the next one.
#[derive(Default)]
pub(super) struct Memory {
    /// The tables that have to be copied, whatever their shapes are. A partition follows its ancestors.
    pub(super) copied: BTreeSet<Name>,
    /// The commit LSN of the transaction that has blocked the job last.
    pub(super) blocked_lsn: u64,
}

pub(super) struct Attempt<'a, 'm> {
    cx: &'a Context<'a>,
    memory: &'m mut Memory,
    source: Source<'a>,
    feed: Feed,
    decoder: Decoder,
    target: Option<Target<'a>>,
    topics: Option<Topics<'a>>,
    /// The transactions before its LSN may be applied.
    probe: Probe,
    barrier: Option<Barrier<'a>>,
    /// It waits for the changes that the source may have had during its comparison.
    cutover: Option<Cutover>,
    omissions: Omissions,
    /// The patterns of a `recopy` that match no replicated table.
    unmatched: Vec<String>,
    /// All transactions that have committed before this are read.
    reached: u64,
    is_in_transaction: bool,
    /// The changes since the last commit.
    read: u64,
    times: Times,
}

struct Barrier<'a> {
    lsn: u64,
    catalog: Catalog,
    has_copies: bool,
    snapshot: Option<Snapshot<'a>>,
}

struct Times {
    committed: Instant,
    /// When the positions are committed even without changes.
    idle: Instant,
    probed: Instant,
    probe_pause: Duration,
}

impl<'a, 'm> Attempt<'a, 'm> {
    pub(super) fn start(cx: &'a Context<'a>, memory: &'m mut Memory) -> Result<Self, Halt> {
        preflight::check_once(cx)?;
        // A fenced worker fails in this commit, before it takes the slot and the target from its successor.
        cx.commit(Vec::new(), Vec::new())?;
        let source = Source::connect(cx)?;
        let target = cx.target.as_ref().map(|allowed| target::Stored::open(&source, allowed)).transpose()?;
        let all = [
            ("the target", target.as_ref().and_then(|own| own.progress.clone())),
            ("the topics", Topics::progress(cx)),
        ];
        let positions = all.into_iter().filter_map(|(name, progress)| Some((name, progress?.position.lsn)));
        let (feed, confirmed) = Feed::start(cx, positions.collect())?;
        let (target, topics, now) =
            (target.map(|stored| Target::new(stored, confirmed)), Topics::open(cx, confirmed)?, clock::now());
        cx.monitor.borrow_mut().is_started = true;
        Ok(Self {
            cx,
            memory,
            source,
            feed,
            decoder: Decoder::default(),
            target,
            topics,
            probe: Probe::default(),
            barrier: None,
            cutover: None,
            omissions: Omissions::default(),
            unmatched: Vec::new(),
            reached: 0,
            is_in_transaction: false,
            read: 0,
            times: Times { committed: now, idle: now + IDLE_EVERY, probed: now, probe_pause: INTERVAL },
        })
    }

    pub(super) fn run(mut self) -> Result<Infallible, Halt> {
        self.reconcile()?;
        loop {
            for frame in self.feed.next(self.cx, INTERVAL)? {
                self.handle(frame)?;
                self.conclude_cutover()?;
            }
            self.conclude_cutover()?;
            let now = clock::now();
            if !self.is_in_transaction && self.feed.is_empty() && now - self.times.committed >= INTERVAL {
                self.commit()?;
                if self.barrier.is_none()
                    && self.reached >= self.probe.lsn
                    && now - self.times.probed >= PROBE_EVERY
                {
                    self.check_catalogs()?;
                }
            }
            self.cx.report()?;
        }
    }

    fn ledgers(&mut self) -> impl Iterator<Item = &mut Ledger> {
        self.target
            .iter_mut()
            .map(|own| &mut own.ledger)
            .chain(self.topics.iter_mut().map(|own| &mut own.ledger))
    }

    fn handle(&mut self, frame: Frame) -> Result<(), Halt> {
        let message = match frame {
            Frame::Message(message) => message,
            Frame::Keepalive { lsn, is_awaited } => {
                self.times.idle = if is_awaited { clock::now() } else { self.times.idle };
                return if self.is_in_transaction { Ok(()) } else { self.reach(lsn) };
            }
        };
        match self.decoder.decode(message).map_err(|cause| Halt::lost(&cause))? {
            Step::Nothing => Ok(()),
            Step::Begin { commit_lsn } => self.begin(commit_lsn),
            Step::Change(change) => self.apply(change),
            Step::Truncate(changes) => changes.into_iter().try_for_each(|change| self.apply(change)),
            Step::End { commit, end_lsn } => {
                self.ledgers()
                    .try_for_each(|ledger| ledger.end(commit, end_lsn))
                    .map_err(|cause| Halt::lost(&cause))?;
                self.is_in_transaction = false;
                self.reach(end_lsn)?;
                if clock::now() - self.times.committed >= CATCH_UP_INTERVAL { self.commit() } else { Ok(()) }
            }
        }
    }

    fn begin(&mut self, commit_lsn: u64) -> Result<(), Halt> {
        self.reach(commit_lsn)?;
        while commit_lsn >= self.probe.lsn {
            self.commit()?;
            self.cx.sleep(self.times.probe_pause.saturating_sub(clock::now() - self.times.probed))?;
            self.check_catalogs()?;
            self.reach(commit_lsn)?;
        }
        if commit_lsn == self.memory.blocked_lsn {
            self.commit()?;
        }
        self.ledgers().for_each(Ledger::begin);
        self.is_in_transaction = true;
        Ok(())
    }

    fn apply(&mut self, change: Change) -> Result<(), Halt> {
        self.read += 1;
        self.cutover.iter_mut().for_each(|cutover| cutover.has_seen_writes = true);
        self.topics.iter_mut().try_for_each(|topics| topics.apply(&change, &self.source))?;
        self.target.as_mut().map_or(Ok(()), |target| target.apply(change))
    }

    fn reach(&mut self, lsn: u64) -> Result<(), Halt> {
        self.ledgers().try_for_each(|ledger| ledger.reach(lsn)).map_err(|cause| Halt::lost(&cause))?;
        self.reached = self.reached.max(lsn);
        self.barrier.take_if(|barrier| lsn >= barrier.lsn).map_or(Ok(()), |barrier| self.pass(&barrier))
    }

    /// Commits what may be committed, between two transactions of the source.
    fn commit(&mut self) -> Result<(), Halt> {
        let (cx, now) = (self.cx, clock::now());
        let (is_idle, before) =
            (now >= self.times.idle, self.ledgers().map(|ledger| ledger.committed.lsn).min());
        let is_held = self.target.as_ref().is_some_and(|target| !target.ledger.may_commit());
        let has_target_moved =
            self.target.as_mut().filter(|_| !is_held).map_or(Ok(false), |target| target.commit(is_idle))?;
        let read = std::mem::take(&mut self.read);
        cx.state.borrow_mut().head.records_in += read;
        let has_warnings = self.note_warnings();
        let is_forced = has_warnings || (is_idle && has_target_moved);
        match &mut self.topics {
            Some(topics) => topics.commit(is_forced, is_idle)?,
            None if is_forced => cx.commit(Vec::new(), Vec::new())?,
            None => cx.monitor.borrow_mut().note(&cx.state.borrow().head),
        }
        if let Some(lsn) = Ledger::confirmable(self.ledgers().map(|ledger| &*ledger)) {
            self.feed.link.confirm(lsn);
        }
        (self.times.committed, self.times.idle) =
            (now, if is_idle { now + IDLE_EVERY } else { self.times.idle });
        let (is_complete, mut monitor) = (
            self.barrier.is_none() && self.reached >= self.probe.lsn && !self.probe.fingerprint.is_empty(),
            cx.monitor.borrow_mut(),
        );
        if is_complete {
            monitor.complete_ms = Some(self.probe.millis);
        }
        let has_moved = self.ledgers().map(|ledger| ledger.committed.lsn).min() > before;
        if (is_complete || (has_moved && self.barrier.as_ref().is_none_or(|own| !own.has_copies)))
            && self.reached > self.memory.blocked_lsn
        {
            monitor.clear_obstacle();
        }
        Ok(())
    }

    /// Returns whether they have changed.
    fn note_warnings(&self) -> bool {
        let (name, head) = (&self.cx.task.name, &mut self.cx.state.borrow_mut().head);
        let of_target = self.target.iter().flat_map(Target::warnings);
        let of_topics = self.topics.iter().flat_map(|topics| topics.register.warnings(name));
        let warnings = monitor::shortened(
            of_target.chain(of_topics).chain(self.omissions.warnings.iter().cloned()).collect(),
        );
        std::mem::replace(&mut head.warnings, warnings) != head.warnings
    }

    /// All changes so far are committed.
    fn check_catalogs(&mut self) -> Result<(), Halt> {
        let (start, probe) = (clock::now(), self.source.probe()?);
        let is_target_altered = self.target.as_ref().map_or(Ok(false), Target::is_altered)?;
        self.topics.iter_mut().try_for_each(Topics::check)?;
        (self.times.probed, self.times.probe_pause) = (start, probe_pause(clock::now() - start));
        if is_target_altered || probe.fingerprint != self.probe.fingerprint {
            return self.reconcile();
        }
        self.probe = probe;
        Ok(())
    }

    /// Prepares the destinations for the present catalog, and sets the barrier.
    fn reconcile(&mut self) -> Result<(), Halt> {
        self.cutover = None;
        let (survey, snapshot) = self.survey()?;
        let Survey { catalog, omissions, probe, end_lsn } = survey;
        self.omissions = omissions;
        self.target
            .iter_mut()
            .try_for_each(|target| target.prepare(&catalog, snapshot.as_ref(), &self.source))?;
        let is_needed = self.topics.as_ref().is_some_and(Topics::has_work) || self.compares();
        // An open snapshot holds back the source's vacuum.
        let (has_copies, snapshot) = (snapshot.is_some(), snapshot.filter(|_| is_needed));
        self.cx.monitor.borrow_mut().begin(None);
        (self.probe, self.barrier) = (probe, Some(Barrier { lsn: end_lsn, catalog, has_copies, snapshot }));
        self.reach(self.reached)
    }

    /// A catalog whose tables are published, with its snapshot if the destinations need one.
    fn survey(&mut self) -> Result<(Survey, Option<Snapshot<'a>>), Halt> {
        let mut snapshots = 0..SNAPSHOTS_MAX;
        loop {
            let mut survey = self.source.survey()?;
            let statements = self.source.publication_changes(&survey.catalog)?;
            if !statements.is_empty() {
                self.source.publish(&statements)?;
                survey = self.source.survey()?;
            }
            survey.postpone_unpublished();
            if !self.plan(&survey.catalog)? {
                return Ok((survey, None));
            }
            let (snapshot, mut survey) = Snapshot::take(self.cx)?;
            if !survey.postpone_unpublished() || snapshots.next().is_none() {
                return self.plan(&survey.catalog).map(|_| (survey, Some(snapshot)));
            }
        }
    }

    fn operation(&self) -> Option<&'a Operation> {
        self.cx.state.borrow().command(self.cx.task).map(|command| &command.operation)
    }

    fn compares(&self) -> bool {
        matches!(self.operation(), Some(Operation::Verify | Operation::Cutover { .. }))
    }

    /// Lets each destination choose the tables that it has to copy. Returns whether that needs a snapshot.
    fn plan(&mut self, catalog: &Catalog) -> Result<bool, Halt> {
        let (operation, mut named) = (self.operation(), HashSet::<u32>::new());
        if let Some(Operation::Recopy(patterns)) = operation {
            let (all, replicated) = (
                TablePattern::parse_list(patterns),
                HashSet::<u32>::from_iter(catalog.values().map(|shape| shape.oid)),
            );
            self.unmatched = Vec::from_iter(all.is_err().then(|| patterns.clone()));
            for pattern in all.unwrap_or_default().chunks(1) {
                let oids = self.source.0.json::<u32>(&catalog::matching(pattern))?;
                self.unmatched.extend(
                    (!oids.iter().any(|oid| replicated.contains(oid))).then(|| pattern[0].to_string()),
                );
                named.extend(oids);
            }
        }
        self.memory.copied.extend(
            catalog.values().filter(|shape| named.contains(&shape.oid)).map(|shape| shape.name.clone()),
        );
        let is_forced = |name: &Name| self.memory.copied.contains(name);
        let forced = catalog.values().filter(|shape| {
            shape.is_leaf() && (is_forced(&shape.name) || shape.ancestors.iter().any(is_forced))
        });
        let forced = BTreeSet::from_iter(forced.map(|shape| &shape.name));
        let of_target = self
            .target
            .as_mut()
            .map_or(Ok(false), |target| target.plan(catalog, &forced, &self.memory.copied))?;
        let of_topics = self
            .topics
            .as_mut()
            .map_or(Ok(false), |topics| topics.plan(catalog, &forced, &self.memory.copied))?;
        Ok(of_target || of_topics || self.compares())
    }

    fn note_loaded(&self) -> Result<(), Halt> {
        let cx = self.cx;
        let servers = [&cx.source].into_iter().chain(&cx.target).map(|own| own.server.to_string());
        let loaded = (cx.generation, Vec::from_iter(servers));
        if cx.state.borrow().head.loaded != loaded {
            cx.state.borrow_mut().head.loaded = loaded;
            cx.commit(Vec::new(), Vec::new())?;
        }
        Ok(())
    }

    /// Exactly the transactions before the barrier are applied.
    fn pass(&mut self, Barrier { catalog, snapshot, .. }: &Barrier<'a>) -> Result<(), Halt> {
        self.target.iter_mut().try_for_each(|target| target.finish(catalog))?;
        self.topics.iter_mut().try_for_each(|topics| topics.finish(catalog, snapshot.as_ref()))?;
        let copied = std::mem::take(&mut self.memory.copied);
        let (target, topics) = (self.target.as_ref(), self.topics.as_ref());
        let verification =
            Verification { cx: self.cx, source: &self.source, target, topics, omissions: &self.omissions };
        let refusal =
            |problem: &str| Some(Report { problems: vec![problem.to_owned()], ..Report::default() });
        let report = match (self.operation(), snapshot, target) {
            (None, ..) => None,
            (Some(Operation::Verify), Some(snapshot), _) => {
                let mut report = verification.run(catalog, snapshot)?;
                report.summary +=
                    target.map_or("", |_| ". `ottla job cutover --dry-run` also compares the schemas");
                Some(report)
            }
            (Some(Operation::Cutover { .. }), ..) if self.cx.task.level < jobs::REVISION_LEVEL => {
                refusal(&format!("a cut-over needs ottla.version {}: {FINALIZE}", jobs::REVISION_LEVEL))
            }
            (Some(&Operation::Cutover { is_dry_run, allows_missing }), Some(snapshot), Some(target)) => {
                let rows = verification.run(catalog, snapshot)?;
                self.cutover = Some(Cutover::compare(
                    rows,
                    catalog,
                    (&self.source, target),
                    (is_dry_run, allows_missing),
                )?);
                None
            }
            (Some(Operation::Cutover { .. }), ..) => {
                refusal("the replication has no 'target.url' to cut over to")
            }
            (Some(Operation::Recopy(_)), ..) => {
                let problem =
                    |pattern| format!("no replicated table matches {pattern}: expected SCHEMA.TABLE");
                Some(Report {
                    summary: format!("{} tables copied again", copied.len()),
                    problems: self.unmatched.iter().map(problem).collect(),
                    ..Report::default()
                })
            }
            (
                Some(
                    Operation::Verify
                    | Operation::Skip(_)
                    | Operation::SkipDeferred
                    | Operation::Redrive
                    | Operation::Dismiss,
                ),
                ..,
            ) => refusal("a replication has no rejected or deferred rows"),
        };
        self.cx.monitor.borrow_mut().begin(None);
        self.commit()?;
        self.note_loaded()?;
        report.map_or(Ok(()), |report| self.answer(&report))
    }

    fn conclude_cutover(&mut self) -> Result<(), Halt> {
        let is_due = |cutover: &mut Cutover| !self.is_in_transaction && self.reached >= cutover.end_lsn;
        let Some(cutover) = self.cutover.take_if(is_due) else { return Ok(()) };
        self.commit()?;
        let Some(target) = &self.target else { return Ok(()) };
        let report = cutover.conclude(&self.probe, &self.source, target)?;
        self.answer(&report)
    }

    fn answer(&self, report: &Report) -> Result<(), Halt> {
        let receipt =
            self.cx.task.command.as_ref().map(|own| own.receipt(report.summary.clone(), &report.problems));
        self.cx.monitor.borrow_mut().script = report.script();
        self.cx.state.borrow_mut().head.receipt = receipt;
        Ok(self.cx.commit(Vec::new(), Vec::new())?)
    }
}

/// The shortest time from the start of a probe to that of the next.
fn probe_pause(duration: Duration) -> Duration {
    (duration * PROBE_SHARE).clamp(INTERVAL, PROBE_PAUSE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_that_has_waited_for_an_outage_does_not_delay_the_next() {
        let (ordinary, outage) = (Duration::from_millis(60), Duration::from_secs(20));
        assert!(probe_pause(ordinary) > ordinary && probe_pause(outage) < outage);
    }
}
