//! The state of one aggregate function in one group.
//!
//! Values are kept in Arrow's row format, whose bytes compare like the values.

use arrow::array::{
    Array as _, ArrayRef, AsArray as _, Decimal128Array, Float64Array, Int64Array, new_null_array,
};
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::{DataType, Decimal128Type, Float64Type, Int64Type, i256};
use arrow::row::{RowConverter, Rows, SortField};
use datafusion_common::{DataFusionError, Result};
use std::collections::BTreeMap;
use std::sync::Arc;

/// An aggregate function. Each ignores NULL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Function {
    /// `COUNT`.
    Count,
    /// `SUM`.
    Sum,
    /// `AVG`. That of integers is truncated, and that of decimals rounded.
    Avg,
    /// `MIN`.
    Min,
    /// `MAX`.
    Max,
    /// `FIRST_VALUE`, of an input without deletions.
    First,
    /// `LAST_VALUE`, of an input without deletions.
    Last,
}

type Value = Box<[u8]>;

#[derive(Default)]
pub(crate) struct Accumulator {
    /// The number of values.
    count: i64,
    total: Total,
    /// How often each value occurs, for `DISTINCT`, and for `MIN` and `MAX` of an input with deletions.
    occurrences: BTreeMap<Value, i64>,
}

#[derive(Default)]
enum Total {
    #[default]
    Nothing,
    Exact(i128),
    Float(f64),
    Chosen(Value),
}

/// How one call of an aggregate function is computed for all groups.
pub(crate) struct Aggregator {
    function: Function,
    is_distinct: bool,
    /// The result is the first or the last of the occurrences.
    is_ordered: bool,
    argument: DataType,
    result: DataType,
    converter: RowConverter,
}

/// The arguments in a batch, in the forms that an aggregator needs.
pub(crate) struct Arguments {
    column: ArrayRef,
    rows: Option<Rows>,
    numbers: Numbers,
}

enum Numbers {
    Unused,
    Exact(Vec<i128>),
    Float(Float64Array),
}

impl Aggregator {
    pub(crate) fn new(
        call: &crate::Call,
        argument: DataType,
        result: DataType,
        has_deletions: bool,
    ) -> Result<Self> {
        let is_ordered = has_deletions && matches!(call.function, Function::Min | Function::Max);
        let converter = RowConverter::new(vec![SortField::new(argument.clone())])?;
        Ok(Self {
            function: call.function,
            is_distinct: call.is_distinct,
            is_ordered,
            argument,
            result,
            converter,
        })
    }

    pub(crate) fn arguments(&self, column: &ArrayRef) -> Result<Arguments> {
        let is_sum = matches!(self.function, Function::Sum | Function::Avg);
        let needs_rows = self.is_distinct || !(is_sum || self.function == Function::Count);
        let rows =
            needs_rows.then(|| self.converter.convert_columns(std::slice::from_ref(column))).transpose()?;
        let numbers = if !is_sum {
            Numbers::Unused
        } else if let Some(decimals) = column.as_primitive_opt::<Decimal128Type>() {
            Numbers::Exact(decimals.values().to_vec())
        } else if self.argument.is_floating() {
            Numbers::Float(cast(column, &DataType::Float64)?.as_primitive::<Float64Type>().clone())
        } else {
            let integers = cast(column, &DataType::Int64)?;
            Numbers::Exact(
                integers.as_primitive::<Int64Type>().values().iter().map(|n| i128::from(*n)).collect(),
            )
        };
        Ok(Arguments { column: column.clone(), rows, numbers })
    }

    /// Adds the argument in a row to a group, or removes it.
    pub(crate) fn update(
        &self,
        state: &mut Accumulator,
        arguments: &Arguments,
        row: usize,
        sign: i64,
    ) -> Result<()> {
        if self.argument.is_null() || arguments.column.is_null(row) {
            return Ok(());
        }
        let value = arguments.rows.as_ref().map(|rows| rows.row(row).data()).unwrap_or_default();
        if (self.is_distinct || self.is_ordered) && !state.note(value, sign) {
            return Ok(());
        }
        state.count += sign;
        state.total = match (&arguments.numbers, std::mem::take(&mut state.total)) {
            _ if state.count == 0 || self.is_ordered || self.function == Function::Count => Total::Nothing,
            (Numbers::Exact(numbers), total) => {
                let sum = if let Total::Exact(sum) = total { sum } else { 0 };
                Total::Exact(sum.checked_add(numbers[row] * i128::from(sign)).ok_or_else(|| self.overflow())?)
            }
            (Numbers::Float(numbers), total) => {
                let sum = if let Total::Float(sum) = total { sum } else { 0.0 };
                Total::Float(
                    self.round(sum + if sign > 0 { numbers.value(row) } else { -numbers.value(row) }),
                )
            }
            (Numbers::Unused, Total::Chosen(old)) if self.keeps(&old, value) => Total::Chosen(old),
            (Numbers::Unused, _) => Total::Chosen(value.into()),
        };
        Ok(())
    }

