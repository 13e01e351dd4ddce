//! What the schemas owner is asked for.

use crate::schema_check::DeadLetter;
use crate::schema_check::known_schemas::SchemaRef;
use schema_registry::api::{Request, Response};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// A request to the schema registry.
#[derive(Debug)]
pub struct SchemaCall {
    /// The request.
    pub request: Arc<Request>,
    /// Receives the response.
    pub callback: SchemaCallback,
}

/// Receives a response of the schema registry.
pub struct SchemaCallback(pub(crate) Box<dyn FnOnce(Response) + Send>);

impl SchemaCallback {
    /// `callback` runs on the thread of the schemas owner, and must not block it.
    pub fn new(callback: impl FnOnce(Response) + Send + 'static) -> Self {
        Self(Box::new(callback))
    }
}

impl fmt::Debug for SchemaCallback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SchemaCallback")
    }
}

/// Schemas that a reactor needs to check records.
#[derive(Clone, Debug)]
pub struct SchemaLookup {
    /// The reactor, which receives [`super::ReactorMail::SchemasFound`].
    pub(crate) from: u16,
    /// Its number for the request.
    pub(crate) ticket: u64,
    pub(crate) schemas: BTreeSet<SchemaRef>,
}

/// Records to keep before the rest of a request is handled.
#[derive(Clone, Debug)]
pub struct DeadLetters {
    /// The reactor, which receives [`super::ReactorMail::DeadLettersWritten`].
    pub(crate) from: u16,
    /// Its number for the request.
    pub(crate) ticket: u64,
    /// By the topic that they were sent to.
    pub(crate) topics: BTreeMap<String, Vec<DeadLetter>>,
}
