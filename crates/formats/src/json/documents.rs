//! The schema and the schemas that it refers to: finds what a `$ref` names. Nothing is ever fetched.

use std::collections::HashMap;
use std::sync::LazyLock;

use serde_json::Value;

use crate::schema::SchemaError;

/// Versions of JSON Schema, oldest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Draft {
    V4,
    V6,
    V7,
    V2019,
    V2020,
}

/// A schema inside one of the documents.
#[derive(Debug, Clone, Copy)]
pub(super) struct Subschema<'a> {
    pub(super) value: &'a Value,
    /// The index of the resource that contains it. Relative references start from that one's URI.
    resource: usize,
}

/// A schema with a URI: a document, or a part of one that has an `$id`.
struct Resource<'a> {
    uri: String,
    value: &'a Value,
    draft: Draft,
    /// The resource of the whole document.
    document: usize,
}

/// What the metaschemas accept, roughly: they are not kept here.
static METASCHEMA: LazyLock<Value> = LazyLock::new(|| serde_json::json!({"type": ["object", "boolean"]}));

pub(super) struct Documents<'a> {
    resources: Vec<Resource<'a>>,
    uris: HashMap<String, usize>,
    /// The places of `$anchor` and its like, by resource and name.
    anchors: HashMap<(usize, &'a str), Subschema<'a>>,
}

/// Keywords whose value is a schema, a list of schemas, or either.
const WITH_SCHEMAS: [&str; 17] = [
    "items",
    "additionalItems",
    "additionalProperties",
    "not",
    "if",
    "then",
    "else",
    "contains",
    "propertyNames",
    "unevaluatedItems",
    "unevaluatedProperties",
    "contentSchema",
    "allOf",
    "anyOf",
    "oneOf",
    "prefixItems",
    "extends",
];

/// Keywords whose value is an object of schemas.
const WITH_NAMED_SCHEMAS: [&str; 6] =
    ["properties", "patternProperties", "definitions", "$defs", "dependencies", "dependentSchemas"];

impl Draft {
    /// The draft that `$schema` names. Without a known one, Confluent's registry assumes draft 7.
    fn of(schema: &Value, otherwise: Self) -> Self {
        let url = schema.get("$schema").and_then(Value::as_str).unwrap_or_default();
        let url = url.trim_end_matches('#');
        match url.split_once("://json-schema.org/").map_or("", |(_, path)| path) {
            "draft-04/schema" | "schema" => Self::V4,
            "draft-06/schema" => Self::V6,
            "draft-07/schema" => Self::V7,
            "draft/2019-09/schema" => Self::V2019,
            "draft/2020-12/schema" => Self::V2020,
            _ => otherwise,
        }
    }

    /// The URI that a schema gives itself. Older drafts ignore everything next to `$ref`.
    fn id(self, schema: &Value) -> Option<&str> {
        if self <= Self::V7 && schema.get("$ref").is_some_and(Value::is_string) {
            return None;
        }
        schema.get(if self == Self::V4 { "id" } else { "$id" })?.as_str()
    }
}

impl<'a> Documents<'a> {
    /// `references` are the names and the parsed texts of the other documents.
    pub(super) fn new(schema: &'a Value, references: &'a [(String, Value)]) -> Self {
        let mut documents = Self { resources: Vec::new(), uris: HashMap::new(), anchors: HashMap::new() };
        let draft = Draft::of(schema, Draft::V7);
        documents.add("", schema, draft);
        let base = documents.resources[0].uri.clone();
        for (name, value) in references {
            let resource = documents.add(&join(&base, name), value, Draft::of(value, draft));
            documents.uris.insert(name.clone(), resource);
        }
        documents
    }

