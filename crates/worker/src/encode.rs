//! Values as JSON, in the forms of Flink's `json` format. Numbers keep all their digits.

use arrow::array::{Array as _, ArrayRef, AsArray as _};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::DataType;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use sql::Result;

/// The JSON of each value.
pub(crate) fn values(array: &ArrayRef) -> Result<Vec<String>> {
    let data_type = array.data_type();
    let encoded: Vec<String> = if let Some(rows) = array.as_struct_opt() {
        let names: Vec<String> = rows.column_names().into_iter().map(quoted).collect();
        let columns = rows.columns().iter().map(values).collect::<Result<Vec<_>>>()?;
        let members = |row: usize| {
            names
                .iter()
                .zip(&columns)
                .map(|(name, column)| format!("{name}:{}", column[row]))
                .collect::<Vec<_>>()
        };
        (0..rows.len()).map(|row| format!("{{{}}}", members(row).join(","))).collect()
    } else if let Some(lists) = array.as_list_opt::<i32>() {
        enclose(&values(lists.values())?, lists.offsets(), ['[', ']'])
    } else if let Some(maps) = array.as_map_opt() {
        let entries = values(maps.keys())?
            .into_iter()
            .zip(values(maps.values())?)
            .map(|(key, value)| format!("{key}:{value}"));
        enclose(&entries.collect::<Vec<_>>(), maps.offsets(), ['{', '}'])
    } else if let Some(bytes) = array.as_binary_opt::<i32>() {
        bytes.iter().map(|bytes| quoted(&BASE64_STANDARD.encode(bytes.unwrap_or_default()))).collect()
    } else {
        sql::print(array)?
            .as_string::<i32>()
            .iter()
            .map(|text| scalar(text.unwrap_or_default(), data_type))
            .collect()
    };
    let nulls = array.logical_nulls();
    let or_null = |(row, json)| {
        if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) { "null".to_owned() } else { json }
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
fn scalar(text: &str, data_type: &DataType) -> String {
    if *data_type == DataType::Boolean {
        text.to_ascii_lowercase()
    } else if data_type.is_numeric() && text.ends_with(|c: char| c.is_ascii_digit()) {
        text.to_owned()
    } else if matches!(data_type, DataType::Timestamp(_, Some(_))) {
        format!("\"{text}Z\"")
    } else {
        quoted(text)
    }
}

fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}
