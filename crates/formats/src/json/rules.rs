//! Schemas in the form that is compared and that checks records: one rule for each schema, which refers to others by
//! index, because definitions may refer to each other in circles.

use std::collections::{HashMap, HashSet};

use serde_json::Value;

use super::decimal::Decimal;
use super::format::Format;
use super::pattern::Pattern;

/// The index of a rule. The schema itself has 0.
pub(super) type Id = usize;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Type {
    Null,
    Boolean,
    Integer,
    Number,
    String,
    Array,
    Object,
}

/// A set of types.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Types(u8);

/// One schema. A keyword that is absent restricts nothing.
#[derive(Debug, Default)]
pub(super) struct Rule {
    /// The schema `false`.
    pub(super) never: bool,
    pub(super) reference: Option<Id>,
    /// There is nothing but the reference.
    pub(super) is_reference: bool,
    pub(super) types: Option<Types>,
    /// `type` is written as a list.
    pub(super) type_is_list: bool,
    pub(super) constant: Option<Options>,
    pub(super) options: Option<Options>,
    pub(super) all_of: Option<Vec<Id>>,
    pub(super) any_of: Option<Vec<Id>>,
    pub(super) one_of: Option<Vec<Id>>,
    pub(super) not: Option<Id>,
    /// `if`, `then` and `else`.
    pub(super) condition: Option<[Option<Id>; 3]>,
    // These exist also without keywords if `type` names theirs.
    pub(super) number: Option<Box<Number>>,
    pub(super) text: Option<Box<Text>>,
    pub(super) array: Option<Box<Array>>,
    pub(super) object: Option<Box<Object>>,
    /// Only for records: a format says nothing about compatibility.
    pub(super) format: Option<Format>,
    pub(super) has_unchecked_format: bool,
    pub(super) has_default: bool,
    /// Kafka Connect says that the value stands for bytes.
    pub(super) is_connect_bytes: bool,
    /// A hash of the schema's text if it is a branch of `allOf`, `anyOf` or `oneOf`.
    pub(super) print: u64,
}

#[derive(Debug, Default)]
pub(super) struct Number {
    pub(super) minimum: Option<f64>,
    pub(super) maximum: Option<f64>,
    pub(super) exclusive_minimum: Option<f64>,
    pub(super) exclusive_maximum: Option<f64>,
    /// Draft 4: `minimum` and `maximum` themselves are excluded.
    pub(super) excludes: [bool; 2],
    pub(super) multiple_of: Option<Decimal>,
}

#[derive(Debug, Default)]
pub(super) struct Text {
    pub(super) min_length: Option<u64>,
    pub(super) max_length: Option<u64>,
    pub(super) pattern: Option<Pattern>,
}

#[derive(Debug, Default)]
pub(super) struct Array {
    /// Schemas of the first items.
    pub(super) prefix: Vec<Id>,
    /// The schema of all items, if there are no special ones for the first.
    pub(super) items: Option<Id>,
    /// The schema of the items after the first ones.
    pub(super) additional: Option<Id>,
    /// Those items may be anything, and `unevaluatedItems` does not apply to them.
    pub(super) allows_additional: bool,
    pub(super) unevaluated: Option<Id>,
    pub(super) contains: Option<Id>,
    pub(super) min_contains: Option<u64>,
    pub(super) max_contains: Option<u64>,
    pub(super) min_items: Option<u64>,
    pub(super) max_items: Option<u64>,
    pub(super) unique: bool,
}

#[derive(Debug, Default)]
pub(super) struct Object {
    /// The properties that have a schema or are required.
    pub(super) members: Vec<Member>,
    /// Their indexes by name.
    pub(super) places: HashMap<String, usize>,
    /// How many members are required.
    pub(super) required: usize,
    pub(super) patterns: Vec<(Pattern, Id)>,
    pub(super) additional: Option<Id>,
    /// Other properties may be anything, and `unevaluatedProperties` does not apply to them.
    pub(super) allows_additional: bool,
    pub(super) unevaluated: Option<Id>,
    pub(super) names: Option<Id>,
    pub(super) min_properties: Option<u64>,
    pub(super) max_properties: Option<u64>,
    pub(super) dependent_required: Vec<(String, HashSet<String>)>,
    pub(super) dependent_schemas: Vec<(String, Id)>,
}

#[derive(Debug)]
pub(super) struct Member {
    pub(super) name: String,
    pub(super) schema: Option<Id>,
    /// The index among the required members.
    pub(super) required: Option<usize>,
}

/// The values that `enum` or `const` allow, sorted.
#[derive(Debug, PartialEq)]
pub(super) struct Options {
    strings: Vec<String>,
    /// The others, as [`identity`] prints them.
    others: Vec<String>,
}

