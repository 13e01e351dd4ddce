//! Confluent's HTTP API without HTTP: a request becomes a response and the records that it writes.

mod checking;
mod deleting;
mod failure;
mod query;
mod reading;
mod registering;
mod route;
mod settings;
mod shown;
mod tagging;
#[cfg(test)]
mod tests;

pub use failure::Failure;

use crate::parsed::Cache;
use crate::registry::{Record, State, Version, names};
use query::Query;
use route::Route;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// The methods of the API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the methods of HTTP")]
pub enum Method {
    Get,
    Post,
    Put,
    Delete,
}

/// A request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// The method.
    pub method: Method,
    /// The path, as it was sent.
    pub path: String,
    /// What follows the question mark.
    pub query: String,
    /// The body.
    pub body: Vec<u8>,
}

/// The registry to which a request is sent.
#[derive(Debug, Clone, Default)]
pub struct Instance {
    /// The id of the cluster.
    pub cluster_id: String,
    /// The version of this program.
    pub version: String,
}

/// A response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Response {
    /// The HTTP status.
    pub status: u16,
    /// The body: JSON, or the text of a schema.
    pub body: String,
    /// For a schema that was requested by its id: the subjects that have it. The client must have the right to read one.
    pub subjects: Vec<String>,
}

/// The outcome of a request. The response may be sent once the records are stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// To be stored as one unit.
    pub records: Vec<Record>,
    /// The response.
    pub response: Response,
}

/// The rights that a request needs, besides those on the subjects of [`Response::subjects`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Need {
    /// None: the request concerns ids, or nothing that is stored.
    Nothing,
    /// To read a subject.
    Read(String),
    /// To change a subject or its settings.
    Write(String),
    /// To list subjects or schemas.
    List,
    /// To change settings of a context or of the whole registry.
    Administer,
}

/// The rights that a request needs.
#[must_use]
pub fn needs(request: &Request) -> Need {
    let Ok((route, _)) = Route::parse(&request.path) else { return Need::Nothing };
    let is_read = request.method == Method::Get;
    match route {
        Route::Subject(subject) if request.method == Method::Delete => Need::Write(subject),
        Route::Tags(subject, _) => Need::Write(subject),
        Route::Version(subject, _) | Route::Versions(subject) if !is_read => Need::Write(subject),
        Route::Subject(subject)
        | Route::SubjectMetadata(subject)
        | Route::Versions(subject)
        | Route::Version(subject, _)
        | Route::VersionText(subject, _)
        | Route::ReferencedBy(subject, _)
        | Route::CompatibleWithAll(subject)
        | Route::CompatibleWith(subject, _) => Need::Read(subject),
        Route::Config(scope) | Route::Mode(scope) => match (names::split(&scope).1.is_empty(), is_read) {
            (true, true) => Need::Nothing,
            (true, false) => Need::Administer,
            (false, true) => Need::Read(scope),
            // An alias gives the users of one subject the same rights on another.
            (false, false) if sets_alias(request) => Need::Administer,
            (false, false) => Need::Write(scope),
        },
        Route::Schemas | Route::Subjects => Need::List,
        Route::Context(_) => Need::Administer,
        Route::Root
        | Route::Types
        | Route::SchemaById(_)
        | Route::TextById(_)
        | Route::SubjectsOfId(_)
        | Route::VersionsOfId(_)
        | Route::SchemaByGuid(_)
        | Route::IdsOfGuid(_)
        | Route::ResolvedId(_)
        | Route::ResolvedGuid(_)
        | Route::Contexts
        | Route::ServerId
        | Route::ServerVersion
        | Route::Deployment
        | Route::Unsupported(_) => Need::Nothing,
    }
}

fn sets_alias(request: &Request) -> bool {
    serde_json::from_slice::<serde_json::Value>(&request.body).is_ok_and(|body| !body["alias"].is_null())
}

/// The subjects that the schema in a request refers to. The client must have the right to read each, because it gets their text.
#[must_use]
pub fn referenced_subjects(request: &Request) -> Vec<String> {
    let given = serde_json::from_slice::<registering::Given>(&request.body).unwrap_or_default();
    given.references.into_iter().map(|reference| names::normalized(&reference.subject)).collect()
}

/// Handles a request. `now` is the time in milliseconds since 1970.
pub fn handle(state: &State, cache: &mut Cache, instance: &Instance, request: &Request, now: i64) -> Outcome {
    let mut call = Call {
        state,
        cache,
        query: Query::parse(&request.query),
        body: &request.body,
        now,
        records: Vec::new(),
        subjects: Vec::new(),
    };
    let answered = Route::parse(&request.path)
        .and_then(|(route, context)| call.answer(request.method, route, context.as_deref(), instance));
    let Call { records, subjects, .. } = call;
    match answered {
        Ok(body) => {
            let status = if body.is_empty() { 204 } else { 200 };
            Outcome { records, response: Response { status, body, subjects } }
        }
        Err(failure) => Outcome { records: Vec::new(), response: failure.into() },
    }
}

/// A request that is being handled.
struct Call<'a> {
    state: &'a State,
    cache: &'a mut Cache,
    query: Query,
    body: &'a [u8],
    now: i64,
    records: Vec<Record>,
    subjects: Vec<String>,
}

/// The body of a response.
type Answer = Result<String, Failure>;

