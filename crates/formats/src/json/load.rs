//! Turns the text of a schema into [`Rule`]s and refuses what is no schema: the checks are those that Confluent's
//! registry makes, which are a little weaker than the metaschemas.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use serde_json::{Map, Value};

use super::decimal::Decimal;
use super::documents::{Documents, Draft, Subschema};
use super::format::Format;
use super::pattern::Pattern;
use super::rules::{Array, Id, Number, Object, Options, Rule, Text, Type, Types};
use crate::schema::{DEPTH_MAX, SchemaError};

/// The most schemas inside a schema, with its references. Each of them takes a few hundred bytes of memory.
const SCHEMAS_MAX: usize = 200_000;

/// Loads a schema and everything that it refers to. With `all`, also definitions that nothing refers to.
pub(super) fn load(
    schema: &Value,
    references: &[(String, Value)],
    all: bool,
) -> Result<Vec<Rule>, SchemaError> {
    let documents = Documents::new(schema, references);
    let root = documents.root();
    let mut loader = Loader { documents, rules: Vec::new(), places: Vec::new(), known: HashMap::new(), all };
    loader.rule_of(root);
    let located = |place: Subschema<'_>, message: &str| {
        let documents = std::iter::once(schema).chain(references.iter().map(|(_, value)| value));
        let path = documents.filter_map(|document| path_to(document, place.value)).next().unwrap_or_default();
        SchemaError::new(format!("#{path}: {message}"))
    };
    // A loop instead of a recursion, because references can form long chains.
    let mut next = 0;
    while let Some(&place) = loader.places.get(next) {
        if loader.rules.len() > SCHEMAS_MAX {
            return Err(SchemaError::new(format!("the schema contains more than {SCHEMAS_MAX} others")));
        }
        let rule = loader.rule(place).map_err(|error| located(place, &error.message))?;
        loader.rules[next] = Rule { print: loader.rules[next].print, ..rule };
        next += 1;
    }
    let Loader { mut rules, places, .. } = loader;
    check_nesting(&rules).map_err(|(id, message)| located(places[id], message))?;
    shorten_references(&mut rules);
    Ok(rules)
}

struct Loader<'a> {
    documents: Documents<'a>,
    rules: Vec<Rule>,
    /// Where each rule is written.
    places: Vec<Subschema<'a>>,
    /// The rules by the address of their text.
    known: HashMap<*const Value, Id>,
    all: bool,
}

impl<'a> Loader<'a> {
    /// The index of a rule that is loaded now or later.
    fn rule_of(&mut self, place: Subschema<'a>) -> Id {
        let next = self.rules.len();
        let id = *self.known.entry(std::ptr::from_ref(place.value)).or_insert(next);
        if id == next {
            self.rules.push(Rule::default());
            self.places.push(place);
        }
        id
    }

    fn rule(&mut self, place: Subschema<'a>) -> Result<Rule, SchemaError> {
        let members = match place.value {
            Value::Object(members) => members,
            Value::Bool(anything) => return Ok(Rule { never: !anything, ..Rule::default() }),
            Value::Null | Value::Number(_) | Value::String(_) | Value::Array(_) => {
                return Err(SchemaError::new("a schema has to be an object or a boolean"));
            }
        };
        let draft = self.documents.draft(place);
        Schema { loader: self, place, members, draft }.rule()
    }
}

/// The schema that is being loaded.
struct Schema<'l, 'a> {
    loader: &'l mut Loader<'a>,
    place: Subschema<'a>,
    members: &'a Map<String, Value>,
    draft: Draft,
}

