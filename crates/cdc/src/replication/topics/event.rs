//! Writes rows as the change events of Debezium. It has no clock and no I/O.

use crate::replication::shape::{Name, Shape};
use arrow::datatypes::DataType;
use bytes::Bytes;
use postgres::pgoutput::Value;
use postgres::values;
use std::io::Write as _;

/// What Debezium sends for a TOAST value that it does not have.
const UNAVAILABLE: &str = "__debezium_unavailable_value";

/// The columns of a table's events.
pub(super) struct Layout {
    fields: Vec<Field>,
    /// The places of the key in a row.
    pub(super) key: Vec<usize>,
    /// A further member of each key, after a comma.
    scope: String,
}

struct Field {
    /// In a row.
    place: usize,
    /// Its name in JSON, with a colon.
    label: String,
    data_type: DataType,
}

/// Where and when a change was made.
#[derive(Clone, Copy)]
pub(super) struct Origin<'a> {
    /// The members of `source` that are the same for all changes of a table.
    pub(super) table: &'a str,
    pub(super) lsn: u64,
    /// `None` for a snapshot.
    pub(super) xid: Option<u32>,
    pub(super) millis: i64,
    /// The columns that were read from the table.
    pub(super) reselected: &'a [String],
    /// Those that are null, because their row has since been deleted or has got another key.
    pub(super) unavailable: &'a [String],
}

/// The value of `source.partition`.
pub(super) fn partition(shape: &Shape) -> Option<String> {
    (!shape.ancestors.is_empty()).then(|| shape.name.to_string())
}

/// [`Origin::table`].
pub(super) fn table_members(
    prefix: &str,
    database: &str,
    Name(schema, table): &Name,
    partition: Option<&str>,
) -> String {
    let members = [("name", prefix), ("db", database), ("schema", schema), ("table", table)].into_iter();
    let members = members.chain(partition.map(|name| ("partition", name)));
    members.fold(r#""connector":"postgresql""#.to_owned(), |all, (name, text)| {
        format!(r#"{all},"{name}":{}"#, serde_json::json!(text))
    })
}

impl Layout {
    /// Each column has its place in a row, its name and its base type.
    pub(super) fn new<'a>(columns: impl Iterator<Item = (usize, &'a str, &'a str)>, key: Vec<usize>) -> Self {
        let field = |(place, name, base): (usize, &str, &str)| Field {
            place,
            label: format!("{}:", serde_json::json!(name)),
            data_type: values::sql_type(base),
        };
        Self { fields: columns.map(field).collect(), key, scope: String::new() }
    }

    /// Adds the name of a partition to the keys, as Debezium does when it routes several tables to one topic.
    pub(super) fn scoped(self, partition: Option<String>) -> Self {
        let member = |name| format!(r#","__dbz__physicalTableIdentifier":{}"#, serde_json::json!(name));
        Self { scope: partition.map(member).unwrap_or_default(), ..self }
    }

    /// For the lines of a snapshot.
    pub(super) fn of_shape(shape: &Shape) -> Self {
        let key = shape
            .key
            .iter()
            .filter_map(|name| shape.stored().position(|column| column.name == *name))
            .collect();
        Self::new(
            shape
                .stored()
                .enumerate()
                .map(|(place, column)| (place, &*column.name, shape.base_type(column).0)),
            key,
        )
    }

    pub(super) fn row(&self, row: &[Value], out: &mut Vec<u8>) {
        object(self.fields.iter(), row, out);
    }

    /// `None` if the table has no key.
    pub(super) fn key(&self, row: &[Value]) -> Option<Bytes> {
        let fields =
            self.key.iter().filter_map(|place| self.fields.iter().find(|field| field.place == *place));
        (!self.key.is_empty()).then(|| {
            let mut out = Vec::with_capacity(32);
            object(fields, row, &mut out);
            out.splice(out.len() - 1..out.len() - 1, self.scope.bytes());
            out.into()
        })
    }
}

fn object<'a>(fields: impl Iterator<Item = &'a Field>, row: &[Value], out: &mut Vec<u8>) {
    out.push(b'{');
    for (at, Field { place, label, data_type }) in fields.enumerate() {
        out.extend((at > 0).then_some(b','));
        out.extend_from_slice(label.as_bytes());
        match &row[*place] {
            value if value.is_text() => write(&String::from_utf8_lossy(value.as_bytes()), data_type, out),
            value if value.is_unchanged() && *data_type == DataType::Binary => {
                values::write(&format!("\\x{}", hex::encode(UNAVAILABLE)), data_type, out)
            }
            value if value.is_unchanged() => write(UNAVAILABLE, &DataType::Utf8, out),
            _ => out.extend_from_slice(b"null"),
        }
    }
    out.push(b'}');
}

