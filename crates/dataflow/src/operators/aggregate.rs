//! `GROUP BY`: keeps the accumulators of each group. A changed group is emitted once per flush, or once when its window closes.

use super::accumulator::{Accumulator, Aggregator, Function, Occurrences};
use crate::BATCH_ROWS;
use crate::changes::Changes;
use crate::encoding::{Codec, Reader, bounded, overflow, put_bytes, put_int, unbounded};
use crate::operator::{Context, Stateful};
use crate::state::{Entry, Space, State};
use crate::timers::{Timer, Timers};
use arrow::array::Int8Array;
use arrow::datatypes::{Schema, SchemaRef};
use datafusion_common::Result;
use foldhash::fast::RandomState;
use std::collections::HashMap;
use std::rc::Rc;

/// About the most bytes of groups in one batch of a pass over all of them.
const PASS_BYTES: usize = 1 << 20;

/// A call of an aggregate function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Call {
    /// The function.
    pub function: Function,
    /// Whether each value counts once.
    pub is_distinct: bool,
}

/// A group that has changed since the last flush.
struct Group {
    key: Rc<[u8]>,
    /// When its window closes.
    closes_at: Option<i64>,
    /// The number of its rows.
    rows: i64,
    accumulators: Vec<Accumulator>,
    /// What the state has.
    stored: Option<Vec<Accumulator>>,
}

/// Its input has the keys and then one argument per call. Its output has the keys and then the results.
pub struct Aggregate {
    output: SchemaRef,
    keys: Codec,
    aggregators: Vec<Aggregator>,
    /// The key with the end of the window, and the groups by that.
    windows: Option<(usize, Timers)>,
    groups: Space,
    occurrences: Space,
    /// In the order of their first change.
    changed: Vec<Group>,
    positions: HashMap<Rc<[u8]>, usize, RandomState>,
    /// Without keys there is one group, even if it has no rows. Whether it may not have been emitted yet.
    lacks_only_group: bool,
}

impl Aggregate {
    /// The operator with a number. An aggregate of windows has the key `window_end`.
    ///
    /// # Errors
    /// If a column has a type that cannot be compared.
    pub fn new(
        number: u16,
        calls: &[Call],
        (input, output): (&Schema, SchemaRef),
        has_deletions: bool,
        window_end: Option<usize>,
    ) -> Result<Self> {
        let key_count = output.fields().len() - calls.len();
        let aggregators = (key_count..).zip(calls).map(|(column, call)| {
            Aggregator::new(call, &input.fields()[column], output.field(column).data_type(), has_deletions)
        });
        let space = |collection| Space::new(number, collection, window_end.is_none() && key_count > 0);
        Ok(Self {
            keys: Codec::new(&output.fields()[..key_count])?,
            aggregators: aggregators.collect::<Result<_>>()?,
            windows: window_end.map(|key| (key, Timers::new(space(0)))),
            groups: space(0),
            occurrences: space(1),
            changed: Vec::new(),
            positions: HashMap::default(),
            lacks_only_group: key_count == 0,
            output,
        })
    }

    fn key_count(&self) -> usize {
        self.output.fields().len() - self.aggregators.len()
    }

    fn state_key(&self, key: &[u8], closes_at: Option<i64>) -> Vec<u8> {
        match self.windows.as_ref().zip(closes_at) {
            Some(((_, timers), time)) => timers.key(time, &bounded(key)),
            None => self.groups.key(&[&bounded(key)]),
        }
    }

    /// The position of a group among the changed ones.
    fn change(&mut self, key: &[u8], closes_at: Option<i64>, state: &State) -> Result<usize> {
        if let Some(position) = self.positions.get(key) {
            return Ok(*position);
        }
        let stored = state.get(&self.state_key(key, closes_at))?;
        let stored = stored.as_deref().map(|value| self.decode(value)).transpose()?;
        let (rows, stored) = stored.map_or((0, None), |(_, rows, accumulators)| (rows, Some(accumulators)));
        let accumulators =
            stored.clone().unwrap_or_else(|| vec![Accumulator::default(); self.aggregators.len()]);
        let key = Rc::<[u8]>::from(key);
        self.positions.insert(key.clone(), self.changed.len());
        self.changed.push(Group { key, closes_at, rows, accumulators, stored });
        Ok(self.changed.len() - 1)
    }