    pub(super) fn root(&self) -> Subschema<'a> {
        Subschema { value: self.resources[0].value, resource: 0 }
    }

    pub(super) fn draft(&self, place: Subschema<'_>) -> Draft {
        self.resources[place.resource].draft
    }

    /// A schema that is written inside another one.
    pub(super) fn inside(&self, parent: Subschema<'_>, value: &'a Value) -> Subschema<'a> {
        let resource = &self.resources[parent.resource];
        let named =
            resource.draft.id(value).and_then(|id| self.uris.get(without_fragment(&join(&resource.uri, id))));
        // The same URI elsewhere does not make this the other schema.
        let own = named.copied().filter(|&index| std::ptr::eq(self.resources[index].value, value));
        Subschema { value, resource: own.unwrap_or(parent.resource) }
    }

    /// The schema that `reference` names.
    pub(super) fn find(&self, from: Subschema<'a>, reference: &str) -> Result<Subschema<'a>, SchemaError> {
        let (name, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let resource = if name.is_empty() {
            from.resource
        } else {
            let uri = join(&self.resources[from.resource].uri, name);
            match self.uris.get(&uri).or_else(|| self.uris.get(name)) {
                Some(&resource) => resource,
                None if uri.contains("://json-schema.org/") => {
                    return Ok(Subschema { value: &METASCHEMA, resource: from.resource });
                }
                None => {
                    return Err(SchemaError::new(format!(
                        "\"$ref\": \"{reference}\" names a schema that is not among the references; it is not fetched"
                    )));
                }
            }
        };
        let fragment = percent_decoded(fragment);
        let document = self.resources[resource].document;
        let found = if fragment.is_empty() || fragment.starts_with('/') {
            // Many schemas give a part an `$id` and still count from the top of the document.
            self.point(resource, &fragment).or_else(|| self.point(document, &fragment))
        } else {
            let anchor = |resource| self.anchors.get(&(resource, fragment.as_str())).copied();
            anchor(resource).or_else(|| anchor(document))
        };
        found.ok_or_else(|| {
            SchemaError::new(format!("\"$ref\": \"{reference}\" leads to a place that does not exist"))
        })
    }

    /// For `$dynamicRef` and `$recursiveRef`: where the root schema has the same dynamic anchor, its definition counts.
    /// Resources between the root and the reference are not looked at.
    pub(super) fn find_dynamic(
        &self,
        from: Subschema<'a>,
        reference: &str,
    ) -> Result<Subschema<'a>, SchemaError> {
        let place = self.find(from, reference)?;
        if reference.contains("#/") {
            return Ok(place);
        }
        if place.value.get("$recursiveAnchor") == Some(&Value::Bool(true)) {
            let root = self.root();
            let recursive = root.value.get("$recursiveAnchor") == Some(&Value::Bool(true));
            return Ok(if recursive { root } else { place });
        }
        let anchor = place.value.get("$dynamicAnchor").and_then(Value::as_str);
        let outermost = anchor.and_then(|name| self.anchors.get(&(0, name)).copied());
        let dynamic = outermost.filter(|place| place.value.get("$dynamicAnchor").is_some());
        Ok(dynamic.unwrap_or(place))
    }

    fn point(&self, resource: usize, pointer: &str) -> Option<Subschema<'a>> {
        let mut place = Subschema { value: self.resources[resource].value, resource };
        for segment in pointer.split('/').skip(1) {
            let segment = segment.replace("~1", "/").replace("~0", "~");
            let value = match place.value {
                Value::Object(members) => members.get(&segment).or_else(|| {
                    // Confluent's registry finds definitions under both names.
                    (segment == "$defs").then(|| members.get("definitions")).flatten()
                }),
                Value::Array(items) => segment.parse::<usize>().ok().and_then(|index| items.get(index)),
                Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
            };
            place = self.inside(place, value?);
        }
        Some(place)
    }

    fn add(&mut self, uri: &str, value: &'a Value, draft: Draft) -> usize {
        let own = draft.id(value).map(|id| without_fragment(&join(uri, id)).to_owned());
        let index = self.push(own.unwrap_or_else(|| uri.to_owned()), value, draft, None);
        self.uris.entry(uri.to_owned()).or_insert(index);
        self.index(Subschema { value, resource: index });
        index
    }

    fn push(&mut self, uri: String, value: &'a Value, draft: Draft, document: Option<usize>) -> usize {
        let index = self.resources.len();
        self.uris.entry(uri.clone()).or_insert(index);
        self.resources.push(Resource { uri, value, draft, document: document.unwrap_or(index) });
        index
    }

    /// Notes the names of a schema and of those inside it. The depth is that of the text, which is bounded.
    fn index(&mut self, place: Subschema<'a>) {
        let Value::Object(members) = place.value else { return };
        for name in ["$anchor", "$dynamicAnchor"] {
            if let Some(anchor) = members.get(name).and_then(Value::as_str) {
                self.anchors.entry((place.resource, anchor)).or_insert(place);
            }
        }
        if let Some((_, anchor)) = self.draft(place).id(place.value).and_then(|id| id.split_once('#')) {
            self.anchors.entry((place.resource, anchor)).or_insert(place);
        }
        for (keyword, value) in members {
            if WITH_SCHEMAS.contains(&keyword.as_str()) {
                match value.as_array() {
                    Some(schemas) => schemas.iter().for_each(|schema| self.index_inside(place, schema)),
                    None => self.index_inside(place, value),
                }
            } else if WITH_NAMED_SCHEMAS.contains(&keyword.as_str())
                && let Value::Object(schemas) = value
            {
                schemas.values().for_each(|schema| self.index_inside(place, schema));
            }
        }
    }

    fn index_inside(&mut self, parent: Subschema<'a>, value: &'a Value) {
        let Resource { uri, draft, document, .. } = &self.resources[parent.resource];
        let own = draft.id(value).filter(|id| !id.starts_with('#'));
        let resource = match own.map(|id| without_fragment(&join(uri, id)).to_owned()) {
            Some(uri) => {
                let (draft, document) = (Draft::of(value, *draft), *document);
                self.push(uri, value, draft, Some(document))
            }
            None => parent.resource,
        };
        self.index(Subschema { value, resource });
    }
}

