//! Finding an offset without the lock: what has to be read from the device for that is brought into memory first, so that
//! [`Log::read`] and [`Log::aborted_transactions`] do not wait.

use crate::aborted::{AbortedTransaction, decode, is_last_needed};
use crate::dir::LogDir;
use crate::durable::read_small;
use crate::gap_index::GapIndex;
use crate::log::Log;
use crate::log::integrity::audit;
use crate::names::{FileKind, Stage, path};
use crate::segment::Segment;
use base::EndOffset;
use std::sync::Arc;

/// Looks for an offset in a segment; made by the log under its lock, run without.
#[derive(Debug)]
pub struct LookUp {
    dir: Arc<LogDir>,
    path: Arc<str>,
    target: i64,
    /// `None` if the offset can be found without reading.
    place: Option<LookUpTarget>,
    /// Segments whose aborted transactions are needed and only in files.
    aborted: Vec<i64>,
    /// Transactions that begin here or later are not needed.
    until: i64,
    /// The batch headers in this many bytes from the offset on are needed as well.
    header_bytes: u64,
    /// That of the segment, if it is open.
    gap_index: Option<GapIndex>,
    audits_for: Option<EndOffset>,
}

#[derive(Debug)]
enum LookUpTarget {
    /// A closed segment that is not open.
    Unopened((i64, u32)),
    /// The files of an open segment.
    Open(Segment),
    /// An open segment in which the offset is at this position.
    Found(Segment, u64),
}

/// What a [`LookUp`] has read; the log takes it over.
#[derive(Debug)]
pub struct LookedUp {
    /// A closed segment, and the offset after its last batch.
    segment: Option<(Segment, Option<i64>)>,
    aborted: Vec<(i64, Vec<AbortedTransaction>)>,
}

impl LookUp {
    /// The offset for the [`Log::audit_step`] that this prepares.
    #[must_use]
    pub const fn audits_for(&self) -> Option<EndOffset> {
        self.audits_for
    }

    /// Reads what finding the offset takes. Waits for the device. What cannot be read is found out by the read itself.
    #[must_use]
    pub fn run(self) -> Option<LookedUp> {
        let aborted = self.read_aborted();
        let find = |segment: &Segment| {
            if let Ok(Some(first)) = segment.find(self.target) {
                read_headers(segment, first.position, self.header_bytes);
                if first.base_offset > self.target || first.follows_gap {
                    let _repeated_by_the_read = super::overlap(&*segment.file, first.position, self.until);
                }
            }
        };
        let segment = match self.place {
            None => None,
            Some(LookUpTarget::Open(segment)) => {
                find(&segment);
                None
            }
            Some(LookUpTarget::Found(segment, position)) => {
                read_headers(&segment, position, self.header_bytes);
                None
            }
            Some(LookUpTarget::Unopened(place)) => {
                let opened = Segment::open_closed(&**self.dir.disk(), &self.path, place).ok();
                opened.inspect(|(segment, _)| find(segment))
            }
        };
        if let Some(index) = segment.as_ref().map_or(&self.gap_index, |(segment, _)| &segment.gap_index) {
            index.prefetch(self.target, self.header_bytes);
        }
        (segment.is_some() || !aborted.is_empty()).then_some(LookedUp { segment, aborted })
    }

    fn read_aborted(&self) -> Vec<(i64, Vec<AbortedTransaction>)> {
        let mut read = Vec::new();
        for base in &self.aborted {
            let path = path(&self.path, *base, FileKind::TxnIndex, Stage::Live);
            let content = read_small(&**self.dir.disk(), &path).ok().flatten();
            let Some(entries) = content.as_deref().and_then(decode) else { break };
            let is_last = is_last_needed(&entries, self.until);
            read.push((*base, entries));
            if is_last {
                break;
            }
        }
        read
    }
}

impl Log {
    /// What is to be run before a [`Log::read`] from there that must not wait for the device. `None` if all that it takes is
    /// in memory, most likely.
    #[must_use]
    pub fn look_up(&self, from: EndOffset) -> Option<LookUp> {
        self.look_up_headers(from, 0)
    }

    /// The same before [`Log::without_empty`], which reads the headers in a slice of up to `header_bytes`.
    #[must_use]
    pub fn look_up_headers(&self, from: EndOffset, header_bytes: u64) -> Option<LookUp> {
        self.look_up_at(from.0, header_bytes, None)
    }

    /// What is to be run before the next [`Log::audit_step`]. `None` if the records at `from` need none.
    #[must_use]
    pub fn audit_look_up(&self, from: EndOffset) -> Option<LookUp> {
        self.look_up_at(self.audit.next_for(from.0)?, audit::STEP_BYTES, Some(from))
    }

    fn look_up_at(&self, target: i64, header_bytes: u64, audits_for: Option<EndOffset>) -> Option<LookUp> {
        let base = self.floor_base(target);
        let segment = match self.closed.get(&base) {
            None => Some(&self.active),
            Some(closed) => closed.open(),
        };
        let place = match segment {
            Some(segment) => segment
                .unread_for(target)
                .map(LookUpTarget::Open)
                .or_else(|| unread_headers(segment, target, header_bytes)),
            None => Some(LookUpTarget::Unopened(self.open_parameters(base))),
        };
        let until = self.next_base(base).unwrap_or(self.end.0);
        let aborted = self.aborted.unread(base, until);
        (place.is_some() || !aborted.is_empty() || audits_for.is_some()).then(|| LookUp {
            dir: Arc::clone(&self.dir),
            path: Arc::clone(&self.path),
            target,
            place,
            aborted,
            until,
            header_bytes,
            gap_index: segment.and_then(|segment| segment.gap_index.clone()),
            audits_for,
        })
    }

    /// Takes over what was read, unless it is not needed any more.
    pub fn looked_up(&mut self, LookedUp { segment, aborted }: LookedUp) {
        if self.compact.is_swapping() {
            return;
        }
        for (base, entries) in aborted {
            self.aborted.loaded(base, entries);
        }
        let Some((segment, end)) = segment else { return };
        let base = segment.base;
        let is_needed = self.closed.get(&base).is_some_and(|closed| closed.open().is_none());
        if is_needed && self.reaches_next(&segment, end).is_ok() {
            self.closed.insert(base, segment.into());
            self.note_opened(base);
        }
    }
}

fn unread_headers(segment: &Segment, target: i64, bytes: u64) -> Option<LookUpTarget> {
    if bytes == 0 {
        return None;
    }
    let position = segment.find(target).ok()??.position;
    let is_cached = segment.file.is_cached(position, bytes.min(segment.size - position));
    (!is_cached).then(|| LookUpTarget::Found(segment.view(), position))
}

/// With their records, which are fetched next: reads that skip them would defeat the kernel's read-ahead.
fn read_headers(segment: &Segment, position: u64, bytes: u64) {
    segment.file.prefetch(position, bytes.min(segment.size.saturating_sub(position)));
}
