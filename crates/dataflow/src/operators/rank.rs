//! `ROW_NUMBER()`: the first rows of each partition, for Top-N and deduplication.

use crate::BATCH_ROWS;
use crate::changes::Changes;
use crate::encoding::{Codec, Reader, bounded, digest, ordered, put_bytes, put_int, sortable};
use crate::operator::{Context, Stateful};
use crate::state::{Space, State, after};
use crate::timers::Timers;
use arrow::array::{Int8Array, Int64Array};
use arrow::compute::SortOptions;
use arrow::datatypes::{Schema, SchemaRef};
use datafusion_common::Result;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

/// Which rows a [`Rank`] keeps.
#[derive(Clone, Debug)]
pub struct Ranking {
    /// The number of `PARTITION BY` keys.
    pub key_count: usize,
    /// The direction of each `ORDER BY` key.
    pub order: Vec<SortOptions>,
    /// The number of rows per partition.
    pub limit: usize,
    /// Whether the later of two rows with equal sort keys comes first. With deletions, this holds only without sort keys.
    pub prefers_later: bool,
    /// Whether the input has deletions, so that all its rows are kept.
    pub has_deletions: bool,
    /// The key with the end of a window. The rows of a partition are then emitted once, when that closes.
    pub window_end: Option<usize>,
}

#[derive(Clone)]
struct Row {
    sort_key: Rc<[u8]>,
    columns: Rc<[u8]>,
    /// It is not stored.
    timestamp: Option<i64>,
}

/// A partition that has changed since the last flush.
struct Partition {
    closes_at: Option<i64>,
    before: Vec<Row>,
    /// Without deletions: those before, and later ones that may be among the first. They are in the order of arrival.
    candidates: Vec<Row>,
}

/// Its input has the partition keys, the sort keys and then the columns. Its output has the columns and the row number.
///
/// Without deletions, the state has one entry per partition. With them, it has one per row.
pub struct Rank {
    ranking: Ranking,
    /// Those of the three groups of input columns.
    codecs: [Codec; 3],
    output: SchemaRef,
    space: Space,
    windows: Timers,
    /// With deletions and in the order of arrival: the numbers of each row's copies, and their sequence.
    arrivals: [Space; 2],
    changed: BTreeMap<Vec<u8>, Partition>,
}

impl Rank {
    /// The operator with a number.
    ///
    /// # Errors
    /// If a column has a type that cannot be compared.
    pub fn new(number: u16, ranking: Ranking, input: &Schema, output: SchemaRef) -> Result<Self> {
        let (keys, rest) = input.fields().split_at(ranking.key_count);
        let (sort_keys, columns) = rest.split_at(ranking.order.len());
        let sort_keys =
            Codec::sorted(sort_keys.iter().map(|key| key.data_type()).zip(ranking.order.iter().copied()))?;
        let space = Space::new(number, 0, ranking.window_end.is_none());
        let codecs = [Codec::new(keys)?, sort_keys, Codec::new(columns)?];
        Ok(Self {
            arrivals: [Space::new(number, 1, true), Space::new(number, 2, false)],
            ranking,
            codecs,
            output,
            space,
            windows: Timers::new(space),
            changed: BTreeMap::new(),
        })
    }

    fn state_key(&self, key: &[u8], closes_at: Option<i64>) -> Vec<u8> {
        closes_at.map_or_else(|| self.space.key(&[key]), |time| self.windows.key(time, key))
    }

    /// The first rows of a partition in the state.
    fn load(&self, state_key: &[u8], state: &State) -> Result<Vec<Row>> {
        if !self.ranking.has_deletions {
            return decode(&state.get(state_key)?.unwrap_or_default(), None);
        }
        let (mut rows, mut entries) = (Vec::new(), state.prefixed(state_key));
        while rows.len() < self.ranking.limit
            && let Some((_, value)) = entries.next().transpose()?
        {
            let mut reader = Reader(&value);
            let count = reader.int::<usize>()?.min(self.ranking.limit - rows.len());
            rows.extend(std::iter::repeat_n(
                Row { sort_key: Rc::default(), columns: reader.0.into(), timestamp: None },
                count,
            ));
        }
        Ok(rows)
    }

