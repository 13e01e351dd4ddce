//! Tables. A cell without quotes that is empty is null. Bytes that are no text are hexadecimal digits after `0x`. An apostrophe
//! precedes a text that begins with `0x` or like a formula.

use super::formulas::{guard, unguard};
use super::json::{headers, parse, read_headers};
use super::{FileRecord, RecordFile, Remarks, Wrong, read_date_time};
use crate::protobuf::timestamp;
use std::borrow::Cow;
use std::str::FromStr;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Column {
    Topic,
    Partition,
    Offset,
    Timestamp,
    Key,
    Value,
    Headers,
    KeySchema,
    ValueSchema,
}

const COLUMNS: [(&str, Column); 9] = [
    ("topic", Column::Topic),
    ("partition", Column::Partition),
    ("offset", Column::Offset),
    ("timestamp", Column::Timestamp),
    ("key", Column::Key),
    ("value", Column::Value),
    ("headers", Column::Headers),
    ("key_schema", Column::KeySchema),
    ("value_schema", Column::ValueSchema),
];

/// The last millisecond of the year 9999. The export writes later timestamps as numbers.
const LAST_DATE: i64 = 253_402_300_799_999;

/// The layout of a table, as its header shows it.
#[derive(Clone, Debug)]
pub(super) struct Table {
    header: String,
    separator: char,
    /// A space follows each separator of the header, so it is not part of a cell in the rows either.
    is_spaced: bool,
    /// `None` for a column without a name, which must be empty. The last one has a name.
    columns: Vec<Option<Column>>,
}

pub(super) fn head() -> String {
    format!("{}\r\n", COLUMNS.map(|(name, _)| name).join(","))
}

pub(super) fn write(record: &FileRecord) -> String {
    let number = |number: Option<i64>| number.map(|number| number.to_string());
    // JSON has a semicolon only inside strings, where an escape hides it from spreadsheets.
    let headers = (!record.headers.is_empty()).then(|| headers(record).to_string().replace(';', "\\u003b"));
    let cells = [
        record.topic.as_deref().map(guard),
        number(record.partition.map(i64::from)),
        number(record.offset),
        record.timestamp.map(time),
        record.key.as_deref().map(content),
        record.value.as_deref().map(content),
        headers,
        record.key_schema.as_deref().map(guard),
        record.value_schema.as_deref().map(guard),
    ];
    format!("{}\r\n", cells.map(cell).join(","))
}

pub(super) fn cell(text: Option<String>) -> String {
    match text {
        None => String::new(),
        Some(text) if text.is_empty() || text.contains(['"', ',', ';', '\t', '\r', '\n']) => {
            format!("\"{}\"", text.replace('"', "\"\""))
        }
        Some(text) => text,
    }
}

fn content(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) => guard(text),
        Err(_) => format!("0x{}", hex::encode(bytes)),
    }
}

/// Producers can write any number. Those that are no time stay as they are.
fn time(millis: i64) -> String {
    let text = timestamp(millis.div_euclid(1000), millis.rem_euclid(1000) * 1_000_000);
    text.unwrap_or_else(|| millis.to_string())
}

impl Table {
    pub(super) fn new(header: &str) -> Result<Self, Wrong> {
        let header = header.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']);
        let separator = RecordFile::separator(header);
        let is_spaced =
            header.contains(separator) && header.split(separator).skip(1).all(|name| name.starts_with(' '));
        let mut columns = Vec::new();
        for name in header.split(separator).map(|name| name.trim().trim_matches('"').trim()) {
            let column = (!name.is_empty()).then(|| column(name)).transpose()?;
            if column.is_some() && columns.contains(&column) {
                return Err(format!("the column {name} is there twice"));
            }
            columns.push(column);
        }
        while columns.pop_if(|column| column.is_none()).is_some() {}
        if !columns.contains(&Some(Column::Value)) {
            return Err("the column value is missing".to_owned());
        }
        Ok(Self { header: header.to_owned(), separator, is_spaced, columns })
    }

    /// `None` for a row whose cells are all empty.
    pub(super) fn read(
        &self,
        row: &str,
        has_times: bool,
        remarks: &mut Remarks,
    ) -> Result<Option<FileRecord>, Wrong> {
        let cells = self.cells(row)?;
        let is_blank = |cell: &Option<Cow<'_, str>>| cell.as_ref().is_none_or(|text| text.trim().is_empty());
        // In a table of one column, `""` is the only way to write an empty value.
        if cells.len() > 1 && cells.iter().all(is_blank) {
            return Ok(None);
        }
        let width = self.columns.len();
        // Extra cells may be the rest of a text with a separator, unless the header has them too.
        if cells.len() < width
            || cells.len() > width && cells.len() > self.header.split(self.separator).count()
        {
            return Err(format!("expected {width} cells, found {}", cells.len()));
        }
        if width > 1 && row.trim_start_matches('\u{feff}') == self.header {
            return Err(
                "the header is repeated; remove it, or quote its cells differently if it is a record".into(),
            );
        }
        let mut record = FileRecord::default();
        for (at, cell) in cells.iter().enumerate() {
            match (self.columns.get(at), cell) {
                (Some(Some(Column::Timestamp)), _) if !has_times => {}
                (Some(Some(column)), Some(text)) => read_cell(*column, text, &mut record, remarks)?,
                _ if is_blank(cell) => {}
                _ => return Err(format!("cell {} is not empty, but its column has no name", at + 1)),
            }
        }
        remarks.tombstones += u64::from(record.value.is_none());
        Ok(Some(record))
    }

