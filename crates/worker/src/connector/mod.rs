//! The connectors to other systems. Values and names from records are only ever data in their requests.

mod http;
mod index_name;
mod interface;
mod opensearch;
mod postgres;
mod web;

pub(crate) use interface::{Connector, Source, Stored};

/// `None` for a topic.
pub(crate) fn of(table: &sql::Table) -> Option<&'static dyn Connector> {
    match table.connector {
        sql::Connector::Kafka | sql::Connector::UpsertKafka => None,
        sql::Connector::Http => Some(&http::Http),
        sql::Connector::OpenSearch => Some(&opensearch::OpenSearch),
        sql::Connector::Jdbc | sql::Connector::PostgresCdc => Some(&postgres::Postgres),
    }
}