impl<'a> Schema<'_, 'a> {
    fn rule(&mut self) -> Result<Rule, SchemaError> {
        for keyword in ["$schema", "$id", "title", "description"] {
            self.string(keyword)?;
        }
        if self.loader.all {
            for (_, schema) in self.map("definitions")?.into_iter().chain(self.map("$defs")?).flatten() {
                self.inside(schema);
            }
        }
        let mut rule = Rule {
            reference: self.reference()?,
            has_default: self.members.contains_key("default"),
            is_connect_bytes: self.members.get("connect.type").is_some_and(|name| name == "bytes"),
            ..Rule::default()
        };
        if rule.reference.is_some() && self.draft <= Draft::V7 {
            return Ok(rule);
        }
        rule.all_of = self.branches("allOf")?;
        rule.any_of = self.branches("anyOf")?;
        rule.one_of = self.branches("oneOf")?;
        rule.not = self.schema("not");
        if self.draft >= Draft::V7 && self.has_any(&["if", "then", "else"]) {
            rule.condition = Some(["if", "then", "else"].map(|keyword| self.schema(keyword)));
        }
        rule.options = self.list("enum")?.map(Options::new);
        if self.draft >= Draft::V6 {
            rule.constant = self.members.get("const").map(|value| Options::new([value]));
        }
        rule.format = self.string("format")?.and_then(|name| Format::parse(name, self.draft));
        rule.has_unchecked_format = rule.format.is_none() && self.string("format")?.is_some();
        rule.number = self.number()?.map(Box::new);
        rule.text = self.text()?.map(Box::new);
        rule.array = self.array()?.map(Box::new);
        rule.object = self.object()?.map(Box::new);
        self.types(&mut rule)?;
        Ok(rule)
    }

    fn reference(&mut self) -> Result<Option<Id>, SchemaError> {
        let found = if let Some(name) = self.string("$ref")? {
            self.loader.documents.find(self.place, name)?
        } else if self.draft >= Draft::V2019
            && let Some(name) = self.string("$dynamicRef")?.or(self.string("$recursiveRef")?)
        {
            self.loader.documents.find_dynamic(self.place, name)?
        } else {
            return Ok(None);
        };
        Ok(Some(self.loader.rule_of(found)))
    }

    fn types(&mut self, rule: &mut Rule) -> Result<(), SchemaError> {
        let names = match self.members.get("type") {
            None => return Ok(()),
            Some(Value::Array(names)) => names.as_slice(),
            Some(name) => std::slice::from_ref(name),
        };
        let mut types = Types::default();
        for name in names {
            let kind = name.as_str().and_then(Type::parse);
            types.insert(kind.ok_or_else(|| SchemaError::new(format!("\"type\": {name} is not a type")))?);
        }
        for kind in types.iter() {
            match kind {
                Type::Integer | Type::Number => rule.number = Some(rule.number.take().unwrap_or_default()),
                Type::String => rule.text = Some(rule.text.take().unwrap_or_default()),
                Type::Array => rule.array = Some(rule.array.take().unwrap_or_default()),
                Type::Object => rule.object = Some(rule.object.take().unwrap_or_default()),
                Type::Null | Type::Boolean => {}
            }
        }
        rule.types = Some(types);
        rule.type_is_list = self.members.get("type").is_some_and(Value::is_array);
        Ok(())
    }

    fn number(&self) -> Result<Option<Number>, SchemaError> {
        if !self.has_any(&["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"]) {
            return Ok(None);
        }
        let number = |keyword| self.read(keyword, "a number", Value::as_f64);
        let multiple_of =
            self.read("multipleOf", "a number", |value| value.is_number().then(|| value.to_string()))?;
        let mut rule = Number {
            minimum: number("minimum")?,
            maximum: number("maximum")?,
            multiple_of: multiple_of.as_deref().and_then(Decimal::parse),
            ..Number::default()
        };
        if rule.multiple_of.is_some_and(Decimal::is_zero) {
            return Err(SchemaError::new("\"multipleOf\" must not be 0"));
        }
        if self.draft == Draft::V4 {
            rule.excludes = [self.flag("exclusiveMinimum")?, self.flag("exclusiveMaximum")?];
        } else {
            rule.exclusive_minimum = number("exclusiveMinimum")?;
            rule.exclusive_maximum = number("exclusiveMaximum")?;
        }
        Ok(Some(rule))
    }

    fn text(&self) -> Result<Option<Text>, SchemaError> {
        if !self.has_any(&["minLength", "maxLength", "pattern"]) {
            return Ok(None);
        }
        let pattern = self.string("pattern")?.map(pattern).transpose()?;
        Ok(Some(Text { min_length: self.count("minLength")?, max_length: self.count("maxLength")?, pattern }))
    }

    fn array(&mut self) -> Result<Option<Array>, SchemaError> {
        let (contains, modern) = (self.draft >= Draft::V6, self.draft >= Draft::V2019);
        if !(self.has_any(&["items", "additionalItems", "minItems", "maxItems", "uniqueItems"])
            || contains && self.has_any(&["contains"])
            || modern && self.has_any(&["prefixItems", "unevaluatedItems"]))
        {
            return Ok(None);
        }
        let mut rule = Array {
            min_items: self.count("minItems")?,
            max_items: self.count("maxItems")?,
            unique: self.flag("uniqueItems")?,
            ..Array::default()
        };
        let latest = self.draft >= Draft::V2020;
        let prefix = if latest {
            self.list("prefixItems")?
        } else {
            self.members.get("items").and_then(Value::as_array)
        };
        match prefix {
            Some(prefix) => rule.prefix = prefix.iter().map(|schema| self.inside(schema)).collect(),
            None => rule.items = self.schema("items"),
        }
        // Without special first items, this means nothing, but the registry compares it.
        let additional = if !latest { "additionalItems" } else { "items" };
        if !latest || prefix.is_some() {
            rule.additional = self.restriction(additional);
            rule.allows_additional = self.is_true(additional);
        }
        if contains {
            rule.contains = self.schema("contains");
        }
        if modern {
            rule.unevaluated = self.schema("unevaluatedItems");
            if rule.contains.is_some() {
                rule.min_contains = Some(self.count("minContains")?.unwrap_or(1));
                rule.max_contains = self.count("maxContains")?;
            }
        }
        Ok(Some(rule))
    }

    fn object(&mut self) -> Result<Option<Object>, SchemaError> {
        let (names, modern) = (self.draft >= Draft::V6, self.draft >= Draft::V2019);
        let keywords = ["properties", "required", "minProperties", "maxProperties", "dependencies"];
        if !(self.has_any(&keywords)
            || self.has_any(&["patternProperties", "additionalProperties"])
            || names && self.has_any(&["propertyNames"])
            || modern && self.has_any(&["dependentRequired", "dependentSchemas", "unevaluatedProperties"]))
        {
            return Ok(None);
        }
        let mut rule = Object {
            min_properties: self.count("minProperties")?,
            max_properties: self.count("maxProperties")?,
            additional: self.restriction("additionalProperties"),
            allows_additional: self.is_true("additionalProperties"),
            ..Object::default()
        };
        for (name, schema) in self.map("properties")?.into_iter().flatten() {
            rule.member(name).schema = Some(self.inside(schema));
        }
        for name in self.list("required")?.into_iter().flatten() {
            rule.require(
                name.as_str().ok_or_else(|| SchemaError::new("\"required\" has to be a list of names"))?,
            );
        }
        for (source, schema) in self.map("patternProperties")?.into_iter().flatten() {
            rule.patterns.push((pattern(source)?, self.inside(schema)));
        }
        if names {
            rule.names = self.schema("propertyNames");
        }
        let mut dependent: Vec<_> = self.map("dependencies")?.into_iter().flatten().collect();
        if modern {
            rule.unevaluated = self.schema("unevaluatedProperties");
            dependent.extend(self.map("dependentRequired")?.into_iter().flatten());
            dependent.extend(self.map("dependentSchemas")?.into_iter().flatten());
        }
        for (name, value) in dependent {
            match value.as_array() {
                Some(names) => {
                    let names = names.iter().filter_map(Value::as_str).map(str::to_owned).collect();
                    rule.dependent_required.push((name.clone(), names));
                }
                None => rule.dependent_schemas.push((name.clone(), self.inside(value))),
            }
        }
        Ok(Some(rule))
    }

    fn inside(&mut self, schema: &'a Value) -> Id {
        let place = self.loader.documents.inside(self.place, schema);
        self.loader.rule_of(place)
    }

    fn schema(&mut self, keyword: &str) -> Option<Id> {
        self.members.get(keyword).map(|schema| self.inside(schema))
    }

    /// The schema for what has none of its own. `true` is the same as none.
    fn restriction(&mut self, keyword: &str) -> Option<Id> {
        if self.is_true(keyword) { None } else { self.schema(keyword) }
    }

    fn is_true(&self, keyword: &str) -> bool {
        self.members.get(keyword) == Some(&Value::Bool(true))
    }

    fn branches(&mut self, keyword: &str) -> Result<Option<Vec<Id>>, SchemaError> {
        let Some(schemas) = self.list(keyword)? else { return Ok(None) };
        let ids = schemas.iter().map(|schema| {
            let id = self.inside(schema);
            let mut hasher = DefaultHasher::new();
            schema.hash(&mut hasher);
            self.loader.rules[id].print = hasher.finish();
            id
        });
        Ok(Some(ids.collect()))
    }

    fn has_any(&self, keywords: &[&str]) -> bool {
        keywords.iter().any(|keyword| self.members.contains_key(*keyword))
    }

    fn read<T>(
        &self,
        keyword: &str,
        expected: &str,
        read: impl Fn(&'a Value) -> Option<T>,
    ) -> Result<Option<T>, SchemaError> {
        let read = |value| {
            read(value).ok_or_else(|| SchemaError::new(format!("\"{keyword}\" has to be {expected}")))
        };
        self.members.get(keyword).map(read).transpose()
    }

    fn string(&self, keyword: &str) -> Result<Option<&'a str>, SchemaError> {
        self.read(keyword, "a string", Value::as_str)
    }

    fn flag(&self, keyword: &str) -> Result<bool, SchemaError> {
        Ok(self.read(keyword, "true or false", Value::as_bool)?.unwrap_or_default())
    }

    fn list(&self, keyword: &str) -> Result<Option<&'a Vec<Value>>, SchemaError> {
        self.read(keyword, "a list", Value::as_array)
    }

    fn map(&self, keyword: &str) -> Result<Option<&'a Map<String, Value>>, SchemaError> {
        self.read(keyword, "an object", Value::as_object)
    }

    /// Negative limits are accepted, as by Confluent's registry, and mean 0.
    fn count(&self, keyword: &str) -> Result<Option<u64>, SchemaError> {
        self.read(keyword, "an integer", |value| {
            let float = value.as_f64().filter(|float| float.fract() == 0.0)?;
            value.as_u64().or_else(|| format!("{:.0}", float.max(0.0)).parse().ok())
        })
    }
}

