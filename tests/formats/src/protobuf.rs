//! Protobuf against `protox` for schemas, and `prost-reflect` for records.

use crate::{RECORDS, SEEDS, Verdicts, bytes, integer, pick, text};
use base::Rng;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use prost_reflect::prost::Message as _;
use prost_reflect::{DescriptorPool, DynamicMessage, Kind, MessageDescriptor, Value};
use protox::file::{File, FileResolver};
use schema_registry::protobuf::Schema;

const SCALARS: [&str; 15] = [
    "int32", "int64", "uint32", "uint64", "sint32", "sint64", "fixed32", "fixed64", "sfixed32", "sfixed64",
    "bool", "string", "bytes", "float", "double",
];

/// Reserved names are left out: the library accepts a field that has one, and we reject it, as the language requires.
#[test]
fn the_same_schemas_are_accepted() {
    let mut verdicts = Verdicts::default();
    for seed in base::seeds(SEEDS) {
        let rng = &mut Rng::new(seed);
        let number = pick(rng, &[0, 1, 7, 8, 9, 90, 19_000, 536_870_911, 536_870_912]);
        let kind = pick(rng, &["int32", "E", "p.Top.Inner", "Unknown", "map<string, E>", "map<float, E>"]);
        let extra = format!("optional {kind} {} = {number};", pick(rng, &["extra", "other", "field_1"]));
        let text = schema(rng, &extra.replace("optional map", "map"));
        verdicts.add(Schema::parse(&text, &[], true).is_ok(), compile(&text).is_ok(), || text.clone());
    }
    verdicts.check();
}

/// Negative values of enums are left out: the normalized text has them first, which proto3 does not allow.
#[test]
fn our_descriptor_and_texts_have_the_fields_of_the_library() {
    for seed in base::seeds(SEEDS) {
        let text = schema(&mut Rng::new(seed), "").replace("= -", "= ");
        let (ours, expected) =
            (Schema::parse(&text, &[], true).expect(&text), fields(&compile(&text).unwrap()));
        let mut pool = DescriptorPool::new();
        pool.decode_file_descriptor_proto(&BASE64_STANDARD.decode(ours.serialized()).unwrap()[..])
            .expect(&text);
        assert_eq!(fields(&pool), expected, "{text}");
        for printed in [ours.canonical(), ours.normalized()] {
            assert_eq!(fields(&compile(&printed).expect(&printed)), expected, "{printed}");
        }
    }
}

#[test]
fn records_have_the_json_of_the_library() {
    for seed in base::seeds(SEEDS) {
        let rng = &mut Rng::new(seed);
        let text = schema(rng, "");
        let (ours, pool) = (Schema::parse(&text, &[], true).unwrap(), compile(&text).unwrap());
        let top = pool.get_message_by_name("p.Top").unwrap();
        for _ in 0..RECORDS {
            let message = message(rng, &top, 2);
            // Our records begin with the index of their message.
            let written = [vec![0], message.encode_to_vec()].concat();
            let message = DynamicMessage::decode(top.clone(), &written[1..]).unwrap();
            let json = serde_json::to_string(&message).unwrap();
            assert_eq!(ours.validate(&written), Ok(()), "{text}{json}");
            let decoded = ours.decode(&written).unwrap();
            assert_eq!(
                DynamicMessage::deserialize(top.clone(), &decoded).unwrap(),
                message,
                "{text}{decoded}"
            );
            let encoded = ours.encode_json(&json).unwrap();
            assert_eq!(DynamicMessage::decode(top.clone(), &encoded[1..]).unwrap(), message, "{text}{json}");
        }
    }
}

struct Source(String);

impl FileResolver for Source {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        File::from_source(name, &self.0)
    }
}

fn compile(text: &str) -> Result<DescriptorPool, protox::Error> {
    // The compiler's own pool ignores the option `packed`.
    let mut compiler = protox::Compiler::with_file_resolver(Source(text.to_owned()));
    Ok(DescriptorPool::decode(&compiler.open_file("a.proto")?.encode_file_descriptor_set()[..]).unwrap())
}

