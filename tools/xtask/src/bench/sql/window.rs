//! A windowed count, as a job and with Kafka Streams.

use super::node::{Node, clicks};
use super::peer::Peer;
use crate::bench::Bench;
use crate::bench::rounds::rounds;
use crate::bench::series::Series;

/// Five minutes of event time.
const EVENTS: u32 = 3_000_000;
const PAGES: u32 = 1_000;
/// Records then have about 100 bytes.
const NOTE_BYTES: u32 = 50;
const QUERY: &str = "SELECT page, CAST(window_start AS TIMESTAMP(0)) AS since, COUNT(*) AS n \
                     FROM TUMBLE(TABLE clicks, DESCRIPTOR($rowtime), INTERVAL '1' MINUTE) \
                     GROUP BY page, window_start, window_end";

/// Fails unless all final tables are equal.
pub(in crate::bench) fn window(bench: &mut Bench) -> Result<Series, String> {
    let (node, events) = (Node::start(bench)?, bench.sql.events.unwrap_or(EVENTS));
    node.broker.create("input", 1, &[])?;
    node.click("input", events, PAGES, NOTE_BYTES)?;
    let mut streams = (!bench.sql.is_alone).then(|| Peer::streams(bench)).transpose()?;
    let mut first = None;
    let measure = |bench: &mut Bench, side| {
        let topic = bench.topic_name(1);
        let (cost, encoding) = if let Some(streams) = streams.as_mut().filter(|_| side == 1) {
            node.broker.create(&topic, 1, &[])?;
            (streams.measure(&node, &format!("window {} input {topic}", node.broker.address))?, "upsert")
        } else {
            let cost =
                node.measure(&format!("{} CREATE TABLE `{topic}` AS {QUERY}", clicks("input", true)))?;
            node.delete(&topic)?;
            (cost, "append")
        };
        node.check_digest(&topic, encoding, &mut first)?;
        Ok(cost.sample(events))
    };
    rounds(bench, bench.sql.sides(), |_| false, measure)
}
