//! Any bytes as a schema, and as a record of it: no panic, and a schema that is accepted is the same after it was printed.

use schema_registry::parsed::Parsed;
use schema_registry::schema::{Policy, Reader, SchemaType};

/// The first byte says which format, the second how long the schema is, in steps; the rest is a record.
pub fn schemas(data: &[u8]) {
    let [format, share, rest @ ..] = data else { return };
    let schema_type = match format % 3 {
        0 => SchemaType::Avro,
        1 => SchemaType::Json,
        _ => SchemaType::Protobuf,
    };
    let (schema, record) = rest.split_at(rest.len() * (usize::from(*share) + 1) / 256);
    let text = String::from_utf8_lossy(schema);
    let Ok(parsed) = Parsed::parse(schema_type, &text, &[], false) else { return };
    let canonical = parsed.canonical();
    let again = Parsed::parse(schema_type, &canonical, &[], false).expect("a printed schema is accepted");
    assert_eq!(again.canonical(), canonical, "{text}");
    let _ = (parsed.normalized(), parsed.differences(&again, Reader::New, Policy::Strict));
    let _ = parsed.validate(record);
    if let Ok(value) = parsed.decode_json(record) {
        let _ = parsed.encode_json(value.as_bytes());
    }
}
