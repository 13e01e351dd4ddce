//! The transaction loop with three replicas of every partition.

use super::loads::IN_SYNC;
use crate::bench::Bench;
use crate::bench::broker::On;
use crate::bench::load::Target;
use crate::bench::rows::offsets_loop::{Brokers, PARTITIONS, librdkafka_on};
use crate::bench::series::Series;

struct ThreeNodes;

impl Brokers for ThreeNodes {
    fn prepare(bench: &mut Bench, on: On, topic: &str) -> Result<Target, String> {
        let nodes = bench.cluster(on)?;
        nodes.create((topic, 3), PARTITIONS, &[IN_SYNC])?;
        Ok(nodes.target())
    }

    fn set(bench: &mut Bench, on: On, setting: &str) -> Result<(), String> {
        bench.cluster(on)?.cli(&["config", "set", "--brokers", setting]).map(drop)
    }

    fn delete(bench: &mut Bench, on: On, topic: &str) -> Result<(), String> {
        bench.cluster(on)?.delete(topic)
    }
}

pub(in crate::bench) fn offsets_loop(bench: &mut Bench) -> Result<Series, String> {
    librdkafka_on::<ThreeNodes>(bench)
}