fn fields(pool: &DescriptorPool) -> Vec<String> {
    let mut lines = Vec::new();
    for field in pool.all_messages().flat_map(|message| message.fields().collect::<Vec<_>>()) {
        let names =
            (field.full_name(), field.json_name(), field.containing_oneof().map(|it| it.name().to_owned()));
        let form = (field.cardinality(), field.is_map(), field.is_packed(), field.supports_presence());
        lines.push(format!("{names:?} {} {:?} {form:?}", field.number(), field.kind()));
    }
    lines.sort();
    lines
}

/// `extra` is added to the first message.
fn schema(rng: &mut Rng, extra: &str) -> String {
    let version = rng.between(2, 3);
    let [top, inner] =
        [(); 2].map(|()| (1..=4).map(|number| field(rng, version, number)).collect::<String>());
    let choice = format!("oneof choice {{ {} left = 5; {} right = 6; }}", kind(rng), kind(rng));
    format!(
        "syntax = \"proto{version}\";\npackage p;\nmessage Top {{\n{top}{choice}\nreserved 80 to 99; reserved \"gone\";\n\
         {extra}\nmessage Inner {{\n{inner}}}\n}}\nenum E {{ ZERO = 0; ONE = 1; LOW = -5; }}\n"
    )
}

fn kind(rng: &mut Rng) -> &'static str {
    if rng.chance(1, 4) { pick(rng, &["E", "Inner", "Top.Inner", ".p.Top"]) } else { pick(rng, &SCALARS) }
}

fn field(rng: &mut Rng, version: u64, number: u64) -> String {
    let (kind, mut options) = (kind(rng), String::new());
    let head = match rng.below(5) {
        0 => format!("map<{}, {kind}>", pick(rng, &SCALARS[..12])),
        1 => format!("repeated {kind}"),
        2 => {
            options = format!(" [packed = {}]", rng.chance(1, 2));
            format!("repeated {}", pick(rng, &SCALARS[..11]))
        }
        3 if version == 3 => kind.to_owned(),
        _ => format!("optional {kind}"),
    };
    format!("  {head} field_{number} = {number}{options};\n")
}

fn message(rng: &mut Rng, descriptor: &MessageDescriptor, depth: usize) -> DynamicMessage {
    let mut message = DynamicMessage::new(descriptor.clone());
    for field in descriptor.fields().filter(|_| depth > 0) {
        let (count, kind) = (rng.below(3), field.kind());
        let value = match kind.as_message().filter(|_| field.is_map()) {
            _ if count == 0 => continue,
            Some(entry) => {
                let [key, of] = [entry.map_entry_key_field().kind(), entry.map_entry_value_field().kind()];
                let pair = |_| (value(rng, &key, depth).into_map_key().unwrap(), value(rng, &of, depth));
                Value::Map((0..count).map(pair).collect())
            }
            None if field.is_list() => Value::List((0..count).map(|_| value(rng, &kind, depth)).collect()),
            None => value(rng, &kind, depth),
        };
        message.set_field(&field, value);
    }
    message
}

fn value(rng: &mut Rng, kind: &Kind, depth: usize) -> Value {
    let number = integer(rng);
    match kind {
        Kind::Double => Value::F64(number as f64 / 7.0),
        Kind::Float => Value::F32(number as f32 / 7.0),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(number as i32),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(number),
        Kind::Uint32 | Kind::Fixed32 => Value::U32(number as u32),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(number as u64),
        Kind::Bool => Value::Bool(number < 0),
        Kind::String => Value::String(text(rng)),
        Kind::Bytes => Value::Bytes(bytes(rng, number as usize % 5).into()),
        Kind::Enum(_) => Value::EnumNumber(pick(rng, &[0, 1, -5])),
        Kind::Message(descriptor) => Value::Message(message(rng, descriptor, depth - 1)),
    }
}
