//! Ottla's console: the pages, and the JSON that they are made of.
//!
//! It does no input and output of its own. Records and changes go through Kafka requests of the user, by the trait [`Cluster`], so
//! that rights, quotas and the audit log are those of all other clients. One node answers for the whole cluster: it requests offsets
//! and sizes from the others, gives each user the part that the ACLs allow, and names the brokers that are silent. While
//! no page is open, only the figures of the last hour are sampled ([`Console::watch`]), in large clusters by a few nodes.
//!
//! The handlers in `api` use a `session`, which sends the requests and fills the `state`. `state` and `http` import
//! neither of them.
#![forbid(unsafe_code)]

mod api;
mod erased;
mod http;
mod node;
mod session;
mod state;
mod tasks;
#[cfg(test)]
mod tests;

pub use erased::NodeConsole;
pub use formats::files::{FileFormat, FileHeader, FileRecord, RecordFile, Remarks};
pub use http::assets::{CONTENT_SECURITY_POLICY, File, file};
pub use http::events::Events;
pub use http::message::{IngestRequest, Method, Request, Response};
pub use http::trust::{MARKER, Origin};
pub use node::Cluster;

use api::{
    brokers, drain, groups, logs, mirrors, moves, overview, records, rules, series, sql_jobs, topics, who_can,
};
use base::{Instant, Span};
use broker::{Caller, Principal};
use cluster::acl::{CLUSTER_NAME, Operation, ResourceType};
use http::addresses::Route;
use http::problem::Problem;
use http::query::Query;
use http::{addresses, assets, trust};
use serde_json::{Value, json};
use session::{Session, Shared};
use state::responses;
use std::sync::Arc;

/// Where the data is.
pub const API: &str = "/ui/api/";

/// Identifies the pages and the data of this program, so that an open page notices another version.
pub const VERSION: &str = assets::VERSION;

/// The description of the interface.
const OPENAPI: &str = include_str!("openapi.json");

/// The pages and parts of pages that have data. A page without is not in the list of places.
const PAGES: &[&str] = &[
    "overview",
    "topics",
    "topics/messages",
    "topics/partitions",
    "topics/groups",
    "topics/configs",
    "topics/producers",
    "topics/access",
    "topics/readers",
    "topics/timeline",
    "groups",
    "brokers",
    "mirrors",
    "sql",
    "jobs",
    "transactions",
    "access",
    "quotas",
    "logs",
    "series",
    "changes",
];

/// The same if there is a schema registry.
const SCHEMA_PAGES: &[&str] = &["schemas", "topics/schemas"];

/// The responses that are kept until the figures or the metadata change.
const REPEATED: &[Route] =
    &[Route::Health, Route::Cluster, Route::Series, Route::Topics, Route::Topic, Route::Groups];

/// How often it is noted whether brokers have gone or partitions have other leaders.
const LOOK_EVERY: Span = Span::from_secs(1);

/// Who may use the console.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Access {
    /// Whether changes are refused.
    pub is_read_only: bool,
    /// Whether users have to log in.
    pub needs_login: bool,
    /// Whether the node serves the schema registry below `registry/`.
    pub has_schemas: bool,
}

/// The console of a node.
#[derive(Clone, Debug)]
pub struct Console<C> {
    cluster: C,
    access: Access,
    shared: Arc<Shared>,
    idempotency_keys: Arc<records::IdempotencyKeys>,
}

impl<C: Cluster> Console<C> {
    /// A console for a cluster.
    #[must_use]
    pub fn new(cluster: C, access: Access) -> Self {
        Self { cluster, access, shared: Arc::default(), idempotency_keys: Arc::default() }
    }

    /// Checks where a request comes from, before anything else is done for it.
    ///
    /// # Errors
    /// The response, if a page of another site may have sent the request.
    pub fn admit(&self, from: Origin<'_>, method: Method) -> Result<(), Response> {
        let is_change = method != Method::Get;
        trust::check(from, is_change, !self.access.needs_login).map_err(|problem| refused(&problem))
    }

    /// Checks whether a user may send such a request at all.
    ///
    /// # Errors
    /// The response, if not.
    pub fn check_user(&self, caller: &Caller, method: Method) -> Result<(), Response> {
        if self.access.needs_login && caller.principal == Principal::ANONYMOUS {
            return Err(login_needed());
        }
        if self.access.is_read_only && method != Method::Get {
            return Err(refused(&read_only()));
        }
        Ok(())
    }

    /// Answers a request of a user.
    pub async fn answer(&self, caller: Arc<Caller>, request: Request<'_>) -> Response {
        self.shared.history.note_look(self.cluster.now().mono);
        // Plans change nothing and are allowed, which the session sees in the request.
        if let Err(refused) = self.check_user(&caller, Method::Get) {
            return refused;
        }
        let answered = self.session(caller).answer(&request, self.access).await;
        answered.unwrap_or_else(|problem| refused(&problem))
    }

