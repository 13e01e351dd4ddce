//! The index: the compacted topic that describes the topics of a replication for SQL.

use serde::{Deserialize, Serialize};

/// The value of a topic's record in the index.
#[derive(Serialize, Deserialize)]
pub struct Description {
    /// The schema of its table.
    pub schema: String,
    /// The name of its table.
    pub table: String,
    /// The columns of its events.
    pub columns: Vec<Column>,
    /// The columns of its primary key.
    pub key: Vec<String>,
    /// The `CREATE TABLE` with which SQL reads it.
    pub declaration: String,
    /// What follows "the topic" in a warning, if it no longer follows its table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caveat: Option<String>,
}

/// A column of a replicated table.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub struct Column {
    /// Its name in PostgreSQL and in the events.
    pub name: String,
    /// Its type in PostgreSQL.
    pub r#type: String,
    /// Its type in SQL.
    pub sql_type: String,
}

/// The compacted topic that describes those with a prefix.
pub fn index_topic(prefix: &str) -> String {
    format!("{prefix}._tables")
}

/// The index that would describe a topic.
pub fn index_of(topic: &str) -> Option<String> {
    topic.rsplitn(3, '.').nth(2).map(index_topic)
}
