//! `ORDER BY` and `LIMIT`, of inputs without deletions. They keep what they remember in memory, so jobs do not use them.

use crate::BATCH_ROWS;
use crate::changes::{Changes, evaluate};
use crate::operator::{Context, Stateful};
use arrow::array::{RecordBatch, UInt64Array};
use arrow::compute::{SortOptions, concat_batches, take_record_batch};
use arrow::row::{RowConverter, SortField};
use datafusion_common::Result;
use datafusion_physical_expr::PhysicalExprRef;

/// A stable sort, which holds its input until the end. Below a `LIMIT` it holds only the first rows.
pub struct Sort {
    keys: Vec<(PhysicalExprRef, SortOptions)>,
    /// How many rows the operators above need at most.
    needed: usize,
    unsorted: Vec<RecordBatch>,
    unsorted_rows: usize,
}

impl Sort {
    /// Sorts by `keys`, and emits the first `needed` rows.
    #[must_use]
    pub const fn new(keys: Vec<(PhysicalExprRef, SortOptions)>, needed: usize) -> Self {
        Self { keys, needed, unsorted: Vec::new(), unsorted_rows: 0 }
    }

    /// Takes the input, and returns its first rows.
    fn sort(&mut self) -> Result<Option<RecordBatch>> {
        let Some(schema) = self.unsorted.first().map(RecordBatch::schema) else { return Ok(None) };
        let all = concat_batches(&schema, &std::mem::take(&mut self.unsorted))?;
        let columns = self.keys.iter().map(|(key, _)| evaluate(key, &all)).collect::<Result<Vec<_>>>()?;
        let fields = columns.iter().zip(&self.keys);
        let fields = fields
            .map(|(column, (_, order))| SortField::new_with_options(column.data_type().clone(), *order));
        let keys = RowConverter::new(fields.collect())?.convert_columns(&columns)?;
        let mut order: Vec<usize> = (0..all.num_rows()).collect();
        order.sort_by_key(|row| keys.row(*row));
        let first = UInt64Array::from_iter_values(order.into_iter().take(self.needed).map(|row| row as u64));
        Ok(Some(take_record_batch(&all, &first)?))
    }
}

impl Stateful for Sort {
    fn push(&mut self, _: usize, changes: &Changes, _: &mut dyn Context) -> Result<()> {
        self.unsorted_rows += changes.len();
        self.unsorted.push(changes.rows.clone());
        if self.unsorted_rows > self.needed.saturating_mul(2).max(BATCH_ROWS) {
            let first = self.sort()?;
            self.unsorted_rows = self.needed;
            self.unsorted.extend(first);
        }
        Ok(())
    }

    fn flush(&mut self, cx: &mut dyn Context) -> Result<()> {
        self.sort()?.map_or(Ok(()), |sorted| cx.emit(Changes::inserts(sorted)))
    }
}

/// `OFFSET` and `LIMIT`, which count down.
pub struct Limit {
    /// The rows still to drop.
    pub skip: usize,
    /// The rows still to pass on.
    pub fetch: usize,
}

impl Stateful for Limit {
    fn push(&mut self, _: usize, changes: &Changes, cx: &mut dyn Context) -> Result<()> {
        let skipped = changes.len().min(self.skip);
        let passed = changes.slice(skipped, (changes.len() - skipped).min(self.fetch));
        (self.skip, self.fetch) = (self.skip - skipped, self.fetch - passed.len());
        cx.emit(passed)
    }

    fn flush(&mut self, _: &mut dyn Context) -> Result<()> {
        Ok(())
    }

    fn is_satisfied(&self) -> bool {
        self.fetch == 0
    }
}
