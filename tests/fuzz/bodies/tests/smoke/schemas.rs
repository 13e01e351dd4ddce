//! The fuzz target for schemas, fed from a fixed generator: what CI runs of `tests/fuzz`.

use base::{Rng, rounds};
use ottla_fuzz_bodies::schemas as body;

/// A schema of each format, with a record.
const SEEDS: [(&str, &[u8]); 3] = [
    (
        r#"{"type":"record","name":"n.R","doc":"d","aliases":["Q"],"fields":[{"name":"a","type":["null","string"],"default":null},{"name":"b","type":{"type":"array","items":"int"}},{"name":"c","type":{"type":"enum","name":"E","symbols":["X","Y"],"default":"X"}},{"name":"d","type":["null","R"],"default":null},{"name":"e","type":{"type":"map","values":{"type":"fixed","name":"F","size":2}}}]}"#,
        b"\x02\x06abc\x02\x02\x00\x02\x00\x00",
    ),
    (
        r##"{"$schema":"http://json-schema.org/draft-07/schema#","title":"T","type":"object","properties":{"a":{"type":["integer","null"],"minimum":1e3},"b":{"$ref":"#/definitions/x"},"c":{"oneOf":[{"const":1},{"enum":["x"]}]}},"required":["a"],"additionalProperties":false,"patternProperties":{"^x":{}},"definitions":{"x":{"type":"array","items":{"$ref":"#"},"maxItems":3}}}"##,
        br#"{"a":1000,"b":[{"a":null}],"c":"x"}"#,
    ),
    (
        "syntax = \"proto3\";\npackage p;\nimport \"google/protobuf/timestamp.proto\";\nmessage M {\n  reserved 9, 11 to 12;\n  int32 a = 1;\n  map<string, N> b = 2;\n  oneof o { string c = 3; google.protobuf.Timestamp d = 4; }\n  repeated sint64 e = 5 [packed = true];\n  message N { M m = 1; E e = 2; }\n  enum E { X = 0; Y = 1; }\n}\n",
        b"\x00\x08\x01\x1a\x02ab\x2a\x02\x01\x02",
    ),
];

/// An input whose schema ends where it does in the seed, as nearly as one byte can say it.
fn input(format: u8, schema: &[u8], record: &[u8]) -> Vec<u8> {
    let total = schema.len() + record.len();
    let share = (schema.len() * 256).div_ceil(total.max(1)).saturating_sub(1);
    let end = total * (share + 1) / 256;
    let padding = vec![b' '; end.saturating_sub(schema.len())];
    let share = u8::try_from(share.min(255)).unwrap_or(255);
    [&[format, share][..], schema, &padding, record].concat()
}

#[test]
fn schemas_endure_the_fuzzer() {
    let mut rng = Rng::new(base::seed(13));
    for (format, (schema, record)) in (0_u8..).zip(SEEDS) {
        let whole = input(format, schema.as_bytes(), record);
        body::schemas(&whole);
        for _ in 0..rounds(1_500) {
            let mut mutant = whole.clone();
            for _ in 0..=rng.below(3) {
                let at = 2 + rng.index(mutant.len() - 2);
                match rng.below(3) {
                    // A piece from elsewhere gives valid syntax more often than noise does.
                    0 => {
                        let from = 2 + rng.index(mutant.len() - 2);
                        let piece = mutant[from..(from + 1 + rng.index(20)).min(mutant.len())].to_vec();
                        mutant.splice(at..at, piece);
                    }
                    1 => drop(mutant.drain(at..(at + 1 + rng.index(8)).min(mutant.len()))),
                    _ => mutant[at] = u8::try_from(rng.below(128)).unwrap_or(0),
                }
            }
            body::schemas(&mutant);
        }
    }
}
