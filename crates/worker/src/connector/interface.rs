//! What a job needs of a connector.

use crate::record::Record;
use crate::stop::Stop;
use crate::upsert::ByRecord;
use cdc::capture::Captured;
use dataflow::State;
use jobs::protocol::Task;
use jobs::{Slot, Warning};
use sql::{Result, Table};
use std::sync::Arc;
use tokio::sync::Notify;
use worker_base::finding::Finding;
use worker_base::sink::Sink;

/// A system outside the cluster. Each method gets a table that names the connector.
pub(crate) trait Connector {
    /// Checks the options, and says where the table is.
    fn describe(&self, table: &Table) -> Result<String>;

    fn open_sink(&self, table: &Table, task: &Task) -> Result<Box<dyn Sink>, Stop>;

    /// Continues at a place, or begins with the present rows. `wake` is notified when there are changes.
    fn open_source(
        &self,
        (table, _): (&Table, &Task),
        _: (&mut Option<Captured>, i64),
        _wake: Arc<Notify>,
    ) -> Result<Box<dyn Source>, Stop> {
        Err(Stop::fail(format!("the connector {} only writes", table.connector.name())))
    }

    /// Keeps what a stopped job has in the other system from doing harm there. Returns once that is no longer needed.
    fn stand_by(&self, _: &[&Table], _: &Task) -> Result<(), Stop> {
        Ok(())
    }

    /// Whether its messages have timestamps with a `T`.
    fn has_iso_times(&self) -> bool {
        true
    }

    /// Whether it gets each version of a row in order. Otherwise the messages of a call have different keys.
    fn needs_versions(&self) -> bool {
        false
    }

    /// What the ids of a job's messages begin with. By default, those of a rebuilt job replace their predecessors.
    fn id_prefix(&self, _: &Table, task: &Task) -> String {
        task.name.clone()
    }

    /// What the other system retains for a job that reads the table.
    fn slot(&self, _: &Table, _: &Task) -> Option<Slot> {
        None
    }

    /// Drops that, once the job no longer reads the table.
    fn release(&self, _: &Table, _: &Task) -> Result<(), Stop> {
        Ok(())
    }
}

/// The latest records of a table.
#[derive(Clone, Copy)]
pub(crate) struct Stored<'a>(pub(crate) &'a ByRecord, pub(crate) &'a State);

/// A table of another system, as the records of an upsert table with one partition.
pub(crate) trait Source {
    /// The next records, without waiting for any, and the place after them. `None` if nothing has arrived.
    fn poll(
        &mut self,
        place: (&mut Captured, &mut i64),
        stored: Stored<'_>,
    ) -> Result<Option<Vec<Record>>, Stop>;

    /// Lets the other system discard the changes before a committed place.
    fn confirm(&self, committed: &Captured);

    /// Whether all but the latest changes are read at a place.
    fn is_current(&self, captured: &Captured) -> bool;

    /// What comes before its changes, and whether it has rows already.
    fn activity(&self) -> Option<(&'static str, bool)>;

    /// Why it cannot be read at the moment.
    fn outage(&self) -> Option<String>;

    /// What the other system retains for it.
    fn slot(&self) -> Slot;

    /// How the job can harm the other system at the moment.
    fn risks(&self) -> Vec<Warning>;

    /// The values that the declaration of the table has lost since the last call.
    fn take_findings(&mut self, table: &str) -> Vec<Finding>;
}
