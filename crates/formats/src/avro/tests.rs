//! Expected texts, verdicts and bytes are those of Avro's Java library 1.12.1, unless a comment says otherwise.

mod canonical;
mod compatibility;
mod evolution;
mod hostile;
mod infer;
mod records;

use super::Schema;
use crate::schema::{Reader, Referenced};

fn schema(text: &str) -> Schema {
    Schema::parse(text, &[], true).unwrap_or_else(|error| panic!("{error}: {text}"))
}

fn with_references(text: &str, references: &[&str]) -> Schema {
    let references: Vec<Referenced> =
        references.iter().map(|text| Referenced { name: "r".to_owned(), text: (*text).to_owned() }).collect();
    Schema::parse(text, &references, true).unwrap_or_else(|error| panic!("{error}: {text}"))
}

/// A record with the name `n.R` and these fields.
fn record(fields: &str) -> String {
    format!(r#"{{"type":"record","name":"R","namespace":"n","fields":[{fields}]}}"#)
}

fn reads(reader: &str, writer: &str) -> bool {
    schema(reader).differences(&schema(writer), Reader::New).is_empty()
}
