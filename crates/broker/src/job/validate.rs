//! Validates the batches of a Produce request that would keep a reactor from its other connections.

use crate::node::request::{Validation, Validations};
use crate::schema_check::SchemaChecker;
use crate::schema_check::known_schemas::{KnownSchemas, SchemaRef};
use base::Now;
use bytes::Bytes;
use replica::{Replica, Validator};
use std::collections::BTreeSet;
use std::sync::Arc;
use wire::record::Batch;

/// The batches of one request.
#[derive(Debug)]
pub struct Validate {
    pub(crate) ticket: u64,
    pub(crate) batches: Vec<Unvalidated>,
    /// The schemas that were looked up for the request.
    pub(crate) looked_up: BTreeSet<SchemaRef>,
    pub(crate) now: Now,
}

#[derive(Debug)]
pub(crate) struct Unvalidated {
    /// The places of its topic and its partition in the request.
    pub(crate) place: (usize, usize),
    pub(crate) records: Bytes,
    pub(crate) replica: Arc<Replica>,
}

impl Validate {
    pub(crate) fn run(&self, known: &KnownSchemas) -> Validations {
        let mut validator = Validator::default();
        let checker = SchemaChecker { known, looked_up: &self.looked_up, now: self.now.mono };
        let validate = |Unvalidated { place, records, replica }: &Unvalidated| {
            let config = replica.config();
            let batch = Batch::parse(records).map_err(Into::into);
            let result = batch.and_then(|batch| validator.validate(&batch, &config, self.now));
            let violations = (result.is_ok() && !config.schemas.is_empty())
                .then(|| checker.check(&replica.name, replica.index.0, records, &config));
            (*place, Validation { result, violations })
        };
        self.batches.iter().map(validate).collect()
    }
}
