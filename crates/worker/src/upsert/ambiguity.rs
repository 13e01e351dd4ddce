//! Why a change event of a table without a primary key stops a query or a job
//! (`docs/internals/design/sql.md`).

use crate::format::{Payload, Schemas};
use crate::record::Record;
use serde_json::Value;

const KEY_LISTS: [&str; 3] = ["pkNames", "primary_keys", "primary_key_columns"];

#[derive(Clone, Copy)]
pub(super) enum Ambiguity {
    NoBefore,
    AbsentRow,
    Repeated,
    SecondSnapshot,
}

impl Ambiguity {
    /// The cause and the remedy.
    pub(super) fn explain(self, table: &str, record: &Record, schemas: &Schemas<'_>) -> String {
        let cause = match self {
            Self::NoBefore => "the event has no `before`",
            Self::AbsentRow => {
                "its `before` is no row of the table: it has placeholders or other columns, or the topic lacks the row's insertion"
            }
            Self::Repeated => {
                "an earlier event has the same rows and log position, so it may be delivered twice"
            }
            Self::SecondSnapshot => {
                "the topic has a second or incremental snapshot, so rows could count twice"
            }
        };
        let columns = key_columns(record, schemas).unwrap_or_else(|| "…".to_owned());
        format!(
            "{cause}. Add the source table's key to `{table}`, as PRIMARY KEY ({columns}) NOT ENFORCED. A job then needs --rebuild"
        )
    }
}

/// The columns of the source's primary key. Canal, GoldenGate and Maxwell can list them in the event, and Debezium and Maxwell
/// usually have them in the record key.
fn key_columns(record: &Record, schemas: &Schemas<'_>) -> Option<String> {
    let parse = |payload| serde_json::from_str::<Value>(&schemas.json(payload).ok()?).ok();
    let listed = || -> Option<Vec<String>> {
        let event = parse(Payload::value(record))?;
        let names = KEY_LISTS.iter().find_map(|name| event.get(name)?.as_array())?;
        names.iter().map(|name| name.as_str().map(str::to_owned)).collect()
    };
    let of_record_key = || {
        let key = parse(Payload::key(record))?;
        let names =
            key.get("payload").filter(|_| key.get("schema").is_some()).unwrap_or(&key).as_object()?.keys();
        let maxwells =
            Vec::from_iter(names.clone().filter_map(|name| Some(name.strip_prefix("pk.")?.to_owned())));
        Some(if maxwells.is_empty() { names.cloned().collect() } else { maxwells })
    };
    let names = listed().or_else(of_record_key).filter(|names| !names.is_empty())?;
    Some(Vec::from_iter(names.iter().map(|name| format!("`{name}`"))).join(", "))
}
