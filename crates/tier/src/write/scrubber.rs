//! Reads all data objects of a partition once per interval, so that corruption is found before a consumer needs
//! them. What it cannot read becomes a suspect.

use crate::format::checkpoint::{Checkpoint, Pass};
use crate::format::manifest::{Entry, Manifest, after};
use crate::gc::collector::Collector;
use crate::step::action::{Action, Outbox, Requester};
use crate::step::context::StepContext;
use crate::store::failure::Failure;
use crate::store::request::{Answer, Task};
use crate::store::retry::RetryingRequest;
use base::{Instant, Now, Span, Timestamp, hit, planted};
use cluster::tier::{ObjectName, TierPoint};
use std::sync::Arc;

const SAVE_EVERY: Span = Span::from_secs(10);
/// A checkpoint that the store refuses for this long, as an archived one, is replaced.
const LOAD_FOR: Span = Span::from_secs(30);
/// A checkpoint from further in the future was written with a wrong clock.
const CLOCK_SKEW_MAX: Span = Span::from_secs(60);

#[derive(Debug, Default)]
pub(crate) struct Scrubber {
    /// Loads and saves the checkpoint.
    pub(crate) request: RetryingRequest,
    /// Times are counted from here, so a jump of the wall clock has no effect.
    origin: Option<Now>,
    /// `None` until it is loaded.
    checkpoint: Option<Checkpoint>,
    unsaved_since: Option<Instant>,
    reader: RetryingRequest,
    reading: Option<Task>,
    page: Option<(ObjectName, Arc<Vec<Entry>>)>,
    /// The object of the last read, if that has failed. A commit may have replaced it meanwhile.
    failed: Option<ObjectName>,
}

impl Scrubber {
    fn time(&self, now: Instant) -> Timestamp {
        self.origin.map_or(Timestamp::NONE, |origin| origin.wall.plus(now.since(origin.mono)))
    }

    /// The time within which every object has been uploaded or read.
    pub(crate) fn age(&self, now: Instant) -> Option<Span> {
        Some(self.time(now).since(self.checkpoint?.checked_at?))
    }

    /// How long the present pass has taken.
    pub(crate) fn running_for(&self, now: Instant) -> Option<Span> {
        Some(self.time(now).since(self.checkpoint?.pass?.began))
    }

    /// `may_save` is false while a suspect has no flag: the next leader would not read it.
    pub(crate) fn step(
        &mut self,
        point: &TierPoint,
        may_save: bool,
        cx: &StepContext<'_>,
        out: &mut Outbox<'_>,
    ) {
        let now = cx.now.mono;
        self.origin.get_or_insert(Now { wall: cx.latest, mono: now });
        let (time, age) = (self.time(now), self.age(now));
        if !point.has_records() {
            self.checkpoint = Some(Checkpoint { checked_at: Some(time), pass: None });
            return self.request.succeed();
        }
        let mut task = Some(Task::ReadCheckpoint);
        if let Some(checkpoint) = &mut self.checkpoint {
            let has_waited = |since| checkpoint.pass.is_none() || now.since(since) >= SAVE_EVERY;
            let saves = may_save && self.unsaved_since.is_some_and(has_waited);
            task = saves.then_some(Task::WriteCheckpoint(*checkpoint));
            if cx.settings.scrub_interval.is_some_and(|every| age.is_none_or(|age| age >= every)) {
                checkpoint.pass.get_or_insert(Pass { began: time, next: point.start, end: point.end });
            }
            checkpoint.pass.iter_mut().for_each(|pass| pass.next = pass.next.max(point.start));
        }
        if let Some(task) = task.filter(|_| self.request.is_free(now)) {
            self.unsaved_since = None;
            out.start(&mut self.request, Action::Request(Requester::Checkpoint, task));
        }
    }

    pub(crate) fn checkpoint_answered(&mut self, result: Result<Answer, Failure>, now: Instant) {
        let result =
            result.or_else(|failure| if failure.is_loss() { Ok(Answer::Done) } else { Err(failure) });
        let latest = Some(self.time(now).plus(CLOCK_SKEW_MAX));
        let found = match self.request.end(result, now) {
            Some(Answer::Checkpoint(it)) if it.checked_at.max(it.pass.map(|pass| pass.began)) <= latest => it,
            Some(_) => Checkpoint::default(),
            None => {
                if self.origin.is_some_and(|origin| now.since(origin.mono) >= LOAD_FOR) {
                    self.checkpoint.get_or_insert_default();
                }
                return self.unsaved_since = Some(Instant::ZERO);
            }
        };
        self.checkpoint.get_or_insert(found);
        self.request.succeed();
    }

    /// The next read of the present pass. The node asks for it when its rate allows.
    pub(crate) fn next_read(
        &mut self,
        manifest: &Manifest,
        collector: &mut Collector,
        now: Instant,
    ) -> Option<Task> {
        let checkpoint = self.checkpoint.as_mut().filter(|_| self.reader.is_free(now))?;
        let task = loop {
            let pass = checkpoint.pass.as_mut().filter(|_| collector.suspects.accepts_more())?;
            self.unsaved_since.get_or_insert(now);
            let entries = match (after(&manifest.pages, pass.next).first(), &self.page) {
                (Some(page), Some((name, entries))) if page.name == *name => entries,
                (Some(page), _) => break Task::ReadPage(*page),
                (None, _) => &manifest.entries,
            };
            let Some(entry) = after(entries, pass.next).first().filter(|_| pass.next < pass.end) else {
                hit!(tier_scrubbed);
                (*checkpoint, self.page) = (Checkpoint { checked_at: Some(pass.began), pass: None }, None);
                return None;
            };
            if self.failed.take() == Some(entry.name) {
                collector.suspects.add(*entry, false);
            } else if !collector.reports(entry) {
                break if planted!(T32) {
                    Task::CheckSizes(vec![*entry])
                } else {
                    Task::ReadBack(vec![*entry])
                };
            }
            pass.next = entry.end;
        };
        self.reader.is_busy = true;
        Some(self.reading.insert(task).clone())
    }

    /// Sweeps report a page that cannot be read.
    pub(crate) fn read(&mut self, result: Result<Answer, Failure>, now: Instant) {
        let pass = self.checkpoint.as_mut().and_then(|checkpoint| checkpoint.pass.as_mut());
        self.reader.is_busy = false;
        match (self.reading.take(), result, pass) {
            (Some(Task::ReadPage(page)), Ok(Answer::Page(entries)), _) => {
                self.page = Some((page.name, entries))
            }
            (Some(Task::ReadPage(_)), Err(failure), _) => self.reader.fail(failure, now),
            (Some(Task::ReadBack(read)), Ok(_), Some(pass)) => pass.next = pass.next.max(read[0].end),
            (Some(Task::ReadBack(read)), Err(_), _) => self.failed = Some(read[0].name),
            _ => {}
        }
    }
}
