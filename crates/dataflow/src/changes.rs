//! Rows that are inserted into a table or deleted from it.

use arrow::array::{
    Array as _, ArrayRef, AsArray as _, BooleanArray, Int8Array, Int64Array, RecordBatch, RecordBatchOptions,
    UInt32Array, new_empty_array,
};
use arrow::compute::{cast, filter, filter_record_batch, take, take_arrays};
use arrow::datatypes::{DataType, Int64Type, SchemaRef, TimeUnit};
use datafusion_common::{DataFusionError, Result};
use datafusion_physical_expr::PhysicalExprRef;

/// Changes in order. An update is a deletion followed by an insertion.
#[derive(Clone, Debug)]
pub struct Changes {
    /// The rows.
    pub rows: RecordBatch,
    /// For each row, 1 if it is inserted and −1 if it is deleted.
    pub signs: Int8Array,
    /// For each row, the index of its record in the batch of a source. Rows that come from state have none.
    pub origins: Option<UInt32Array>,
    /// For each row, the timestamp of its output record: its event time, or that of its input record.
    pub timestamps: Option<Int64Array>,
}

impl Changes {
    /// One row for each sign, also without any column.
    ///
    /// # Errors
    /// If the columns do not fit the schema or the signs.
    pub fn new(schema: SchemaRef, columns: Vec<ArrayRef>, signs: Int8Array) -> Result<Self> {
        let options = RecordBatchOptions::new().with_row_count(Some(signs.len()));
        Ok(Self {
            rows: RecordBatch::try_new_with_options(schema, columns, &options)?,
            signs,
            origins: None,
            timestamps: None,
        })
    }

    /// Inserts all rows.
    #[must_use]
    pub fn inserts(rows: RecordBatch) -> Self {
        Self { signs: Int8Array::from_value(1, rows.num_rows()), rows, origins: None, timestamps: None }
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

    /// The index of a row's record in the batch of a source.
    #[must_use]
    pub fn origin(&self, row: usize) -> Option<usize> {
        self.origins.as_ref().map(|origins| origins.value(row) as usize)
    }

    /// The timestamp of a row.
    #[must_use]
    pub fn timestamp(&self, row: usize) -> Option<i64> {
        self.timestamps.as_ref().filter(|all| all.is_valid(row)).map(|all| all.value(row))
    }

    /// Gives each row a timestamp.
    #[must_use]
    pub fn stamped<T: Into<Option<i64>>>(self, timestamps: impl IntoIterator<Item = T>) -> Self {
        Self { timestamps: Some(timestamps.into_iter().map(Into::<Option<i64>>::into).collect()), ..self }
    }

    /// The same rows with other columns.
    pub(crate) fn with_columns(&self, schema: &SchemaRef, columns: Vec<ArrayRef>) -> Result<Self> {
        Ok(Self {
            origins: self.origins.clone(),
            timestamps: self.timestamps.clone(),
            ..Self::new(schema.clone(), columns, self.signs.clone())?
        })
    }

    /// Repeats rows, and appends columns.
    pub(crate) fn expand(&self, rows: Vec<u32>, schema: &SchemaRef, more: Vec<ArrayRef>) -> Result<Self> {
        let rows = UInt32Array::from(rows);
        let mut columns = take_arrays(self.rows.columns(), &rows, None)?;
        columns.extend(more);
        let origins = self.origins.as_ref().map(|origins| take(origins, &rows, None)).transpose()?;
        let signs = take(&self.signs, &rows, None)?.as_primitive().clone();
        let origins = origins.map(|origins| origins.as_primitive().clone());
        let timestamps = self.timestamps.as_ref().map(|all| take(all, &rows, None)).transpose()?;
        Ok(Self {
            origins,
            timestamps: timestamps.map(|all| all.as_primitive().clone()),
            ..Self::new(schema.clone(), columns, signs)?
        })
    }

    /// Some adjacent rows.
    #[must_use]
    pub fn slice(&self, offset: usize, length: usize) -> Self {
        let origins = self.origins.as_ref().map(|origins| origins.slice(offset, length));
        let timestamps = self.timestamps.as_ref().map(|all| all.slice(offset, length));
        Self {
            rows: self.rows.slice(offset, length),
            signs: self.signs.slice(offset, length),
            origins,
            timestamps,
        }
    }

    /// Consecutive parts of at most so many rows.
    pub(crate) fn chunks(&self, rows: usize) -> impl Iterator<Item = Self> {
        (0..self.len()).step_by(rows.max(1)).map(move |first| self.slice(first, rows.min(self.len() - first)))
    }

    pub(crate) fn filter(&self, keep: &BooleanArray) -> Result<Self> {
        let signs = filter(&self.signs, keep)?.as_primitive().clone();
        let origins = self.origins.as_ref().map(|origins| filter(origins, keep)).transpose()?;
        let origins = origins.map(|origins| origins.as_primitive().clone());
        let timestamps = self.timestamps.as_ref().map(|all| filter(all, keep)).transpose()?;
        let timestamps = timestamps.map(|all| all.as_primitive().clone());
        Ok(Self { rows: filter_record_batch(&self.rows, keep)?, signs, origins, timestamps })
    }

    /// The event times in a column of timestamps, rounded down to milliseconds.
    pub(crate) fn times(&self, column: usize) -> Result<Vec<i64>> {
        times(self.rows.column(column))
    }
}

pub(crate) fn times(column: &ArrayRef) -> Result<Vec<i64>> {
    if column.null_count() > 0 {
        return Err(DataFusionError::Execution("the event time is NULL".to_owned()));
    }
    Ok(millis(column)?.values().to_vec())
}

pub(crate) fn millis(column: &ArrayRef) -> Result<Int64Array> {
    let DataType::Timestamp(unit, _) = column.data_type() else {
        return Err(DataFusionError::Execution("the event time is not a timestamp".to_owned()));
    };
    let millis = |ticks: i64| match unit {
        TimeUnit::Second => ticks.saturating_mul(1_000),
        TimeUnit::Millisecond => ticks,
        TimeUnit::Microsecond => ticks.div_euclid(1_000),
        TimeUnit::Nanosecond => ticks.div_euclid(1_000_000),
    };
    Ok(cast(column, &DataType::Int64)?.as_primitive::<Int64Type>().unary(millis))
}

/// The value of an expression for each row. Without rows, not even a constant expression fails.
pub(crate) fn evaluate(expression: &PhysicalExprRef, rows: &RecordBatch) -> Result<ArrayRef> {
    if rows.num_rows() == 0 {
        return Ok(new_empty_array(&expression.data_type(rows.schema_ref())?));
    }
    expression.evaluate(rows)?.into_array(rows.num_rows())
}
