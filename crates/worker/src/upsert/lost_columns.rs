//! Detects that the source of change events has dropped or renamed a declared column.
//!
//! An event has all columns of its row, so the latest one serves as the newest schema. Older events may lack a column that
//! was added since.

use super::stored::Write;
use arrow::datatypes::Schema;
use formats::json_text::JsonText;
use jobs::{Warning, WarningKind};
use sql::Table;
use std::collections::BTreeSet;
use worker_base::finding::Finding;

pub(super) struct LostColumns {
    table: String,
    /// The columns that the query reads from events, and whether each may have a warning, if only from an earlier worker.
    columns: Vec<(String, bool)>,
    /// The timestamp of the latest event so far.
    latest: Option<i64>,
}

impl LostColumns {
    /// Tables that are captured, or that a replication describes, have schemas with warnings of their own.
    pub(super) fn new(table: &Table, needed: &Schema) -> Self {
        let is_watched =
            table.is_declared && table.connector.is_topic() && !table.value.is("encode.ignore-null-fields");
        let names = table.value_fields().into_iter().map(|field| field.name().clone());
        // The record's key can supply the primary key.
        let names =
            names.filter(|name| is_watched && needed.index_of(name).is_ok() && !table.key.contains(name));
        Self { table: table.name.clone(), columns: names.map(|name| (name, true)).collect(), latest: None }
    }

    pub(super) fn check(&mut self, writes: &[Write]) -> Vec<Finding> {
        let rows = writes
            .iter()
            .filter_map(|write| Some((write.record.timestamp, write.event.as_ref()?.after.as_ref()?)));
        let Some((time, row)) = rows.max_by_key(|(time, _)| *time).filter(|(time, _)| *time >= self.latest)
        else {
            return Vec::new();
        };
        self.latest = time;
        let members = JsonText::parse(row).ok().and_then(JsonText::members).into_iter().flatten();
        let present: BTreeSet<_> = members.filter_map(|(name, _)| name.string()).collect();
        let (table, mut findings) = (&self.table, Vec::new());
        for (name, may_warn) in &mut self.columns {
            let warning = (!present.contains(name.as_str())).then(|| Warning {
                kind: WarningKind::SchemaChange,
                cause: format!(
                    "the latest change event of `{table}` lacks the column `{name}`, so it is NULL"
                ),
                remedy: "If the source has dropped or renamed the column, change the table".to_owned(),
            });
            if std::mem::replace(may_warn, warning.is_some()) || warning.is_some() {
                findings.push((format!("{table} column `{name}`"), warning));
            }
        }
        findings
    }
}