    /// The cells of a row. `None` for an empty one without quotes.
    fn cells<'a>(&self, row: &'a str) -> Result<Vec<Option<Cow<'a, str>>>, Wrong> {
        let (mut cells, mut rest) = (Vec::with_capacity(self.columns.len()), row);
        loop {
            let cell = if let Some(text) = rest.strip_prefix('"') {
                let (text, after) = quoted(text)?;
                rest = after.trim_start_matches(' ');
                Some(text.into())
            } else {
                let (text, after) = rest.split_at(rest.find(self.separator).unwrap_or(rest.len()));
                if text.contains('"') {
                    return Err("a cell has a quote in it and does not begin with one".into());
                }
                rest = after;
                (!text.is_empty()).then(|| text.into())
            };
            cells.push(cell);
            match rest.strip_prefix(self.separator) {
                Some(next) if self.is_spaced => rest = next.trim_start_matches(' '),
                Some(next) => rest = next,
                None if rest.is_empty() => return Ok(cells),
                None => return Err("something follows the closing quote of a cell".into()),
            }
        }
    }
}

fn column(name: &str) -> Result<Column, Wrong> {
    let plain = name.to_ascii_lowercase().replace([' ', '-'], "_");
    COLUMNS.iter().find(|(known, _)| *known == plain).map(|(_, column)| *column).ok_or_else(|| {
        let known = COLUMNS.map(|(name, _)| name).join(", ");
        format!("there is no column {name:.80} in files of records; the first row must be a header with some of {known}")
    })
}

fn read_cell(
    column: Column,
    text: &str,
    record: &mut FileRecord,
    remarks: &mut Remarks,
) -> Result<(), Wrong> {
    match column {
        Column::Key => record.key = Some(read_content("key", text, remarks)?),
        Column::Value => record.value = Some(read_content("value", text, remarks)?),
        _ if text.trim().is_empty() => {}
        Column::Topic => record.topic = Some(unguard(text).into()),
        Column::Partition => record.partition = Some(number("partition", text.trim())?),
        Column::Offset => record.offset = Some(number("offset", text.trim())?),
        Column::Timestamp => record.timestamp = Some(read_time(text.trim(), remarks)?),
        Column::Headers => {
            record.headers = read_headers(parse(text).map_err(|error| format!("headers: {error}"))?)?
        }
        Column::KeySchema => record.key_schema = Some(unguard(text).into()),
        Column::ValueSchema => record.value_schema = Some(unguard(text).into()),
    }
    Ok(())
}

/// The text up to the closing quote, and what follows it.
fn quoted(mut rest: &str) -> Result<(String, &str), Wrong> {
    let mut text = String::with_capacity(rest.len().min(1024));
    while let Some((before, after)) = rest.split_once('"') {
        text.push_str(before);
        match after.strip_prefix('"') {
            Some(next) => {
                text.push('"');
                rest = next;
            }
            None => return Ok((text, after)),
        }
    }
    Err("a quote is not closed".into())
}

fn number<T: FromStr>(name: &str, text: &str) -> Result<T, Wrong> {
    RecordFile::whole_number(text).ok_or_else(|| format!("{name}: expected a whole number"))
}

fn read_time(text: &str, remarks: &mut Remarks) -> Result<i64, Wrong> {
    match RecordFile::whole_number::<i64>(text) {
        Some(millis) if millis > LAST_DATE => Ok(millis),
        Some(millis) => input::timestamp(&millis.to_string()).map_err(|error| format!("timestamp: {error}")),
        None => read_date_time(text, remarks),
    }
}

fn read_content(name: &str, text: &str, remarks: &mut Remarks) -> Result<Vec<u8>, Wrong> {
    if let Some(digits) = text.strip_prefix("0x") {
        remarks.hexadecimal += 1;
        return hex::decode(digits).map_err(|_| {
            format!("{name}: after 0x, expected pairs of hexadecimal digits; write '0x for text")
        });
    }
    let plain = unguard(text);
    remarks.apostrophes += u64::from(plain.len() < text.len());
    Ok(plain.into_owned().into_bytes())
}
