//! Encodes columns with the schema that [`sql::avro_schema`] gives them.

use crate::format::interface::Writer;
use crate::format::json::write::children;
use arrow::array::{Array as _, ArrayRef, AsArray as _};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Decimal128Type, FieldRef, Float32Type, Float64Type, Int64Type, TimeUnit};
// The state has the same zigzag varints as Avro.
use dataflow::encoding::{put_bytes, put_int};
use sql::{Error, Result};

type Write = Box<dyn Fn(usize, &mut Vec<u8>)>;

pub(crate) fn writer<'a>(fields: &'a [FieldRef], columns: &[ArrayRef]) -> Result<Writer<'a>> {
    let (write, columns) = (record(fields, columns)?, columns.to_vec());
    Ok(Box::new(move |row| {
        if let Some((field, _)) =
            fields.iter().zip(&columns).find(|(field, column)| !field.is_nullable() && column.is_null(row))
        {
            return Err(Error::new(format!(
                "`{}` is NULL, which its Avro schema does not allow",
                field.name()
            )));
        }
        let mut out = Vec::with_capacity(64);
        write(row, &mut out);
        Ok(Some(out))
    }))
}

fn record(fields: &[FieldRef], columns: &[ArrayRef]) -> Result<Write> {
    let all = fields
        .iter()
        .zip(columns)
        .map(|(field, column)| if field.is_nullable() { nullable(column) } else { present(column) })
        .collect::<Result<Vec<_>>>()?;
    Ok(Box::new(move |row, out| all.iter().for_each(|write| write(row, out))))
}

fn nullable(array: &ArrayRef) -> Result<Write> {
    let (write, array) = (present(array)?, array.clone());
    Ok(Box::new(move |row, out| {
        put_int(out, array.is_valid(row));
        if array.is_valid(row) {
            write(row, out);
        }
    }))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other types are integers")]
fn present(array: &ArrayRef) -> Result<Write> {
    let array = array.clone();
    let block = |offsets: &arrow::buffer::OffsetBuffer<i32>, write: Write| -> Write {
        let offsets = offsets.clone();
        Box::new(move |row, out| {
            let items = children(&offsets, row);
            if !items.is_empty() {
                put_int(out, items.len() as u64);
            }
            items.for_each(|item| write(item, out));
            out.push(0);
        })
    };
    Ok(match array.data_type().clone() {
        DataType::Struct(fields) => record(&fields, array.as_struct().columns())?,
        DataType::List(_) => {
            block(array.as_list::<i32>().offsets(), nullable(array.as_list::<i32>().values())?)
        }
        DataType::Map(..) => {
            let entries = array.as_map().entries();
            block(array.as_map().offsets(), record(entries.fields(), entries.columns())?)
        }
        DataType::Boolean => Box::new(move |row, out| out.push(array.as_boolean().value(row).into())),
        DataType::Utf8 => {
            Box::new(move |row, out| put_bytes(out, array.as_string::<i32>().value(row).as_bytes()))
        }
        DataType::Binary => Box::new(move |row, out| put_bytes(out, array.as_binary::<i32>().value(row))),
        DataType::Float32 => {
            Box::new(move |row, out| out.extend(array.as_primitive::<Float32Type>().value(row).to_le_bytes()))
        }
        DataType::Float64 => {
            Box::new(move |row, out| out.extend(array.as_primitive::<Float64Type>().value(row).to_le_bytes()))
        }
        DataType::Decimal128(..) => Box::new(move |row, out| {
            let units = array.as_primitive::<Decimal128Type>().value(row);
            let sign_bits = units.leading_zeros().max(units.leading_ones()) as usize;
            put_bytes(out, &units.to_be_bytes()[(sign_bits - 1) / 8..]);
        }),
        other => {
            let numbers = cast(&array, &DataType::Int64)?.as_primitive::<Int64Type>().clone();
            let factor = if matches!(
                other,
                DataType::Timestamp(TimeUnit::Second, _) | DataType::Time32(TimeUnit::Second)
            ) {
                1_000
            } else {
                1
            };
            Box::new(move |row, out| put_int(out, numbers.value(row).saturating_mul(factor)))
        }
    })
}
