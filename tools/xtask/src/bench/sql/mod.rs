//! The rows of SQL jobs. Each starts a node, which holds the topics of the peers too.

mod connectors;
mod formats;
mod frames;
mod isolation;
mod latency;
mod lookup;
mod nexmark;
mod node;
mod peer;
mod state;
mod window;

pub(super) use connectors::{CONNECTORS, apply, capture, http, replication_memory};
pub(super) use formats::avro;
pub(super) use frames::frames;
pub(super) use isolation::{idle, runaway};
pub(super) use latency::{kill, latency};
pub(super) use lookup::lookup;
pub(super) use nexmark::nexmark;
pub(super) use state::{large_state, restore};
pub(super) use window::window;

use super::series::Sample;

/// What the command line changes. The results of such a run are not kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Options {
    /// The Nexmark queries to run, with commas between them.
    pub(super) queries: Option<String>,
    /// The size of the input.
    pub(super) events: Option<u32>,
    /// Leaves out the peers.
    pub(super) is_alone: bool,
}

impl Options {
    /// The sides of a row that compares jobs with Kafka Streams.
    fn sides(&self) -> &'static [&'static str] {
        if self.is_alone { &["ours"] } else { &["ours", "streams"] }
    }
}

/// What an engine has used to process its input.
struct Cost {
    /// The CPU time of the worker or the JVM.
    cpu: f64,
    broker_cpu: f64,
    peak_mib: f64,
    seconds: f64,
}

impl Cost {
    fn sample(&self, events: u32) -> Sample {
        Sample::from([
            ("events_per_cpu_s", f64::from(events) / self.cpu),
            ("records_per_s", f64::from(events) / self.seconds),
            ("broker_cpu_s", self.broker_cpu),
            ("peak_mib", self.peak_mib),
        ])
    }
}
