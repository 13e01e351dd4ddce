//! `SESSION`: holds the rows of each key until a gap follows them, and then emits them with their window.

use crate::BATCH_ROWS;
use crate::changes::Changes;
use crate::encoding::{Codec, Reader, bounded, put_int, sortable};
use crate::operator::{Context, Stateful};
use crate::state::{Space, State};
use crate::time::window;
use crate::time::zone::Zone;
use crate::timers::{Timer, Timers};
use arrow::array::Int8Array;
use arrow::datatypes::{Schema, SchemaRef};
use datafusion_common::Result;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};

/// A session that has not been emitted.
struct Window {
    start: i64,
    end: i64,
    /// Its rows are stored under these numbers, one for each session that was merged into it.
    parts: Vec<i64>,
}

/// Its input has the keys, the event time and then the columns. Its output has the columns and then those of the window.
pub struct Session {
    gap: i64,
    /// The zone in which it emits the bounds of windows.
    pub zone: Zone,
    key_count: usize,
    keys: Codec,
    columns: Codec,
    output: SchemaRef,
    windows: Space,
    rows: Space,
    sequence: Space,
    /// The keys by the time at which one of their sessions may close.
    timers: Timers,
    /// The sessions of the keys that have changed since the last flush.
    changed: BTreeMap<Vec<u8>, Vec<Window>>,
}

impl Session {
    /// The operator with a number, for an input without deletions.
    ///
    /// # Errors
    /// If a column has a type that cannot be stored.
    pub fn new(number: u16, gap: i64, key_count: usize, input: &Schema, output: SchemaRef) -> Result<Self> {
        let space = |collection| Space::new(number, collection, false);
        Ok(Self {
            gap,
            zone: Zone::UTC,
            key_count,
            keys: Codec::new(&input.fields()[..key_count])?,
            columns: Codec::new(&input.fields()[key_count + 1..])?,
            output,
            windows: space(0),
            rows: space(1),
            sequence: space(2),
            timers: Timers::new(space(3)),
            changed: BTreeMap::new(),
        })
    }

    /// By their ends.
    fn load(&self, key: &[u8], state: &State) -> Result<Vec<Window>> {
        let value = state.get(&self.windows.key(&[key]))?.unwrap_or_default();
        let (mut reader, mut windows) = (Reader(&value), Vec::new());
        while !reader.0.is_empty() {
            let (start, end) = (reader.int()?, reader.int()?);
            let parts = (0..reader.int::<usize>()?).map(|_| reader.int()).collect::<Result<_>>()?;
            windows.push(Window { start, end, parts });
        }
        windows.sort_by_key(|window| window.end);
        Ok(windows)
    }

    fn store(&self, key: &[u8], windows: &[Window], state: &mut State) {
        let mut value = Vec::new();
        for Window { start, end, parts } in windows {
            [*start, *end].into_iter().for_each(|bound| put_int(&mut value, bound));
            put_int(&mut value, parts.len() as u64);
            parts.iter().for_each(|part| put_int(&mut value, *part));
        }
        let key = self.windows.key(&[key]);
        if windows.is_empty() { state.delete(key) } else { state.put(key, value) }
    }

    fn emit(&self, rows: &mut Vec<(Vec<u8>, (i64, i64))>, cx: &mut dyn Context) -> Result<()> {
        let (rows, windows): (Vec<_>, Vec<_>) = rows.drain(..).unzip();
        let mut columns = self.columns.decode(rows.iter().map(Vec::as_slice))?;
        let local: Vec<_> = windows
            .iter()
            .map(|(start, end)| (self.zone.to_local(*start), self.zone.to_local(*end)))
            .collect();
        columns.extend(window::columns(&local, self.zone, &self.output)?);
        cx.emit(
            Changes::new(self.output.clone(), columns, Int8Array::from_value(1, rows.len()))?
                .stamped(windows.iter().map(|(_, end)| end - 1)),
        )
    }
}

