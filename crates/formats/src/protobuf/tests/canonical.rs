//! The texts by which schemas are identified, and their descriptors.

use super::{parse, with_references};

/// What protoc makes of [`ORDER`].
const DESCRIPTOR: &str = "CgdkZWZhdWx0EgRzaG9wIpwCCgVPcmRlchIKCgJpZBgBIAEoAxIRCgRub3RlGAIgASgJSAGIAQESJQoFaXRlbXMYAyADKAsyFi5zaG9wLk9yZGVyLkl0ZW1zRW50cnkSDgoEY2FzaBgEIAEoCEgAEg4KBGNhcmQYBSABKAlIABo+CgpJdGVtc0VudHJ5EgsKA2tleRgBIAEoCRIfCgV2YWx1ZRgCIAEoCzIQLnNob3AuT3JkZXIuSXRlbToCOAEaMwoESXRlbRILCgNza3UYASABKAkSHgoEa2luZBgCIAEoDjIQLnNob3AuT3JkZXIuS2luZCInCgRLaW5kEhAKDEtJTkRfVU5LTk9XThAAEg0KCUtJTkRfR0lGVBABQgYKBHBhaWRCBwoFX25vdGViBnByb3RvMw==";

const ORDER: &str = r#"
syntax = "proto3";
package shop;
// An order.
message Order {
  int64 id = 1; optional string note = 2;
  map<string, Item> items = 3;
  oneof paid { bool cash = 4; string card = 5; }
  message Item { string sku = 1; Kind kind = 2; }
  enum Kind { KIND_UNKNOWN = 0; KIND_GIFT = 1; }
}"#;

#[test]
fn parts_have_a_fixed_order_and_keep_their_spelling() {
    let text = r#"
        syntax = "proto3"; /* a comment */
        option java_package = 'com.shop';
        import public "b.proto";
        import "google/protobuf/timestamp.proto";
        package shop;
        service Orders {
          rpc Get (Key) returns (stream Order) { option deprecated = true; }
          rpc Put (stream Order) returns (.shop.Key);
        }
        enum Color { option allow_alias = true; reserved 7, 9 to 11, 100 to max; RED = 0; ROT = 0; }
        message Key {}
        message Order {
          message Line { string sku = 1; message Deep { option deprecated = true; int32 a = 1; } }
          enum State { NEW = 0; }
          oneof paid { bool cash = 4; string card = 5 [json_name = "c"]; }
          reserved 20, 30 to 40; reserved "old", "older";
          option deprecated = false;
          Line line = 2; map < string , Line > lines = 3;
          google.protobuf.Timestamp at = 1 [deprecated = true, (shop.note) = "it's \"new\"\n"];
        }"#;
    let wanted = r#"syntax = "proto3";
package shop;

import "google/protobuf/timestamp.proto";
import public "b.proto";

option java_package = "com.shop";

message Key {}
message Order {
  reserved 20, 30 to 40;
  reserved "old", "older";

  option deprecated = false;

  Line line = 2;
  map<string, Line> lines = 3;
  google.protobuf.Timestamp at = 1 [
    deprecated = true,
    (shop.note) = "it\'s \"new\"\n"
  ];

  oneof paid {
    bool cash = 4;
    string card = 5 [json_name = "c"];
  }

  message Line {
    string sku = 1;
  
    message Deep {
      option deprecated = true;
    
      int32 a = 1;
    }
  }
  enum State {
    NEW = 0;
  }
}
enum Color {
  reserved 7, 9 to 11, 100 to max;
  option allow_alias = true;
  RED = 0;
  ROT = 0;
}

service Orders {
  rpc Get (Key) returns (stream Order) {
    option deprecated = true;
  };
  rpc Put (stream Order) returns (.shop.Key);
}
"#;
    let schema = with_references(text, &[("b.proto", "syntax = 'proto3';")]);
    assert_eq!(schema.canonical(), wanted);
    assert_eq!(with_references(wanted, &[("b.proto", "")]).canonical(), wanted);
}

#[test]
fn proto2_keeps_labels_defaults_groups_and_extensions() {
    let text = "message M { required int32 id = 1 [default = -7]; optional string s = 2 [default = 'x', packed = true];
        optional group Result = 3 { repeated string urls = 4; }
        extensions 100 to 199, 500; extensions 1000 to max;
        extend M { optional M inner = 100; } }";
    let wanted = r#"
message M {
  required int32 id = 1 [default = -7];
  optional string s = 2 [
    packed = true,
    default = "x"
  ];

  optional group Result = 3 {
    repeated string urls = 4;
  }

  extensions 100 to 199, 500;
  extensions 1000 to max;

  extend M {
    optional M inner = 100;
  }
}
"#;
    assert_eq!(parse(text).canonical(), wanted);
}

