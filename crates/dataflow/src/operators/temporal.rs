//! `FOR SYSTEM_TIME AS OF`: pairs each left row with one version of the right row that has its key.

use super::pairs::{JoinShape, Pairs, pair};
use crate::changes::Changes;
use crate::encoding::{Reader, bounded, digest, put_bytes, sortable};
use crate::operator::{Context, Stateful};
use crate::state::{Entry, Space, State, after};
use crate::time::zone::Zone;
use crate::timers::Timers;
use crate::{END, START};
use datafusion_common::Result;
use std::collections::BTreeMap;

/// The first byte of a version.
const DELETED: u8 = 0;
const PRESENT: u8 = 1;
const WAITING: u8 = 2;
/// The first byte of a timer's name: a version that makes earlier ones obsolete, or a left row.
const VERSION: u8 = 0;
const EVENT: u8 = 1;

/// An inner or left join. In the right input, an insertion replaces the row with its key.
///
/// If the left input has deletions, each of its rows is stored with the version that it got, which its retraction
/// repeats (G27). All versions stay then, because an update can have the event time of the row that it replaces.
pub struct Temporal {
    pairs: Pairs,
    /// The columns with the event times of both inputs, not counting the keys. Without them, left rows get the current version.
    times: Option<[usize; 2]>,
    /// The zone in which the event times are local.
    pub zone: Zone,
    versions: Space,
    sequence: Space,
    /// By the digest and the number of a left row that can be deleted: [`WAITING`] and its timer, or its version.
    left: Option<Space>,
    timers: Timers,
    /// The latest event time of a row that may have been joined. The first input sets it to the restored watermark.
    joined: Option<i64>,
}

/// A left row with the version that it gets.
struct Found<'a> {
    row: &'a [u8],
    version: Option<Vec<u8>>,
    sign: i8,
    timestamp: Option<i64>,
}

impl Temporal {
    /// The operator with a number.
    ///
    /// # Errors
    /// If a column has a type that cannot be stored.
    pub fn new(
        number: u16,
        shape: JoinShape,
        times: Option<[usize; 2]>,
        has_deletions: bool,
    ) -> Result<Self> {
        let space = |collection| Space::new(number, collection, false);
        Ok(Self {
            pairs: Pairs::new(shape)?,
            times,
            zone: Zone::UTC,
            versions: space(0),
            sequence: space(1),
            left: has_deletions.then(|| space(3)),
            timers: Timers::new(space(2)),
            joined: None,
        })
    }

