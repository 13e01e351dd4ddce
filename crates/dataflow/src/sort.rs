//! `ORDER BY`: holds its input until the end. Below a `LIMIT` it holds only the first rows.

use crate::changes::evaluate;
use crate::{BATCH_ROWS, Changes};
use arrow::array::{RecordBatch, UInt64Array};
use arrow::compute::{SortOptions, concat_batches, take_record_batch};
use arrow::row::{RowConverter, SortField};
use datafusion_common::Result;
use datafusion_physical_expr::PhysicalExprRef;

/// A stable sort.
pub struct Sort {
    keys: Vec<(PhysicalExprRef, SortOptions)>,
    /// How many rows the operators above need at most.
    needed: usize,
    unsorted: Vec<RecordBatch>,
    unsorted_rows: usize,
    /// What is still to be emitted.
    sorted: Option<RecordBatch>,
}

impl Sort {
    /// Sorts by `keys`, and emits the first `needed` rows.
    #[must_use]
    pub const fn new(keys: Vec<(PhysicalExprRef, SortOptions)>, needed: usize) -> Self {
        Self { keys, needed, unsorted: Vec::new(), unsorted_rows: 0, sorted: None }
    }

    pub(crate) fn push(&mut self, rows: RecordBatch) -> Result<()> {
        self.unsorted_rows += rows.num_rows();
        self.unsorted.extend((rows.num_rows() > 0).then_some(rows));
        if self.unsorted_rows > self.needed.saturating_mul(2).max(BATCH_ROWS) {
            let first = self.sort()?;
            self.unsorted_rows = self.needed;
            self.unsorted.extend(first);
        }
        Ok(())
    }

    pub(crate) fn pull(&mut self) -> Result<Option<Changes>> {
        let rest = self.sorted.take().map_or_else(|| self.sort(), |rest| Ok(Some(rest)))?;
        let Some(rest) = rest.filter(|rest| rest.num_rows() > 0) else { return Ok(None) };
        let count = rest.num_rows().min(BATCH_ROWS);
        self.sorted = Some(rest.slice(count, rest.num_rows() - count));
        Ok(Some(Changes::inserts(rest.slice(0, count))))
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
