//! Protobuf schemas as protoc accepts them and as clients send them.

use super::*;
use base64::prelude::{BASE64_STANDARD, Engine as _};

fn register(world: &mut World, schema: &str) -> (u16, Value) {
    world.try_register("s", schema, json!({"schemaType": "PROTOBUF"}))
}

/// The descriptor of `message M { optional float f = 1 [default = …]; }`, with more fields of the file.
fn descriptor(default: &[u8; 5], more: &[u8]) -> String {
    BASE64_STANDARD.encode(
        [b"\x22\x15\x0a\x01M\x12\x10\x0a\x01f\x18\x01\x20\x01\x28\x02\x3a\x05", &default[..], more].concat(),
    )
}

#[test]
fn names_may_be_wrapped_at_their_dots() {
    let mut world = World::default();
    let text = "syntax = 'proto3'; package a.b; message M { a.b.M x = 1; repeated .a.b.M y = 2; map<int32, b.M> z = 3; \
                oneof o { b.M w = 4; } } service S { rpc R (stream .a.b.M) returns (b.M); }";
    for dot in ["\n  .", ". // wrapped\n", "."] {
        let (_, body) = register(&mut world, &text.replace('.', dot));
        assert_eq!(body["id"], 1, "{body}");
    }
}

#[test]
fn a_default_with_an_exponent_is_usable() {
    let mut world = World::default();
    let (_, body) = register(&mut world, &descriptor(b"1e+06", b""));
    assert!(body["schema"].as_str().unwrap().contains("1e06"), "{body}");
    // The same version as a registry with another printer stores it.
    for value in world.stored.iter_mut().filter_map(|(_, value)| value.as_mut()) {
        *value = String::from_utf8_lossy(value).replace("1e06", "1e+06").into_bytes();
    }
    for mut world in [world.reloaded(), world] {
        world.get("/schemas/ids/1?format=serialized");
        assert_eq!(register(&mut world, &descriptor(b"1e+06", b"")).1["id"], 1);
    }
}

#[test]
fn a_descriptor_that_has_no_valid_text_is_rejected() {
    for (schema, cause) in [
        (descriptor(b"1.000", b"\x62\x08editions\x70\xe8\x07"), "editions are not supported"),
        (descriptor(b"1 ] 2", b""), "cannot be stored as text"),
    ] {
        let mut world = World::default();
        world.send(Put, "/config", r#"{"validateNewSchemas":false}"#);
        let (status, body) = register(&mut world, &schema);
        assert!(status == 422 && body.to_string().contains(cause), "{body}");
    }
}
