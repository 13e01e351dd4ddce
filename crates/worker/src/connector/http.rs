//! The connector `http`: one POST per row.

use super::interface::Connector;
use super::web::{Address, CONCURRENCY_MAX, Client};
use crate::clock;
use crate::format::key_of;
use crate::stop::Stop;
use bytes::Bytes;
use jobs::protocol::Task;
use sql::{Error, Result, Table};
use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use worker_base::sink::{Message, Outcome, Sent, Sink};
use worker_base::targets::Targets;

/// These are about the endpoint, the credentials or the moment. The other 4xx statuses reject the row.
const RETRIED: [u16; 13] = [401, 402, 403, 404, 405, 407, 408, 410, 421, 423, 425, 426, 429];
/// How long one call begins concurrent requests.
const ROUND: Duration = Duration::from_secs(1);
const STACK_BYTES: usize = 512 << 10;

pub(super) struct Http;

struct HttpSink {
    client: Client,
    options: Options,
}

struct Options {
    concurrency: usize,
    /// The columns by which rows keep their order. Without any, that is the key of their record.
    key: Vec<String>,
    /// Further statuses that reject a row.
    rejections: Vec<u16>,
}

impl Options {
    fn of(table: &Table) -> Result<Self> {
        let invalid =
            |key: &str, expected: &str| Error::new(format!("'{key}' is invalid: expected {expected}"));
        let list = |key| table.option(key).split([',', ';']).map(str::trim).filter(|item| !item.is_empty());
        let concurrency = table.options.get("sink.concurrency").map_or(Some(1), |count| count.parse().ok());
        let key = list("sink.concurrency.key")
            .map(|name| table.fields().iter().any(|field| field.name() == name).then(|| name.to_owned()));
        let rejections = list("sink.dead-letter-statuses")
            .map(|status| status.parse().ok().filter(|status| (300..600).contains(status)));
        Ok(Self {
            concurrency: concurrency.filter(|count| (1..=CONCURRENCY_MAX).contains(count)).ok_or_else(
                || invalid("sink.concurrency", &format!("a number from 1 to {CONCURRENCY_MAX}")),
            )?,
            key: key
                .collect::<Option<_>>()
                .ok_or_else(|| invalid("sink.concurrency.key", "columns of the table"))?,
            rejections: rejections
                .collect::<Option<_>>()
                .ok_or_else(|| invalid("sink.dead-letter-statuses", "statuses from 300 to 599"))?,
        })
    }
}

fn address(table: &Table) -> Result<Address> {
    Address::new(table.option("url"), table, "application/json")
}

impl Connector for Http {
    fn describe(&self, table: &Table) -> Result<String> {
        Options::of(table)?;
        Ok(address(table)?.origin())
    }

    fn open_sink(&self, table: &Table, task: &Task) -> Result<Box<dyn Sink>, Stop> {
        Ok(Box::new(HttpSink {
            client: address(table)?.open(&Targets::of(task)?)?,
            options: Options::of(table)?,
        }))
    }

    /// The requests of a rebuilt job are new ones.
    fn id_prefix(&self, _: &Table, task: &Task) -> String {
        format!("{}-{}", task.state_topic_id, jobs::generation(&task.definition))
    }
}

impl HttpSink {
    fn post(&self, Message { id, value, .. }: &Message) -> Result<Outcome, String> {
        let response =
            self.client.post(value.as_deref().unwrap_or_default(), Some(("Idempotency-Key", id)))?;
        let is_rejection = |status| {
            self.options.rejections.contains(&status)
                || ((400..500).contains(&status) && !RETRIED.contains(&status))
        };
        match response.status {
            200..300 => Ok(Outcome::Written),
            status if is_rejection(status) => Ok(Outcome::Rejected(self.client.explain(&response))),
            _ => Err(self.client.explain(&response)),
        }
    }

    /// The positions of the messages with each key. One without a key has a lane of its own.
    fn lanes(&self, messages: &[Message]) -> Vec<Vec<usize>> {
        let (mut lanes, mut numbers) = (Vec::new(), HashMap::new());
        for (at, Message { key, value, .. }) in messages.iter().enumerate() {
            let of_columns = || key_of(std::str::from_utf8(value.as_deref()?).ok()?, &self.options.key);
            let key = if self.options.key.is_empty() {
                key.clone()
            } else {
                of_columns().map_or("null".into(), Bytes::from)
            };
            let number =
                if key.is_empty() { lanes.len() } else { *numbers.entry(key).or_insert(lanes.len()) };
            lanes.extend((number == lanes.len()).then(Vec::new));
            lanes[number].push(at);
        }
        lanes
    }

    /// A thread ends at its first failure, so no row overtakes one with its key, and an outage gets few requests.
    fn post_concurrently(&self, messages: &[Message]) -> Sent {
        let (lanes, next, deadline) = (self.lanes(messages), AtomicUsize::new(0), clock::now() + ROUND);
        let work = || {
            let mut done = Vec::new();
            for at in std::iter::from_fn(|| lanes.get(next.fetch_add(1, Ordering::Relaxed))).flatten() {
                done.push((*at, self.post(&messages[*at])));
                if done.last().is_some_and(|(_, posted)| posted.is_err()) || clock::now() >= deadline {
                    break;
                }
            }
            done
        };
        let done: Vec<_> = std::thread::scope(|scope| {
            let spawn =
                |_| std::thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, work).ok();
            let threads: Vec<_> = (1..self.options.concurrency.min(lanes.len())).filter_map(spawn).collect();
            work()
                .into_iter()
                .chain(threads.into_iter().flat_map(|thread| thread.join().unwrap_or_default()))
                .collect()
        });
        let (has_failed, mut outcomes) =
            (done.iter().all(|(_, posted)| posted.is_err()), vec![Outcome::Unsent; messages.len()]);
        for (at, posted) in done {
            match posted {
                Ok(outcome) => outcomes[at] = outcome,
                Err(cause) if has_failed && at == 0 => return Sent::Unavailable(cause),
                Err(_) => {}
            }
        }
        Sent::Done(outcomes)
    }
}

impl Sink for HttpSink {
    fn send(&mut self, messages: &[Message]) -> Result<Sent, Stop> {
        // A redrive gets the cause of each failure.
        if self.options.concurrency > 1 && !messages[0].is_retry {
            return Ok(self.post_concurrently(messages));
        }
        Ok(self.post(&messages[0]).map_or_else(Sent::Unavailable, |outcome| Sent::Done(vec![outcome])))
    }
}
