//! Schema validation.

use super::{Case, Trial, case, check};
use crate::owner::mail::SchemasMail;
use crate::{Input, Mail, Owner, SchemaCall, SchemaCallback};
use schema_registry::api::{Method, Request};
use std::sync::Arc;

const BY_RECORD: &str = "io.confluent.kafka.serializers.subject.RecordNameStrategy";
/// Schema 1 with its two bytes, and with one of them.
const VALID: &[u8] = b"\0\0\0\0\x01ab";
const SHORT: &[u8] = b"\0\0\0\0\x01a";

#[rustfmt::skip] // one row per setting
const CASES: &[Case] = &[
    case("confluent.key.schema.validation", "true", |t| !accepts(t, "", "t-key", b"text")),
    case("confluent.value.schema.validation", "true", |t| !accepts(t, "", "t-value", b"text")),
    case("ottla.key.schema.validation", "payload", |t| accepts(t, "", "t-key", VALID) && !accepts(t, "", "t-key", SHORT)),
    case("ottla.value.schema.validation", "payload", |t| accepts(t, "", "t-value", VALID) && !accepts(t, "", "t-value", SHORT)),
    case("confluent.key.subject.name.strategy", BY_RECORD, |t| accepts(t, "confluent.key.schema.validation=true", "Pair", VALID)),
    case("confluent.value.subject.name.strategy", BY_RECORD, |t| accepts(t, "confluent.value.schema.validation=true", "Pair", VALID)),
    case("ottla.schema.dead.letters.enable", "true", |t| accepts(t, "confluent.value.schema.validation=true", "t-value", b"text")),
];

#[test]
fn each_setting_takes_effect() {
    check(CASES);
}

/// Whether a record with `bytes` as key and value is acknowledged, once the schema is registered under `subject`.
fn accepts(trial: &Trial, topic: &str, subject: &str, bytes: &[u8]) -> bool {
    let mut site = trial.cluster(1, "", &[1], topic);
    let schema =
        r#"{"type":"record","name":"Pair","fields":[{"name":"a","type":"int"},{"name":"b","type":"int"}]}"#;
    let body = serde_json::json!({ "schema": schema }).to_string();
    let request = Request {
        method: Method::Post,
        path: format!("/subjects/{subject}/versions"),
        query: String::new(),
        body: body.as_str().into(),
    };
    let callback = SchemaCallback::new(|response| assert_eq!(response.status, 200));
    site.deliver(
        1,
        Owner::Schemas,
        Input::Mail(Mail::Schemas(SchemasMail::Call(SchemaCall { request: Arc::new(request), callback }))),
    );
    site.run(2_000);
    site.write_aged(0, bytes, Some(bytes)) == 0
}
