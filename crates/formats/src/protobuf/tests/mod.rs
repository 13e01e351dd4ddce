//! Tests of Protobuf schemas.

mod canonical;
mod compatible;
mod hostile;
mod random;
mod records;
mod refused;

use super::Schema;
use crate::schema::Referenced;

fn parse(text: &str) -> Schema {
    with_references(text, &[])
}

/// `references`: paths and texts.
fn with_references(text: &str, references: &[(&str, &str)]) -> Schema {
    Schema::parse(text, &referenced(references), true).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn referenced(references: &[(&str, &str)]) -> Vec<Referenced> {
    references.iter().map(|(name, text)| Referenced { name: (*name).into(), text: (*text).into() }).collect()
}
