//! Records as text in files: JSON lines, as `ottla consume --output json` prints them, and tables for spreadsheets.
//!
//! A record that is written and read again is the same, byte by byte. A key or a value with a schema is written as JSON, beside the
//! subject of the schema, because another registry has other ids. What a line says and is not understood is an error.

mod csv;
mod formulas;
mod json;
mod remarks;

pub use remarks::Remarks;

/// A cell of a CSV table that stays text in a spreadsheet. `None` is null, which differs from empty text.
#[must_use]
pub fn csv_cell(text: Option<&str>) -> String {
    csv::cell(text.map(formulas::guard))
}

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
    /// `None` for JSON lines.
    table: Option<csv::Table>,
    has_times: bool,
    remarks: Remarks,
}

/// Why a line is no record.
pub(crate) type Wrong = String;

impl RecordFile {
    /// A file of a kind. `first_line` is that of the file, which names the columns of a table.
    ///
    /// # Errors
    /// The reason if the names are not those of a record.
    pub fn open(format: FileFormat, first_line: &str) -> Result<Self, String> {
        let table = match format {
            FileFormat::JsonLines => None,
            FileFormat::Csv => Some(csv::Table::new(first_line)?),
        };
        Ok(Self { table, has_times: true, remarks: Remarks::default() })
    }

    /// Whether timestamps are read. An import that does not keep them accepts any.
    #[must_use]
    pub fn with_timestamps(self, has_times: bool) -> Self {
        Self { has_times, ..self }
    }