    /// The sort key of a row in the order of arrival, the latest first. `None` for the deletion of one that has expired.
    fn arrival(
        &self,
        (key, columns): (&[u8], &[u8]),
        sign: i8,
        state: &mut State,
    ) -> Result<Option<Vec<u8>>> {
        let [copies, sequence] = self.arrivals;
        let prefix = copies.key(&[key, &digest(columns)]);
        if sign > 0 {
            let number = sortable(-state.reserve(sequence, 1)?);
            state.set([&prefix, &number[..]].concat(), Vec::new(), false);
            return Ok(Some(number.to_vec()));
        }
        let Some((earliest, _)) = state.range(&prefix, &after(&prefix), true).next().transpose()? else {
            return Ok(None);
        };
        let number = earliest[prefix.len()..].to_vec();
        state.delete(earliest);
        Ok(Some(number))
    }

    /// Emits the changes from one list of rows to another.
    fn emit(&self, lists: &mut Vec<(Vec<Row>, Vec<Row>)>, cx: &mut dyn Context) -> Result<()> {
        let mut rows: Vec<(&Row, i64, i8)> = Vec::new();
        for (before, after) in &*lists {
            for (own, other, sign) in [(before, after, -1), (after, before, 1)] {
                let differs = |(at, row): &(usize, &Row)| {
                    other.get(*at).is_none_or(|other| other.columns != row.columns)
                };
                let number = |at: usize| i64::try_from(at + 1).unwrap_or(i64::MAX);
                rows.extend(own.iter().enumerate().filter(differs).map(|(at, row)| (row, number(at), sign)));
            }
        }
        let mut columns = self.codecs[2].decode(rows.iter().map(|row| &*row.0.columns))?;
        columns.push(Arc::new(Int64Array::from_iter_values(rows.iter().map(|row| row.1))));
        let signs = Int8Array::from_iter_values(rows.iter().map(|row| row.2));
        let changes = Changes::new(self.output.clone(), columns, signs)?
            .stamped(rows.iter().map(|row| row.0.timestamp));
        lists.clear();
        cx.emit(changes)
    }
}

impl Ranking {
    /// Keeps the first rows, in their order.
    fn select(&self, rows: &mut Vec<Row>) {
        if self.prefers_later {
            rows.reverse();
        }
        rows.sort_by(|a, b| a.sort_key.cmp(&b.sort_key));
        rows.truncate(self.limit);
    }

    /// Puts selected rows into an order in which they could have arrived.
    fn as_arrived(&self, rows: &mut [Row]) {
        if self.prefers_later {
            rows.reverse();
        }
    }
}

fn decode(value: &[u8], timestamp: Option<i64>) -> Result<Vec<Row>> {
    let (mut reader, mut rows) = (Reader(value), Vec::new());
    while !reader.0.is_empty() {
        rows.push(Row { sort_key: reader.bytes()?.into(), columns: reader.bytes()?.into(), timestamp });
    }
    Ok(rows)
}

fn encode(rows: &[Row]) -> Vec<u8> {
    let mut value = Vec::new();
    rows.iter().flat_map(|row| [&row.sort_key, &row.columns]).for_each(|part| put_bytes(&mut value, part));
    value
}

/// Counts a row of an input with deletions. One that has expired is not deleted again.
fn count(key: Vec<u8>, columns: &[u8], sign: i8, state: &mut State) -> Result<()> {
    let before: i64 = state.get(&key)?.map_or(Ok(0), |value| Reader(&value).int())?;
    match before + i64::from(sign) {
        ..0 => {}
        0 => state.delete(key),
        count => {
            let mut value = Vec::new();
            put_int(&mut value, count);
            value.extend_from_slice(columns);
            state.set(key, value, before > 0);
        }
    }
    Ok(())
}

