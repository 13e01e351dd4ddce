//! Benchmarks of three brokers, ours and Kafka's: what clients notice when one fails, and what replication costs.

mod changes;
mod gaps;
mod history;
mod loads;
mod nodes;
mod sizes;
mod transactions;
mod watch;

pub(crate) use nodes::Nodes;

use super::Bench;
use super::broker::On;
pub(in crate::bench) use changes::controller;
pub(in crate::bench) use gaps::gap;
pub(in crate::bench) use history::history;
pub(in crate::bench) use loads::{IN_SYNC, produce, single};
pub(in crate::bench) use sizes::{memory, start};
pub(in crate::bench) use transactions::offsets_loop;

impl Bench {
    /// The long-lived cluster of a kind, started when first needed.
    pub(super) fn cluster(&mut self, on: On) -> Result<&Nodes, String> {
        let dir = self.data.join(format!("cluster-{on:?}").to_lowercase());
        if self.cluster_place(on).is_none() {
            let started = Nodes::start(on, &dir, "")?;
            *self.cluster_place(on) = Some(started);
        }
        self.cluster_place(on).as_ref().ok_or_else(|| "a cluster has vanished".to_owned())
    }

    /// User and system time so far of the cluster that is quiet while this kind is measured.
    fn quiet_cpu(&mut self, measured: On) -> Result<f64, String> {
        let quiet = if measured == On::Kafka { On::Ours } else { On::Kafka };
        self.cluster_place(quiet).as_ref().map_or(Ok(0.0), Nodes::cpu)
    }

    fn cluster_place(&mut self, on: On) -> &mut Option<Nodes> {
        match on {
            On::Ours | On::Floor => &mut self.our_nodes,
            On::Kafka => &mut self.kafka_nodes,
        }
    }
}

/// Starts our cluster with so many milliseconds added to each flush, and creates topics with these names and partitions.
pub(super) fn with_slow_disks(
    dir: &std::path::Path,
    millis: u32,
    topics: &[(&str, u32)],
) -> Result<Nodes, String> {
    let nodes = Nodes::start_with_flush_delay(On::Ours, dir, loads::IN_SYNC, millis)?;
    topics.iter().try_for_each(|(topic, partitions)| nodes.create((topic, 3), *partitions, &[]))?;
    Ok(nodes)
}