    /// Writes the JSON values of a request to the topic in its path.
    pub async fn ingest(&self, caller: Arc<Caller>, request: IngestRequest<'_>) -> Response {
        records::ingest(self.session(caller), &self.idempotency_keys, &request)
            .await
            .unwrap_or_else(|problem| refused(&problem))
    }

    /// Notes what happens to the cluster for the pages that show the last hour, as long as the node runs.
    pub async fn watch(&self) {
        let session = self.session(Arc::new(Caller::of_node(self.cluster.node())));
        let mut next = self.cluster.now().mono;
        loop {
            let now = self.cluster.now();
            self.shared.changes.note(self.cluster.image(), now.wall.0);
            if !session.is_sampling() {
                self.shared.history.forget();
                self.shared.figures.forget();
            } else if now.mono >= next {
                next = now.mono + session.sample().await;
            }
            self.cluster.sleep(LOOK_EVERY).await;
        }
    }

    fn session(&self, caller: Arc<Caller>) -> Session<C> {
        let is_read_only = self.access.is_read_only;
        Session { cluster: self.cluster.clone(), caller, shared: self.shared.clone(), is_read_only }
    }
}

/// The user and the password of a login.
#[must_use]
pub fn login(body: &[u8]) -> Option<(String, String)> {
    let body: Value = serde_json::from_slice(body).ok()?;
    Some((body["user"].as_str()?.to_owned(), body["password"].as_str()?.to_owned()))
}

/// The message of an error response of the schema registry.
#[must_use]
pub fn registry_error(body: &str) -> String {
    let body: Value = serde_json::from_str(body).unwrap_or_default();
    body["message"].as_str().unwrap_or("the schema registry rejected the request").to_owned()
}

/// The response to a request without a login.
#[must_use]
pub fn login_needed() -> Response {
    let error = json!({ "name": "SASL_AUTHENTICATION_FAILED", "says": "A login is needed" });
    Response::Json(401, json!({ "error": error, "login": true }).to_string())
}

fn read_only() -> Problem {
    Problem::refused("READ_ONLY", "The console of this broker is read only")
}

/// The topic, the partition and the offset of an address.
fn record(names: &[String]) -> Result<(&str, i32, i64), Problem> {
    let name = |at: usize| names.get(at).map(String::as_str).unwrap_or_default();
    let number = |at| {
        let text = name(at);
        text.parse::<i64>().map_err(|_| Problem::invalid(format!("{text}: expected a number")))
    };
    Ok((name(0), i32::try_from(number(1)?).unwrap_or(-1), number(2)?))
}

fn refused(problem: &Problem) -> Response {
    Response::Json(problem.status, problem.json().to_string())
}

impl<C: Cluster> Session<C> {
    async fn answer(&self, request: &Request<'_>, access: Access) -> Result<Response, Problem> {
        let query = Query::parse(request.query);
        let found = addresses::find(request.method, request.path);
        let (route, names) = found.ok_or_else(|| Problem::not_found(request.path))?;
        let body = match request.body {
            [] => Value::Null,
            body => serde_json::from_slice(body)
                .map_err(|error| Problem::invalid(format!("The body is no JSON: {error}")))?,
        };
        self.check_change(route, (request.method, &query, &body))?;
        let response = self.respond(route, (&names, &query, &body), access);
        match self.fresh_since().filter(|_| REPEATED.contains(&route)) {
            Some(since) => self.kept_or((request, since), response).await,
            None => response.await,
        }
    }

