//! The format `raw`: the bytes of one column. Numbers are binary, as in Kafka's serializers.

use super::interface::{Context, Format, Writer};
use super::schemas::Payload;
use arrow::array::{Array as _, ArrayData, ArrayRef, AsArray as _, BinaryArray, StringArray, make_array};
use arrow::buffer::{Buffer, NullBuffer};
use arrow::compute::cast;
use arrow::datatypes::{DataType, FieldRef};
use sql::{Error, Result, types};
use std::borrow::Cow;
use std::sync::Arc;

pub(super) struct Raw {
    /// Whether the bytes of numbers are in the opposite order of this machine's.
    pub(super) is_reversed: bool,
}

/// `0x` and hexadecimal digits if the bytes are not UTF-8.
pub(super) fn text(bytes: &[u8]) -> String {
    std::str::from_utf8(bytes).map_or_else(|_| format!("0x{}", hex::encode(bytes)), str::to_owned)
}

/// Invalid UTF-8 becomes U+FFFD in a value. Different keys have to stay different.
fn string(payload: Payload<'_>) -> Option<Cow<'_, str>> {
    let data = payload.data?;
    Some(if payload.is_key() { text(data).into() } else { String::from_utf8_lossy(data) })
}

fn stored(data_type: &DataType) -> DataType {
    if *data_type == DataType::Boolean { DataType::Int8 } else { data_type.clone() }
}

impl Raw {
    fn ordered(&self, number: &[u8]) -> Vec<u8> {
        if self.is_reversed { number.iter().rev().copied().collect() } else { number.to_vec() }
    }
}

impl Format for Raw {
    fn read(&self, payloads: &[Payload<'_>], fields: &[FieldRef], _: &Context<'_>) -> Result<Vec<ArrayRef>> {
        let (Some(of), all) =
            (fields.first().map(|field| field.data_type()), payloads.iter().map(|one| one.data))
        else {
            return Ok(Vec::new());
        };
        let Some(width) = stored(of).primitive_width() else {
            return Ok(vec![if *of == DataType::Utf8 {
                Arc::new(payloads.iter().map(|one| string(*one)).collect::<StringArray>())
            } else {
                Arc::new(all.collect::<BinaryArray>())
            }]);
        };
        if let Some(data) = all.clone().flatten().find(|data| data.len() != width) {
            return Err(Error::new(format!(
                "a raw {} has {width} bytes, and this has {}: declare a STRING to read digits",
                types::name(of),
                data.len()
            )));
        }
        let bytes: Vec<u8> =
            all.clone().flat_map(|data| self.ordered(data.unwrap_or(&[0; 8][..width]))).collect();
        let data =
            ArrayData::builder(stored(of)).len(payloads.len()).add_buffer(Buffer::from_slice_ref(bytes));
        Ok(vec![cast(
            &make_array(data.nulls(Some(NullBuffer::from_iter(all.map(|data| data.is_some())))).build()?),
            of,
        )?])
    }

    fn writer(&self, columns: &[ArrayRef]) -> Result<Writer<'_>> {
        let of = stored(columns[0].data_type());
        let Some(width) = of.primitive_width() else {
            let bytes = cast(&columns[0], &DataType::Binary)?;
            return Ok(Box::new(move |row| {
                Ok(bytes.is_valid(row).then(|| bytes.as_binary::<i32>().value(row).to_vec()))
            }));
        };
        let data = cast(&columns[0], &of)?.to_data();
        Ok(Box::new(move |row| {
            Ok(data
                .is_valid(row)
                .then(|| self.ordered(&data.buffers()[0][(data.offset() + row) * width..][..width])))
        }))
    }
}