/// Adds a time to the sessions of a key, and returns the part for its row. `None` if it is late.
fn merge(windows: &mut Vec<Window>, mut merged: Window, watermark: i64) -> Option<i64> {
    let (start, end, new_part) = (merged.start, merged.end, merged.parts.pop());
    let first = windows.partition_point(|other| other.end < start || other.end - 1 <= watermark);
    for other in windows.extract_if(first.., |other| other.start <= end) {
        (merged.start, merged.end) = (merged.start.min(other.start), merged.end.max(other.end));
        merged.parts.extend(other.parts);
    }
    if merged.end - 1 <= watermark {
        return None;
    }
    merged.parts.extend(new_part.filter(|_| merged.parts.is_empty()));
    merged.parts.sort_unstable();
    let part = merged.parts.last().copied();
    windows.insert(windows.partition_point(|other| other.end <= merged.end), merged);
    part
}

impl Stateful for Session {
    fn push(&mut self, _: usize, changes: &Changes, cx: &mut dyn Context) -> Result<()> {
        let all = changes.rows.columns();
        let (keys, rows) =
            (self.keys.encode(&all[..self.key_count])?, self.columns.encode(&all[self.key_count + 1..])?);
        let numbers = cx.state().reserve(self.sequence, changes.len())?..;
        for ((row, time), number) in changes.times(self.key_count)?.into_iter().enumerate().zip(numbers) {
            let key = bounded(keys.get(row));
            let mut windows = self.changed.remove(&*key).map_or_else(|| self.load(&key, cx.state()), Ok)?;
            let own = Window { start: time, end: time + self.gap, parts: vec![number] };
            match merge(&mut windows, own, cx.watermark_of(changes, row)) {
                Some(part) => {
                    cx.state().set(
                        self.rows.key(&[&sortable(part), &sortable(number)]),
                        rows.get(row).to_vec(),
                        false,
                    );
                }
                None => cx.reject_late(changes.slice(row, 1))?,
            }
            self.changed.insert(key.into_owned(), windows);
        }
        Ok(())
    }

    fn flush(&mut self, cx: &mut dyn Context) -> Result<()> {
        for (key, windows) in std::mem::take(&mut self.changed) {
            for before in self.load(&key, cx.state())? {
                cx.state().delete(self.timers.key(before.end - 1, &key));
            }
            for window in &windows {
                self.timers.set(cx.state(), self.timers.key(window.end - 1, &key), Vec::new(), false);
            }
            self.store(&key, &windows, cx.state());
        }
        let mut rows = Vec::new();
        while let due @ [_, ..] = &cx.take_due(&mut self.timers)?[..] {
            let mut open: BTreeMap<&[u8], VecDeque<Window>> = BTreeMap::new();
            let mut has_room = true;
            for timer in due {
                if !has_room {
                    self.timers.set(cx.state(), self.timers.key(timer.time, &timer.name), Vec::new(), true);
                    continue;
                }
                let windows = match open.entry(&timer.name) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(new) => new.insert(self.load(&timer.name, cx.state())?.into()),
                };
                let count = windows.partition_point(|window| window.end - 1 <= timer.time);
                let closed: Vec<_> = windows.drain(..count).collect();
                for (window, part) in
                    closed.iter().flat_map(|window| window.parts.iter().map(move |part| (window, part)))
                {
                    let entries: Vec<_> =
                        cx.state().prefixed(&self.rows.key(&[&sortable(*part)])).collect::<Result<_>>()?;
                    for (key, row) in entries {
                        has_room = cx.count_closed(size_of::<Timer>() + key.len() + row.len());
                        cx.state().delete(key);
                        rows.push((row, (window.start, window.end)));
                    }
                }
                if rows.len() >= BATCH_ROWS {
                    self.emit(&mut rows, cx)?;
                }
            }
            open.into_iter().for_each(|(key, mut left)| self.store(key, left.make_contiguous(), cx.state()));
        }
        self.emit(&mut rows, cx)
    }

    fn waits_for_watermark(&self) -> bool {
        self.timers.has_entries()
    }
}