#[test]
fn options_of_messages_keep_their_form_until_they_are_normalized() {
    let text = r#"syntax = "proto3"; package p;
        import "google/protobuf/descriptor.proto";
        extend google.protobuf.FieldOptions { Rule rule = 50000; repeated int32 codes = 50001; }
        message Rule { string name = 1; repeated string tags = 2; Rule next = 3; double max = 4; }
        message A {
          int32 x = 1 [(rule).tags = "a", (rule).next.name = 'n', (rule).tags = "b", (codes) = 0x10, (codes) = 2];
          int32 y = 2 [(p.rule) = { tags: ["c"] next { max: 1.50 } name: "m", tags: "d" }];
          int32 z = 3 [(unknown.option) = { b: 1, a: [2] }];
        }"#;
    let canonical = parse(text).canonical();
    assert!(
        canonical.contains("    (rule).next.name = \"n\",\n    (rule).tags = \"b\",\n    (codes) = 0x10,\n")
    );
    let fields = canonical.split("int32 y = 2 ").nth(1).expect("the second field");
    let wanted = r#"[(p.rule) = {
    tags: [
      "c",
      "d"
    ],
    next: {
      max: 1.50
    },
    name: "m"
  }];
  int32 z = 3 [(unknown.option) = {
    b: 1,
    a: [
      2
    ]
  }];
}
"#;
    assert!(fields.starts_with(wanted), "{fields}");
    let normalized = parse(text).normalized();
    let wanted = r#"message A {
  int32 x = 1 [
    (p.codes) = 16,
    (p.codes) = 2,
    (p.rule) = {
      next: {
        name: "n"
      },
      tags: [
        "a",
        "b"
      ]
    }
  ];
  int32 y = 2 [(p.rule) = {
    name: "m",
    next: {
      max: 1.5
    },
    tags: [
      "c",
      "d"
    ]
  }];
  int32 z = 3 [(unknown.option) = {
    a: 2,
    b: 1
  }];
}
"#;
    assert!(normalized.contains(wanted), "{normalized}");
}

#[test]
fn normalized_texts_do_not_depend_on_the_order_in_which_things_were_written() {
    let one = "syntax = 'proto2'; package p; import 'google/protobuf/any.proto'; import 'google/protobuf/api.proto';
        message A { optional B b = 2; required int32 a = 1; reserved 9, 5 to 5; enum E { Y = 1; X = 0; }
        oneof o { string s = 8; int32 i = 7; } }
        message B {}";
    let other = "package p; import 'google/protobuf/api.proto'; import 'google/protobuf/any.proto';
        message A { reserved 5; enum E { X = 0; Y = 1; } reserved 9; oneof o { int32 i = 7; string s = 8; }
        required int32 a = 1; optional .p.B b = 2; }
        message B {}";
    assert_ne!(parse(one).canonical(), parse(other).canonical());
    assert_eq!(parse(one).normalized(), parse(other).normalized());
    assert!(
        parse(one)
            .normalized()
            .contains("  reserved 5;\n  reserved 9;\n\n  required int32 a = 1;\n  optional .p.B b = 2;\n")
    );
    let swapped = one.replace("message B {}", "").replace("message A", "message B {} message A");
    assert_ne!(parse(one).normalized(), parse(&swapped).normalized());
}

#[test]
fn a_descriptor_is_printed_as_the_text_that_java_clients_send() {
    let wanted = r#"syntax = "proto3";
package shop;

message Order {
  int64 id = 1;
  optional string note = 2;
  repeated .shop.Order.ItemsEntry items = 3;

  oneof paid {
    bool cash = 4;
    string card = 5;
  }

  message ItemsEntry {
    option map_entry = true;
  
    string key = 1;
    .shop.Order.Item value = 2;
  }
  message Item {
    string sku = 1;
    .shop.Order.Kind kind = 2;
  }
  enum Kind {
    KIND_UNKNOWN = 0;
    KIND_GIFT = 1;
  }
}
"#;
    assert_eq!(parse(DESCRIPTOR).canonical(), wanted);
    assert_eq!(parse(wanted).canonical(), wanted);
    assert_eq!(parse(DESCRIPTOR).normalized(), parse(ORDER).normalized());
    assert_eq!(parse(DESCRIPTOR).serialized(), parse(wanted).serialized());
}

#[test]
fn a_descriptor_says_the_same_as_the_text() {
    for schema in [parse(ORDER), parse(DESCRIPTOR)] {
        let again = parse(&schema.serialized());
        assert_eq!(again.normalized(), schema.normalized());
        assert_eq!(parse(&again.serialized()).canonical(), again.canonical());
    }
}

#[test]
fn options_of_confluent_survive_in_descriptors() {
    let text = r#"syntax = "proto3"; import "confluent/meta.proto"; import "missing.proto"; import "a.proto";
        message A {
          string name = 1 [(confluent.field_meta).tags = "PII", (confluent.field_meta).tags = "X", (missing.x) = 1];
          bytes price = 2 [deprecated = true, (confluent.field_meta) = {
            params: [{ key: "scale", value: "2" }, { key: "b", value: "c" }], doc: "Price" }];
        }"#;
    let references = [("a.proto", "syntax = 'proto3'; message Unused {}")];
    let descriptor = with_references(text, &references).serialized();
    let wanted = r#"syntax = "proto3";

import "confluent/meta.proto";
import "a.proto";

message A {
  string name = 1 [(confluent.field_meta) = {
    tags: [
      "PII",
      "X"
    ]
  }];
  bytes price = 2 [
    deprecated = true,
    (confluent.field_meta) = {
      doc: "Price",
      params: [
        {
          value: "2",
          key: "scale"
        },
        {
          key: "b",
          value: "c"
        }
      ]
    }
  ];
}
"#;
    assert_eq!(with_references(&descriptor, &references).canonical(), wanted);
}

/// Older clients register every file that a schema imports.
#[test]
fn files_of_google_can_be_sent_as_references_and_schemas() {
    let old = "syntax = 'proto2'; package google.protobuf;
        message FileDescriptorProto { optional string name = 1; } message FieldOptions { extensions 1000 to max; }";
    let text = "syntax = 'proto3'; import 'google/protobuf/descriptor.proto'; message A { int32 x = 1 [(note) = 'n']; }
        extend google.protobuf.FieldOptions { string note = 50000; }";
    let schema = with_references(text, &[("google/protobuf/descriptor.proto", old)]);
    assert_eq!(schema.serialized(), parse(text).serialized());
    assert!(parse(&schema.serialized()).canonical().contains("int32 x = 1;"));
    let descriptor = parse(&parse(old).serialized());
    assert_eq!(descriptor.normalized(), parse(old).normalized());
}
