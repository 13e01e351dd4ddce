//! The lanes of an ordinary run.

use crate::cargo::Stage;
use crate::test::{
    Extent, clients, console, differential, install, manual, mirrors, process, script, sim, sql, starved,
    streams, unit, uses,
};

/// Tests that run together, in one process.
pub(in crate::test) struct Lane {
    pub(in crate::test) name: &'static str,
    pub(in crate::test) what: &'static str,
    /// Names from [`crate::test::harness::needs`], separated by spaces.
    pub(in crate::test) needs: &'static str,
    /// Its time budget on two cores, which it shares with the other queues.
    pub(in crate::test) minutes: u32,
    /// What has to be built first.
    pub(in crate::test) stage: Option<Stage>,
    pub(in crate::test) queue: Queue,
    pub(in crate::test) run: fn() -> Result<(), String>,
}

impl Lane {
    pub(in crate::test) fn needs(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.needs.split_whitespace()
    }
}

/// When a lane runs, and beside which others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::test) enum Queue {
    /// Before the other queues. Busy loops would make the nodes of other lanes time out.
    First,
    /// Sessions must not expire and Kafka must not lag, so only work of a low priority runs beside these.
    Deadlines,
    /// Mostly idle. They follow the previous queue, three at a time, so the longest should come first.
    Waiting,
    /// At the lowest priority, so without real nodes under deadlines.
    Computing,
    /// It fills the time that the previous queue leaves, because no other lane waits for it.
    Simulating,
    /// A slice of a long run. It runs alone, after the lanes.
    Long,
}

pub(in crate::test) const LANES: &[Lane] = &[
    Lane {
        name: "starved",
        what: "a cluster beside busy loops",
        needs: "python kcat",
        minutes: 1,
        stage: Some(Stage::Broker),
        queue: Queue::First,
        run: starved::run,
    },
    Lane {
        name: "process",
        what: "real processes under kill -9, power loss, a full disk, clusters under faults and on bad networks, the tour, Prometheus",
        needs: "root loop-devices open-files procps kcat java python node mkfs.ext4 prometheus strace nft faketime ip",
        minutes: 9,
        stage: Some(Stage::Broker),
        queue: Queue::Deadlines,
        run: process::run,
    },
    Lane {
        name: "clients",
        what: "real clients, content checked",
        needs: "cargo-nextest procps gssapi kerberos openssl go kcat java python node",
        minutes: 6,
        stage: Some(Stage::Kerberos),
        queue: Queue::Deadlines,
        run: clients::run,
    },
    Lane {
        name: "replication",
        what: "replications of PostgreSQL as an operator runs them, up to the cut-over",
        needs: "procps python openssl postgres pgbouncer",
        minutes: 7,
        stage: Some(Stage::Worker),
        queue: Queue::Waiting,
        run: sql::operate_replications,
    },
    Lane {
        name: "sql",
        what: "jobs and connectors beside PostgreSQL and DuckDB",
        needs: "cargo-nextest procps python openssl postgres pgbouncer",
        minutes: 4,
        stage: Some(Stage::Tests),
        queue: Queue::Waiting,
        run: sql::lane,
    },
    Lane {
        name: "mirrors",
        what: "topics copied from Apache Kafka, byte for byte, while our node is killed",
        needs: "procps kcat java",
        minutes: 3,
        stage: Some(Stage::Broker),
        queue: Queue::Waiting,
        run: mirrors::run,
    },
    Lane {
        name: "console",
        what: "the console's pages in Chromium and Firefox, beside Kafka clients",
        needs: "chromium firefox-esr node",
        minutes: 2,
        stage: Some(Stage::Worker),
        queue: Queue::Waiting,
        run: console::run,
    },
    Lane {
        name: "containers",
        what: "the image, the Compose file and the Helm chart, as processes in namespaces",
        needs: "root python ip helm",
        minutes: 1,
        stage: Some(Stage::Worker),
        queue: Queue::Waiting,
        run: install::containers,
    },
    Lane {
        name: "script",
        what: "the protocol scripts against a real node",
        needs: "",
        minutes: 3,
        stage: Some(Stage::Broker),
        queue: Queue::Waiting,
        run: script::on_ottla,
    },
    Lane {
        name: "cli",
        what: "the Rust tests that need MinIO, OpenSSL, keytool or namespaces",
        needs: "cargo-nextest user-namespaces ip minio openssl java python script",
        minutes: 2,
        stage: Some(Stage::Tests),
        queue: Queue::Waiting,
        run: unit::with_tools,
    },
    Lane {
        name: "streams",
        what: "Kafka Streams with exactly_once_v2, while nodes and instances are killed",
        needs: "procps java",
        minutes: 2,
        stage: Some(Stage::Broker),
        queue: Queue::Waiting,
        run: || streams::run(Extent::Ordinary),
    },
    Lane {
        name: "differential",
        what: "random topic histories against the recorded answers of Apache Kafka",
        needs: "python",
        minutes: 1,
        stage: Some(Stage::Broker),
        queue: Queue::Waiting,
        run: differential::against_recording,
    },
    Lane {
        name: "uses",
        what: "the examples with their real peers, while nodes and peers are killed",
        needs: "python curl chromium chromedriver aiosmtpd",
        minutes: 1,
        stage: Some(Stage::Worker),
        queue: Queue::Waiting,
        run: uses::run,
    },
    Lane {
        name: "manual",
        what: "the commands and the output of the tutorials, the function reference, links, and the site",
        needs: "user-namespaces procps ip python curl mdbook",
        minutes: 2,
        stage: Some(Stage::Worker),
        queue: Queue::Waiting,
        run: manual::run,
    },
    Lane {
        name: "build",
        what: "format, generated files, tidy, clippy",
        needs: "clippy gssapi",
        minutes: 6,
        stage: None,
        queue: Queue::Computing,
        run: unit::lints,
    },
    Lane {
        name: "sim",
        what: "nodes and clusters in the simulator",
        needs: "",
        minutes: 10,
        stage: Some(Stage::Broker),
        queue: Queue::Simulating,
        run: sim::lane,
    },
    Lane {
        name: "lint",
        what: "Python, JavaScript, Go and the workflows",
        needs: "python node go actionlint",
        minutes: 2,
        stage: None,
        queue: Queue::Simulating,
        run: clients::lint::check,
    },
];
