//! Regular, interval and window joins: keeps the rows of both inputs by key, and pairs each change with those of the other.

use super::key_filter::KeyFilter;
use super::pairs::{JoinShape, Pair, Pairs, Side, pair};
use crate::changes::{Changes, millis};
use crate::encoding::{Reader, bounded, digest, put_int, sortable};
use crate::operator::{Context, Stateful};
use crate::state::{Space, State, after};
use crate::timers::Timers;
use crate::{BATCH_ROWS, END};
use datafusion_common::Result;
use foldhash::fast::RandomState;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::ops::Range;

/// With more rows of one key, an interval join searches them by time instead of testing each.
const SCANNED_MAX: usize = 16;
/// In an interval join, this and the time of its expiry follow the key of a row. State format 2 has the digest there, and such rows stay.
pub(crate) const BY_TIME: [u8; 8] = [0xff; 8];

/// When the rows of an input can have no more matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    /// At the end of the input.
    AtEnd,
    /// When the watermark reaches the time in a column, not counting the keys, plus some milliseconds.
    After(usize, i64),
    /// When the window closes whose end is in a column. Late rows do not reach the join.
    WithWindow(usize),
}

/// The copies of a row in the state.
struct Stored {
    key: Vec<u8>,
    copies: i64,
    /// How many rows of the other input match it. It is only kept up to date if the output depends on it.
    matches: i64,
    row: Vec<u8>,
}

/// Where the rows with a key are in a chunk, and their event times if they are in that order.
type OfKey = (Range<usize>, Option<Vec<i64>>);

/// Some rows of a batch, and the rows of the other input with their keys.
#[derive(Default)]
struct Chunk<'a> {
    others: Vec<Stored>,
    by_key: HashMap<&'a [u8], OfKey, RandomState>,
    rows: Vec<(usize, Range<usize>)>,
    pair_count: usize,
}

/// A join of two changing tables.
pub struct Join {
    pairs: Pairs,
    /// With them, neither input has deletions, and a row without a match is emitted when it expires. Without them, it is
    /// emitted at once, and deleted when it gets a match.
    expiries: Option<[Expiry; 2]>,
    spaces: [Space; 2],
    filters: [KeyFilter; 2],
    /// Their names are keys of rows.
    timers: Timers,
}

impl Stored {
    fn decode(key: Vec<u8>, value: &[u8]) -> Result<Self> {
        let mut reader = Reader(value);
        Ok(Self { key, copies: reader.int()?, matches: reader.int()?, row: reader.0.to_vec() })
    }

    fn store(&self, state: &mut State, had_value: bool) {
        if self.copies == 0 {
            return state.delete(self.key.clone());
        }
        let mut value = Vec::with_capacity(self.row.len() + 16);
        [self.copies, self.matches].into_iter().for_each(|count| put_int(&mut value, count));
        value.extend_from_slice(&self.row);
        state.set(self.key.clone(), value, had_value);
    }
}

impl Join {
    /// The operator with a number.
    ///
    /// # Errors
    /// If a column has a type that cannot be stored.
    pub fn new(number: u16, shape: JoinShape, expiries: Option<[Expiry; 2]>) -> Result<Self> {
        let spaces = [0, 1].map(|side| Space::new(number, side, expiries.is_none()));
        Ok(Self {
            pairs: Pairs::new(shape)?,
            expiries,
            spaces,
            filters: Default::default(),
            timers: Timers::new(Space::new(number, 2, false)),
        })
    }

    /// In an interval join, for how long after its event time a row of an input can be matched, and one of the other.
    fn lifetimes(&self, side: usize) -> Option<[i64; 2]> {
        match self.expiries.map(|both| [both[side], both[1 - side]])? {
            [Expiry::After(_, own), Expiry::After(_, other)] => Some([own, other]),
            _ => None,
        }
    }

    /// Whether a row of an input is in the output by itself before it expires.
    const fn shows(&self, side: usize, matches: i64) -> bool {
        self.pairs.kind.has_single(side, matches > 0) && (matches > 0 || self.expiries.is_none())
    }

    /// When each row of a batch expires, if anything happens then.
    fn expiry_times(&self, side: usize, changes: &Changes) -> Result<Option<Vec<i64>>> {
        Ok(match self.expiries.map(|both| both[side]) {
            Some(Expiry::After(column, plus)) => Some(
                changes.times(self.pairs.key_count + column)?.into_iter().map(|time| time + plus).collect(),
            ),
            Some(Expiry::WithWindow(end)) => {
                Some(changes.times(self.pairs.key_count + end)?.into_iter().map(|end| end - 1).collect())
            }
            Some(Expiry::AtEnd) if self.pairs.kind.has_single(side, false) => Some(vec![END; changes.len()]),
            Some(Expiry::AtEnd) | None => None,
        })
    }

