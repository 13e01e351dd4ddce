//! Records as text in files: JSON lines, as `ottla consume --output json` prints them, and tables for spreadsheets.
//!
//! A record that is written and read again is the same, byte by byte. A key or a value with a schema is written as JSON, beside the
//! subject of the schema, because another registry has other ids. What a line says and is not understood is an error.

mod csv;
mod json;

const SEPARATORS: [char; 4] = [',', ';', '\t', '|'];

/// A kind of file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileFormat {
    /// A JSON object a line.
    JsonLines,
    /// Comma-separated values (RFC 4180), with the names of the columns in the first line.
    Csv,
}

/// The name and the value of a header.
pub type FileHeader = (Vec<u8>, Option<Vec<u8>>);

/// A record in a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileRecord {
    /// Where it was.
    pub topic: Option<String>,
    /// The same.
    pub partition: Option<i32>,
    /// The same.
    pub offset: Option<i64>,
    /// In milliseconds.
    pub timestamp: Option<i64>,
    /// The key; JSON if `key_schema` is set.
    pub key: Option<Vec<u8>>,
    /// The value; JSON if `value_schema` is set.
    pub value: Option<Vec<u8>>,
    /// The headers, in order.
    pub headers: Vec<FileHeader>,
    /// The subject whose schema the key has.
    pub key_schema: Option<String>,
    /// The same for the value.
    pub value_schema: Option<String>,
}

/// Reads and writes the records of a file.
#[derive(Clone, Debug)]
pub struct RecordFile {
    /// The names of the columns. `None` for JSON lines.
    columns: Option<Vec<String>>,
}

/// Why a line is no record.
pub(crate) type Wrong = String;

impl RecordFile {
    /// A file of a kind. `first_line` is that of the file, which names the columns of a table.
    ///
    /// # Errors
    /// The reason if the names are not those of a record.
    pub fn open(format: FileFormat, first_line: &str) -> Result<Self, String> {
        let columns = match format {
            FileFormat::JsonLines => None,
            FileFormat::Csv => Some(csv::columns(first_line)?),
        };
        Ok(Self { columns })
    }

    /// The separator of a table that begins with this text: its first comma, semicolon, tab or vertical bar.
    #[must_use]
    pub fn separator(text: &str) -> char {
        text.chars().find(|sign| SEPARATORS.contains(sign)).unwrap_or(',')
    }

    /// Whether a line before the header of a table is skipped: an empty row, or Excel's `sep=;`.
    #[must_use]
    pub fn is_preamble(line: &str) -> bool {
        let rest =
            line.trim_matches(|sign: char| sign.is_whitespace() || sign == '"' || SEPARATORS.contains(&sign));
        matches!(rest, "" | "sep=")
    }

    /// The first line of a new file, or nothing.
    #[must_use]
    pub fn head(format: FileFormat) -> String {
        match format {
            FileFormat::JsonLines => String::new(),
            FileFormat::Csv => csv::head(),
        }
    }

    /// A record as text, with the end of its line.
    #[must_use]
    pub fn write(format: FileFormat, record: &FileRecord) -> String {
        match format {
            FileFormat::JsonLines => json::write(record),
            FileFormat::Csv => csv::write(record),
        }
    }

    /// Whether a record goes on in the next line. `goes_on` says it of the line before.
    #[must_use]
    pub fn goes_on(&self, goes_on: bool, line: &[u8]) -> bool {
        let is_quote = |byte: &&u8| **byte == b'"';
        self.columns.is_some() && goes_on != (line.iter().filter(is_quote).count() % 2 == 1)
    }

