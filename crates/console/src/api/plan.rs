//! Plans: what a change would do, as text that a page sends back to have exactly this done.
//!
//! Any broker can carry out a plan, because everything is in it. It gives no rights: the change is made by the user's own
//! requests.

use crate::http::problem::Problem;
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The body of a change that has a plan.
#[derive(Debug, Deserialize)]
pub(crate) struct Body<R> {
    dry_run: Option<bool>,
    plan: Option<String>,
    /// What to plan.
    #[serde(flatten)]
    pub(crate) request: R,
}

/// The request of a change that has no parameters, or the response of one that has no result.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Empty {}

impl<R: DeserializeOwned> Body<R> {
    pub(crate) fn parse(body: &Value) -> Result<Self, Problem> {
        let empty = Value::Object(Map::new());
        let parsed = Self::deserialize(if body.is_null() { &empty } else { body });
        parsed.map_err(|error| Problem::invalid(format!("Invalid request body: {error}")))
    }

    pub(crate) fn is_dry_run(&self) -> bool {
        self.dry_run == Some(true)
    }

    /// The plan to apply, if the body has one.
    pub(crate) fn planned<P: DeserializeOwned>(&self) -> Result<Option<P>, Problem> {
        self.plan.as_deref().map(decode).transpose()
    }

    /// The response with a new plan: a conflict, unless the request is a dry run.
    pub(crate) fn show(&self, plan: &impl Serialize) -> Result<Value, Problem> {
        if self.is_dry_run() { Ok(json(plan)) } else { Err(Problem::plan_changed(json(plan))) }
    }
}

/// A typed body as JSON.
pub(crate) fn json(body: &impl Serialize) -> Value {
    serde_json::to_value(body).expect("bodies have only strings as keys")
}

/// The plan for a change, with what it was based on.
pub(crate) fn write(change: &impl Serialize) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(json(change).to_string())
}

pub(crate) fn read(plan: &str) -> Result<Value, Problem> {
    decode(plan)
}

fn decode<P: DeserializeOwned>(plan: &str) -> Result<P, Problem> {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(plan).ok();
    let change = bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    change.ok_or_else(|| Problem::invalid("The plan cannot be read"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_plan_is_read_as_it_was_written() {
        let change = json!({ "set": { "retention.ms": "1" }, "now": [1, null] });
        assert_eq!(read(&write(&change)), Ok(change));
        assert!(read("k3x9").is_err() && read("…").is_err());
    }
}
