//! Plans: what a change would do, as text that a page sends back to have exactly this done.
//!
//! Any broker can carry out a plan, because everything is in it. It gives no rights: the change is made by the user's own
//! requests.

use crate::problem::Problem;
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde_json::Value;

/// The plan for a change, with what it was based on.
pub(crate) fn write(change: &Value) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(change.to_string())
}

pub(crate) fn read(plan: &str) -> Result<Value, Problem> {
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
