//! Serializers of other registries' clients, against the registry of the node.

use crate::shell::{capture, say};
use crate::test::harness::node::Node;
use crate::test::harness::packages::environment;

/// Formats, by where the id of the schema is.
const EXPECTED: [&str; 6] = [
    "avro\tprefix\t100",
    "avro\theader\t100",
    "json\tprefix\t100",
    "json\theader\t100",
    "protobuf\tprefix\t100",
    "protobuf\theader\t100",
];

pub(super) fn run(node: &Node) -> Result<(), String> {
    let python = environment("schemas")?;
    let url = format!("http://{}", node.schemas);
    let printed =
        capture(&python.to_string_lossy(), &["tests/interop/schemas/confluent.py", &node.address, &url])?;
    if !printed.lines().eq(EXPECTED) {
        return Err(format!("confluent-kafka did not read all that it had written with schemas: {printed}"));
    }
    own_command_line(node, &url)?;
    say("schemas: confluent-kafka reads what it has written in all formats, by id and by hash");
    Ok(())
}

/// A topic that accepts only records that fit their schema.
fn own_command_line(node: &Node, url: &str) -> Result<(), String> {
    let schemas = |arguments: &[&str]| node.cli(&[arguments, &["--registry", url]].concat());
    node.cli(&["topic", "create", "checked", "-c", "ottla.value.schema.validation=payload"])?;
    let schema = crate::shell::root().join("target/lanes/checked.avsc");
    let text = r#"{"type":"record","name":"R","fields":[{"name":"n","type":"int"}]}"#;
    std::fs::write(&schema, text).map_err(|error| error.to_string())?;
    let path = schema.to_string_lossy();
    // Only the registry's address: these commands do not connect to the broker.
    let register = ["schema", "register", "checked-value", &path, "--registry", url];
    capture(&crate::shell::root().join("target/debug/ottla").to_string_lossy(), &register)?;
    let record = crate::shell::root().join("target/lanes/checked.json");
    std::fs::write(&record, "{\"n\":7}\n").map_err(|error| error.to_string())?;
    let record = record.to_string_lossy();
    schemas(&["produce", "checked", &record, "--schema"])?;
    if let Ok(printed) = node.cli(&["produce", "checked", &record]) {
        return Err(format!("a record without a schema was accepted: {printed}"));
    }
    match schemas(&["consume", "checked", "--schema", "-e"])?.trim() {
        "{\"n\":7}" => Ok(()),
        other => Err(format!("expected the record as JSON, found {other}")),
    }
}
