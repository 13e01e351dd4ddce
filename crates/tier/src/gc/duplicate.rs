//! Proves that an orphan is a duplicate: from the log start offset on, the committed objects have the same batches (T29).

use crate::format::digest::Digest;
use crate::format::manifest::{Entry, Manifest, after};
use crate::format::object::{footer_range, wider};
use crate::store::failure::{Failure, FailureKind};
use crate::store::request::{Answer, Task};
use base::{EndOffset, planted};
use cluster::tier::ObjectName;
use std::ops::ControlFlow::{self, Break, Continue};
use std::ops::Range;
use std::sync::Arc;

/// The result of a [`DuplicateCheck`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The committed objects have all of the orphan's records that are not deleted.
    Duplicate,
    /// The orphan ends at this offset, which is after the tier end.
    BeyondTierEnd(EndOffset),
    /// The batches differ, their offsets are deleted, or an object cannot be read.
    Unproven,
    /// The orphan does not exist any more.
    Gone,
}

/// The comparison of one orphan with a committed manifest.
#[derive(Debug)]
pub struct DuplicateCheck {
    pub(crate) name: ObjectName,
    /// The bytes in which the orphan's footer is searched.
    footer: Range<u64>,
    entry: Option<Entry>,
    comparison: Option<Comparison>,
    /// The committed object that was requested last.
    committed: Option<Entry>,
    /// Set if an object is missing or corrupt.
    verdict: Option<Verdict>,
}

#[derive(Debug)]
struct Comparison {
    offsets: Range<EndOffset>,
    orphan: Digest,
    committed: Digest,
    /// The end of the offsets that `committed` covers so far.
    read_to: EndOffset,
    /// The page that was read last.
    page: Arc<Vec<Entry>>,
}

impl DuplicateCheck {
    /// `size` is the size of the orphan in a listing.
    #[must_use]
    pub fn new(name: ObjectName, size: u64) -> Self {
        let verdict = (size == 0).then_some(Verdict::Unproven);
        Self { name, footer: footer_range(size), entry: None, comparison: None, committed: None, verdict }
    }

    /// The offsets of the orphan, once its footer has been read.
    #[must_use]
    pub fn offsets(&self) -> Option<Range<EndOffset>> {
        self.entry.map(|entry| entry.first..entry.end)
    }

    /// The committed object of the last request, if the check has ended because an object is missing or corrupt.
    pub(crate) fn suspect(&self) -> Option<Entry> {
        self.verdict.and(self.committed)
    }

    /// The next request, or the result.
    pub fn advance(&mut self, manifest: &Manifest) -> ControlFlow<Verdict, Task> {
        if let Some(verdict) = self.verdict {
            return Break(verdict);
        }
        let Some(entry) = self.entry else {
            return Continue(Task::FindFooter(self.name, self.footer.clone()));
        };
        let offsets = entry.first.max(manifest.start)..entry.end;
        if offsets.is_empty() {
            return Break(Verdict::Unproven);
        }
        if entry.end > manifest.tail.end {
            return Break(Verdict::BeyondTierEnd(entry.end));
        }
        self.comparison.take_if(|it| it.offsets != offsets);
        let Some(comparison) = &self.comparison else { return Continue(Task::Digest(entry, offsets)) };
        let from = comparison.read_to;
        if from >= offsets.end {
            let is_equal = comparison.orphan == comparison.committed || planted!(T29);
            return Break(if is_equal { Verdict::Duplicate } else { Verdict::Unproven });
        }
        let page = after(&manifest.pages, from).first();
        match (after(if page.is_some() { &comparison.page } else { &manifest.entries }, from).first(), page) {
            // A rebuilt page has taken the orphan in place of a lost object.
            (Some(committed), _) if committed.name == self.name => Break(Verdict::Unproven),
            (Some(committed), _) => {
                self.committed = Some(*committed);
                Continue(Task::Digest(*committed, from..committed.end.min(offsets.end)))
            }
            (None, Some(page)) => Continue(Task::ReadPage(*page)),
            (None, None) => Break(Verdict::Unproven),
        }
    }

    /// Takes the result of the last request.
    ///
    /// # Errors
    /// If the store has failed, so that the request has to be repeated.
    pub fn answered(&mut self, result: Result<Answer, Failure>) -> Result<(), Failure> {
        match (result, &mut self.comparison) {
            (Err(failure), _) if !failure.is_loss() => return Err(failure),
            (Err(failure), None) if failure.kind == FailureKind::Missing => {
                self.verdict = Some(Verdict::Gone)
            }
            (Err(_), _) => match wider(&self.footer).filter(|_| self.entry.is_none()) {
                Some(wider) => self.footer = wider,
                None => self.verdict = Some(Verdict::Unproven),
            },
            (Ok(Answer::Entry(entry)), _) => self.entry = Some(entry),
            (Ok(Answer::Digest(offsets, orphan)), None) => {
                let (read_to, committed, page) = (offsets.start, Digest::default(), Arc::default());
                self.comparison = Some(Comparison { offsets, orphan, committed, read_to, page });
            }
            (Ok(Answer::Digest(offsets, digest)), Some(comparison)) => {
                comparison.committed.add(digest);
                comparison.read_to = offsets.end;
            }
            (Ok(Answer::Page(entries)), Some(comparison)) => comparison.page = entries,
            (Ok(_), _) => {}
        }
        Ok(())
    }
}
