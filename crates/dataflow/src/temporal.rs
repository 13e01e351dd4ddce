//! `FOR SYSTEM_TIME AS OF`: pairs each left row with one version of the right row that has its key.

use crate::START;
use crate::changes::Changes;
use crate::encoding::{Reader, bounded, put_bytes, sortable};
use crate::operator::{Context, Stateful};
use crate::pairs::{JoinShape, Pairs, pair};
use crate::state::{Entry, Space, State, after};
use crate::timers::Timers;
use datafusion_common::Result;

/// The first byte of a version.
const DELETED: u8 = 0;
const PRESENT: u8 = 1;
/// The first byte of a timer's name: a version that makes earlier ones obsolete, or a left row.
const VERSION: u8 = 0;
const EVENT: u8 = 1;

/// An inner or left join. The left input has no deletions. In the right one, an insertion replaces the row with its key.
pub struct Temporal {
    pairs: Pairs,
    /// The columns with the event times of both inputs, not counting the keys. Without them, left rows get the current version.
    times: Option<[usize; 2]>,
    versions: Space,
    sequence: Space,
    timers: Timers,
}

/// A left row, and the version that it gets.
type Found<'a> = (&'a [u8], Option<Vec<u8>>);

impl Temporal {
    /// The operator with a number.
    ///
    /// # Errors
    /// If a column has a type that cannot be stored.
    pub fn new(number: u16, shape: JoinShape, times: Option<[usize; 2]>) -> Result<Self> {
        let space = |collection| Space::new(number, collection, false);
        Ok(Self {
            pairs: Pairs::new(shape)?,
            times,
            versions: space(0),
            sequence: space(1),
            timers: Timers::new(space(2)),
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
        let both = found.iter().filter_map(|(row, version)| Some(pair(0, row, Some(version.as_deref()?), 1)));
        let mut holds = self.pairs.test(&both.collect::<Vec<_>>(), cx)?.into_iter();
        let out = found.iter().filter_map(|(row, version)| {
            let version = version.as_deref().filter(|_| holds.next() == Some(true));
            (version.is_some() || self.pairs.kind.has_single(0, false)).then_some(pair(0, row, version, 1))
        });
        self.pairs.emit(&out.collect::<Vec<_>>(), cx)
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
        let (encoded, state, mut found) = (self.pairs.encode(side, changes)?, cx.state(), Vec::new());
        let times =
            self.times.map(|columns| changes.times(self.pairs.key_count + columns[side])).transpose()?;
        let first =
            if side == 0 && times.is_some() { state.reserve(self.sequence, changes.len())? } else { 0 };
        for ((index, sign), number) in changes.signs.values().iter().enumerate().zip(first..) {
            let (row, time) = (encoded.rows.get(index), times.as_ref().map(|times| times[index]));
            match (side, encoded.key(index).map(bounded), time) {
                (0, None, _) => found.push((row, None)),
                (0, Some(key), None) => found.push((row, self.find(&key, START, state)?)),
                (0, Some(key), Some(time)) => {
                    let mut value = Vec::new();
                    [&key, row].into_iter().for_each(|part| put_bytes(&mut value, part));
                    let timer = self.timers.key(time, &[&[EVENT][..], &sortable(number)].concat());
                    self.timers.set(state, timer, value, false);
                }
                (_, None, _) => {}
                (_, Some(key), None) if *sign < 0 => {
                    state.delete(self.versions.key(&[&key, &sortable(START)]))
                }
                (_, Some(key), _) => {
                    let version = if *sign > 0 { [&[PRESENT], row].concat() } else { vec![DELETED] };
                    state.put(self.versions.key(&[&key, &sortable(time.unwrap_or(START))]), version);
                    if let Some(time) = time {
                        self.timers.set(
                            state,
                            self.timers.key(time, &[&[VERSION], &*key].concat()),
                            Vec::new(),
                            true,
                        );
                    }
                }
            }
        }
        self.emit(&found, cx)
    }

    fn flush(&mut self, cx: &mut dyn Context) -> Result<()> {
        while let due @ [_, ..] = &cx.take_due(&mut self.timers)?[..] {
            let mut found = Vec::new();
            for timer in due {
                if let Some(key) = timer.name.strip_prefix(&[VERSION]) {
                    self.forget_before(key, timer.time, cx.state())?;
                } else {
                    let mut reader = Reader(&timer.value);
                    let version = self.find(reader.bytes()?, timer.time, cx.state())?;
                    found.push((reader.bytes()?, version));
                }
            }
            self.emit(&found, cx)?;
        }
        Ok(())
    }

    fn waits_for_watermark(&self) -> bool {
        self.timers.has_entries()
    }
}