    /// A row of the output has the later event time of its parts.
    fn emit(&self, pairs: &[Pair<'_>], cx: &mut dyn Context) -> Result<()> {
        let (changes, mut latest) = (self.pairs.output(pairs)?, vec![None; pairs.len()]);
        for (side, expiry) in self.expiries.iter().flatten().enumerate() {
            let (column, plus) = match *expiry {
                Expiry::After(time, _) => (time, 0),
                Expiry::WithWindow(end) => (end, -1),
                Expiry::AtEnd => continue,
            };
            let Some(column) = self.pairs.position(side, column) else { continue };
            for (latest, time) in latest.iter_mut().zip(&millis(changes.rows.column(column))?) {
                *latest = time.map(|time| time + plus).max(*latest);
            }
        }
        cx.emit(changes.stamped(latest))
    }

    /// A late row of an interval join still matches the rows that are stored. It is lost if it can give no output.
    fn admits(&self, batch: &Batch<'_>, row: usize, is_matched: bool, cx: &mut dyn Context) -> Result<bool> {
        let Some((Expiry::After(_, plus), times)) =
            self.expiries.map(|both| both[batch.side]).zip(batch.expiry_times)
        else {
            return Ok(true);
        };
        if times[row] - plus >= cx.flushed() {
            return Ok(true);
        }
        let is_kept =
            is_matched || times[row] > cx.flushed() || self.pairs.kind.has_single(batch.side, false);
        let row = batch.changes.slice(row, 1);
        if is_kept { cx.admit_late(row) } else { cx.reject_late(row) }.map(|()| is_kept)
    }

    /// Counts a row in the state. False if it is the deletion of a row that has expired.
    fn count(&mut self, mut own: Stored, expires_at: Option<i64>, state: &mut State) -> Result<bool> {
        let before: i64 = state.get(&own.key)?.map_or(Ok(0), |value| Reader(&value).int())?;
        own.copies += before;
        if own.copies < 0 {
            return Ok(false);
        }
        own.store(state, before > 0);
        if let Some(time) = expires_at.filter(|_| before == 0) {
            self.timers.set(state, self.timers.key(time, &own.key), Vec::new(), false);
        }
        Ok(true)
    }

    /// The rows of the other input that a row may match. The first row of a key loads them.
    fn candidates<'a>(
        &self,
        batch: &Batch<'_>,
        (row, key): (usize, &'a [u8]),
        chunk: &mut Chunk<'a>,
        state: &State,
    ) -> Result<Range<usize>> {
        if !self.filters[1 - batch.side].may_have(&bounded(key)) {
            return Ok(0..0);
        }
        let (all, times) = match chunk.by_key.entry(key) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let first = chunk.others.len();
                let prefix = self.spaces[1 - batch.side].key(&[&bounded(key)]);
                let at = |time: &[u8]| [&prefix[..], &BY_TIME, time].concat();
                let in_reach = batch.reach.iter().flat_map(|[from, to]| {
                    state.range(&at(&sortable(*from)), &after(&at(&sortable(*to))), false)
                });
                let end = if batch.reach.is_some() { at(&[]) } else { after(&prefix) };
                for entry in state.range(&prefix, &end, false).chain(in_reach) {
                    chunk.others.push(entry.and_then(|(key, value)| Stored::decode(key, &value))?);
                }
                let times = self.sort_by_time(1 - batch.side, &mut chunk.others, first)?;
                new.insert((first..chunk.others.len(), times))
            }
        };
        let (Some(times), Some(expiry_times), Some([own, other])) =
            (times, batch.expiry_times, self.lifetimes(batch.side))
        else {
            return Ok(all.clone());
        };
        // No row matches one that has expired by its own time.
        let (earliest, latest) = ((expiry_times[row] - own).saturating_sub(other), expiry_times[row]);
        let (start, end) =
            (times.partition_point(|time| *time < earliest), times.partition_point(|time| *time <= latest));
        Ok(all.start + start..all.start + end.max(start))
    }

    /// Sorts the rows of an interval join from a place on, if they are many, and returns their event times.
    fn sort_by_time(&self, side: usize, rows: &mut Vec<Stored>, first: usize) -> Result<Option<Vec<i64>>> {
        let expiry = self.expiries.map(|both| both[side]).filter(|_| rows.len() - first > SCANNED_MAX);
        let Some(Expiry::After(column, _)) = expiry else { return Ok(None) };
        let times = millis(&self.pairs.column(side, column, rows[first..].iter().map(|one| &*one.row))?)?;
        let mut timed = Vec::from_iter(times.values().iter().copied().zip(rows.drain(first..)));
        timed.sort_by_key(|(time, _)| *time);
        let (times, sorted): (_, Vec<_>) = timed.into_iter().unzip();
        rows.extend(sorted);
        Ok(Some(times))
    }

    fn process(
        &mut self,
        batch: &Batch<'_>,
        Chunk { others, rows, .. }: Chunk<'_>,
        cx: &mut dyn Context,
    ) -> Result<()> {
        let Batch { side, encoded, changes, expiry_times, reach } = *batch;
        let signs = changes.signs.values();
        let candidates = rows.iter().flat_map(|(row, range)| {
            others[range.clone()]
                .iter()
                .map(move |other| pair(side, encoded.rows.get(*row), Some(&other.row), signs[*row]))
        });
        let mut holds = self.pairs.test(&candidates.collect::<Vec<_>>(), cx)?.into_iter();
        let mut matches: Vec<i64> = others.iter().map(|other| other.matches).collect();
        let mut out: Vec<Pair<'_>> = Vec::new();
        let copies =
            |pair, stored: &Stored| std::iter::repeat_n(pair, usize::try_from(stored.copies).unwrap_or(0));
        for (row, range) in rows {
            let (own, sign) = (encoded.rows.get(row), signs[row]);
            let matched: Vec<usize> = range.filter(|_| holds.next() == Some(true)).collect();
            let count = matched.iter().map(|at| others[*at].copies).sum();
            let Some(key) = encoded.key(row) else {
                out.extend(self.pairs.kind.has_single(side, false).then_some(pair(side, own, None, sign)));
                continue;
            };
            if !self.admits(batch, row, count > 0, cx)? {
                continue;
            }
            self.filters[side].add(&bounded(key));
            let is_by_time = reach.is_some() && !cx.state().has_format_2;
            let time = expiry_times.filter(|_| is_by_time).map(|times| [BY_TIME, sortable(times[row])]);
            let time = time.as_ref().map_or(&[][..], |parts| parts.as_flattened());
            let key = self.spaces[side].key(&[&bounded(key), time, &digest(own)]);
            let stored = Stored { key, copies: sign.into(), matches: count, row: own.to_vec() };
            if !self.count(stored, expiry_times.map(|times| times[row]), cx.state())? {
                continue;
            }
            out.extend(self.shows(side, count).then_some(pair(side, own, None, sign)));
            for at in matched {
                let (other, was_shown) = (&others[at], self.shows(1 - side, matches[at]));
                matches[at] += i64::from(sign);
                let is_shown = self.shows(1 - side, matches[at]);
                let changes = [
                    (was_shown && !is_shown).then_some(pair(1 - side, &other.row, None, -1)),
                    self.pairs.kind.has_pairs().then_some(pair(side, own, Some(&other.row), sign)),
                    (is_shown && !was_shown).then_some(pair(1 - side, &other.row, None, 1)),
                ];
                out.extend(changes.into_iter().flatten().flat_map(|change| copies(change, other)));
            }
        }
        self.emit(&out, cx)?;
        let needs_matches =
            [false, true].into_iter().any(|is_matched| self.pairs.kind.has_single(1 - side, is_matched));
        for (other, matches) in others.into_iter().zip(matches) {
            if needs_matches && other.matches != matches {
                Stored { matches, ..other }.store(cx.state(), true);
            }
        }
        Ok(())
    }
}

