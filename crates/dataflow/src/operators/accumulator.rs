//! The state of one aggregate function in one group.
//!
//! Values are kept in Arrow's row format, whose bytes compare like the values.

use crate::encoding::{Codec, Encoded, Reader, bounded, damaged, ordered, put_bytes, put_int};
use crate::state::{Space, State, after};
use arrow::array::{
    Array as _, ArrayRef, AsArray as _, Decimal128Array, Float64Array, Int64Array, ListArray,
};
use arrow::buffer::OffsetBuffer;
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::{DataType, Decimal128Type, Field, FieldRef, Float64Type, Int64Type, i256};
use datafusion_common::{DataFusionError, Result};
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
    /// `FIRST_VALUE`.
    First,
    /// `LAST_VALUE`.
    Last,
    /// The values as an array, in the order of their arrival. A retraction removes the first equal value.
    Collect,
}

impl Function {
    /// Whether its state has all values of a group.
    const fn collects(self, has_deletions: bool) -> bool {
        matches!(self, Self::Collect) || (has_deletions && matches!(self, Self::First | Self::Last))
    }
}

type Value = Box<[u8]>;

#[derive(Clone, Default)]
pub(crate) struct Accumulator {
    /// The number of values.
    count: i64,
    total: Total,
}

/// How often each value of a call occurs in a group: for `DISTINCT`, and for `MIN` and `MAX` of an input with deletions.
pub(crate) struct Occurrences<'a> {
    pub(crate) state: &'a mut State,
    pub(crate) space: Space,
    pub(crate) group: &'a [u8],
    pub(crate) call: u16,
}

#[derive(Clone, Default, PartialEq)]
enum Total {
    #[default]
    Nothing,
    Exact(i128),
    Float(f64),
    Chosen(Value),
    Collected(Vec<Value>),
}

/// How one call of an aggregate function is computed for all groups.
pub(crate) struct Aggregator {
    function: Function,
    is_distinct: bool,
    /// The result is the first or the last of the occurrences.
    is_ordered: bool,
    has_deletions: bool,
    argument: DataType,
    result: DataType,
    codec: Codec,
}