fn without_fragment(uri: &str) -> &str {
    uri.split_once('#').map_or(uri, |(uri, _)| uri)
}

/// Resolves a relative reference (RFC 3986, section 5.2).
fn join(base: &str, reference: &str) -> String {
    let scheme = |uri: &str| {
        let end = uri.find(|char: char| !(char.is_ascii_alphanumeric() || matches!(char, '+' | '-' | '.')));
        end.filter(|&end| end > 0 && uri[end..].starts_with(':'))
    };
    let base = without_fragment(base);
    if reference.is_empty() || reference.starts_with('#') {
        return format!("{base}{reference}");
    }
    if scheme(reference).is_some() {
        return reference.to_owned();
    }
    let authority = scheme(base).map_or(0, |end| end + 1);
    if reference.starts_with("//") {
        return format!("{}{reference}", &base[..authority]);
    }
    let path = match base[authority..].strip_prefix("//") {
        Some(rest) => authority + 2 + rest.find('/').unwrap_or(rest.len()),
        None => authority,
    };
    let folder = match base[path..].rfind('/') {
        Some(end) if !reference.starts_with('/') => &base[path..path + end],
        _ => "",
    };
    let mut segments: Vec<&str> = folder.split('/').filter(|segment| !segment.is_empty()).collect();
    for segment in reference.trim_start_matches('/').split('/') {
        match segment {
            "." => {}
            ".." => {
                segments.pop();
            }
            _ => segments.push(segment),
        }
    }
    let slash = if path > authority || base[path..].starts_with('/') || reference.starts_with('/') {
        "/"
    } else {
        ""
    };
    format!("{}{slash}{}", &base[..path], segments.join("/"))
}

fn percent_decoded(text: &str) -> String {
    percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_references_are_resolved() {
        let cases = [
            ("", "a.json", "a.json"),
            ("", "./a.json", "a.json"),
            ("a/b.json", "c.json", "a/c.json"),
            ("http://x.org/a/b.json", "c.json", "http://x.org/a/c.json"),
            ("http://x.org/a/b.json", "../c.json#/d", "http://x.org/c.json#/d"),
            ("http://x.org/a/b.json", "/c.json", "http://x.org/c.json"),
            ("http://x.org", "c.json", "http://x.org/c.json"),
            ("http://x.org/a", "//y.org/b", "http://y.org/b"),
            ("http://x.org/a#b", "#c", "http://x.org/a#c"),
            ("http://x.org/a", "urn:b", "urn:b"),
            ("urn:a", "#b", "urn:a#b"),
        ];
        for (base, reference, joined) in cases {
            assert_eq!(join(base, reference), joined, "{base} {reference}");
        }
        assert_eq!(percent_decoded("/a%20b%/%25"), "/a b%/%");
    }
}