    /// The readings so far that the user should be told about.
    #[must_use]
    pub const fn remarks(&self) -> &Remarks {
        &self.remarks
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

    /// The whole number in a cell. Data frames write `7.0`. Exponents are rejected, because spreadsheets drop digits in them.
    #[must_use]
    pub fn whole_number<T: std::str::FromStr>(cell: &str) -> Option<T> {
        cell.strip_suffix(".0").unwrap_or(cell).parse().ok()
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
        self.table.is_some()
            && goes_on != (line.contains(&b'"') && line.iter().filter(is_quote).count() % 2 == 1)
    }

    /// Reads a record. Blank lines and empty rows have none.
    ///
    /// # Errors
    /// The reason if the text is not a record of such a file.
    pub fn read(&mut self, text: &str) -> Result<Option<FileRecord>, String> {
        let text = text.strip_suffix('\n').unwrap_or(text);
        let text = text.strip_suffix('\r').unwrap_or(text);
        if text.trim_start().is_empty() {
            return Ok(None);
        }
        let record = match &self.table {
            None => Some(json::read(text, self.has_times, &mut self.remarks)?),
            Some(table) => table.read(text, self.has_times, &mut self.remarks)?,
        };
        let time = record.as_ref().and_then(|record| record.timestamp);
        self.remarks.implausible_times +=
            u64::from(time.is_some_and(|time| !input::PLAUSIBLE_MILLIS.contains(&time)));
        Ok(record)
    }
}

fn read_date_time(text: &str, remarks: &mut Remarks) -> Result<i64, Wrong> {
    let time = input::date_time(text).map_err(|error| format!("timestamp: {error}"))?;
    remarks.without_zone += u64::from(!time.has_zone);
    Ok(time.millis)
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
        let values: [Option<&[u8]>; 18] = [
            Some(b"a;=1;'=2;\"@3\n-4"),
            Some(b"\t=1;"),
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
            ("1", "expected an object with a value"),
            ("{\"key\":\"a\"}", "the value is missing; that of a tombstone is null"),
            ("{\"value\":1,\"payload\":2}", "it has both value and payload"),
            ("{\"value\":null,\"valu\":1}", "valu: there is no such field"),
            ("{\"value\":null,\"value_base64\":\"YQ==\"}", "it has both value and value_base64"),
            ("{\"value_base64\":\"%\"}", "value_base64: it is no base64"),
            ("{\"value\":null,\"partition\":1.5}", "partition: expected a whole number"),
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
            ("t,,,yesterday,,,,,", &format!("timestamp: {}", input::date_time("yesterday").unwrap_err())),
            ("t,,,,0xf,,,,", "key: after 0x, expected pairs of hexadecimal digits; write '0x for text"),
            ("t,,,,,,a,,", "headers: it is no JSON, from character 1 on"),
        ] {
            assert_eq!(wrong(FileFormat::Csv, line), why, "{line}");
        }
        let columns = |line: &str| RecordFile::open(FileFormat::Csv, line).unwrap_err();
        assert!(
            columns("key,valeu\n").starts_with("there is no column valeu in files of records; the first row")
        );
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

    #[test]
    fn a_spreadsheet_that_splits_on_semicolons_gets_no_formula() {
        let text = "a;=1+1;\"@b\";-1\n+1\t=1";
        let record = FileRecord {
            headers: vec![(text.into(), Some(text.into()))],
            value_schema: Some(text.into()),
            ..record(Some(text.as_bytes()), Some(text.as_bytes()))
        };
        let line = RecordFile::write(FileFormat::Csv, &record);
        for cell in line.split([';', '\t', '\n']) {
            assert!(!cell.trim_start_matches('"').starts_with(['=', '+', '-', '@']), "{cell}");
        }
        assert_eq!(open(FileFormat::Csv).read(&line), Ok(Some(record)));
    }

    #[test]
    fn the_header_decides_the_layout_of_a_table() {
        let expected =
            FileRecord { key: Some("anna".into()), value: Some("a,b".into()), ..FileRecord::default() };
        for (header, row, empty) in [
            ("\u{feff}Key;Value\r\n", "anna;a,b\r\n", ";\r\n"),
            ("VALUE \tkey\t", "a,b\tanna\t", "\t\t"),
            ("key, value, Key Schema", "anna, \"a,b\", ", "\"\",\"\","),
            (",\"key\",value,", ",anna,\"a,b\"", "  "),
        ] {
            let mut file = RecordFile::open(FileFormat::Csv, header).unwrap();
            assert_eq!(
                (file.read(row), file.read(empty)),
                (Ok(Some(expected.clone())), Ok(None)),
                "{header}"
            );
            assert!(file.read(header).unwrap_err().contains("header is repeated"));
        }
        assert!(
            RecordFile::open(FileFormat::Csv, "value,").unwrap().read("a,b").unwrap_err().contains("no name")
        );
    }

    #[test]
    fn surprising_readings_are_counted() {
        let mut file = RecordFile::open(FileFormat::Csv, "key,value,timestamp").unwrap();
        for row in ["0x41,0x42,2026-12-20 10:00:00+01:00", "'=1,,2026-12-20 09:00"] {
            assert_eq!(file.read(row).unwrap().unwrap().timestamp, Some(1_797_757_200_000));
        }
        assert_eq!(file.remarks().counts().map(|(_, count)| count).collect::<Vec<_>>(), [2, 1, 1, 1]);
        assert!(file.read("a,b,1797757200").unwrap_err().contains("looks like seconds"));
        assert!(file.with_timestamps(false).read("a,b,1797757200").is_ok());
    }

    #[test]
    fn json_values_and_the_output_of_kcat_are_read() {
        let value = br#"{"wei": 100000000000000000001}"#;
        let expected =
            FileRecord { headers: vec![("h".into(), Some("1".into()))], ..record(Some(b"7"), Some(value)) };
        for fields in [
            r#""timestamp":"2026-12-17T13:46:00.123Z","headers":{"h":1},"key":7,"value":{"wei": 100000000000000000001}"#,
            r#""tstype":"create","ts":1797515160123,"broker":1,"headers":["h","1"],"key":"7","payload":"{\"wei\": 100000000000000000001}""#,
        ] {
            let line = format!(r#"{{"topic":"orders","partition":3.0,"offset":"14",{fields}}}"#);
            assert_eq!(open(FileFormat::JsonLines).read(&line), Ok(Some(expected.clone())));
        }
    }
}
