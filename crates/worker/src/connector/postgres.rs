//! PostgreSQL: the connector `jdbc` writes its tables, and `postgres-cdc` reads them.

use super::interface::{Connector, Source, Stored};
use crate::record::Record;
use crate::stop::Stop;
use cdc::capture::{Capture, Captured, StoredRows};
use jobs::protocol::Task;
use jobs::{Slot, Warning};
use postgres::guard;
use postgres::sink::{self, PostgresSink};
use sql::{Result, Table};
use std::sync::Arc;
use tokio::sync::Notify;
use worker_base::finding::Finding;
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

impl Source for Capture {
    fn poll(
        &mut self,
        place: (&mut Captured, &mut i64),
        stored: Stored<'_>,
    ) -> Result<Option<Vec<Record>>, Stop> {
        Self::poll(self, place, &stored)
    }

    fn confirm(&self, committed: &Captured) {
        Self::confirm(self, committed);
    }

    fn is_current(&self, captured: &Captured) -> bool {
        Self::is_current(self, captured)
    }

    fn activity(&self) -> Option<(&'static str, bool)> {
        Self::activity(self)
    }

    fn outage(&self) -> Option<String> {
        Self::outage(self)
    }

    fn slot(&self) -> Slot {
        Self::slot(self)
    }

    fn risks(&self) -> Vec<Warning> {
        Self::risks(self)
    }

    fn take_findings(&mut self, table: &str) -> Vec<Finding> {
        Self::take_findings(self, table)
    }
}

impl StoredRows for Stored<'_> {
    fn latest(&self, key: &[u8]) -> Result<Option<Record>, Stop> {
        Ok(self.0.latest(key, self.1)?)
    }

    fn latest_from(&self, from: &[u8]) -> Result<Vec<(Vec<u8>, Record)>, Stop> {
        Ok(self.0.latest_from(from, self.1)?)
    }
}