    /// The overflow of a group's key, the number of its rows and its accumulators.
    fn decode<'a>(&self, value: &'a [u8]) -> Result<(&'a [u8], i64, Vec<Accumulator>)> {
        let mut reader = Reader(value);
        let (overflow, rows) = (reader.bytes()?, reader.int()?);
        Ok((
            overflow,
            rows,
            self.aggregators.iter().map(|_| Accumulator::read(&mut reader)).collect::<Result<_>>()?,
        ))
    }

    fn exists(&self, group: &Group) -> bool {
        group.rows > 0 || self.key_count() == 0
    }

    fn store(&mut self, group: &Group, state: &mut State) {
        let key = self.state_key(&group.key, group.closes_at);
        let value = encode(overflow(&group.key), group.rows, &group.accumulators);
        match (self.exists(group), group.stored.is_some(), &mut self.windows) {
            (true, had_value, Some((_, timers))) => timers.set(state, key, value, had_value),
            (true, had_value, None) => state.set(key, value, had_value),
            (false, true, _) => state.delete(key),
            (false, false, _) => {}
        }
    }

    /// A group whose row is as before has no change.
    fn emit_changes(&self, groups: &[Group], cx: &mut dyn Context) -> Result<()> {
        let mut rows = Vec::new();
        for group in groups {
            let (old, new) = (group.stored.as_deref(), self.exists(group).then_some(&group.accumulators[..]));
            let is_same = |(old, new): (&[Accumulator], &[Accumulator])| {
                self.aggregators
                    .iter()
                    .zip(old.iter().zip(new))
                    .all(|(one, (old, new))| one.has_same_result(old, new))
            };
            if !old.zip(new).is_some_and(is_same) {
                rows.extend(
                    [(old, -1), (new, 1)]
                        .into_iter()
                        .filter_map(|(row, sign)| Some((&*group.key, row?, sign))),
                );
            }
        }
        self.emit(&rows, cx)
    }

    fn emit(&self, rows: &[(&[u8], &[Accumulator], i8)], cx: &mut dyn Context) -> Result<()> {
        let mut columns = self.keys.decode(rows.iter().map(|row| row.0))?;
        for (index, aggregator) in self.aggregators.iter().enumerate() {
            columns.push(aggregator.results(rows.iter().map(|row| &row.1[index]))?);
        }
        let changes = Changes::new(
            self.output.clone(),
            columns,
            Int8Array::from_iter_values(rows.iter().map(|row| row.2)),
        )?;
        let Some((end, _)) = &self.windows else { return cx.emit(changes) };
        let ends = changes.times(*end)?;
        cx.emit(changes.stamped(ends.into_iter().map(|end| end - 1)))
    }

    fn close(&self, due: &[Timer], cx: &mut dyn Context) -> Result<()> {
        let groups = due.iter().map(|timer| self.decode(&timer.value)).collect::<Result<Vec<_>>>()?;
        if self.aggregators.iter().any(Aggregator::has_occurrences) {
            for Timer { name, .. } in due {
                let entries: Vec<_> =
                    cx.state().prefixed(&self.occurrences.key(&[name])).collect::<Result<_>>()?;
                entries.into_iter().for_each(|(key, _)| cx.state().delete(key));
            }
        }
        let rows =
            due.iter().zip(&groups).map(|(timer, group)| (unbounded(&timer.name, group.0), &group.2[..], 1));
        self.emit(&rows.collect::<Vec<_>>(), cx)
    }
}

/// What a job needs of an aggregate when its query or its column types change. A pass over the groups takes batches, and
/// each returns where the next begins, or `None` after the last.
impl Aggregate {
    /// Whether its groups differ from those of another, but only so that [`Self::convert`] takes them.
    pub(crate) fn widens(&self, old: &Self) -> bool {
        let keys = |one: &Self| {
            Vec::from_iter(one.output.fields()[..one.key_count()].iter().map(|key| key.data_type().clone()))
        };
        let pairs = || self.aggregators.iter().zip(&old.aggregators);
        (keys(self), self.aggregators.len()) == (keys(old), old.aggregators.len())
            && pairs().all(|(own, old)| own.can_convert(old))
            && !pairs().all(|(own, old)| own.is_like(old))
    }

    /// Converts a batch of the groups that another has stored.
    pub(crate) fn convert(&self, old: &Self, from: &[u8], state: &mut State) -> Result<Option<Vec<u8>>> {
        let (entries, next) = self.batch(from, state)?;
        for (key, value) in entries {
            let (overflow, rows, accumulators) = old.decode(&value)?;
            let calls = self.aggregators.iter().zip(&old.aggregators).zip(accumulators);
            let converted: Vec<_> = calls
                .map(|((own, old), accumulator)| own.convert(old, accumulator))
                .collect::<Result<_>>()?;
            state.put(key, encode(overflow, rows, &converted));
        }
        Ok(next)
    }