impl Call<'_> {
    fn answer(&mut self, method: Method, route: Route, context: Option<&str>, instance: &Instance) -> Answer {
        use Method::{Delete, Get, Post, Put};
        match (method, route) {
            (Get, Route::Root) => text(&json!({})),
            (Get, Route::Types) => text(&json!(["JSON", "PROTOBUF", "AVRO"])),
            (Get, Route::Schemas) => self.schemas(context),
            (Get, Route::SchemaById(id)) => self.schema_by_id(context, id),
            (Get, Route::TextById(id)) => self.text_by_id(context, id),
            (Get, Route::SubjectsOfId(id)) => self.subjects_of_id(context, id),
            (Get, Route::VersionsOfId(id)) => self.versions_of_id(context, id),
            (Get, Route::SchemaByGuid(guid)) => self.schema_by_guid(&guid),
            (Get, Route::IdsOfGuid(guid)) => self.ids_of_guid(&guid),
            (Get, Route::ResolvedId(id)) => self.resolved_id(context, id),
            (Get, Route::ResolvedGuid(guid)) => self.resolved_guid(&guid),
            (Get, Route::Subjects) => self.list_subjects(context),
            (Post, Route::Subject(subject)) => self.look_up(&subject),
            (Delete, Route::Subject(subject)) => self.delete_subject(&subject),
            (Get, Route::SubjectMetadata(subject)) => self.version_with_metadata(&subject),
            (Get, Route::Versions(subject)) => self.list_versions(&subject),
            (Post, Route::Versions(subject)) => self.register(&subject),
            (Get, Route::Version(subject, version)) => self.one_version(&subject, &version),
            (Delete, Route::Version(subject, version)) => self.delete_version(&subject, &version),
            (Get, Route::VersionText(subject, version)) => self.text_of_version(&subject, &version),
            (Get, Route::ReferencedBy(subject, version)) => self.referenced_by(&subject, &version),
            (Post, Route::Tags(subject, version)) => self.change_tags(&subject, &version),
            (Post, Route::CompatibleWithAll(subject)) => self.check_all(&subject),
            (Post, Route::CompatibleWith(subject, version)) => self.check_one(&subject, &version),
            (Get, Route::Config(scope)) => self.config(&scope),
            (Put, Route::Config(scope)) => self.change_config(&scope),
            (Delete, Route::Config(scope)) => self.delete_config(&scope),
            (Get, Route::Mode(scope)) => self.mode(&scope),
            (Put, Route::Mode(scope)) => self.change_mode(&scope),
            (Delete, Route::Mode(scope)) => self.delete_mode(&scope),
            (Get, Route::Contexts) => self.contexts(),
            (Delete, Route::Context(context)) => self.delete_context(&context),
            (Get, Route::ServerId) => {
                let id = &instance.cluster_id;
                let clusters = json!({"kafka-cluster": id, "schema-registry-cluster": "schema-registry"});
                text(&json!({"scope": {"path": [], "clusters": clusters}}))
            }
            (Get, Route::ServerVersion) => text(&json!({"version": instance.version, "commitId": ""})),
            (Get, Route::Deployment) => text(&json!({"attributes": []})),
            (_, Route::Unsupported(part)) => {
                Err(Failure::http(404, format!("{part} are not supported by this registry")))
            }
            _ => Err(Failure::http(405, "HTTP 405 Method Not Allowed")),
        }
    }

    /// Reads the body of the request. Unknown fields are ignored, because newer clients send more.
    fn parse_body<T: for<'de> Deserialize<'de>>(&self) -> Result<T, Failure> {
        if self.body.iter().all(u8::is_ascii_whitespace) {
            return Err(Failure::http(422, "The request needs a body"));
        }
        serde_json::from_slice(self.body)
            .map_err(|error| Failure::http(400, format!("Invalid request body: {error}")))
    }

    /// The subject for which a name stands: that of its alias, if it has one.
    fn resolve_alias(&self, subject: &str) -> String {
        let alias = self.state.configs().get(subject).and_then(|config| config.alias.as_deref());
        alias.map_or_else(|| subject.to_owned(), |alias| names::relative(subject, alias))
    }

    /// The same for reading: a plain name that the default context does not have may be in another one.
    fn locate(&self, subject: &str) -> String {
        let subject = self.resolve_alias(subject);
        let exists = |name: &String| self.state.versions(name).next().is_some();
        if exists(&subject) || names::split(&subject).0 != names::DEFAULT_CONTEXT {
            return subject;
        }
        let elsewhere =
            self.state.contexts().skip(1).map(|context| names::join(context, &subject)).find(exists);
        elsewhere.unwrap_or(subject)
    }

    /// The version of a subject that a path names. Deleted ones count only if `deleted`.
    fn find_version(&self, subject: &str, text: &str, deleted: bool) -> Result<(i32, &Version), Failure> {
        let number = parse_version(text)?;
        let is_found = |version: &Version| deleted || !version.is_deleted;
        if !self.state.versions(subject).any(|(_, version)| is_found(version)) {
            return Err(Failure::subject_not_found(subject));
        }
        let found = match number {
            Some(number) => self.state.version(subject, number).map(|version| (number, version)),
            None => self.state.live_versions(subject).next_back(),
        };
        let found = found.filter(|(_, version)| is_found(version));
        found.ok_or_else(|| Failure::version_not_found(number.unwrap_or(-1)))
    }
}

/// A number, or `None` for the latest version.
fn parse_version(text: &str) -> Result<Option<i32>, Failure> {
    match text {
        "latest" | "-1" => Ok(None),
        _ => {
            let number = text.parse().ok().filter(|number: &i32| *number >= 1);
            number.map(Some).ok_or_else(|| Failure::invalid_version(text))
        }
    }
}

/// The body of a response with this value. It is written at once: a tree of all values would take most of the time.
fn text(value: &impl Serialize) -> Answer {
    serde_json::to_string(value).map_err(|error| Failure::http(500, error.to_string()))
}
