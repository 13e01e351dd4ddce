//! Values as JSON, in the forms of Flink's `json` format. Numbers keep all their digits.

use arrow::array::{Array as _, ArrayRef, AsArray as _};
use arrow::buffer::OffsetBuffer;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Fields, Int64Type, TimeUnit};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use sql::Result;

/// How timestamps are written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Style {
    /// With a space before the time.
    Sql,
    /// With a `T`.
    Iso,
    /// As numbers, for Avro's JSON encoding.
    Avro,
    /// With a `T` and a `Z`, for Protobuf's JSON encoding.
    Protobuf,
}

/// Appends the JSON of a row's value.
type Write = Box<dyn Fn(usize, &mut String)>;

/// The values of one column.
pub(crate) struct Values(Write);

/// The columns of some rows as the members of JSON objects.
pub(crate) struct Objects {
    /// Each name is in quotes, and ends with its colon.
    members: Vec<(String, Values)>,
}

impl Objects {
    pub(crate) fn new(fields: &Fields, columns: &[ArrayRef], style: Style) -> Result<Self> {
        let member = |(field, column): (&arrow::datatypes::FieldRef, _)| {
            let mut name = String::new();
            quote(field.name(), &mut name);
            Ok((name + ":", Values::new(column, style)?))
        };
        Ok(Self { members: fields.iter().zip(columns).map(member).collect::<Result<_>>()? })
    }

    /// Appends the object with these columns of a row.
    pub(crate) fn write_part(&self, row: usize, columns: impl Iterator<Item = usize>, out: &mut String) {
        enclose(['{', '}'], columns, out, |column, out| {
            let (name, values) = &self.members[column];
            out.push_str(name);
            values.write(row, out);
        });
    }

    pub(crate) fn write(&self, row: usize, out: &mut String) {
        self.write_part(row, 0..self.members.len(), out);
    }
}

impl Values {
    pub(crate) fn new(array: &ArrayRef, style: Style) -> Result<Self> {
        let (write, nulls) = (present(array, style)?, array.logical_nulls());
        let Some(nulls) = nulls else { return Ok(Self(write)) };
        Ok(Self(Box::new(
            move |row, out| if nulls.is_null(row) { out.push_str("null") } else { write(row, out) },
        )))
    }

    pub(crate) fn write(&self, row: usize, out: &mut String) {
        self.0(row, out);
    }
}

/// Writes the values that are not NULL.
fn present(array: &ArrayRef, style: Style) -> Result<Write> {
    let data_type = array.data_type().clone();
    Ok(if let Some(rows) = array.as_struct_opt() {
        let objects = Objects::new(rows.fields(), rows.columns(), style)?;
        Box::new(move |row, out| objects.write(row, out))
    } else if let Some(lists) = array.as_list_opt::<i32>() {
        let (items, offsets) = (Values::new(lists.values(), style)?, lists.offsets().clone());
        Box::new(move |row, out| {
            enclose(['[', ']'], children(&offsets, row), out, |at, out| items.write(at, out))
        })
    } else if let Some(maps) = array.as_map_opt() {
        let (keys, values) = (Values::new(maps.keys(), Style::Sql)?, Values::new(maps.values(), style)?);
        let offsets = maps.offsets().clone();
        Box::new(move |row, out| {
            enclose(['{', '}'], children(&offsets, row), out, |at, out| {
                keys.write(at, out);
                out.push(':');
                values.write(at, out);
            });
        })
    } else if let Some(bytes) = array.as_binary_opt::<i32>().cloned() {
        Box::new(move |row, out| match style {
            Style::Avro => quote(&bytes.value(row).iter().copied().map(char::from).collect::<String>(), out),
            Style::Sql | Style::Iso | Style::Protobuf => {
                quote(&BASE64_STANDARD.encode(bytes.value(row)), out)
            }
        })
    } else if data_type.is_integer() || (style == Style::Avro && data_type.is_temporal()) {
        let numbers = cast(array, &DataType::Int64)?.as_primitive::<Int64Type>().clone();
        let factor = if matches!(
            data_type,
            DataType::Timestamp(TimeUnit::Second, _) | DataType::Time32(TimeUnit::Second)
        ) {
            1_000
        } else {
            1
        };
        Box::new(move |row, out| {
            out.push_str(itoa::Buffer::new().format(numbers.value(row).saturating_mul(factor)))
        })
    } else {
        let texts = sql::print(array)?.as_string::<i32>().clone();
        Box::new(move |row, out| scalar(texts.value(row), &data_type, style, out))
    })
}

pub(crate) fn children(offsets: &OffsetBuffer<i32>, row: usize) -> std::ops::Range<usize> {
    let at = |index: usize| usize::try_from(offsets[index]).unwrap_or(0);
    at(row)..at(row + 1)
}

/// Writes items between brackets, with commas.
pub(crate) fn enclose<T>(
    [open, close]: [char; 2],
    items: impl Iterator<Item = T>,
    out: &mut String,
    write: impl Fn(T, &mut String),
) {
    out.push(open);
    for (at, item) in items.enumerate() {
        if at > 0 {
            out.push(',');
        }
        write(item, out);
    }
    out.push(close);
}

/// JSON has no NaN and no infinity, so these are text.
fn scalar(text: &str, data_type: &DataType, style: Style, out: &mut String) {
    if *data_type == DataType::Boolean {
        out.push_str(if text == "TRUE" { "true" } else { "false" });
    } else if data_type.is_numeric()
        && !(style == Style::Protobuf && data_type.is_decimal())
        && text.ends_with(|c: char| c.is_ascii_digit())
    {
        out.push_str(text);
    } else if let DataType::Timestamp(_, zone) = data_type
        && let Some((date, time)) = text.split_once(' ')
    {
        let (separator, end) = (
            if style == Style::Sql { " " } else { "T" },
            if zone.is_some() || style == Style::Protobuf { "Z\"" } else { "\"" },
        );
        out.extend(["\"", date, separator, time, end]);
    } else {
        quote(text, out);
    }
}

fn quote(text: &str, out: &mut String) {
    // Without an early exit, this is vectorized.
    if text
        .bytes()
        .fold(false, |needs_escape, byte| needs_escape | (byte < b' ') | (byte == b'"') | (byte == b'\\'))
    {
        out.push_str(&serde_json::to_string(text).unwrap_or_default());
    } else {
        out.extend(["\"", text, "\""]);
    }
}
