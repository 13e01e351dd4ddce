//! The inputs and results of SQL jobs. All topics have one partition, so that the order of records is defined.

mod auctions;
mod clicks;
mod probe;
mod table;

use crate::Done;
use crate::producer::Producer;
use std::collections::BTreeMap;

/// The event time of the first record: 2026-01-01 00:00:00 UTC.
const START_MILLIS: u64 = 1_767_225_600_000;

const USAGE: &str = "usage: load sql nexmark HOST:PORT TOPIC EVENTS
  load sql clicks HOST:PORT TOPIC EVENTS PAGES NOTE_BYTES
  load sql digest|print HOST:PORT TOPIC append|upsert|debezium
  load sql probe HOST:PORT INPUT OUTPUT SECONDS [PID]";

pub fn run(args: &[&str]) -> Done {
    match args {
        ["nexmark", node, topic, events] => auctions::produce(producer(node, topic)?, events.parse()?),
        ["clicks", node, topic, events, pages, note] => {
            clicks::produce(producer(node, topic)?, events.parse()?, pages.parse()?, note.parse()?)
        }
        ["digest", node, topic, encoding] => table::digest(node, topic, encoding.parse()?),
        ["print", node, topic, encoding] => table::print(node, topic, encoding.parse()?),
        ["probe", node, input, output, seconds, victim @ ..] => {
            probe::measure(node, input, output, seconds.parse()?, victim.first().copied())
        }
        _ => Err(USAGE.into()),
    }
}

fn producer(node: &str, topic: &str) -> Done<Producer> {
    let settings = [("bootstrap.servers", node), ("enable.idempotence", "true")];
    let settings = BTreeMap::from(settings.map(|(key, value)| (key.to_owned(), value.to_owned())));
    Ok(Producer::new(&settings, topic)?)
}
