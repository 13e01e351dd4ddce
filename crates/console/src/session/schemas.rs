//! Looks up schemas in the schema registry, with the permissions of the user.

use super::Session;
use crate::http::query::encode;
use crate::node::Cluster;
use crate::state::schemas::{Found, Schema, Schemas};
use crate::tasks;
use formats::schema_id::SchemaRef;
use serde_json::Value;

/// How many are looked up at a time.
const AT_ONCE: usize = 16;

impl<C: Cluster> Session<C> {
    /// Looks up the schemas that records have named.
    pub(crate) async fn find_schemas(&self, schemas: &mut Schemas) {
        let wanted = schemas.take_missing();
        for some in wanted.chunks(AT_ONCE) {
            let look_up = |schema: &SchemaRef| {
                let schema = *schema;
                Box::pin(async move { (schema, self.schema(schema).await) }) as tasks::Boxed<'_, _>
            };
            for (schema, found) in tasks::all(some.iter().map(look_up).collect()).await {
                schemas.add(schema, found);
            }
        }
    }

    async fn schema(&self, schema: SchemaRef) -> Found {
        let key = (self.user(), schema);
        if let Some(found) = self.shared.schemas.get(&key, self.cluster.now().mono) {
            return found;
        }
        let found = self.ask_for_schema(schema).await;
        let found = found.map_err(|why| format!("It has the schema {schema}, which cannot be used: {why}"));
        self.shared.schemas.add(key, found.clone(), self.cluster.now().mono);
        found
    }

    async fn ask_for_schema(&self, schema: SchemaRef) -> Found {
        let (context, id) = match schema {
            SchemaRef::Id(id) => (String::new(), id),
            SchemaRef::Guid(guid) => {
                let ids = self.registry(format!("/schemas/guids/{guid}/ids")).await?;
                let id = ids[0]["id"].as_i64().and_then(|id| i32::try_from(id).ok());
                let context = encode(ids[0]["context"].as_str().unwrap_or_default());
                (format!("/contexts/{context}"), id.ok_or("it is not registered")?)
            }
        };
        let resolved = self.registry(format!("{context}/schemas/ids/{id}/resolved")).await?;
        let places = self.registry(format!("{context}/schemas/ids/{id}/versions")).await?;
        Schema::new(id, &resolved, &places)
    }

    async fn registry(&self, path: String) -> Result<Value, String> {
        let body = self.cluster.registry(&self.caller, path).await?;
        serde_json::from_str(&body).map_err(|error| error.to_string())
    }

    /// Encodes a value with a schema: that of an id, or the latest of a subject.
    pub(crate) async fn encode(&self, wanted: &Value, json: &[u8]) -> Result<Vec<u8>, String> {
        self.find_schema(wanted).await?.encode(json)
    }

    /// The schema of an id, or the latest of a subject.
    pub(crate) async fn find_schema(&self, wanted: &Value) -> Found {
        let id = match wanted.as_str() {
            Some(subject) => {
                let subject = encode(subject);
                self.registry(format!("/subjects/{subject}/versions/latest")).await?["id"].as_i64()
            }
            None => wanted.as_i64(),
        };
        let id = id.and_then(|id| i32::try_from(id).ok()).ok_or("expected a subject or an id")?;
        self.schema(SchemaRef::Id(id)).await
    }
}
