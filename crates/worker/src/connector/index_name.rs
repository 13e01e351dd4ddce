//! The name of an OpenSearch index, which may have the date of a column: `logs-{ts|yyyy-MM-dd}`.

use crate::format::key_of;
use sql::{Error, Result, Table};

type Format = Box<dyn Fn(&str) -> Option<String>>;

pub(super) struct IndexName {
    start: String,
    /// The column, its format, and the text after it.
    dated: Option<([String; 1], Format, String)>,
}

impl IndexName {
    pub(super) fn new(table: &Table) -> Result<Self> {
        let text = table.option("index");
        let invalid =
            |expected: &str| Error::new(format!("'{text}' is not the name of an index: expected {expected}"));
        let (mut name, mut sample) = (Self { start: text.to_owned(), dated: None }, text.to_owned());
        if let Some((start, rest)) = text.split_once('{') {
            let is_time = |column: &str| {
                table.fields().iter().any(|field| field.name() == column && field.data_type().is_temporal())
            };
            let parts = rest.split_once('}').and_then(|(inner, end)| Some((inner.split_once('|')?, end)));
            let ((column, pattern), end) = parts
                .filter(|((column, _), _)| is_time(column))
                .ok_or_else(|| invalid("{COLUMN|PATTERN} with a DATE or TIMESTAMP column"))?;
            if !table.key.is_empty() && !table.key.iter().any(|key| key == column) {
                return Err(invalid(
                    "a column of the PRIMARY KEY, because an update would leave its row in two indexes",
                ));
            }
            let format = sql::reformatter(pattern)?;
            sample = [start, &format("2000-01-01").unwrap_or_default(), end].concat();
            name = Self {
                start: start.to_owned(),
                dated: Some(([column.to_owned()], Box::new(format), end.to_owned())),
            };
        }
        if is_valid(&sample) {
            Ok(name)
        } else {
            Err(invalid(r#"lower case, without spaces and ,:"*/\|?#<>"#))
        }
    }

    /// `None` if the row or the key has no valid time.
    pub(super) fn of(&self, row: &[u8]) -> Option<String> {
        let Some((column, format, end)) = &self.dated else { return Some(self.start.clone()) };
        let date = format(key_of(std::str::from_utf8(row).ok()?, column)?.trim_matches('"'))?;
        Some(format!("{}{date}{end}", self.start)).filter(|name| is_valid(name))
    }
}

fn is_valid(name: &str) -> bool {
    !name.is_empty()
        && !name.starts_with(['_', '-', '+'])
        && !name.contains(|c: char| c.is_uppercase() || r#" ,:"*/\|?#<>{}"#.contains(c))
}
