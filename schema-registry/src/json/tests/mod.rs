//! Tests of the whole module.

mod compatibility;
mod property;
mod records;
mod schemas;

use super::*;

fn schema(text: &str) -> Schema {
    Schema::parse(text, &[], true).unwrap_or_else(|error| panic!("{text}: {error}"))
}

/// Records as trees, which tests compare.
impl Schema {
    fn decode(&self, data: &[u8]) -> Result<Value, RecordError> {
        Ok(parse_text(&self.decode_json(data)?).unwrap())
    }

    fn encode(&self, value: &Value) -> Result<Vec<u8>, RecordError> {
        self.encode_json(&value.to_string())
    }
}
