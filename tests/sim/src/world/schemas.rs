//! Clients that register schemas with any node. Each schema has one id for ever, and no two schemas have the same.

use super::queue::Event;
use super::{Span, World};
use base::Rng;
use broker::{Input, Mail, Owner, SchemaCall, SchemaCallback, SchemasMail};
use schema_registry::api::{Method, Request, Response};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// How many different schemas there are.
const SCHEMAS: u64 = 40;
/// How long the registry may take to return all schemas in the end.
const FINAL_TIMEOUT: Span = Span::from_secs(20);

/// The responses of the registry to schemas, by their numbers.
type Responses = Arc<Mutex<Vec<(u64, Response)>>>;

/// What clients know of the registry.
#[derive(Debug)]
pub(super) struct Schemas {
    rng: Rng,
    responses: Responses,
    /// The id of each schema that was registered.
    ids: BTreeMap<u64, u64>,
}

impl Schemas {
    pub(super) fn new(rng: Rng) -> Self {
        Self { rng, responses: Responses::default(), ids: BTreeMap::new() }
    }

    /// Checks the responses that have come.
    fn check(&mut self) -> Result<(), String> {
        let responses = core::mem::take(&mut *self.responses.lock().unwrap_or_else(PoisonError::into_inner));
        for (schema, Response { status, body, .. }) in responses {
            // No leader, or one that failed before it could say whether the schema was registered.
            if status == 500 {
                continue;
            }
            let id = id_of(&body).filter(|_| status == 200);
            let id = id.ok_or_else(|| format!("schema {schema} was refused: {body}"))?;
            let known = *self.ids.entry(schema).or_insert(id);
            let other = self.ids.iter().find(|(other, own)| **own == id && **other != schema);
            if known != id || other.is_some() {
                return Err(format!(
                    "schema {schema} has id {id}, earlier {known}; the same id has {other:?}"
                ));
            }
        }
        Ok(())
    }
}

fn id_of(body: &str) -> Option<u64> {
    let rest = body.split("\"id\":").nth(1)?;
    rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

impl World {
    /// A client registers a schema with some node.
    pub(super) fn register_schema(&mut self) -> Result<(), String> {
        let (schema, node) =
            (self.schemas.rng.below(SCHEMAS), self.schemas.rng.below(self.nodes.len() as u64));
        self.send_schema(usize::try_from(node).unwrap_or(0), schema)?;
        let pause = self.schemas.rng.between(50, 1_000);
        self.at(Span::from_millis(pause * u64::from(self.slowness.min(5))), Event::RegisterSchema);
        self.schemas.check()
    }

    fn send_schema(&mut self, node: usize, schema: u64) -> Result<(), String> {
        if !self.nodes[node].is_serving() {
            return Ok(());
        }
        let size = schema + 1;
        let body = format!(r#"{{"schema": "{{\"type\":\"fixed\",\"name\":\"F\",\"size\":{size}}}"}}"#);
        let path = format!("/subjects/s{schema}/versions");
        let request = Request { method: Method::Post, path, query: String::new(), body: body.into_bytes() };
        let responses = self.schemas.responses.clone();
        let callback = SchemaCallback::new(move |response| {
            responses.lock().unwrap_or_else(PoisonError::into_inner).push((schema, response));
        });
        let call = SchemaCall { request: Arc::new(request), callback };
        self.give(self.owner_id(node, Owner::Schemas), Input::Mail(Mail::Schemas(SchemasMail::Call(call))))
    }

    /// Registers all known schemas again: each must have the id that it had.
    pub(super) fn check_schemas(&mut self) -> Result<(), String> {
        self.schemas.check()?;
        let known: Vec<u64> = self.schemas.ids.keys().copied().collect();
        let until = self.now + FINAL_TIMEOUT;
        for schema in known {
            let before = self.schemas.ids.remove(&schema);
            while !self.schemas.ids.contains_key(&schema) {
                if self.now > until {
                    return Err(format!("schema {schema} is not registered again after the last fault"));
                }
                self.send_schema(0, schema)?;
                let next = self.now + Span::from_millis(50);
                while self.now < next && !self.schemas.ids.contains_key(&schema) {
                    self.step()?;
                    self.schemas.check()?;
                }
            }
            if self.schemas.ids.get(&schema).copied() != before {
                return Err(format!("schema {schema} had id {before:?} and has another one now"));
            }
        }
        Ok(())
    }
}
