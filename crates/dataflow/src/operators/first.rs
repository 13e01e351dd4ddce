//! Deduplication that keeps the earliest row of each key. That is emitted once, when the watermark reaches its event time.

use crate::changes::Changes;
use crate::encoding::{Codec, Reader, bounded, put_bytes, sortable};
use crate::operator::{Context, Stateful};
use crate::state::Space;
use crate::timers::Timers;
use arrow::array::{Int8Array, Int64Array};
use arrow::datatypes::{Schema, SchemaRef};
use datafusion_common::Result;
use std::sync::Arc;

/// Its input has the keys, the event time and then the columns. Its output has the columns and the row number.
pub struct First {
    key_count: usize,
    keys: Codec,
    columns: Codec,
    output: SchemaRef,
    /// The keys whose row is emitted.
    emitted: Space,
    sequence: Space,
    /// The rows that wait for the watermark, in the order of their times and then of their arrival.
    waiting: Timers,
}

impl First {
    /// The operator with a number, for an input without deletions.
    ///
    /// # Errors
    /// If a column has a type that cannot be stored.
    pub fn new(number: u16, key_count: usize, input: &Schema, output: SchemaRef) -> Result<Self> {
        Ok(Self {
            key_count,
            keys: Codec::new(&input.fields()[..key_count])?,
            columns: Codec::new(&input.fields()[key_count + 1..])?,
            output,
            emitted: Space::new(number, 0, true),
            sequence: Space::new(number, 1, false),
            waiting: Timers::new(Space::new(number, 2, false)),
        })
    }
}

impl Stateful for First {
    fn push(&mut self, _: usize, changes: &Changes, cx: &mut dyn Context) -> Result<()> {
        let (all, state) = (changes.rows.columns(), cx.state());
        let (keys, rows) =
            (self.keys.encode(&all[..self.key_count])?, self.columns.encode(&all[self.key_count + 1..])?);
        let numbers = state.reserve(self.sequence, changes.len())?..;
        for ((row, time), number) in changes.times(self.key_count)?.into_iter().enumerate().zip(numbers) {
            let mut value = Vec::new();
            put_bytes(&mut value, &bounded(keys.get(row)));
            value.extend_from_slice(rows.get(row));
            self.waiting.set(state, self.waiting.key(time, &sortable(number)), value, false);
        }
        Ok(())
    }

    fn flush(&mut self, cx: &mut dyn Context) -> Result<()> {
        while let due @ [_, ..] = &cx.take_due(&mut self.waiting)?[..] {
            let (mut rows, mut times) = (Vec::new(), Vec::new());
            for timer in due {
                let mut reader = Reader(&timer.value);
                let key = self.emitted.key(&[reader.bytes()?]);
                if cx.state().get(&key)?.is_none() {
                    cx.state().set(key, Vec::new(), false);
                    rows.push(reader.0);
                    times.push(timer.time);
                }
            }
            let mut columns = self.columns.decode(rows.iter().copied())?;
            columns.push(Arc::new(Int64Array::from_value(1, rows.len())));
            cx.emit(
                Changes::new(self.output.clone(), columns, Int8Array::from_value(1, rows.len()))?
                    .stamped(times),
            )?;
        }
        Ok(())
    }

    fn waits_for_watermark(&self) -> bool {
        self.waiting.has_entries()
    }
}
