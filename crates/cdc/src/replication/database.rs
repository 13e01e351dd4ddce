//! A connection for queries. The job keeps reporting its status while it waits for one.

use super::context::Context;
use super::halt::Halt;
use postgres::quoting::{SESSION, SETTINGS, without_transaction_timeout};
use postgres::server::{Allowed, Connection, explain};
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio_postgres::{Client, SimpleQueryMessage};
use worker_base::stop::Stop;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);
/// While a response is missing, another connection looks this often whether the server works on it.
const INQUIRE_EVERY: Duration = Duration::from_secs(15);
/// Behind a pooler the backend is unknown, so any long statement of the user counts. Its default role may not see them.
const LONG_STATEMENTS: &str = "SET LOCAL ROLE NONE;
    SELECT FROM pg_stat_activity WHERE usename = session_user AND backend_type = 'client backend'
    AND (state = 'disabled' OR state = 'active' AND wait_event_type IS DISTINCT FROM 'Client' AND query_start < now() - interval '5 s')";

pub(super) struct Database<'a> {
    pub(super) cx: &'a Context<'a>,
    /// What errors begin with.
    pub(super) subject: String,
    allowed: Allowed,
    connection: Connection,
}

/// The statements that give values and names the same text in every session. `SET LOCAL` works behind a pooler.
pub(super) fn settings(set: &str) -> String {
    const MORE: &str =
        "SET standard_conforming_strings = on; SET xmloption = content; SET array_nulls = on; SET jit = off";
    let all = format!("{SESSION}; {SETTINGS}; {MORE}").replace("SET ", &format!("{set} "));
    format!("{all}; {}", without_transaction_timeout(set != "SET"))
}

impl<'a> Database<'a> {
    pub(super) fn connect(cx: &'a Context<'a>, side: &str, allowed: &Allowed) -> Result<Self, Halt> {
        let subject = format!("the {side} {}", allowed.server);
        let connected =
            cx.wait(&subject, async { tokio::time::timeout(CONNECT_TIMEOUT, allowed.connect()).await })?;
        let connection = connected.unwrap_or_else(|_| Err("it does not respond".to_owned()));
        Ok(Self {
            cx,
            allowed: allowed.clone(),
            connection: connection.map_err(|cause| Halt::Wait(format!("{subject}: {cause}")))?,
            subject,
        })
    }

    pub(super) const fn client(&self) -> &Client {
        &self.connection.client
    }

    pub(super) fn wait<T>(
        &self,
        work: impl Future<Output = Result<T, tokio_postgres::Error>>,
    ) -> Result<T, Halt> {
        self.await_response(work)?.map_err(|error| self.failed(&error))
    }

    /// Ends the worker if the connection is lost without an error, as behind a proxy that hangs. Its others are then suspect too.
    pub(super) fn await_response<T>(&self, work: impl Future<Output = T>) -> Result<T, Stop> {
        self.cx.wait(&self.subject, async {
            tokio::select! {
                biased;
                response = work => Ok(response),
                () = self.until_lost() => {
                    Err(Stop::Retry(format!("{} accepts new connections, but an earlier one is silent", self.subject)))
                }
            }
        })?
    }

    /// Returns when the server has twice in a row not been at work. After the first time, the response may be on its way.
    async fn until_lost(&self) {
        let is_idle = async || {
            let messages =
                self.allowed.connect().await.ok()?.client.simple_query(LONG_STATEMENTS).await.ok()?;
            Some(!messages.iter().any(|message| matches!(message, SimpleQueryMessage::Row(_))))
        };
        let mut idle = 0;
        while idle < 2 {
            tokio::time::sleep(INQUIRE_EVERY).await;
            idle = if tokio::time::timeout(CONNECT_TIMEOUT, is_idle()).await == Ok(Some(true)) {
                idle + 1
            } else {
                0
            };
        }
    }

    pub(super) fn failed(&self, error: &tokio_postgres::Error) -> Halt {
        Halt::Wait(format!("{}: {}", self.subject, explain(error)))
    }

    pub(super) fn run(&self, sql: &str) -> Result<(), Halt> {
        self.wait(self.client().batch_execute(sql))
    }

    /// The first column of the rows of some statements, without NULL.
    pub(super) fn texts(&self, sql: &str) -> Result<Vec<String>, Halt> {
        let first = |message| {
            if let SimpleQueryMessage::Row(row) = message { row.get(0).map(str::to_owned) } else { None }
        };
        Ok(self.wait(self.client().simple_query(sql))?.into_iter().filter_map(first).collect())
    }

    /// The last of those, or an empty text.
    pub(super) fn text(&self, sql: &str) -> Result<String, Halt> {
        Ok(self.texts(sql)?.pop().unwrap_or_default())
    }

    pub(super) fn holds(&self, condition: &str) -> Result<bool, Halt> {
        Ok(self.text(&format!("SELECT {condition}"))? == "t")
    }

    pub(super) fn json<T: DeserializeOwned>(&self, sql: &str) -> Result<Vec<T>, Halt> {
        let invalid = |error| Halt::Wait(format!("{} has returned unexpected data: {error}", self.subject));
        self.texts(sql)?.iter().map(|json| serde_json::from_str(json).map_err(invalid)).collect()
    }
}
