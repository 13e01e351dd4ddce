//! `GROUP BY`: keeps the accumulators of each group, and emits a changed group once per flush.

use crate::accumulator::{Accumulator, Aggregator, Function};
use crate::{BATCH_ROWS, Changes};
use arrow::array::{ArrayRef, Int8Array};
use arrow::datatypes::{Field, Schema, SchemaRef};
use arrow::row::{RowConverter, SortField};
use datafusion_common::Result;
use std::collections::{HashMap, VecDeque};
use std::rc::Rc;

/// A call of an aggregate function.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    /// The function.
    pub function: Function,
    /// Whether each value counts once.
    pub is_distinct: bool,
}

type Key = Rc<[u8]>;

struct Group {
    /// The number of its rows.
    rows: i64,
    accumulators: Box<[Accumulator]>,
    /// Its row in the output, which is deleted when it changes.
    emitted: Option<Box<[u8]>>,
    is_changed: bool,
}

/// Its input has the keys and then one argument per call. Its output has the keys and then the results.
pub struct Aggregate {
    output: SchemaRef,
    key_count: usize,
    keys: RowConverter,
    rows: RowConverter,
    aggregators: Vec<Aggregator>,
    groups: HashMap<Key, Group>,
    /// In the order of their first change.
    changed: VecDeque<Key>,
}

impl Aggregate {
    /// An aggregate without input so far. Without keys it has one group, even if that has no rows.
    ///
    /// # Errors
    /// If a column has a type that cannot be compared.
    pub fn new(calls: &[Call], input: &Schema, output: SchemaRef, has_deletions: bool) -> Result<Self> {
        let key_count = output.fields().len() - calls.len();
        let converter = |count: usize| {
            let sorted = |field: &std::sync::Arc<Field>| SortField::new(field.data_type().clone());
            RowConverter::new(output.fields().iter().take(count).map(sorted).collect())
        };
        let aggregators = (key_count..).zip(calls).map(|(column, call)| {
            let [argument, result] = [input, &output].map(|schema| schema.field(column).data_type().clone());
            Aggregator::new(call, argument, result, has_deletions)
        });
        let mut aggregate = Self {
            key_count,
            keys: converter(key_count)?,
            rows: converter(usize::MAX)?,
            aggregators: aggregators.collect::<Result<_>>()?,
            groups: HashMap::new(),
            changed: VecDeque::new(),
            output,
        };
        if key_count == 0 {
            changed_group(&mut aggregate.groups, &mut aggregate.changed, &[], calls.len());
        }
        Ok(aggregate)
    }

    pub(crate) fn push(&mut self, changes: &Changes) -> Result<()> {
        let (keys, arguments) = changes.rows.columns().split_at(self.key_count);
        let keys = (!keys.is_empty()).then(|| self.keys.convert_columns(keys)).transpose()?;
        let arguments = self.aggregators.iter().zip(arguments).map(|(one, column)| one.arguments(column));
        let arguments = arguments.collect::<Result<Vec<_>>>()?;
        for (row, sign) in changes.signs.values().iter().map(|sign| i64::from(*sign)).enumerate() {
            let key = keys.as_ref().map(|keys| keys.row(row).data()).unwrap_or_default();
            let group = changed_group(&mut self.groups, &mut self.changed, key, arguments.len());
            group.rows += sign;
            for ((aggregator, state), arguments) in
                self.aggregators.iter().zip(&mut group.accumulators).zip(&arguments)
            {
                aggregator.update(state, arguments, row, sign)?;
            }
        }
        Ok(())
    }

    /// The changes of the next groups. A group whose row is as before has none.
    pub(crate) fn pull(&mut self) -> Result<Option<Changes>> {
        if self.changed.is_empty() {
            return Ok(None);
        }
        let keys: Vec<Key> = self.changed.drain(..self.changed.len().min(BATCH_ROWS)).collect();
        let current = self.rows.convert_columns(&self.columns(&keys)?)?;
        let (mut rows, mut signs) = (Vec::new(), Vec::new());
        for (key, row) in keys.iter().zip(&current) {
            let Some(group) = self.groups.get_mut(key) else { continue };
            let new: Option<Box<[u8]>> = (group.rows > 0 || self.key_count == 0).then(|| row.data().into());
            let old = std::mem::replace(&mut group.emitted, new.clone());
            group.is_changed = false;
            if new.is_none() {
                self.groups.remove(key);
            }
            if old != new {
                for (row, sign) in [(old, -1), (new, 1)] {
                    signs.extend(row.is_some().then_some(sign));
                    rows.extend(row);
                }
            }
        }
        let parser = self.rows.parser();
        let columns = self.rows.convert_rows(rows.iter().map(|row| parser.parse(row)))?;
        Changes::new(self.output.clone(), columns, Int8Array::from(signs)).map(Some)
    }

    /// The output columns of some groups.
    fn columns(&self, keys: &[Key]) -> Result<Vec<ArrayRef>> {
        let parser = self.keys.parser();
        let mut columns = self.keys.convert_rows(keys.iter().map(|key| parser.parse(key)))?;
        let groups: Vec<&Group> = keys.iter().map(|key| &self.groups[key]).collect();
        for (index, aggregator) in self.aggregators.iter().enumerate() {
            columns.push(aggregator.results(groups.iter().map(|group| &group.accumulators[index]))?);
        }
        Ok(columns)
    }
}

/// Finds or creates a group, and marks it as changed.
fn changed_group<'a>(
    groups: &'a mut HashMap<Key, Group>,
    changed: &mut VecDeque<Key>,
    key: &[u8],
    calls: usize,
) -> &'a mut Group {
    match groups.get_key_value(key) {
        Some((_, group)) if group.is_changed => {}
        Some((key, _)) => changed.push_back(key.clone()),
        None => {
            let (key, accumulators) = (Key::from(key), (0..calls).map(|_| Accumulator::default()).collect());
            changed.push_back(key.clone());
            groups.insert(key, Group { rows: 0, accumulators, emitted: None, is_changed: true });
        }
    }
    let group = groups.get_mut(key).expect("it was found or inserted");
    group.is_changed = true;
    group
}
