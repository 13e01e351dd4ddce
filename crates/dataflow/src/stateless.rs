//! The operators that look at one row at a time.

use crate::changes::{self, Changes};
use crate::window::Windows;
use arrow::array::{Array as _, ArrayRef, AsArray as _, BooleanArray, UInt32Array};
use arrow::compute::take;
use arrow::datatypes::SchemaRef;
use datafusion_common::{DataFusionError, Result};
use datafusion_physical_expr::PhysicalExprRef;
use std::sync::Arc;

/// An operator without state.
pub enum Stateless {
    /// Passes on all of its inputs: a source, or `UNION ALL`.
    Merge,
    /// Keeps the rows for which a predicate is true.
    Filter(PhysicalExprRef),
    /// Computes the columns of a schema.
    Project(Vec<PhysicalExprRef>, SchemaRef),
    /// Checks the event times in a column, and advances the partition's watermark to the values of an expression. Nothing
    /// between it and its source drops or repeats rows.
    Watermark(usize, PhysicalExprRef),
    /// Appends the windows of the times in a column.
    Windows(Windows, usize, SchemaRef),
    /// Drops the rows for which the watermark has reached the time in a column plus some milliseconds.
    Late(usize, i64),
    /// Appends each element of the ARRAY, or each entry of the MAP, that an expression gives.
    Unnest(PhysicalExprRef, SchemaRef),
}

/// What a batch of one partition needs to know about time.
#[derive(Clone, Copy, Debug)]
pub struct Times {
    /// The watermark of the partition, or that of the dataflow if it is later.
    pub watermark: i64,
    /// Later event times are errors.
    pub latest: i64,
}

/// What stateless operators learn about a batch.
pub(crate) struct Pass {
    /// After the batch.
    pub(crate) times: Times,
    /// The watermark at the arrival of each record.
    pub(crate) watermarks: Vec<i64>,
    /// The watermark for rows that come from state.
    pub(crate) flushed: i64,
    /// One row for each late record.
    pub(crate) late: Vec<Changes>,
}

impl Pass {
    pub(crate) fn watermark_of(&self, changes: &Changes, row: usize) -> i64 {
        changes.origin(row).and_then(|record| self.watermarks.get(record)).copied().unwrap_or(self.flushed)
    }

    fn advance(&mut self, changes: &Changes, time: usize, watermark: &PhysicalExprRef) -> Result<()> {
        if changes.times(time)?.into_iter().any(|time| time > self.times.latest) {
            return Err(DataFusionError::Execution("the event time is more than an hour ahead".to_owned()));
        }
        for next in changes::times(&changes::evaluate(watermark, &changes.rows)?)? {
            self.watermarks.push(self.times.watermark);
            self.times.watermark = self.times.watermark.max(next);
        }
        Ok(())
    }

    /// A record is late if none of its rows remains. They are adjacent.
    fn drop_late(&mut self, changes: Changes, time: usize, plus: i64) -> Result<Changes> {
        let times = changes.times(time)?;
        let is_on_time = |(row, time): (usize, &i64)| time + plus > self.watermark_of(&changes, row);
        let on_time: Vec<bool> = times.iter().enumerate().map(is_on_time).collect();
        if !on_time.contains(&false) {
            return Ok(changes);
        }
        let rows: Vec<usize> = (0..changes.len()).collect();
        let records =
            rows.chunk_by(|a, b| changes.origin(*a).is_some() && changes.origin(*a) == changes.origin(*b));
        let late = records.filter(|rows| rows.iter().all(|row| !on_time[*row]));
        self.late.extend(late.map(|rows| changes.slice(rows[0], 1)));
        changes.filter(&BooleanArray::from(on_time))
    }
}

impl Stateless {
    pub(crate) fn apply(&self, changes: Changes, pass: &mut Pass) -> Result<Changes> {
        match self {
            Self::Merge => Ok(changes),
            Self::Filter(predicate) => {
                changes.filter(changes::evaluate(predicate, &changes.rows)?.as_boolean())
            }
            Self::Project(columns, schema) => {
                let columns = columns.iter().map(|column| changes::evaluate(column, &changes.rows));
                changes.with_columns(schema, columns.collect::<Result<_>>()?)
            }
            Self::Watermark(time, watermark) => pass.advance(&changes, *time, watermark).map(|()| changes),
            Self::Windows(windows, time, output) => windows.assign(&changes, *time, output),
            Self::Late(time, plus) => pass.drop_late(changes, *time, *plus),
            Self::Unnest(nested, output) => {
                unnest(&changes, &changes::evaluate(nested, &changes.rows)?, output)
            }
        }
    }

    /// How many rows it usually makes of one.
    pub(crate) fn fanout(&self) -> usize {
        if let Self::Windows(windows, ..) = self { windows.overlap() } else { 1 }
    }
}

fn unnest(changes: &Changes, nested: &ArrayRef, output: &SchemaRef) -> Result<Changes> {
    let (offsets, values): (_, ArrayRef) = match nested.as_map_opt() {
        Some(maps) => (maps.offsets(), Arc::new(maps.entries().clone())),
        None => (nested.as_list::<i32>().offsets(), nested.as_list::<i32>().values().clone()),
    };
    let present = (0u32..).zip(offsets.windows(2)).filter(|(row, _)| nested.is_valid(*row as usize));
    let (rows, elements): (Vec<u32>, Vec<u32>) =
        present.flat_map(|(row, ends)| (ends[0]..ends[1]).map(move |at| (row, at.unsigned_abs()))).unzip();
    changes.expand(rows, output, vec![take(&values, &UInt32Array::from(elements), None)?])
}
