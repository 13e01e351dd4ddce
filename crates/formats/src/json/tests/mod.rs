//! Tests of the whole module.

mod compatibility;
mod property;
mod records;
mod schemas;

use super::*;

fn schema(text: &str) -> Schema {
    Schema::parse(text, &[], true).unwrap_or_else(|error| panic!("{text}: {error}"))
}
