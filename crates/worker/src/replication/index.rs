//! The index: the compacted topic that describes the topics of a replication for SQL.

use serde::{Deserialize, Serialize};

/// The value of a topic's record in the index.
#[derive(Serialize, Deserialize)]
pub(crate) struct Description {
    /// The schema of its table.
    pub(crate) schema: String,
    /// The name of its table.
    pub(crate) table: String,
    /// The columns of its events.
    pub(crate) columns: Vec<Column>,
    /// The columns of its primary key.
    pub(crate) key: Vec<String>,
    /// The `CREATE TABLE` with which SQL reads it.
    pub(crate) declaration: String,
    /// What follows "the topic" in a warning, if it no longer follows its table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) caveat: Option<String>,
}

/// A column of a replicated table.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Column {
    /// Its name in PostgreSQL and in the events.
    pub(crate) name: String,
    /// Its type in PostgreSQL.
    pub(crate) r#type: String,
    /// Its type in SQL.
    pub(crate) sql_type: String,
}

/// The compacted topic that describes those with a prefix.
pub(crate) fn index_topic(prefix: &str) -> String {
    format!("{prefix}._tables")
}

/// The index that would describe a topic.
pub(crate) fn index_of(topic: &str) -> Option<String> {
    topic.rsplitn(3, '.').nth(2).map(index_topic)
}