/// Changes of one input.
struct Batch<'a> {
    side: usize,
    encoded: &'a Side,
    changes: &'a Changes,
    expiry_times: Option<&'a [i64]>,
    /// In an interval join, the first and the last time of expiry of the rows that it can match.
    reach: Option<[i64; 2]>,
}

impl Stateful for Join {
    fn push(&mut self, side: usize, changes: &Changes, cx: &mut dyn Context) -> Result<()> {
        let (encoded, times) = (self.pairs.encode(side, changes)?, self.expiry_times(side, changes)?);
        let reach = self.lifetimes(side).zip(times.as_ref()).and_then(|([own, other], times)| {
            Some([times.iter().min()? - own, times.iter().max()?.saturating_add(other)])
        });
        let batch = Batch { side, encoded: &encoded, changes, expiry_times: times.as_deref(), reach };
        let mut chunk = Chunk::default();
        self.filters[1 - side].load(self.spaces[1 - side], cx.state())?;
        for row in 0..changes.len() {
            let range = encoded
                .key(row)
                .map_or(Ok(0..0), |key| self.candidates(&batch, (row, key), &mut chunk, cx.state()))?;
            chunk.pair_count += range.len();
            chunk.rows.push((row, range));
            if chunk.pair_count >= 2 * BATCH_ROWS {
                self.process(&batch, std::mem::take(&mut chunk), cx)?;
            }
        }
        self.process(&batch, chunk, cx)
    }

    fn flush(&mut self, cx: &mut dyn Context) -> Result<()> {
        while let due @ [_, ..] = &cx.take_due(&mut self.timers)?[..] {
            let mut unmatched = Vec::new();
            for key in due.iter().map(|timer| &timer.name) {
                let side = usize::from(key.starts_with(&self.spaces[1].key(&[])));
                if self.pairs.kind.has_single(side, false)
                    && let Some(value) = cx.state().get(key)?
                {
                    unmatched.extend(
                        Some((side, Stored::decode(Vec::new(), &value)?)).filter(|(_, one)| one.matches == 0),
                    );
                }
                cx.state().delete(key.clone());
            }
            let out = unmatched
                .iter()
                .flat_map(|(side, one)| (0..one.copies).map(|_| pair(*side, &one.row, None, 1)));
            self.emit(&out.collect::<Vec<_>>(), cx)?;
        }
        Ok(())
    }

    fn waits_for_watermark(&self) -> bool {
        self.timers.has_entries()
    }
}
