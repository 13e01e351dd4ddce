//! PostgreSQL: the connector `jdbc` writes its tables, and `postgres-cdc` reads them.

mod capture;
mod quoting;
mod sink;

pub(crate) use capture::{Capture, Captured, Stored};

use super::interface::{Connector, Sink};
use super::targets::Targets;
use crate::stop::Stop;
use arrow::datatypes::Schema;
use jobs::Slot;
use jobs::protocol::Task;
use sink::Destination;
use sql::{Result, Table};

pub(super) struct Postgres;

impl Connector for Postgres {
    fn describe(&self, table: &Table) -> Result<String> {
        Ok(Destination::new(table)?.describe())
    }

    fn open_sink(&self, table: &Table, task: &Task) -> Result<Box<dyn Sink>, Stop> {
        let (columns, targets) = (Schema::new(table.fields()), Targets::of(task)?);
        Ok(Box::new(Destination::new(table)?.open((table, &columns), &task.state_topic_id, targets)?))
    }

    fn has_iso_times(&self) -> bool {
        false
    }

    fn slot(&self, table: &Table, task: &Task) -> Option<Slot> {
        Some(Slot { name: Capture::slot_name(table, task), ..Slot::default() })
    }

    fn release(&self, table: &Table, task: &Task) -> Result<(), Stop> {
        Capture::release(table, task)
    }
}