    /// Emits a batch of its groups as insertions. It has no windows, and is flushed.
    pub(crate) fn restate(&self, from: &[u8], cx: &mut dyn Context) -> Result<Option<Vec<u8>>> {
        let ((entries, next), prefix) = (self.batch(from, cx.state())?, self.groups.key(&[]).len());
        let groups = entries.iter().map(|(_, value)| self.decode(value)).collect::<Result<Vec<_>>>()?;
        let rows = entries
            .iter()
            .zip(&groups)
            .map(|((key, _), group)| (unbounded(&key[prefix..], group.0), &group.2[..], 1));
        self.emit(&rows.collect::<Vec<_>>(), cx).map(|()| next)
    }

    fn batch(&self, from: &[u8], state: &State) -> Result<(Vec<Entry>, Option<Vec<u8>>)> {
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for entry in state.prefixed_from(&self.groups.key(&[]), from) {
            let (key, value) = entry?;
            if bytes >= PASS_BYTES {
                return Ok((entries, Some(key)));
            }
            bytes += size_of::<Entry>() + key.len() + value.len();
            entries.push((key, value));
        }
        Ok((entries, None))
    }
}

/// The value of a group in the state.
fn encode(overflow: &[u8], rows: i64, accumulators: &[Accumulator]) -> Vec<u8> {
    let mut value = Vec::new();
    put_bytes(&mut value, overflow);
    put_int(&mut value, rows);
    accumulators.iter().for_each(|accumulator| accumulator.write(&mut value));
    value
}

impl Stateful for Aggregate {
    fn push(&mut self, _: usize, changes: &Changes, cx: &mut dyn Context) -> Result<()> {
        let (keys, arguments) = changes.rows.columns().split_at(self.key_count());
        let (keys, state) = (self.keys.encode(keys)?, cx.state());
        let ends = self.windows.as_ref().map(|(end, _)| changes.times(*end)).transpose()?;
        let arguments = self.aggregators.iter().zip(arguments).map(|(one, column)| one.arguments(column));
        let arguments = arguments.collect::<Result<Vec<_>>>()?;
        for (row, sign) in changes.signs.values().iter().map(|sign| i64::from(*sign)).enumerate() {
            let position = self.change(keys.get(row), ends.as_ref().map(|ends| ends[row] - 1), state)?;
            let group = &mut self.changed[position];
            // The group of a deleted row may have expired.
            if group.rows + sign < 0 {
                continue;
            }
            group.rows += sign;
            let calls = self.aggregators.iter().zip(&mut group.accumulators).zip(&arguments);
            for (call, ((aggregator, accumulator), arguments)) in (0..).zip(calls) {
                let occurrences = Occurrences { state, space: self.occurrences, group: &group.key, call };
                aggregator.update(accumulator, (arguments, row, sign), occurrences)?;
            }
        }
        Ok(())
    }

    fn flush(&mut self, cx: &mut dyn Context) -> Result<()> {
        if std::mem::take(&mut self.lacks_only_group) && cx.state().get(&self.state_key(&[], None))?.is_none()
        {
            self.change(&[], None, cx.state())?;
        }
        self.positions = HashMap::default();
        let mut changed = std::mem::take(&mut self.changed).into_iter();
        while let groups @ [_, ..] = &changed.by_ref().take(BATCH_ROWS / 2).collect::<Vec<_>>()[..] {
            if !cx.is_last_flush() || self.windows.is_some() {
                groups.iter().for_each(|group| self.store(group, cx.state()));
            }
            if self.windows.is_none() {
                self.emit_changes(groups, cx)?;
            }
        }
        while let Some((_, timers)) = &mut self.windows
            && let due @ [_, ..] = &cx.take_due(timers)?[..]
        {
            self.close(due, cx)?;
        }
        Ok(())
    }

    fn cached_bytes(&self) -> usize {
        let key = self.changed.last().map_or(0, |group| group.key.len());
        self.changed.len() * (size_of::<Group>() + key + self.aggregators.len() * size_of::<Accumulator>())
    }

    fn waits_for_watermark(&self) -> bool {
        self.windows.as_ref().is_some_and(|(_, timers)| timers.has_entries())
    }
}
