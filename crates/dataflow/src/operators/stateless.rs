//! The operators that look at one row at a time.

use crate::changes::{self, Changes};
use crate::time::timeline::Timeline;
use crate::time::window::Windows;
use crate::time::zone::Zone;
use crate::{END, START};
use arrow::array::{Array as _, ArrayRef, AsArray as _, BooleanArray, Int64Array, UInt32Array};
use arrow::compute::{cast, take};
use arrow::datatypes::{DataType, SchemaRef};
use datafusion_common::{DataFusionError, Result};
use datafusion_physical_expr::PhysicalExprRef;
use std::sync::Arc;

/// How far a local time can be ahead of UTC.
const ZONE_MILLIS_MAX: i64 = 14 * 3_600_000;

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
    /// Advances the watermark only for the jobs that read the result, so it rejects no row.
    Observe(PhysicalExprRef),
    /// Appends the watermark at the arrival of each row.
    CurrentWatermark(SchemaRef),
    /// Appends the windows of the times in a column.
    Windows(Windows, Zone, usize, SchemaRef),
    /// Drops the rows for which the watermark has reached the time in a column plus some milliseconds.
    Late(usize, i64),
    /// Appends each element of the ARRAY, or each entry of the MAP, that an expression gives.
    Unnest {
        /// The expression.
        nested: PhysicalExprRef,
        /// Whether a row without elements stays, with NULL.
        is_outer: bool,
        /// The columns of the result.
        output: SchemaRef,
    },
}

/// What a batch of one partition needs to know about time.
#[derive(Clone, Copy, Debug)]
pub struct Times {
    /// The watermark of the partition, or that of the dataflow if it is later.
    pub watermark: i64,
    /// Later instants are errors, and so are local times that are later in every zone.
    pub latest: i64,
    /// No record is late by a higher watermark.
    pub limit: i64,
}

impl Default for Times {
    fn default() -> Self {
        Self { watermark: START, latest: END, limit: END }
    }
}

/// What stateless operators learn about a batch.
pub(crate) struct Pass {
    /// After the batch.
    pub(crate) times: Times,
    /// The watermark at the arrival of each record.
    pub(crate) watermarks: Vec<i64>,
    pub(crate) lifetimes: Vec<i64>,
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
        let latest = self.latest(changes.rows.column(time));
        if changes.times(time)?.into_iter().any(|time| time > latest) {
            let limit = if latest == self.times.latest { "an hour" } else { "15 hours" };
            return Err(DataFusionError::Execution(format!("the event time is more than {limit} ahead")));
        }
        for next in changes::times(&changes::evaluate(watermark, &changes.rows)?)? {
            self.watermarks.push(self.times.watermark.min(self.times.limit));
            self.times.watermark = self.times.watermark.max(next);
        }
        Ok(())
    }

    fn latest(&self, times: &ArrayRef) -> i64 {
        let is_local = matches!(times.data_type(), DataType::Timestamp(_, None));
        self.times.latest.saturating_add(if is_local { ZONE_MILLIS_MAX } else { 0 })
    }

    fn observe(&mut self, changes: Changes, watermark: &PhysicalExprRef) -> Result<Changes> {
        if let Ok(all) = changes::evaluate(watermark, &changes.rows) {
            let latest = self.latest(&all);
            self.times.watermark = changes::millis(&all)?
                .iter()
                .flatten()
                .filter(|time| *time <= latest)
                .fold(self.times.watermark, i64::max);
        }
        Ok(changes)
    }

    /// A record is late if none of its rows remains. They are adjacent.
    fn drop_late(&mut self, changes: Changes, time: usize, plus: i64, timeline: Timeline) -> Result<Changes> {
        let times = changes.times(time)?;
        let is_on_time =
            |(row, time): (usize, &i64)| time + plus > timeline.at(self.watermark_of(&changes, row));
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
    pub(crate) fn apply(&self, changes: Changes, pass: &mut Pass, timeline: Timeline) -> Result<Changes> {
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
            Self::Observe(watermark) => pass.observe(changes, watermark),
            Self::CurrentWatermark(output) => {
                let known =
                    |row| Some(timeline.at(pass.watermark_of(&changes, row))).filter(|time| *time > START);
                let mut columns = changes.rows.columns().to_vec();
                columns.push(cast(
                    &(0..changes.len()).map(known).collect::<Int64Array>(),
                    output.field(columns.len()).data_type(),
                )?);
                changes.with_columns(output, columns)
            }
            Self::Windows(windows, zone, time, output) => windows.assign(&changes, *time, *zone, output),
            Self::Late(time, plus) => pass.drop_late(changes, *time, *plus, timeline),
            Self::Unnest { nested, is_outer, output } => {
                unnest(&changes, &changes::evaluate(nested, &changes.rows)?, *is_outer, output)
            }
        }
    }

    /// How many rows it usually makes of one.
    pub(crate) fn fanout(&self) -> usize {
        if let Self::Windows(windows, ..) = self { windows.overlap() } else { 1 }
    }
}

fn unnest(changes: &Changes, nested: &ArrayRef, is_outer: bool, output: &SchemaRef) -> Result<Changes> {
    let (offsets, values): (_, ArrayRef) = match nested.as_map_opt() {
        Some(maps) => (maps.offsets(), Arc::new(maps.entries().clone())),
        None => (nested.as_list::<i32>().offsets(), nested.as_list::<i32>().values().clone()),
    };
    let of_row = |(row, ends): (u32, &[i32])| {
        let range = if nested.is_valid(row as usize) { ends[0]..ends[1] } else { 0..0 };
        let padding = (is_outer && range.is_empty()).then_some(None);
        range.map(|at| Some(at.unsigned_abs())).chain(padding).map(move |element| (row, element))
    };
    let (rows, elements): (Vec<u32>, Vec<Option<u32>>) =
        (0..).zip(offsets.windows(2)).flat_map(of_row).unzip();
    changes.expand(rows, output, vec![take(&values, &UInt32Array::from(elements), None)?])
}
