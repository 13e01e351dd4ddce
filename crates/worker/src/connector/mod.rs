//! The connectors to other systems. Values and names from records are only ever data in their requests.

mod authorities;
mod excerpt;
mod http;
mod index_name;
mod interface;
mod opensearch;
pub(crate) mod postgres;
mod targets;
mod web;

pub(crate) use interface::{Connector, Message, Outcome, Sent, Sink, Source};
pub(crate) use postgres::{Captured, Stored};

/// `None` for a topic.
pub(crate) fn of(table: &sql::Table) -> Option<&'static dyn Connector> {
    match table.connector {
        sql::Connector::Kafka | sql::Connector::UpsertKafka => None,
        sql::Connector::Http => Some(&http::Http),
        sql::Connector::OpenSearch => Some(&opensearch::OpenSearch),
        sql::Connector::Jdbc | sql::Connector::PostgresCdc => Some(&postgres::Postgres),
    }
}
