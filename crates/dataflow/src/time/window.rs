//! `TUMBLE`, `HOP` and `CUMULATE`: the windows that contain a time.

use super::zone::Zone;
use crate::changes::Changes;
use arrow::array::{ArrayRef, Int64Array};
use arrow::compute::cast;
use arrow::datatypes::{FieldRef, SchemaRef};
use datafusion_common::Result;

/// Windows that are aligned to 1970, plus an offset. All lengths are positive. Cumulative ones have whole steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Hash)]
pub struct Windows {
    /// The length of the longest.
    pub size: i64,
    /// The distance between their ends.
    pub step: i64,
    /// How far they are shifted.
    pub offset: i64,
    /// Whether those within one `size` have the same start. Otherwise they have the same length.
    pub is_cumulative: bool,
}

impl Windows {
    /// The most windows that contain a time.
    #[must_use]
    pub fn overlap(self) -> usize {
        usize::try_from((self.size + self.step - 1) / self.step).unwrap_or(usize::MAX)
    }

    /// Repeats each row for each of its windows.
    pub(crate) fn assign(
        self,
        changes: &Changes,
        time: usize,
        zone: Zone,
        output: &SchemaRef,
    ) -> Result<Changes> {
        let (mut rows, mut windows) = (Vec::new(), Vec::new());
        for (row, time) in (0..).zip(changes.times(time)?) {
            let time = zone.to_local(time);
            let floor = |time: i64, length: i64| time - (time - self.offset).rem_euclid(length);
            let first = floor(time, self.size);
            let (mut end, last) = if self.is_cumulative {
                (floor(time, self.step) + self.step, first + self.size)
            } else {
                (floor(time - self.size, self.step) + self.step + self.size, time + self.size)
            };
            while end <= last {
                rows.push(row);
                windows.push((if self.is_cumulative { first } else { end - self.size }, end));
                end += self.step;
            }
        }
        changes.expand(rows, output, columns(&windows, zone, output)?)
    }
}

/// `window_start`, `window_end` and `window_time`, which are the last columns of `output`. The bounds are local times.
pub(crate) fn columns(windows: &[(i64, i64)], zone: Zone, output: &SchemaRef) -> Result<Vec<ArrayRef>> {
    let fields = &output.fields()[output.fields().len() - 3..];
    let column = |(index, field): (usize, &FieldRef)| {
        let bounds = windows
            .iter()
            .map(|&(start, end)| if index < 2 { [start, end][index] } else { zone.to_instants(end - 1)[1] });
        Ok(cast(&Int64Array::from_iter_values(bounds), field.data_type())?)
    };
    fields.iter().enumerate().map(column).collect()
}