    /// The response that the same request has got with the figures of this time, or else a new one.
    async fn kept_or(
        &self,
        (request, since): (&Request<'_>, Instant),
        new: impl Future<Output = Result<Response, Problem>> + Send,
    ) -> Result<Response, Problem> {
        let address = format!("{}?{}", request.path, request.query);
        let key = responses::Key::new((since, self.cluster.image().index), address, &self.caller);
        if let Some(body) = self.shared.responses.get(&key) {
            return Ok(Response::Json(200, body));
        }
        let times = self.shared.written.count();
        let response = new.await?;
        // While times of records are still being looked up, the next response is more complete.
        if let Response::Json(200, body) = &response
            && times == self.shared.written.count()
        {
            self.shared.responses.add(key, body);
        }
        Ok(response)
    }

    /// Changes are made or planned, but not both. Plans change nothing, so that they are allowed for all.
    fn check_change(
        &self,
        route: Route,
        (method, query, body): (Method, &Query, &Value),
    ) -> Result<(), Problem> {
        let (is_plan, has_plan) = match method {
            Method::Get => return Ok(()),
            Method::Post => (body["dry_run"] == true, !body["plan"].is_null()),
            Method::Delete => (query.has("dry_run"), query.has("plan")),
        };
        if is_plan && (has_plan || route == Route::RecordsProduce) {
            return Err(Problem::invalid(
                "dry_run: it is for changes that have a plan, and not for carrying it out",
            ));
        }
        if self.is_read_only && !is_plan {
            return Err(read_only());
        }
        Ok(())
    }

    async fn respond(
        &self,
        route: Route,
        (names, query, body): (&[String], &Query, &Value),
        access: Access,
    ) -> Result<Response, Problem> {
        let name = names.first().map(String::as_str).unwrap_or_default();
        let value = match route {
            Route::OpenApi => return Ok(Response::Json(200, OPENAPI.to_owned())),
            Route::Record => return Ok(Response::Json(200, records::one(self, record(names)?).await?)),
            Route::Records => return records::search(self, (name, query)).await.map(Response::Events),
            Route::Export => return records::export(self, (name, query)).await.map(Response::Events),
            Route::Tail => return records::tail(self, (name, query)).await.map(Response::Events),
            Route::Access => rules::access(self).await,
            Route::Brokers => brokers::list(self).await,
            Route::BrokerDrain => drain::begin(self, (name, body)).await,
            Route::BrokerDrainCancel => drain::cancel(self, name).await,
            Route::Changes => return Ok(Response::Json(200, overview::changes(self))),
            Route::Cluster => overview::picture(self, query).await,
            Route::Group => groups::one(self, name).await,
            Route::GroupDelete => groups::delete(self, (name, query)).await,
            Route::GroupReset => groups::reset(self, (name, body)).await,
            Route::Groups => groups::list(self, query).await,
            Route::Health => overview::health(self).await,
            Route::Import => records::import(self, (name, body)).await,
            Route::JobDelete => sql_jobs::delete(self, (name, query)).await,
            Route::JobPause => sql_jobs::pause(self, (name, body)).await,
            Route::Jobs => sql_jobs::list(self).await,
            Route::Links => mirrors::links(self).await,
            Route::LinkCreate => mirrors::create(self, body).await,
            Route::LinkDelete => mirrors::delete(self, (name, query)).await,
            Route::LinkPause => mirrors::pause(self, (name, body)).await,
            Route::Logs => logs::list(self, query).await,
            Route::Me => Ok(self.me(access)),
            Route::Mirrors => mirrors::topics(self, query).await,
            Route::MirrorsPromote => mirrors::promote(self, body).await,
            Route::Quotas => rules::quotas(self).await,
            Route::Readers => groups::readers(self, record(names)?).await,
            Route::RecordsProduce => records::produce(self, (name, body)).await,
            Route::Series => series::list(self, query),
            Route::Timeline => records::timeline(self, (name, query)).await,
            Route::Topic => topics::one(self, name).await,
            Route::TopicConfigs => topics::configs(self, name).await,
            Route::TopicConfigsAlter => topics::alter(self, (name, body)).await,
            Route::TopicDelete => topics::delete(self, (name, query)).await,
            Route::TopicGroups => groups::of_topic(self, name).await,
            Route::TopicMove => moves::begin(self, (name, body)).await,
            Route::TopicMoves => moves::list(self, name).await,
            Route::TopicMovesCancel => moves::cancel(self, name).await,
            Route::TopicPartitions => topics::partitions(self, name).await,
            Route::TopicProducers => topics::producers(self, name).await,
            Route::TopicProducersAbort => topics::abort(self, (name, body)).await,
            Route::Topics => topics::list(self, query).await,
            Route::TopicsCreate => topics::create(self, body).await,
            Route::Transactions => rules::transactions(self).await,
            Route::Users => rules::users(self).await,
            Route::WhoCan => who_can::answer(self, query).await,
        };
        Ok(Response::Json(200, value?.to_string()))
    }

    fn me(&self, access: Access) -> Value {
        let may = |operation| !self.is_read_only && self.may(operation, ResourceType::Cluster, CLUSTER_NAME);
        let schemas = if access.has_schemas { SCHEMA_PAGES } else { &[] };
        json!({
            "cluster": self.cluster.cluster_id(),
            "version": env!("CARGO_PKG_VERSION"),
            "broker": self.cluster.node().0,
            "user": self.caller.principal.to_string(),
            "login": access.needs_login,
            "may": { "alter_cluster": may(Operation::Alter), "create_topics": may(Operation::Create) },
            "read_only": self.is_read_only,
            "pages": PAGES.iter().chain(schemas).collect::<Vec<_>>(),
        })
    }
}
