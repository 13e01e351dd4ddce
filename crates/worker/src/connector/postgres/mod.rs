//! PostgreSQL: the connector `jdbc` writes its tables, and `postgres-cdc` reads them.

mod capture;

pub(crate) use capture::{Captured, Stored};

use super::interface::{Connector, Source};
use crate::stop::Stop;
use capture::Capture;
use jobs::Slot;
use jobs::protocol::Task;
use postgres::guard;
use postgres::sink::{self, PostgresSink};
use sql::{Result, Table};
use std::sync::Arc;
use tokio::sync::Notify;
use worker_base::sink::Sink;

pub(super) struct Postgres;

impl Connector for Postgres {
    fn describe(&self, table: &Table) -> Result<String> {
        Ok(format!("{} {}", sink::server(table)?, sink::table_name(table)))
    }

    fn open_sink(&self, table: &Table, task: &Task) -> Result<Box<dyn Sink>, Stop> {
        Ok(Box::new(PostgresSink::open(table, task)?))
    }

    fn open_source(
        &self,
        table: (&Table, &Task),
        place: (&mut Option<Captured>, i64),
        wake: Arc<Notify>,
    ) -> Result<Box<dyn Source>, Stop> {
        Ok(Box::new(Capture::open(table, place, wake)?))
    }

    fn stand_by(&self, tables: &[&Table], task: &Task) -> Result<(), Stop> {
        let own = tables.iter().filter_map(|table| Capture::own_publication(table, task).transpose());
        own.collect::<Result<_, _>>().map(guard::stand_by)
    }

    fn has_iso_times(&self) -> bool {
        false
    }

    fn needs_versions(&self) -> bool {
        true
    }

    fn slot(&self, table: &Table, task: &Task) -> Option<Slot> {
        Some(Slot { name: Capture::slot_name(table, task), ..Slot::default() })
    }

    fn release(&self, table: &Table, task: &Task) -> Result<(), Stop> {
        Capture::release(table, task)
    }
}