    /// Reads a record. Empty lines have none.
    ///
    /// # Errors
    /// The reason if the text is not a record of such a file.
    pub fn read(&self, text: &str) -> Result<Option<FileRecord>, String> {
        let text = text.strip_suffix('\n').unwrap_or(text);
        let text = text.strip_suffix('\r').unwrap_or(text);
        if text.is_empty() {
            return Ok(None);
        }
        match &self.columns {
            None => json::read(text),
            Some(columns) => csv::read(columns, text),
        }
        .map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(key: Option<&[u8]>, value: Option<&[u8]>) -> FileRecord {
        FileRecord {
            topic: Some("orders".into()),
            partition: Some(3),
            offset: Some(14),
            timestamp: Some(1_797_515_160_123),
            key: key.map(<[u8]>::to_vec),
            value: value.map(<[u8]>::to_vec),
            ..FileRecord::default()
        }
    }

    fn open(format: FileFormat) -> RecordFile {
        RecordFile::open(format, &RecordFile::head(format)).unwrap()
    }

    #[test]
    fn a_record_comes_back_as_it_was() {
        let values: [Option<&[u8]>; 16] = [
            None,
            Some(b""),
            Some(b"text"),
            Some(b"\xff\x00"),
            Some(b"0xff"),
            Some(b"'0xff"),
            Some(b"=1+1"),
            Some(b"''=1+1"),
            Some(b"'a"),
            Some(b"-5"),
            Some(b"-5+1"),
            Some(b"a,\"b\"\r\nc\n"),
            Some(b"{\"a\": 1.10}"),
            Some(b"\""),
            Some("\u{2028}ñ".as_bytes()),
            Some(b" "),
        ];
        for format in [FileFormat::JsonLines, FileFormat::Csv] {
            for value in values {
                let headers = vec![(b"h".to_vec(), value.map(<[u8]>::to_vec)), (b"\xfe".to_vec(), None)];
                let schema = Some("orders-value".to_owned());
                let schema = schema.filter(|_| value.is_some_and(|value| value.starts_with(b"{")));
                let record = FileRecord { headers, value_schema: schema, ..record(value, value) };
                let line = RecordFile::write(format, &record);
                assert_eq!(open(format).read(&line), Ok(Some(record)), "{line}");
            }
        }
        let far = FileRecord { timestamp: Some(i64::MIN), ..record(None, None) };
        let line = RecordFile::write(FileFormat::Csv, &far);
        assert_eq!(open(FileFormat::Csv).read(&line), Ok(Some(far)));
    }

    #[test]
    fn a_spreadsheet_gets_no_formula() {
        let line = RecordFile::write(FileFormat::Csv, &record(Some(b"=1+1"), Some(b"{\"a\":1}")));
        assert_eq!(line, "orders,3,14,2026-12-17T13:46:00.123Z,'=1+1,\"{\"\"a\"\":1}\",,,\r\n");
    }

    #[test]
    fn what_is_wrong_with_a_line_is_named() {
        let wrong = |format, line: &str| open(format).read(line).unwrap_err();
        for (line, why) in [
            ("{\"value\":1", "it is no JSON, from character 10 on"),
            ("[1]", "expected an object with a value"),
            ("{\"key\":\"a\"}", "the value is missing; that of a tombstone is null"),
            ("{\"value\":{\"a\":1}}", "value: expected a text or null. Write JSON as a text"),
            ("{\"value\":null,\"valu\":1}", "valu: there is no such field"),
            ("{\"value\":null,\"value_base64\":\"YQ==\"}", "it has both value and value_base64"),
            ("{\"value_base64\":\"%\"}", "value_base64: it is no base64"),
            ("{\"value\":null,\"partition\":\"1\"}", "partition: expected a whole number"),
            ("{\"value\":null,\"headers\":[1]}", "headers: expected a list of objects with key and value"),
        ] {
            assert_eq!(wrong(FileFormat::JsonLines, line), why, "{line}");
        }
        for (line, why) in [
            ("a,b", "expected 9 cells, found 2"),
            ("\"a", "a quote is not closed"),
            ("a\"b", "a cell has a quote in it and does not begin with one"),
            ("\"a\"b", "something follows the closing quote of a cell"),
            ("t,x,,,,,,,", "partition: expected a whole number"),
            ("t,,,yesterday,,,,,", "timestamp: expected a time as 2026-12-20T10:00:00.5Z, or milliseconds"),
            ("t,,,,0xf,,,,", "key: after 0x, expected pairs of hexadecimal digits"),
            ("t,,,,,,a,,", "headers: it is no JSON, from character 1 on"),
        ] {
            assert_eq!(wrong(FileFormat::Csv, line), why, "{line}");
        }
        let columns = |line: &str| RecordFile::open(FileFormat::Csv, line).unwrap_err();
        assert_eq!(columns("key,valeu\n"), "there is no column valeu in files of records");
        assert_eq!(columns("key"), "the column value is missing");
        assert_eq!(columns("value,value"), "the column value is there twice");
    }

    #[test]
    fn a_record_of_a_table_may_have_several_lines() {
        let (table, lines) = (open(FileFormat::Csv), open(FileFormat::JsonLines));
        assert!(table.goes_on(false, b"a,\"b\n") && table.goes_on(true, b"\"\"c\n"));
        assert!(!table.goes_on(true, b"d\"\n") && !table.goes_on(false, b"a,\"\"\n"));
        assert!(!lines.goes_on(false, b"{\"\n"));
    }
}