    /// The versions of a key up to a time, the latest first.
    fn versions<'a>(
        &self,
        key: &[u8],
        time: i64,
        state: &'a State,
    ) -> impl Iterator<Item = Result<Entry>> + use<'a> {
        state.range(&self.versions.key(&[key]), &after(&self.versions.key(&[key, &sortable(time)])), true)
    }

    fn find(&self, key: &[u8], time: i64, state: &State) -> Result<Option<Vec<u8>>> {
        let version = match self.times {
            Some(_) => self.versions(key, time, state).next().transpose()?.map(|(_, version)| version),
            None => state.get(&self.versions.key(&[key, &sortable(START)]))?,
        };
        Ok(version.and_then(|version| Some(version.strip_prefix(&[PRESENT])?.to_vec())))
    }

    fn emit(&self, found: &[Found<'_>], cx: &mut dyn Context) -> Result<()> {
        let both =
            found.iter().filter_map(|own| Some(pair(0, own.row, Some(own.version.as_deref()?), own.sign)));
        let mut holds = self.pairs.test(&both.collect::<Vec<_>>(), cx)?.into_iter();
        let out = found.iter().filter_map(|Found { row, version, sign, timestamp }| {
            let version = version.as_deref().filter(|_| holds.next() == Some(true));
            (version.is_some() || self.pairs.kind.has_single(0, false))
                .then_some((pair(0, row, version, *sign), *timestamp))
        });
        let (pairs, timestamps): (Vec<_>, Vec<_>) = out.unzip();
        cx.emit(self.pairs.output(&pairs)?.stamped(timestamps))
    }

    /// Stores what has become of a left row that can be deleted.
    fn note(&self, (row, number): (&[u8], &[u8]), parts: &[&[u8]], state: &mut State) {
        if let Some(left) = self.left {
            state.put(left.key(&[&digest(row), number]), parts.concat());
        }
    }

    /// Finds the version for a left row.
    fn join(&self, key: &[u8], time: i64, row: (&[u8], &[u8]), state: &mut State) -> Result<Option<Vec<u8>>> {
        let version = self.find(key, time, state)?;
        let tag = if version.is_some() { PRESENT } else { DELETED };
        self.note(row, &[&[tag], version.as_deref().unwrap_or_default()], state);
        Ok(version)
    }

    /// Forgets the latest copy of a left row. Returns its retraction, unless it was still waiting.
    fn retract<'a>(
        &self,
        row: &'a [u8],
        timestamp: Option<i64>,
        state: &mut State,
    ) -> Result<Option<Found<'a>>> {
        let Some(prefix) = self.left.map(|left| left.key(&[&digest(row)])) else { return Ok(None) };
        let Some((key, value)) = state.range(&prefix, &after(&prefix), true).next().transpose()? else {
            return Ok(None);
        };
        state.delete(key);
        if let Some(timer) = value.strip_prefix(&[WAITING]) {
            state.delete(timer.to_vec());
            return Ok(None);
        }
        Ok(Some(Found {
            row,
            version: value.strip_prefix(&[PRESENT]).map(<[u8]>::to_vec),
            sign: -1,
            timestamp,
        }))
    }

    /// A late row is joined if its version is still stored. Returns whether it can give output.
    fn admits(&self, key: &[u8], time: i64, row: impl Fn() -> Changes, cx: &mut dyn Context) -> Result<bool> {
        if time >= cx.flushed() || self.left.is_some() || self.find(key, time, cx.state())?.is_some() {
            return Ok(true);
        }
        let is_kept = self.pairs.kind.has_single(0, false);
        if is_kept { cx.admit_late(row()) } else { cx.reject_late(row()) }.map(|()| is_kept)
    }

    /// A tombstone has no event time, and its row has that of the deleted version. The deletion takes effect at the
    /// tombstone's timestamp, or later if event times are ahead of record timestamps, as local times east of UTC are.
    fn deleted_at(&self, changes: &Changes, row: usize, time: i64, cx: &dyn Context) -> i64 {
        let timestamp = changes.timestamp(row).map_or(time, |instant| self.zone.to_local(instant));
        if timestamp == time {
            time
        } else {
            timestamp.max(time.saturating_add(cx.lifetime_of(changes, row)))
        }
    }

    fn add_version(&mut self, key: &[u8], time: i64, row: Option<&[u8]>, state: &mut State) -> Result<()> {
        // A key that is written again exists, whatever time its deletion was given.
        let later = state
            .range(
                &self.versions.key(&[key, &sortable(time)]),
                &self.versions.key(&[key, &sortable(END)]),
                true,
            )
            .next();
        if let Some((deletion, _)) = later.transpose()?.filter(|(_, version)| version[0] == DELETED) {
            state.delete(deletion);
        }
        let version = row.map_or_else(|| vec![DELETED], |row| [&[PRESENT], row].concat());
        state.put(self.versions.key(&[key, &sortable(time)]), version);
        if self.left.is_none() {
            self.timers.set(state, self.timers.key(time, &[&[VERSION], key].concat()), Vec::new(), true);
        }
        Ok(())
    }

    /// No later left row gets a version before this one, nor this one if it is a deletion.
    fn forget_before(&self, key: &[u8], time: i64, state: &mut State) -> Result<()> {
        let mut versions: Vec<Entry> = self.versions(key, time, state).collect::<Result<_>>()?;
        let kept = usize::from(versions.first().is_some_and(|(_, version)| version[0] == PRESENT));
        versions.drain(kept..).for_each(|(key, _)| state.delete(key));
        Ok(())
    }
}

