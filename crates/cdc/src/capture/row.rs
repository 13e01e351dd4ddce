//! Rows of PostgreSQL, whose values are text, as JSON objects with the declared columns.

use arrow::datatypes::DataType;
use postgres::values::{is_rounded, write, write_misfit};

use bytes::Bytes;
use formats::json_text::JsonText;
use sql::Table;

/// The largest row that fits into an entry of the state.
const ROW_BYTES_MAX: usize = (16 << 20) - (64 << 10);
/// Stands for a value that is left out. PostgreSQL's text has no NUL.
const TOO_LARGE: &str = r#""\u0000too large""#;

/// The new version of a row.
#[derive(Default)]
pub(super) struct Change {
    pub(super) key: Bytes,
    /// If an update has changed the key.
    pub(super) old_key: Option<Bytes>,
    /// `None` deletes it.
    pub(super) row: Option<Bytes>,
    /// The names, in quotes, of the columns that it lacks because they are as before.
    pub(super) unchanged: Vec<String>,
    /// When it was committed.
    pub(super) millis: i64,
    /// The name, in quotes, of a column whose declared type rounds its value.
    pub(super) rounded: Option<String>,
}

#[derive(Clone, Copy)]
pub(super) enum Value<'a> {
    Null,
    Text(&'a [u8]),
    /// A large value that an update has not changed.
    Unchanged,
}

/// The declared columns.
#[derive(Default)]
pub(super) struct Layout(Vec<Column>);

struct Column {
    /// In quotes.
    name: String,
    data_type: DataType,
    is_key: bool,
}

impl Change {
    pub(super) fn size(&self) -> usize {
        self.key.len() + self.row.as_ref().map_or(0, Bytes::len)
    }
}

impl Layout {
    pub(super) fn new(table: &Table) -> Self {
        let column = |field: &arrow::datatypes::FieldRef| Column {
            name: serde_json::json!(field.name()).to_string(),
            data_type: field.data_type().clone(),
            is_key: table.key.contains(field.name()),
        };
        Self(table.fields().iter().map(column).collect())
    }

    /// That of a row with a value for each column.
    pub(super) fn key(&self, values: &[Value<'_>]) -> Bytes {
        object(self.0.iter().zip(values).filter(|(column, _)| column.is_key))
    }

    pub(super) fn key_columns(&self) -> impl Iterator<Item = usize> {
        (0..self.0.len()).filter(|column| self.0[*column].is_key)
    }

    pub(super) fn has_key(&self, values: &[Value<'_>]) -> bool {
        self.0.iter().zip(values).all(|(column, value)| !column.is_key || matches!(value, Value::Text(_)))
    }

    pub(super) fn row(&self, values: &[Value<'_>], millis: i64) -> Change {
        let unchanged = self.0.iter().zip(values).filter(|(_, value)| matches!(value, Value::Unchanged));
        let rounded = self.0.iter().zip(values).find(|(column, value)| {
            let is_changed = |text| is_rounded(&String::from_utf8_lossy(text), &column.data_type);
            column.data_type != DataType::Utf8 && matches!(value, Value::Text(text) if is_changed(text))
        });
        Change {
            key: self.key(values),
            rounded: rounded.map(|(column, _)| column.name.clone()),
            old_key: None,
            row: Some(object(self.0.iter().zip(values))),
            unchanged: unchanged.map(|(column, _)| column.name.clone()).collect(),
            millis,
        }
    }
}

fn object<'a>(members: impl Iterator<Item = (&'a Column, &'a Value<'a>)>) -> Bytes {
    let mut out = vec![b'{'];
    for (column, value) in members.filter(|(_, value)| !matches!(value, Value::Unchanged)) {
        out.extend((out.len() > 1).then_some(b','));
        out.extend_from_slice(column.name.as_bytes());
        out.push(b':');
        match value {
            Value::Text(text) => match String::from_utf8_lossy(text) {
                text if column.is_key
                    && !column.data_type.is_floating()
                    && is_rounded(&text, &column.data_type) =>
                {
                    write_misfit("a key with more digits", &text, &mut out);
                }
                text => write(&text, &column.data_type, &mut out),
            },
            Value::Null | Value::Unchanged => out.extend_from_slice(b"null"),
        }
    }
    out.push(b'}');
    out.into()
}

/// A row with some members of the previous one. `None` if that lacks one.
pub(super) fn completed(partial: &[u8], unchanged: &[String], previous: Option<&[u8]>) -> Option<Bytes> {
    let previous = JsonText::parse(std::str::from_utf8(previous?).ok()?).ok()?;
    let mut row = partial.strip_suffix(b"}")?.to_vec();
    for name in unchanged {
        let (_, value) = previous.members()?.find(|(own, _)| own.raw() == name)?;
        row.extend([",", name, ":", value.raw()].concat().bytes());
    }
    row.push(b'}');
    Some(row.into())
}

/// Leaves the largest values out of a row that is too large. Returns a column that it lacks, now or since an earlier version.
pub(super) fn shrink(row: &mut Bytes, is_completed: bool) -> Option<String> {
    let text =
        std::str::from_utf8(Some(&**row).filter(|row| is_completed || row.len() > ROW_BYTES_MAX)?).ok()?;
    let text = Some(text).filter(|text| text.len() > ROW_BYTES_MAX || text.contains(TOO_LARGE))?;
    let mut members: Vec<_> =
        JsonText::parse(text).ok()?.members()?.map(|(name, value)| [name.raw(), value.raw()]).collect();
    while members.iter().flatten().map(|part| part.len() + 1).sum::<usize>() >= ROW_BYTES_MAX {
        members.iter_mut().max_by_key(|[_, value]| value.len())?[1] = TOO_LARGE;
    }
    let column = members.iter().find(|[_, value]| *value == TOO_LARGE)?[0].to_owned();
    *row = format!("{{{}}}", Vec::from_iter(members.iter().map(|member| member.join(":"))).join(",")).into();
    Some(column)
}