    fn keeps(&self, old: &[u8], new: &[u8]) -> bool {
        match self.function {
            Function::Min => old <= new,
            Function::Max => old >= new,
            Function::First => true,
            Function::Last | Function::Count | Function::Sum | Function::Avg => false,
        }
    }

    /// Flink sums FLOAT in single precision.
    #[expect(clippy::cast_possible_truncation, reason = "the rounding is the purpose")]
    fn round(&self, sum: f64) -> f64 {
        if self.function == Function::Sum && self.result == DataType::Float32 {
            f64::from(sum as f32)
        } else {
            sum
        }
    }

    /// The result of each of these groups.
    pub(crate) fn results<'a>(&self, states: impl Iterator<Item = &'a Accumulator>) -> Result<ArrayRef> {
        match self.function {
            Function::Count => Ok(Arc::new(Int64Array::from_iter_values(states.map(|state| state.count)))),
            Function::Sum | Function::Avg if self.result.is_floating() => {
                let result = |state: &Accumulator| {
                    let Total::Float(sum) = state.total else { return None };
                    Some(if self.function == Function::Avg { sum / state.count as f64 } else { sum })
                };
                Ok(cast(&states.map(result).collect::<Float64Array>(), &self.result)?)
            }
            Function::Sum | Function::Avg => {
                let exact = states.map(|state| self.exact(state)).collect::<Result<Decimal128Array>>()?;
                let exact = exact.with_precision_and_scale(38, scale(&self.result))?;
                exact.validate_decimal_precision(38).map_err(|_| self.overflow())?;
                let strict = CastOptions { safe: false, ..CastOptions::default() };
                cast_with_options(&exact, &self.result, &strict).map_err(|_| self.overflow())
            }
            Function::Min | Function::Max | Function::First | Function::Last => {
                let (null, parser) = (
                    self.converter.convert_columns(&[new_null_array(&self.argument, 1)])?,
                    self.converter.parser(),
                );
                let rows =
                    states.map(|state| self.chosen(state).map_or(null.row(0), |value| parser.parse(value)));
                Ok(self.converter.convert_rows(rows)?.remove(0))
            }
        }
    }

    fn chosen<'a>(&self, state: &'a Accumulator) -> Option<&'a [u8]> {
        let mut ordered = state.occurrences.keys();
        let value = match &state.total {
            Total::Chosen(value) => Some(value),
            Total::Nothing | Total::Exact(_) | Total::Float(_) if self.function == Function::Min => {
                ordered.next()
            }
            Total::Nothing | Total::Exact(_) | Total::Float(_) => ordered.next_back(),
        };
        value.map(AsRef::as_ref)
    }

    fn exact(&self, state: &Accumulator) -> Result<Option<i128>> {
        let Total::Exact(sum) = state.total else { return Ok(None) };
        if self.function == Function::Sum {
            return Ok(Some(sum));
        }
        if self.result.is_integer() {
            return Ok(Some(sum / i128::from(state.count)));
        }
        let shift =
            i256::from(10).wrapping_pow((scale(&self.result) - scale(&self.argument)).unsigned_abs().into());
        let average = divide_half_up(i256::from_i128(sum) * shift, i256::from(state.count));
        average.to_i128().map(Some).ok_or_else(|| self.overflow())
    }

    fn overflow(&self) -> DataFusionError {
        DataFusionError::Execution("overflow in SUM or AVG: cast the argument to a wider type".to_owned())
    }
}

impl Accumulator {
    /// Counts an occurrence of a value. Returns whether it is its first one, or its last one is gone.
    fn note(&mut self, value: &[u8], sign: i64) -> bool {
        let Some(count) = self.occurrences.get_mut(value) else {
            return self.occurrences.insert(value.into(), sign).is_none();
        };
        *count += sign;
        *count == 0 && self.occurrences.remove(value).is_some()
    }
}

const fn scale(data_type: &DataType) -> i8 {
    if let DataType::Decimal128(_, scale) = data_type { *scale } else { 0 }
}

/// The quotient, with halves rounded away from zero. The divisor is not zero.
#[must_use]
pub fn divide_half_up(dividend: i256, divisor: i256) -> i256 {
    let (quotient, remainder) = (dividend / divisor, (dividend % divisor).wrapping_abs());
    if remainder < divisor.wrapping_abs() - remainder {
        quotient
    } else if dividend.is_negative() == divisor.is_negative() {
        quotient + i256::ONE
    } else {
        quotient - i256::ONE
    }
}
