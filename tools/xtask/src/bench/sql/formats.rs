//! The cost of decoding: one job on the same clicks in Avro and in JSON.

use super::node::{CLICKS, Node, clicks};
use crate::bench::Bench;
use crate::bench::rounds::rounds;
use crate::bench::series::Series;

const EVENTS: u32 = 2_000_000;
const PAGES: u32 = 1_000;
const NOTE_BYTES: u32 = 50;
const SIDES: [&str; 2] = ["avro", "json"];
const FORMATS: [&str; 2] = ["avro-confluent", "json"];
/// It reads every column.
const QUERY: &str = "SELECT page, SUM(visitor + CHAR_LENGTH(note)) AS n FROM encoded GROUP BY page";

/// Jobs write both inputs, so their batches are alike. Fails unless all results are equal.
pub(in crate::bench) fn avro(bench: &mut Bench) -> Result<Series, String> {
    let (node, events) = (Node::start(bench)?, bench.sql.events.unwrap_or(EVENTS));
    ["input"].iter().chain(&FORMATS).try_for_each(|topic| node.broker.create(topic, 1, &[]))?;
    node.click("input", events, PAGES, NOTE_BYTES)?;
    for format in FORMATS {
        let tables = clicks("input", true) + &encoded(format);
        node.run(&format!(
            "SET 'pipeline.name' = 'encode'; {tables} INSERT INTO encoded SELECT * FROM clicks"
        ))?;
        node.delete("encode")?;
    }
    let mut first = None;
    let measure = |bench: &mut Bench, side: usize| {
        let topic = bench.topic_name(1);
        let cost = node.measure(&format!(
            "{} CREATE TABLE `{topic}` WITH ('value.format' = 'json') AS {QUERY}",
            encoded(FORMATS[side])
        ))?;
        node.delete(&topic)?;
        node.check_digest(&topic, "upsert", &mut first)?;
        Ok(cost.sample(events))
    };
    rounds(bench, &SIDES, |_| false, measure)
}

fn encoded(format: &str) -> String {
    format!(
        "CREATE TABLE encoded ({CLICKS}) \
         WITH ('topic' = '{format}', 'format' = '{format}', 'scan.bounded.mode' = 'latest-offset');"
    )
}
