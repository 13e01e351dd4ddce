//! The parts of a job's definition that the cluster stores.

use crate::connector;
use sql::{Definition, Error, Result};

pub(crate) fn definition(json: &str) -> Result<Definition> {
    serde_json::from_str(json).map_err(|error| {
        Error::new(format!("the definition of the job is invalid, or of a later release: {error}"))
    })
}

/// What the cluster stores as the output of a job with this target.
pub(crate) fn output(target: &sql::Table) -> Result<String> {
    connector::of(target).map_or_else(|| Ok(target.topic.clone()), |own| own.describe(target))
}
