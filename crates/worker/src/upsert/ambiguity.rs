//! Why a change event of a table without a primary key stops a query or a job (ADR 0043).

use crate::format::{Payload, Schemas};
use crate::record::Record;
use serde_json::Value;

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

/// Debezium's record key usually has the columns of the primary key.
fn key_columns(record: &Record, schemas: &Schemas<'_>) -> Option<String> {
    let key: Value = serde_json::from_str(&schemas.json(Payload::key(record)).ok()?).ok()?;
    let members = key.get("payload").filter(|_| key.get("schema").is_some()).unwrap_or(&key).as_object()?;
    Some(Vec::from_iter(members.keys().map(|name| format!("`{name}`"))).join(", "))
}
