//! Which resource a path names.

use super::failure::Failure;
use crate::registry::names;

/// A resource of the API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Route {
    Root,
    Types,
    Schemas,
    SchemaById(i32),
    TextById(i32),
    SubjectsOfId(i32),
    VersionsOfId(i32),
    /// Ottla's own: a schema with the texts of those that it refers to, and the subjects that have it.
    ResolvedId(i32),
    ResolvedGuid(String),
    SchemaByGuid(String),
    IdsOfGuid(String),
    Subjects,
    Subject(String),
    SubjectMetadata(String),
    Versions(String),
    Version(String, String),
    VersionText(String, String),
    ReferencedBy(String, String),
    Tags(String, String),
    CompatibleWithAll(String),
    CompatibleWith(String, String),
    Config(String),
    Mode(String),
    Contexts,
    Context(String),
    ServerId,
    ServerVersion,
    Deployment,
    /// A part of Confluent's API that this registry does not have.
    Unsupported(&'static str),
}

impl Route {
    /// The resource of a path, and the context that the path was under.
    pub(super) fn parse(path: &str) -> Result<(Self, Option<String>), Failure> {
        let segments: Vec<String> = path.split('/').filter(|part| !part.is_empty()).map(decode).collect();
        let parts: Vec<&str> = segments.iter().map(String::as_str).collect();
        let not_found = || Failure::http(404, format!("HTTP 404 Not Found: there is no resource {path}"));
        match parts.as_slice() {
            ["contexts", context, rest @ ..] if !rest.is_empty() => {
                let context = context_name(context);
                let route = Self::of(rest, &context).ok_or_else(not_found)??;
                Ok((route, Some(context)))
            }
            parts => Ok((Self::of(parts, names::DEFAULT_CONTEXT).ok_or_else(not_found)??, None)),
        }
    }

    fn of(parts: &[&str], context: &str) -> Option<Result<Self, Failure>> {
        let subject = |name: &str| names::relative(&names::join(context, ""), name);
        let scope =
            |name: &str| if matches!(name, ":.:" | "") { names::join(context, "") } else { subject(name) };
        Some(Ok(match parts {
            [] => Self::Root,
            ["schemas"] => Self::Schemas,
            ["schemas", "types"] => Self::Types,
            ["schemas", "ids", id, rest @ ..] => {
                let Ok(id) = id.parse() else {
                    return Some(Err(Failure::http(404, format!("HTTP 404 Not Found: {id} is no id"))));
                };
                match rest {
                    [] => Self::SchemaById(id),
                    ["schema"] => Self::TextById(id),
                    ["subjects"] => Self::SubjectsOfId(id),
                    ["versions"] => Self::VersionsOfId(id),
                    ["resolved"] => Self::ResolvedId(id),
                    _ => return None,
                }
            }
            ["schemas", "guids", guid] => Self::SchemaByGuid((*guid).to_owned()),
            ["schemas", "guids", guid, "resolved"] => Self::ResolvedGuid((*guid).to_owned()),
            ["schemas", "guids", guid, "ids"] => Self::IdsOfGuid((*guid).to_owned()),
            ["subjects"] => Self::Subjects,
            ["subjects", name] => Self::Subject(subject(name)),
            ["subjects", name, "metadata"] => Self::SubjectMetadata(subject(name)),
            ["subjects", name, "versions"] => Self::Versions(subject(name)),
            ["subjects", name, "versions", version] => Self::Version(subject(name), (*version).to_owned()),
            ["subjects", name, "versions", version, "schema"] => {
                Self::VersionText(subject(name), (*version).to_owned())
            }
            ["subjects", name, "versions", version, "referencedby"] => {
                Self::ReferencedBy(subject(name), (*version).to_owned())
            }
            ["subjects", name, "versions", version, "tags"] => {
                Self::Tags(subject(name), (*version).to_owned())
            }
            ["compatibility", "subjects", name, "versions"] => Self::CompatibleWithAll(subject(name)),
            ["compatibility", "subjects", name, "versions", version] => {
                Self::CompatibleWith(subject(name), (*version).to_owned())
            }
            ["config"] => Self::Config(names::join(context, "")),
            ["config", name] => Self::Config(scope(name)),
            ["mode"] => Self::Mode(names::join(context, "")),
            ["mode", name] => Self::Mode(scope(name)),
            ["contexts"] => Self::Contexts,
            ["contexts", name] => Self::Context(context_name(name)),
            ["v1", "metadata", "id"] => Self::ServerId,
            ["v1", "metadata", "version"] => Self::ServerVersion,
            ["v1", "metadata", "deployment"] => Self::Deployment,
            ["dek-registry", ..] => Self::Unsupported("The DEK registry"),
            ["exporters", ..] => Self::Unsupported("Exporters"),
            ["associations", ..] => Self::Unsupported("Associations"),
            _ => return None,
        }))
    }
}

/// Contexts are named with and without colons, and with and without the dot.
fn context_name(text: &str) -> String {
    let name = text.trim_matches(':');
    if name.starts_with('.') { name.to_owned() } else { format!(".{name}") }
}

/// Decodes `%XX`. What is no such sequence stays as it is.
pub(super) fn decode(text: &str) -> String {
    percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route(path: &str) -> Route {
        Route::parse(path).unwrap().0
    }

    #[test]
    fn names_are_decoded_and_qualified() {
        assert_eq!(route("/subjects/a%2Fb%20%C3%BC%25"), Route::Subject("a/b ü%".into()));
        assert_eq!(route("/subjects/%3A.c%3Aa/versions"), Route::Versions(":.c:a".into()));
        assert_eq!(route("/contexts/.c/subjects/a/versions"), Route::Versions(":.c:a".into()));
        assert_eq!(route("/contexts/:.c:/config"), Route::Config(":.c:".into()));
        assert_eq!(route("/config/:.:"), Route::Config(String::new()));
        assert_eq!(route("/config/"), Route::Config(String::new()));
        assert_eq!(route("/contexts/c"), Route::Context(".c".into()));
    }

    #[test]
    fn unknown_paths_and_ids_are_not_found() {
        for path in ["/nonsense", "/schemas/ids/x", "/subjects/a/versions/1/nonsense"] {
            assert_eq!(Route::parse(path).unwrap_err().code, 404, "{path}");
        }
        assert!(matches!(route("/dek-registry/v1/keks"), Route::Unsupported(_)));
    }
}