fn pattern(source: &str) -> Result<Pattern, SchemaError> {
    Pattern::new(source)
        .map_err(|error| SchemaError::new(format!("the pattern \"{source}\" is not valid: {error}")))
}

/// The JSON pointer to a part of a document. The depth is that of the text, which is bounded.
fn path_to(document: &Value, part: &Value) -> Option<String> {
    if std::ptr::eq(document, part) {
        return Some(String::new());
    }
    match document {
        Value::Array(items) => items.iter().enumerate().find_map(|(index, item)| {
            let rest = path_to(item, part)?;
            Some(format!("/{index}{rest}"))
        }),
        Value::Object(members) => members.iter().find_map(|(name, value)| {
            let rest = path_to(value, part)?;
            Some(format!("/{name}{rest}"))
        }),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}

/// Refuses schemas that apply themselves to the same value without end, and those that do something close to it. This
/// bounds the recursion when records are checked.
fn check_nesting(rules: &[Rule]) -> Result<(), (Id, &'static str)> {
    // 0: not visited; `OPEN`: on the current path; otherwise the number of levels from here.
    const OPEN: usize = usize::MAX;
    let mut levels = vec![0; rules.len()];
    for start in 0..rules.len() {
        let mut path = vec![(start, rules[start].in_place())];
        while let Some((id, rest)) = path.last_mut() {
            let id = *id;
            match rest.pop() {
                Some(next) if levels[next] == OPEN => {
                    return Err((next, "the schema refers to itself without end"));
                }
                Some(next) if levels[next] == 0 => {
                    levels[id] = OPEN;
                    path.push((next, rules[next].in_place()));
                }
                Some(_) => {}
                None => {
                    let below = rules[id].in_place().into_iter().map(|next| levels[next]).max().unwrap_or(0);
                    levels[id] = below + 1;
                    if below >= DEPTH_MAX {
                        return Err((id, "too many schemas apply to the same value"));
                    }
                    path.pop();
                }
            }
        }
    }
    Ok(())
}

/// Lets references lead directly to the schema at the end of a chain.
fn shorten_references(rules: &mut [Rule]) {
    for rule in rules.iter_mut() {
        rule.is_reference = rule.reference.is_some() && !rule.has_keywords();
    }
    for id in 0..rules.len() {
        let end = |mut id: Id| {
            while let Some(next) = rules[id].reference.filter(|_| rules[id].is_reference) {
                id = next;
            }
            id
        };
        rules[id].reference = rules[id].reference.map(end);
    }
}
