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
    /// As numbers, in Avro's JSON encoding, where each value names its type.
    Avro,
}

/// The columns of some rows as the members of JSON objects.
pub(crate) struct Objects {
    names: Vec<String>,
    columns: Vec<Vec<String>>,
}

impl Objects {
    pub(crate) fn new(fields: &Fields, columns: &[ArrayRef], style: Style) -> Result<Self> {
        let names = fields.iter().map(|field| quoted(field.name())).collect();
        Ok(Self {
            names,
            columns: columns.iter().map(|column| values(column, style)).collect::<Result<_>>()?,
        })
    }

    /// The object with these columns of a row.
    pub(crate) fn part(&self, row: usize, columns: impl Iterator<Item = usize>) -> String {
        let mut object = String::from('{');
        for column in columns {
            object.extend([
                if object.len() > 1 { "," } else { "" },
                &self.names[column],
                ":",
                &self.columns[column][row],
            ]);
        }
        object + "}"
    }

    pub(crate) fn whole(&self, row: usize) -> String {
        self.part(row, 0..self.names.len())
    }
}

/// The JSON of each value.
pub(crate) fn values(array: &ArrayRef, style: Style) -> Result<Vec<String>> {
    let values = |array| values(array, style);
    let data_type = array.data_type();
    let encoded: Vec<String> = if let Some(rows) = array.as_struct_opt() {
        let objects = Objects::new(rows.fields(), rows.columns(), style)?;
        (0..rows.len()).map(|row| objects.whole(row)).collect()
    } else if let Some(lists) = array.as_list_opt::<i32>() {
        enclose(&values(lists.values())?, lists.offsets(), ['[', ']'])
    } else if let Some(maps) = array.as_map_opt() {
        let entries = self::values(maps.keys(), Style::Sql)?
            .into_iter()
            .zip(values(maps.values())?)
            .map(|(key, value)| format!("{key}:{value}"));
        enclose(&entries.collect::<Vec<_>>(), maps.offsets(), ['{', '}'])
    } else if let Some(bytes) = array.as_binary_opt::<i32>() {
        let text = |bytes: &[u8]| match style {
            Style::Avro => bytes.iter().copied().map(char::from).collect(),
            Style::Sql | Style::Iso => BASE64_STANDARD.encode(bytes),
        };
        bytes.iter().map(|bytes| quoted(&text(bytes.unwrap_or_default()))).collect()
    } else if style == Style::Avro && data_type.is_temporal() {
        let per_tick = if matches!(data_type, DataType::Timestamp(TimeUnit::Second, _)) { 1_000 } else { 1 };
        let ticks = cast(array, &DataType::Int64)?;
        ticks
            .as_primitive::<Int64Type>()
            .values()
            .iter()
            .map(|ticks| (i128::from(*ticks) * per_tick).to_string())
            .collect()
    } else {
        sql::print(array)?
            .as_string::<i32>()
            .iter()
            .map(|text| scalar(text.unwrap_or_default(), data_type, style))
            .collect()
    };
    let nulls = array.logical_nulls();
    let name = sql::avro_type(data_type).filter(|_| style == Style::Avro);
    let or_null = |(row, json)| match name {
        _ if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) => "null".to_owned(),
        Some(name) => format!("{{\"{name}\":{json}}}"),
        None => json,
    };
    Ok(encoded.into_iter().enumerate().map(or_null).collect())
}

fn enclose(parts: &[String], offsets: &OffsetBuffer<i32>, [open, close]: [char; 2]) -> Vec<String> {
    let at = |offset: i32| usize::try_from(offset).unwrap_or(0);
    offsets
        .windows(2)
        .map(|ends| format!("{open}{}{close}", parts[at(ends[0])..at(ends[1])].join(",")))
        .collect()
}

/// JSON has no NaN and no infinity, so these are text.
fn scalar(text: &str, data_type: &DataType, style: Style) -> String {
    if *data_type == DataType::Boolean {
        text.to_ascii_lowercase()
    } else if data_type.is_numeric() && text.ends_with(|c: char| c.is_ascii_digit()) {
        text.to_owned()
    } else if let DataType::Timestamp(_, zone) = data_type {
        let text = text.replacen(' ', if style == Style::Iso { "T" } else { " " }, 1);
        format!("\"{text}{}\"", if zone.is_some() { "Z" } else { "" })
    } else {
        quoted(text)
    }
}

fn quoted(text: &str) -> String {
    serde_json::to_string(text).unwrap_or_default()
}