impl Stateful for Temporal {
    fn push(&mut self, side: usize, changes: &Changes, cx: &mut dyn Context) -> Result<()> {
        let joined = *self.joined.get_or_insert_with(|| cx.flushed().saturating_sub(1));
        let (encoded, mut found) = (self.pairs.encode(side, changes)?, Vec::new());
        let times =
            self.times.map(|columns| changes.times(self.pairs.key_count + columns[side])).transpose()?;
        let is_numbered = side == 0 && (times.is_some() || self.left.is_some());
        let first = if is_numbered { cx.state().reserve(self.sequence, changes.len())? } else { 0 };
        for ((index, sign), number) in changes.signs.values().iter().enumerate().zip(first..) {
            let (row, time) = (encoded.rows.get(index), times.as_ref().map(|times| times[index]));
            let (number, timestamp) = (sortable(number), time.or_else(|| changes.timestamp(index)));
            match (side, encoded.key(index).map(bounded), time) {
                (0, None, _) => found.push(Found { row, version: None, sign: *sign, timestamp }),
                (0, Some(key), time) if *sign < 0 && base::planted!(G27) => {
                    let version = self.find(&key, time.unwrap_or(START), cx.state())?;
                    found.push(Found { row, version, sign: -1, timestamp });
                }
                (0, ..) if *sign < 0 => found.extend(self.retract(row, timestamp, cx.state())?),
                (0, Some(key), None) => {
                    let version = self.join(&key, START, (row, &number), cx.state())?;
                    found.push(Found { row, version, sign: 1, timestamp });
                }
                (0, Some(key), Some(time)) if self.admits(&key, time, || changes.slice(index, 1), cx)? => {
                    let mut value = Vec::new();
                    [&key, row].into_iter().for_each(|part| put_bytes(&mut value, part));
                    let timer = self.timers.key(time, &[&[EVENT][..], &number].concat());
                    self.note((row, &number), &[&[WAITING], &timer], cx.state());
                    self.timers.set(cx.state(), timer, value, false);
                }
                (0, ..) | (_, None, _) => {}
                (_, Some(key), None) if *sign < 0 => {
                    cx.state().delete(self.versions.key(&[&key, &sortable(START)]))
                }
                (_, Some(key), None) => {
                    cx.state().put(self.versions.key(&[&key, &sortable(START)]), [&[PRESENT], row].concat())
                }
                (_, Some(key), Some(time)) => {
                    let time = if *sign < 0 { self.deleted_at(changes, index, time, cx) } else { time };
                    if time <= joined && !base::planted!(G15) {
                        cx.admit_late(changes.slice(index, 1))?;
                    }
                    self.add_version(&key, time, (*sign > 0).then_some(row), cx.state())?;
                }
            }
        }
        self.emit(&found, cx)
    }

    fn flush(&mut self, cx: &mut dyn Context) -> Result<()> {
        while let due @ [_, ..] = &cx.take_due(&mut self.timers)?[..] {
            // Each search passes the tombstones of earlier ones, so a key gets only one.
            let (mut found, mut latest) = (Vec::new(), BTreeMap::new());
            for timer in due {
                if let Some(key) = timer.name.strip_prefix(&[VERSION]) {
                    latest.insert(key, timer.time);
                } else {
                    let mut reader = Reader(&timer.value);
                    let (key, row) = (reader.bytes()?, reader.bytes()?);
                    let version = self.join(key, timer.time, (row, &timer.name[1..]), cx.state())?;
                    found.push(Found { row, version, sign: 1, timestamp: Some(timer.time) });
                    self.joined = self.joined.map(|joined| joined.max(timer.time));
                }
            }
            latest.into_iter().try_for_each(|(key, time)| self.forget_before(key, time, cx.state()))?;
            self.emit(&found, cx)?;
        }
        Ok(())
    }

    fn waits_for_watermark(&self) -> bool {
        self.timers.has_entries()
    }
}
