//! Rows that are inserted into a table or deleted from it.

use arrow::array::{
    ArrayRef, AsArray as _, BooleanArray, Int8Array, RecordBatch, RecordBatchOptions, new_empty_array,
};
use arrow::compute::{filter, filter_record_batch};
use arrow::datatypes::SchemaRef;
use datafusion_common::Result;
use datafusion_physical_expr::PhysicalExprRef;

/// Changes in order. An update is a deletion followed by an insertion.
#[derive(Clone, Debug)]
pub struct Changes {
    /// The rows.
    pub rows: RecordBatch,
    /// For each row, 1 if it is inserted and −1 if it is deleted.
    pub signs: Int8Array,
}

impl Changes {
    /// One row for each sign, also without any column.
    ///
    /// # Errors
    /// If the columns do not fit the schema or the signs.
    pub fn new(schema: SchemaRef, columns: Vec<ArrayRef>, signs: Int8Array) -> Result<Self> {
        let options = RecordBatchOptions::new().with_row_count(Some(signs.len()));
        Ok(Self { rows: RecordBatch::try_new_with_options(schema, columns, &options)?, signs })
    }

    /// Inserts all rows.
    #[must_use]
    pub fn inserts(rows: RecordBatch) -> Self {
        Self { signs: Int8Array::from_value(1, rows.num_rows()), rows }
    }

    /// The number of rows.
    #[must_use]
    pub fn len(&self) -> usize {
        self.signs.len()
    }

    /// Whether there is no row.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.signs.is_empty()
    }

    pub(crate) fn slice(&self, offset: usize, length: usize) -> Self {
        Self { rows: self.rows.slice(offset, length), signs: self.signs.slice(offset, length) }
    }

    pub(crate) fn filter(&self, keep: &BooleanArray) -> Result<Self> {
        let signs = filter(&self.signs, keep)?.as_primitive().clone();
        Ok(Self { rows: filter_record_batch(&self.rows, keep)?, signs })
    }
}

/// The value of an expression for each row. Without rows, not even a constant expression fails.
pub(crate) fn evaluate(expression: &PhysicalExprRef, rows: &RecordBatch) -> Result<ArrayRef> {
    if rows.num_rows() == 0 {
        return Ok(new_empty_array(&expression.data_type(rows.schema_ref())?));
    }
    expression.evaluate(rows)?.into_array(rows.num_rows())
}