impl Stateful for Rank {
    fn push(&mut self, _: usize, changes: &Changes, cx: &mut dyn Context) -> Result<()> {
        let (keys, rest) = changes.rows.columns().split_at(self.ranking.key_count);
        let (sort_keys, columns) = rest.split_at(self.ranking.order.len());
        let (keys, sort_keys) = (self.codecs[0].encode(keys)?, self.codecs[1].encode(sort_keys)?);
        let (columns, state) = (self.codecs[2].encode(columns)?, cx.state());
        let ends = self.ranking.window_end.map(|end| changes.times(end)).transpose()?;
        for (row, sign) in changes.signs.values().iter().enumerate() {
            let (key, sort_key, columns) = (bounded(keys.get(row)), sort_keys.get(row), columns.get(row));
            if !self.changed.contains_key(&*key) {
                let closes_at = ends.as_ref().map(|ends| ends[row] - 1);
                let before = self.load(&self.state_key(&key, closes_at), state)?;
                let mut candidates = before.clone();
                self.ranking.as_arrived(&mut candidates);
                self.changed.insert(key.to_vec(), Partition { closes_at, before, candidates });
            }
            if self.ranking.has_deletions && self.ranking.prefers_later && self.ranking.order.is_empty() {
                if let Some(number) = self.arrival((&key, columns), *sign, state)? {
                    count(self.space.key(&[&key, &number]), columns, *sign, state)?;
                }
            } else if self.ranking.has_deletions {
                count(self.space.key(&[&key, ordered(sort_key)?, &digest(columns)]), columns, *sign, state)?;
            } else if let Some(Partition { candidates, .. }) = self.changed.get_mut(&*key) {
                candidates.push(Row {
                    sort_key: sort_key.into(),
                    columns: columns.into(),
                    timestamp: changes.timestamp(row),
                });
                if candidates.len() / 2 > self.ranking.limit {
                    self.ranking.select(candidates);
                    self.ranking.as_arrived(candidates);
                }
            }
        }
        Ok(())
    }

    fn flush(&mut self, cx: &mut dyn Context) -> Result<()> {
        let (mut lists, mut rows) = (Vec::new(), 0);
        for (key, Partition { closes_at, before, candidates: mut after }) in std::mem::take(&mut self.changed)
        {
            let (key, had_value) = (self.state_key(&key, closes_at), !before.is_empty());
            self.ranking.select(&mut after);
            let is_same = || {
                before.iter().map(|row| &row.columns).eq(after.iter().map(|row| &row.columns))
                    && before.iter().map(|row| &row.sort_key).eq(after.iter().map(|row| &row.sort_key))
            };
            if self.ranking.has_deletions {
                after = self.load(&key, cx.state())?;
            } else if is_same() {
                continue;
            } else if closes_at.is_some() {
                self.windows.set(cx.state(), key, encode(&after), had_value);
                continue;
            } else if !cx.is_last_flush() {
                cx.state().set(key, encode(&after), had_value);
            }
            rows += before.len() + after.len();
            lists.push((before, after));
            if rows >= BATCH_ROWS {
                rows = 0;
                self.emit(&mut lists, cx)?;
            }
        }
        self.emit(&mut lists, cx)?;
        while self.ranking.window_end.is_some()
            && let due @ [_, ..] = &cx.take_due(&mut self.windows)?[..]
        {
            lists = due
                .iter()
                .map(|timer| Ok((Vec::new(), decode(&timer.value, Some(timer.time))?)))
                .collect::<Result<_>>()?;
            self.emit(&mut lists, cx)?;
        }
        Ok(())
    }

    fn cached_bytes(&self) -> usize {
        let size = |(key, one): (&Vec<u8>, &Partition)| {
            size_of::<Partition>() + key.len() + one.candidates.first().map_or(0, |row| row.columns.len())
        };
        self.changed.len() * self.changed.last_key_value().map_or(0, size)
    }

    fn waits_for_watermark(&self) -> bool {
        self.ranking.window_end.is_some() && self.windows.has_entries()
    }
}