/// A value that its JSON type cannot have stays PostgreSQL's text.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other types are text")]
fn write(text: &str, data_type: &DataType, out: &mut Vec<u8>) {
    let is_finite = text.ends_with(|c: char| c.is_ascii_digit());
    match data_type {
        DataType::Int32 | DataType::Int64 | DataType::Float32 | DataType::Float64 if is_finite => {
            out.extend_from_slice(text.as_bytes())
        }
        DataType::Boolean => out.extend_from_slice(if text == "t" { b"true" } else { b"false" }),
        DataType::Binary => values::write(text, data_type, out),
        DataType::Timestamp(_, zone) if is_finite && text.as_bytes().get(10) == Some(&b' ') => {
            let (date, time, suffix) =
                (&text[..10], text[11..].trim_end_matches("+00"), if zone.is_some() { "Z" } else { "" });
            out.extend(["\"", date, "T", time, suffix, "\""].into_iter().flat_map(str::bytes));
        }
        // JSON would lose the bounds of an array that does not begin at 1.
        DataType::List(_)
            if text.starts_with('{')
                && let Some(json) = values::array(text, data_type, write) =>
        {
            out.extend(json)
        }
        _ => drop(serde_json::to_writer(out, text)),
    }
}

/// The value of a record. The rows are JSON.
pub(super) fn event(
    op: char,
    [before, after]: [Option<&[u8]>; 2],
    origin: &Origin<'_>,
    now_millis: i64,
) -> Bytes {
    let [before, after] = [before, after].map(|row| row.unwrap_or(b"null"));
    let (mut out, mut number) =
        (Vec::with_capacity(before.len() + after.len() + origin.table.len() + 160), itoa::Buffer::new());
    let snapshot: &[u8] = if origin.xid.is_some() {
        br#","snapshot":"false","txId":"#
    } else {
        br#","snapshot":"true","txId":null"#
    };
    [br#"{"before":"#, before, br#","after":"#, after, br#","source":{"#, origin.table.as_bytes(), snapshot]
        .into_iter()
        .for_each(|part| out.extend_from_slice(part));
    out.extend_from_slice(origin.xid.map_or("", |xid| number.format(xid)).as_bytes());
    for (label, names) in [("reselected", origin.reselected), ("unavailable", origin.unavailable)] {
        if !names.is_empty() {
            drop(write!(out, r#","{label}":{}"#, serde_json::json!(names)));
        }
    }
    for (label, value) in [
        (r#","lsn":"#, origin.lsn.cast_signed()),
        (r#","ts_ms":"#, origin.millis),
        (r#"},"ts_ms":"#, now_millis),
    ] {
        out.extend_from_slice(label.as_bytes());
        out.extend_from_slice(number.format(value).as_bytes());
    }
    out.extend_from_slice(br#","op":""#);
    out.extend([op as u8, b'"', b'}']);
    out.into()
}

/// The values of a line of `COPY`.
pub(super) fn parse_line(line: &Bytes) -> Vec<Value> {
    let value = |field: &[u8]| {
        if field == br"\N" {
            return Value::null();
        } else if !field.contains(&b'\\') {
            return Value::text_bytes(line.slice_ref(field));
        }
        let (mut text, mut bytes) = (Vec::with_capacity(field.len()), field.iter().copied());
        while let Some(byte) = bytes.next() {
            let escaped = (byte == b'\\').then(|| bytes.next()).flatten();
            let control = |letter| {
                b"btnvfr".iter().zip(8..).find(|(own, _)| **own == letter).map_or(letter, |(_, code)| code)
            };
            text.push(escaped.map_or(byte, control));
        }
        Value::text(text)
    };
    line.strip_suffix(b"\n").unwrap_or(line).split(|byte| *byte == b'\t').map(value).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_copy_becomes_an_event() {
        let types = [
            "bigint",
            "real",
            "timestamp with time zone",
            "timestamp without time zone",
            "text",
            "text",
            "integer[]",
            "integer[]",
            "bytea",
        ];
        let layout =
            Layout::new(types.into_iter().enumerate().map(|(place, base)| (place, "c", base)), vec![0]);
        let line = "7\tNaN\t2026-01-02 03:04:00+00\t0044-03-15 00:00:00 BC\ta\\tb\\\\N\\r\t\\N\t{1,NULL}\t[0:0]={1}\t\\\\xc3a9\n";
        let (values, mut row) = (parse_line(&line.into()), Vec::new());
        layout.row(&values, &mut row);
        let origin = Origin {
            table: r#""table":"t""#,
            lsn: 5,
            xid: Some(6),
            millis: 7,
            reselected: &[],
            unavailable: &[],
        };
        let expected = concat!(
            r#"{"before":null,"after":{"c":7,"c":"NaN","c":"2026-01-02T03:04:00Z","c":"0044-03-15 00:00:00 BC","c":"a\tb\\N\r","#,
            r#""c":null,"c":[1,null],"c":"[0:0]={1}","c":"w6k="},"#,
            r#""source":{"table":"t","snapshot":"false","txId":6,"lsn":5,"ts_ms":7},"ts_ms":8,"op":"c"}"#
        );
        assert_eq!(event('c', [None, Some(&row)], &origin, 8), expected);
        assert_eq!(layout.key(&values).unwrap(), r#"{"c":7}"#);
    }
}
