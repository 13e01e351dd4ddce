//! JSON Schema against `jsonschema`. Formats are left out: whether they are checked is a choice of each validator.

use crate::{RECORDS, SEEDS, Verdicts, pick, text};
use base::Rng;
use schema_registry::json::Schema;
use serde_json::{Map, Value, json};

const NAMES: [&str; 3] = ["a", "b", "c1"];
const TYPES: [&str; 7] = ["null", "boolean", "integer", "number", "string", "array", "object"];

#[test]
fn the_same_records_are_valid_in_draft_7() {
    compare("http://json-schema.org/draft-07/schema#", false);
}

#[test]
fn the_same_records_are_valid_in_draft_2020_12() {
    compare("https://json-schema.org/draft/2020-12/schema", true);
}

fn compare(draft: &str, is_2020: bool) {
    let mut verdicts = Verdicts::default();
    for seed in base::seeds(SEEDS * 5) {
        let rng = &mut Rng::new(seed);
        let mut schema = Schemas { rng, is_2020, may_refer: true }.schema(2);
        schema["definitions"] = json!({"shared": Schemas { rng, is_2020, may_refer: false }.schema(1)});
        schema["$schema"] = json!(draft);
        let text = schema.to_string();
        let (ours, theirs) =
            (Schema::parse(&text, &[], true).expect(&text), jsonschema::validator_for(&schema).expect(&text));
        for _ in 0..RECORDS {
            let record = value(rng, 2);
            let is_valid = ours.validate(record.to_string().as_bytes()).is_ok();
            verdicts.add(is_valid, theirs.is_valid(&record), || format!("{record} for {text}"));
        }
    }
    verdicts.check();
}

struct Schemas<'a> {
    rng: &'a mut Rng,
    is_2020: bool,
    may_refer: bool,
}

impl Schemas<'_> {
    fn schema(&mut self, depth: usize) -> Value {
        let mut keywords = Map::new();
        for _ in 0..=self.rng.below(3) {
            let (name, value) = if depth > 0 && self.rng.chance(1, 2) {
                self.applicator(depth - 1)
            } else {
                self.assertion()
            };
            keywords.insert(name.to_owned(), value);
        }
        Value::Object(keywords)
    }

    fn assertion(&mut self) -> (&'static str, Value) {
        let rng = &mut *self.rng;
        let lengths = ["minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties"];
        match rng.below(11) {
            0 => ("type", json!(pick(rng, &TYPES))),
            1 => ("type", json!(TYPES[rng.index(6)..])),
            2 => (pick(rng, &["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum"]), number(rng)),
            3 => ("multipleOf", pick(rng, &[json!(2), json!(0.5), json!(1.5)])),
            4 => (pick(rng, &lengths), json!(rng.below(4))),
            5 => ("pattern", json!(pick(rng, &["^a", "b$", "[0-9]", "^\\w*$", "a|é"]))),
            6 => ("const", value(rng, 1)),
            7 => ("enum", json!([number(rng), text(rng), null])),
            8 => ("required", json!(NAMES[rng.index(3)..])),
            9 => ("uniqueItems", json!(true)),
            _ => (if self.is_2020 { "dependentRequired" } else { "dependencies" }, json!({"a": ["b"]})),
        }
    }

    fn applicator(&mut self, depth: usize) -> (&'static str, Value) {
        let one = ["items", "contains", "additionalProperties", "propertyNames", "not", "if", "then", "else"];
        let tuple = if self.is_2020 { "prefixItems" } else { "items" };
        match self.rng.below(9) {
            0 | 1 => (
                pick(self.rng, &["allOf", "anyOf", "oneOf", tuple]),
                json!([self.schema(depth), self.schema(depth)]),
            ),
            2 => ("properties", json!({"a": self.schema(depth), "b": self.schema(depth)})),
            3 => ("patternProperties", json!({"[0-9]$": self.schema(depth)})),
            4 if self.may_refer => ("allOf", json!([{"$ref": "#/definitions/shared"}])),
            5 => (pick(self.rng, &one), json!(self.rng.chance(1, 2))),
            _ => (pick(self.rng, &one), self.schema(depth)),
        }
    }
}

fn number(rng: &mut Rng) -> Value {
    let whole = rng.below(9).cast_signed() - 4;
    if rng.chance(1, 2) { json!(whole) } else { json!(whole as f64 / 2.0) }
}

fn value(rng: &mut Rng, depth: usize) -> Value {
    match rng.below(if depth == 0 { 5 } else { 10 }) {
        0 => pick(rng, &[json!(null), json!(true), json!(false)]),
        1 | 2 => number(rng),
        3 | 4 => json!(text(rng)),
        5 | 6 => (0..rng.below(4)).map(|_| value(rng, depth - 1)).collect(),
        _ => (0..rng.below(4)).map(|_| (pick(rng, &NAMES), value(rng, depth - 1))).collect(),
    }
}