/// The arguments in a batch, in the forms that an aggregator needs.
pub(crate) struct Arguments {
    column: ArrayRef,
    rows: Encoded,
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
        argument: &FieldRef,
        result: &DataType,
        has_deletions: bool,
    ) -> Result<Self> {
        Ok(Self {
            function: call.function,
            is_distinct: call.is_distinct,
            is_ordered: has_deletions && matches!(call.function, Function::Min | Function::Max),
            has_deletions,
            argument: argument.data_type().clone(),
            result: result.clone(),
            codec: Codec::new(std::slice::from_ref(argument))?,
        })
    }

    pub(crate) const fn has_occurrences(&self) -> bool {
        self.is_distinct || self.is_ordered
    }

    /// Whether both store their groups alike.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        (self.function, &self.argument) == (other.function, &other.argument)
    }

    /// Whether [`Self::convert`] takes the accumulators of another.
    pub(crate) fn can_convert(&self, old: &Self) -> bool {
        let (from, to) = (&old.argument, &self.argument);
        // A column of text gets another type only if it has had no value.
        let is_wider = (*from == DataType::Utf8 && to.is_numeric())
            || (from.is_numeric()
                && (to.is_floating()
                    || (to.is_numeric() && !from.is_floating() && scale(to) >= scale(from))));
        self.is_like(old)
            || (self.function == old.function
                && !self.has_occurrences()
                && (is_wider || self.function == Function::Count))
    }

    /// The accumulator for the same values in the type of its own argument.
    pub(crate) fn convert(
        &self,
        old: &Self,
        Accumulator { count, total }: Accumulator,
    ) -> Result<Accumulator> {
        let convert = |values: &[Value]| -> Result<Vec<Value>> {
            let column = old.codec.decode(values.iter().map(|value| &**value))?.remove(0);
            let rows = self.codec.encode(&[cast(&column, &self.argument)?])?;
            Ok((0..values.len()).map(|row| rows.get(row).into()).collect())
        };
        let total = match total {
            _ if self.is_like(old) => total,
            Total::Nothing | Total::Float(_) => total,
            Total::Exact(sum) if self.argument.is_floating() => {
                Total::Float(sum as f64 / 10f64.powi(scale(&old.argument).into()))
            }
            Total::Exact(sum) => {
                let factor = 10i128.pow(scale(&self.argument).abs_diff(scale(&old.argument)).into());
                Total::Exact(sum.checked_mul(factor).ok_or_else(|| self.overflow())?)
            }
            Total::Chosen(value) => Total::Chosen(convert(&[value])?.remove(0)),
            Total::Collected(values) => Total::Collected(convert(&values)?),
        };
        Ok(Accumulator { count, total })
    }

    pub(crate) fn arguments(&self, column: &ArrayRef) -> Result<Arguments> {
        let is_sum = matches!(self.function, Function::Sum | Function::Avg);
        let needs_rows = self.is_distinct || !(is_sum || self.function == Function::Count);
        let rows = self.codec.encode(if needs_rows { std::slice::from_ref(column) } else { &[] })?;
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
        (arguments, row, sign): (&Arguments, usize, i64),
        mut occurrences: Occurrences<'_>,
    ) -> Result<()> {
        if self.argument.is_null() || arguments.column.is_null(row) {
            return Ok(());
        }
        let value = arguments.rows.get(row);
        let counted = if self.is_ordered { ordered(value)? } else { value };
        if self.has_occurrences() && !occurrences.note(counted, sign, self.has_deletions)? {
            return Ok(());
        }
        state.count += sign;
        state.total = match (&arguments.numbers, std::mem::take(&mut state.total)) {
            _ if state.count <= 0 || self.function == Function::Count => Total::Nothing,
            (_, total) if self.function.collects(self.has_deletions) => total.collect(value, sign),
            (Numbers::Unused, Total::Chosen(old)) if sign < 0 && *old == *value => {
                occurrences.extreme(self.function == Function::Max)?.map_or(Total::Nothing, Total::Chosen)
            }
            (Numbers::Unused, total) if sign < 0 => total,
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
            Function::Last | Function::Count | Function::Sum | Function::Avg | Function::Collect => false,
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
    pub(crate) fn results<'a>(&'a self, states: impl Iterator<Item = &'a Accumulator>) -> Result<ArrayRef> {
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
                let values = states.map(|state| self.chosen(state).unwrap_or(&self.codec.nulls));
                Ok(self.codec.decode(values)?.remove(0))
            }
            Function::Collect => self.arrays(states),
        }
    }

    fn chosen<'a>(&self, state: &'a Accumulator) -> Option<&'a [u8]> {
        match &state.total {
            Total::Chosen(value) => Some(value),
            Total::Collected(values) if self.function == Function::First => {
                values.first().map(|value| &**value)
            }
            Total::Collected(values) => values.last().map(|value| &**value),
            Total::Nothing | Total::Exact(_) | Total::Float(_) => None,
        }
    }

    fn arrays<'a>(&self, states: impl Iterator<Item = &'a Accumulator>) -> Result<ArrayRef> {
        let values = |state: &'a Accumulator| {
            if let Total::Collected(values) = &state.total { &values[..] } else { &[] }
        };
        let groups: Vec<_> = states.map(values).collect();
        Ok(Arc::new(ListArray::try_new(
            Arc::new(Field::new_list_field(self.argument.clone(), true)),
            OffsetBuffer::from_lengths(groups.iter().map(|values| values.len())),
            self.codec.decode(groups.iter().copied().flatten().map(|value| &value[..]))?.remove(0),
            Some(groups.iter().map(|values| !values.is_empty()).collect()),
        )?))
    }

    pub(crate) fn has_same_result(&self, a: &Accumulator, b: &Accumulator) -> bool {
        if matches!(self.function, Function::First | Function::Last) {
            return self.chosen(a) == self.chosen(b);
        }
        a.total == b.total
            && (a.count == b.count || !matches!(self.function, Function::Count | Function::Avg))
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

impl Total {
    fn collect(self, value: &[u8], sign: i64) -> Self {
        let mut values = if let Self::Collected(values) = self { values } else { Vec::new() };
        if sign > 0 {
            values.push(value.into());
        } else if let Some(first) = values.iter().position(|old| **old == *value) {
            values.remove(first);
        }
        Self::Collected(values)
    }
}

impl Accumulator {
    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        put_int(out, self.count);
        match &self.total {
            Total::Nothing => put_int(out, 0),
            Total::Exact(sum) => [1, *sum].into_iter().for_each(|number| put_int(out, number)),
            Total::Float(sum) => [2, sum.to_bits()].into_iter().for_each(|number| put_int(out, number)),
            Total::Chosen(value) => {
                put_int(out, 3);
                put_bytes(out, value);
            }
            Total::Collected(values) => {
                [4, values.len() as u64].into_iter().for_each(|number| put_int(out, number));
                values.iter().for_each(|value| put_bytes(out, value));
            }
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let count = reader.int()?;
        let total = match reader.int()? {
            0 => Total::Nothing,
            1 => Total::Exact(reader.int()?),
            2 => Total::Float(f64::from_bits(reader.int()?)),
            3 => Total::Chosen(reader.bytes()?.into()),
            4 => {
                let length: u64 = reader.int()?;
                Total::Collected((0..length).map(|_| Ok(reader.bytes()?.into())).collect::<Result<_>>()?)
            }
            5u8.. => return Err(damaged()),
        };
        Ok(Self { count, total })
    }
}

impl Occurrences<'_> {
    fn key(&self, value: &[u8]) -> Vec<u8> {
        self.space.key(&[&bounded(self.group), &self.call.to_be_bytes(), &bounded(value)])
    }

    /// Counts an occurrence of a value. Returns whether it is its first one, or its last one is gone.
    fn note(&mut self, value: &[u8], sign: i64, has_deletions: bool) -> Result<bool> {
        let key = self.key(value);
        let before: i64 = self.state.get(&key)?.map_or(Ok(0), |count| Reader(&count).int())?;
        match before + sign {
            ..0 => return Ok(false),
            0 => self.state.delete(key),
            2.. if !has_deletions && !self.state.has_ttl() => {}
            count => {
                let mut value = Vec::new();
                put_int(&mut value, count);
                self.state.set(key, value, before > 0);
            }
        }
        Ok(before == 0 || before + sign == 0)
    }

    /// The least or the greatest value.
    fn extreme(&self, is_greatest: bool) -> Result<Option<Value>> {
        let prefix = self.key(&[]);
        let first = self.state.range(&prefix, &after(&prefix), is_greatest).next().transpose()?;
        Ok(first.map(|(key, _)| key[prefix.len()..].into()))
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