impl Type {
    pub(super) const ALL: [Self; 7] =
        [Self::Null, Self::Boolean, Self::Integer, Self::Number, Self::String, Self::Array, Self::Object];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Integer => "integer",
            Self::Number => "number",
            Self::String => "string",
            Self::Array => "array",
            Self::Object => "object",
        }
    }

    pub(super) fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }
}

impl Types {
    pub(super) fn insert(&mut self, kind: Type) {
        self.0 |= 1 << kind as u8;
    }

    pub(super) fn contains(self, kind: Type) -> bool {
        self.0 & (1 << kind as u8) != 0
    }

    pub(super) fn iter(self) -> impl Iterator<Item = Type> {
        Type::ALL.into_iter().filter(move |&kind| self.contains(kind))
    }
}

impl Rule {
    /// The schemas that apply to the same value as this one.
    pub(super) fn in_place(&self) -> Vec<Id> {
        let lists = [&self.all_of, &self.any_of, &self.one_of].into_iter().flatten().flatten();
        let dependent = self.object.iter().flat_map(|object| &object.dependent_schemas).map(|(_, id)| id);
        let conditions = self.condition.iter().flatten().flatten();
        self.reference
            .iter()
            .chain(&self.not)
            .chain(lists)
            .chain(conditions)
            .chain(dependent)
            .copied()
            .collect()
    }

    /// Whether a keyword other than `$ref` restricts values.
    pub(super) fn has_keywords(&self) -> bool {
        let Self { constant, options, condition, number, text, array, object, .. } = self;
        let lists = [&self.all_of, &self.any_of, &self.one_of];
        self.types.is_some()
            || self.format.is_some()
            || self.not.is_some()
            || constant.is_some()
            || options.is_some()
            || condition.is_some()
            || number.is_some()
            || text.is_some()
            || array.is_some()
            || object.is_some()
            || lists.into_iter().any(Option::is_some)
    }
}

impl Object {
    /// The member with this name, which is added if it does not exist.
    pub(super) fn member(&mut self, name: &str) -> &mut Member {
        let place = match self.places.get(name) {
            Some(&place) => place,
            None => {
                self.places.insert(name.to_owned(), self.members.len());
                self.members.push(Member { name: name.to_owned(), schema: None, required: None });
                self.members.len() - 1
            }
        };
        &mut self.members[place]
    }

    pub(super) fn require(&mut self, name: &str) {
        let next = self.required;
        let member = self.member(name);
        if member.required.is_none() {
            member.required = Some(next);
            self.required += 1;
        }
    }

    pub(super) fn get(&self, name: &str) -> Option<&Member> {
        self.places.get(name).map(|&place| &self.members[place])
    }
}

impl Options {
    pub(super) fn new<'a>(values: impl IntoIterator<Item = &'a Value>) -> Self {
        let (mut strings, mut others) = (Vec::new(), Vec::new());
        for value in values {
            match value.as_str() {
                Some(text) => strings.push(text.to_owned()),
                None => others.push(identity(value)),
            }
        }
        for list in [&mut strings, &mut others] {
            list.sort_unstable();
            list.dedup();
        }
        Self { strings, others }
    }

    pub(super) fn has_string(&self, text: &str) -> bool {
        self.strings.binary_search_by(|option| option.as_str().cmp(text)).is_ok()
    }

    /// `identity` is what the function of this name prints.
    pub(super) fn has_other(&self, identity: &str) -> bool {
        self.others.binary_search_by(|option| option.as_str().cmp(identity)).is_ok()
    }

    pub(super) fn contains_all(&self, other: &Self) -> bool {
        other.strings.iter().all(|text| self.has_string(text))
            && other.others.iter().all(|text| self.has_other(text))
    }
}

/// Prints equal values equally: the order of keys does not count, 1.0 is 1, and -0 is 0.
pub(super) fn identity(value: &Value) -> String {
    let mut out = String::new();
    print(value, &mut out);
    out
}

fn print(value: &Value, out: &mut String) {
    match value {
        Value::Number(number) => match number.as_f64() {
            Some(float) if number.is_f64() && float.fract() == 0.0 => {
                out.push_str(&format!("{:.0}", float + 0.0))
            }
            _ => out.push_str(&number.to_string()),
        },
        Value::Array(items) => {
            out.push('[');
            for item in items {
                print(item, out);
                out.push(',');
            }
            out.push(']');
        }
        Value::Object(members) => {
            let mut sorted: Vec<_> = members.iter().collect();
            sorted.sort_by_key(|(name, _)| *name);
            out.push('{');
            for (name, value) in sorted {
                super::text::quote(name, out);
                print(value, out);
            }
            out.push('}');
        }
        Value::String(text) => super::text::quote(text, out),
        Value::Null | Value::Bool(_) => out.push_str(&value.to_string()),
    }
}
