//! The part of a compaction that runs on a job thread: it reads or rewrites one downloaded object.

use crate::format::manifest::Entry;
use crate::format::object::{Downloaded, Object};
use crate::step::context::Sizes;
use base::Span;
use seglog::{AbortedTransaction, RecordCodec, SteppedPass};
use wire::record::BatchError;

/// What a pass carries from step to step.
#[derive(Debug)]
pub(crate) struct Carried {
    pub(crate) pass: SteppedPass,
    sizes: Sizes,
    /// Objects are merged only within periods of this length, so that young records do not keep old ones from expiring.
    period: Span,
    held: Option<Held>,
}

/// Rewritten batches that may be merged with the next ones.
#[derive(Debug)]
struct Held {
    source: Entry,
    batches: Vec<u8>,
    aborted: Vec<AbortedTransaction>,
    is_changed: bool,
}

#[derive(Debug)]
pub(crate) enum Input {
    Note(Downloaded),
    Rewrite(Entry, Downloaded),
    Finish,
}

/// Work for a job thread.
#[derive(Debug)]
pub struct CompactionStep(pub(crate) Box<Carried>, pub(crate) Input);

/// Its result: whether more keys fit, and the replacement that is complete.
#[derive(Debug)]
pub struct CompactionDone(pub(crate) Box<Carried>, pub(crate) Result<(bool, Option<Object>), BatchError>);

impl CompactionStep {
    /// Takes time, and no I/O.
    #[must_use]
    pub fn run(self, codec: &dyn RecordCodec) -> CompactionDone {
        let Self(mut carried, input) = self;
        let outcome = match input {
            Input::Note(object) => {
                carried.pass.note(&object.batches, &object.aborted, codec).map(|fits| (fits, None))
            }
            Input::Rewrite(source, object) => carried.rewrite(source, object, codec).map(|done| (true, done)),
            Input::Finish => Ok((true, carried.release(codec))),
        };
        CompactionDone(carried, outcome)
    }
}

impl Carried {
    pub(crate) const fn new(pass: SteppedPass, sizes: Sizes, period: Span) -> Self {
        Self { pass, sizes, period, held: None }
    }

    fn rewrite(
        &mut self,
        source: Entry,
        object: Downloaded,
        codec: &dyn RecordCodec,
    ) -> Result<Option<Object>, BatchError> {
        let batches = self.pass.rewrite(&object.batches, &object.aborted, codec)?;
        let period = |entry: &Entry| entry.youngest.0.cast_unsigned() / self.period.as_millis().max(1);
        let fits = |held: &Held| {
            (held.batches.len() + batches.len()) as u64 <= self.sizes.object_bytes / 2
                && period(&held.source) == period(&source)
        };
        if self.held.as_ref().is_some_and(fits)
            && let Some(held) = &mut self.held
        {
            held.batches.extend(batches);
            held.aborted.extend(object.aborted);
            (held.source.youngest, held.is_changed) = (held.source.youngest.max(source.youngest), true);
            return Ok(None);
        }
        let done = self.release(codec);
        self.held =
            Some(Held { source, is_changed: batches != object.batches, batches, aborted: object.aborted });
        Ok(done)
    }

    fn release(&mut self, codec: &dyn RecordCodec) -> Option<Object> {
        let Held { source, batches, aborted, .. } = self.held.take().filter(|held| held.is_changed)?;
        Object::new(batches.into(), (source.first, source.youngest), &aborted, self.sizes.block_bytes, codec)
    }
}
