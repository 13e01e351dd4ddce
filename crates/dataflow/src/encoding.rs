//! The bytes of keys and values in the state. They are stored in topics, so a change needs a new format of checkpoints.

use arrow::array::{ArrayRef, new_null_array};
use arrow::compute::SortOptions;
use arrow::datatypes::{DataType, FieldRef};
use arrow::row::{RowConverter, Rows, SortField};
use datafusion_common::{DataFusionError, Result};
use std::borrow::Cow;
use twox_hash::XxHash3_128;

/// The most bytes of a row that a key has in full.
const KEY_BYTES: usize = 8 << 10;

/// Appends a number of variable length.
pub fn put_int(out: &mut Vec<u8>, number: impl Into<i128>) {
    let number: i128 = number.into();
    let mut zigzag = ((number << 1) ^ (number >> 127)).cast_unsigned();
    while zigzag >= 0x80 {
        out.push(zigzag.to_le_bytes()[0] | 0x80);
        zigzag >>= 7;
    }
    out.push(zigzag.to_le_bytes()[0]);
}

/// Appends bytes with their length.
pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_int(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Reads what [`put_int`] and [`put_bytes`] have written. The field is the unread rest.
pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    /// The next number.
    ///
    /// # Errors
    /// If there is none, or it does not fit the type.
    pub fn int<T: TryFrom<i128>>(&mut self) -> Result<T> {
        let length = self.0.iter().take(19).position(|byte| *byte < 0x80).ok_or_else(damaged)? + 1;
        let (bytes, rest) = self.0.split_at(length);
        self.0 = rest;
        let zigzag = bytes.iter().rev().fold(0u128, |number, byte| number << 7 | u128::from(byte & 0x7f));
        T::try_from((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed()).map_err(|_| damaged())
    }

    /// The next bytes.
    ///
    /// # Errors
    /// If they are incomplete.
    pub fn bytes(&mut self) -> Result<&'a [u8]> {
        let length = self.int()?;
        let (bytes, rest) = self.0.split_at_checked(length).ok_or_else(damaged)?;
        self.0 = rest;
        Ok(bytes)
    }
}

pub(crate) fn damaged() -> DataFusionError {
    DataFusionError::Execution("the state is damaged: replace the job with --rebuild".to_owned())
}

/// A number whose bytes compare like it.
pub(crate) const fn sortable(number: i64) -> [u8; 8] {
    (number ^ i64::MIN).to_be_bytes()
}

/// The number that [`sortable`] has put at the start, and the rest.
pub(crate) fn split_sortable(bytes: &[u8]) -> Result<(i64, &[u8])> {
    let (number, rest) = bytes.split_first_chunk().ok_or_else(damaged)?;
    Ok((i64::from_be_bytes(*number) ^ i64::MIN, rest))
}

/// A hash that is long enough to stand for its bytes.
#[must_use]
pub fn digest(row: &[u8]) -> [u8; 16] {
    XxHash3_128::oneshot(row).to_be_bytes()
}

/// A hash that is the same in every release.
#[must_use]
pub fn hash(text: &str) -> u64 {
    digest(text.as_bytes()).first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

/// Bytes as part of a key. The end of long ones is replaced by a digest.
#[must_use]
pub fn bounded(row: &[u8]) -> Cow<'_, [u8]> {
    if row.len() <= KEY_BYTES { row.into() } else { [&row[..KEY_BYTES], &digest(row)].concat().into() }
}

/// What a value needs to hold so that [`unbounded`] can restore the row in its key.
pub(crate) fn overflow(row: &[u8]) -> &[u8] {
    if row.len() <= KEY_BYTES { &[] } else { row }
}

pub(crate) const fn unbounded<'a>(key: &'a [u8], overflow: &'a [u8]) -> &'a [u8] {
    if overflow.is_empty() { key } else { overflow }
}

/// A row as part of a key whose order matters.
pub(crate) fn ordered(row: &[u8]) -> Result<&[u8]> {
    if row.len() > KEY_BYTES {
        let message =
            "MIN, MAX and ORDER BY of an updating input take values of at most 7 KiB: use SUBSTRING";
        return Err(DataFusionError::Execution(message.to_owned()));
    }
    Ok(row)
}

/// Converts between columns and Arrow's row format, whose bytes compare like the values. No row is a prefix of another.
pub(crate) struct Codec {
    converter: RowConverter,
    /// NULL in each column.
    pub(crate) nulls: Vec<u8>,
}

/// Encoded rows. Without columns, each is empty.
pub(crate) struct Encoded(Option<Rows>);

impl Codec {
    pub(crate) fn new(fields: &[FieldRef]) -> Result<Self> {
        Self::sorted(fields.iter().map(|field| (field.data_type(), SortOptions::default())))
    }

    pub(crate) fn sorted<'a>(columns: impl Iterator<Item = (&'a DataType, SortOptions)>) -> Result<Self> {
        let (fields, nulls): (Vec<_>, Vec<_>) = columns
            .map(|(of, order)| (SortField::new_with_options(of.clone(), order), new_null_array(of, 1)))
            .unzip();
        let codec = Self { converter: RowConverter::new(fields)?, nulls: Vec::new() };
        Ok(Self { nulls: codec.encode(&nulls)?.get(0).to_vec(), ..codec })
    }

    pub(crate) fn encode(&self, columns: &[ArrayRef]) -> Result<Encoded> {
        Ok(Encoded((!columns.is_empty()).then(|| self.converter.convert_columns(columns)).transpose()?))
    }

    pub(crate) fn decode<'a>(&self, rows: impl Iterator<Item = &'a [u8]>) -> Result<Vec<ArrayRef>> {
        let parser = self.converter.parser();
        Ok(self.converter.convert_rows(rows.map(|row| parser.parse(row)))?)
    }
}

impl Encoded {
    pub(crate) fn get(&self, row: usize) -> &[u8] {
        self.0.as_ref().map_or(&[], |rows| rows.row(row).data())
    }
}

/// The bytes of each row of some columns. They are equal exactly if the values are.
///
/// # Errors
/// If a column has a type that cannot be compared.
pub fn identities(columns: &[ArrayRef], rows: usize) -> Result<Vec<Vec<u8>>> {
    let encoded = Codec::sorted(columns.iter().map(|column| (column.data_type(), SortOptions::default())))?
        .encode(columns)?;
    Ok((0..rows).map(|row| encoded.get(row).to_vec()).collect())
}
