//! Which measurement goes into which table, and under which label.

/// The row of the benchmark, the suffix of its sides' names, and a label.
pub(super) type Workload = (&'static str, &'static str, &'static str);

/// A generated table. Its page has a marker with its name.
pub(super) struct Table {
    pub(super) name: &'static str,
    pub(super) columns: Columns,
    pub(super) workloads: &'static [Workload],
}

#[derive(Clone, Copy)]
pub(super) enum Columns {
    /// Headings and sides. Each figure has a line, with the ratios of the first side to its [`peers`].
    Sides(&'static [(&'static str, &'static str)]),
    /// Headings, sides and figures. Each workload has a line.
    Figures(&'static [(&'static str, &'static str, &'static str)]),
}

/// The direction in which a figure improves.
#[derive(Clone, Copy)]
pub(super) enum Better {
    Higher,
    Lower,
    /// The figure describes the run.
    Neither,
}

use Better::{Higher, Lower, Neither};
use Columns::{Figures, Sides};

pub(super) const DEFAULTS: &[(&str, &str)] =
    &[("Ottla", "ours"), ("Ottla `replicated`", "ours replicated"), ("Kafka", "kafka"), FLUSHING_KAFKA];
const FLUSHING_KAFKA: (&str, &str) = ("Kafka `flush.messages=1`", "kafka flushed");
const WINDOWS: Columns = Sides(&[DEFAULTS[0], DEFAULTS[1], ("durable floor", "durable floor"), DEFAULTS[2]]);
const DISKS: Columns = Sides(&[("Ottla", "ours"), FLUSHING_KAFKA]);
const KAFKA: Columns = Sides(&[("Ottla", "ours"), ("Kafka", "kafka")]);
const ALONE: Columns = Sides(&[("result", "")]);

/// The lines of `performance.md` that its chart shows: table, row, label and figures. [`DETAILS`] leave these figures out.
pub(super) const HEADLINES: &[(&str, &str, &str, &[&str])] = &[
    ("throughput", "produce", "produce, 1 KiB records", &["mb_per_s", "cpu_per_gb"]),
    ("throughput", "small", "produce, 100 B records", &["records_per_s"]),
    ("throughput", "java", "produce, Java client", &["mb_per_s"]),
    ("throughput", "cluster-produce", "produce, three replicas", &["mb_per_s"]),
    ("latency", "e2e", "end to end, 1,000 records/s", &["p50", "p99", "cpu"]),
    ("latency", "e2e-partitions", "end to end, 200 partitions", &["p50", "p99", "cpu"]),
    ("latency", "e2e-5000", "end to end, 5,000 records/s", &["p50", "p99"]),
    ("latency", "cluster-single", "acknowledgement, three replicas", &["p50"]),
    ("commits", "transactions", "without offsets", &["transactions_per_s"]),
    ("commits", "offsets-loop", "with offsets", &["transactions_per_s"]),
    ("commits", "offsets-loop-java", "with offsets, Java client", &["transactions_per_s"]),
    ("commits", "cluster-offsets-loop", "with offsets, three replicas", &["transactions_per_s"]),
    ("commits", "commits", "32 consumer groups", &["commits_per_s"]),
];

const fn table(name: &'static str, columns: Columns, workloads: &'static [Workload]) -> Table {
    Table { name, columns, workloads }
}

const fn query(name: &'static str) -> Workload {
    ("sql-nexmark", name, name)
}

const fn on_disk(row: &'static str) -> [Workload; 4] {
    [
        (row, ", alone", "one record"),
        (row, ", 9 busy", "beside 9 busy partitions"),
        (row, ", 200 busy", "beside 200 busy partitions"),
        (row, ", transaction", "transaction with offsets"),
    ]
}

/// The sides that the first one is compared with, each with the heading of that ratio: the last, or both of Kafka.
pub(super) fn peers<'a>(sides: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    match sides {
        [_, .., (_, "kafka"), FLUSHING_KAFKA] => {
            vec![("ratio of the defaults", "kafka"), ("ratio with fsync in both", FLUSHING_KAFKA.1)]
        }
        [_, .., (_, last)] => vec![("ratio", last)],
        [] | [_] => Vec::new(),
    }
}

/// The other tables of `performance.md`.
#[rustfmt::skip]
pub(super) const OVERVIEW: &[Table] = &[
    table("light-client", WINDOWS, &[
        ("window", "", "batches of 128 KiB"), ("window-java", "", "a Java producer's requests"),
        ("cluster-window", "", "128 KiB, three replicas"),
    ]),
    table("consume", KAFKA, &[("consume", "", "from the beginning"), ("consume-tail", "", "at the log end")]),
    table("footprint", KAFKA, &[
        ("memory", "", "one node"), ("cluster-memory", "", "one of three nodes"), ("idle", "", "idle"),
    ]),
    table("start", KAFKA, &[("start", "", "one node"), ("cluster-start", "", "one of three nodes")]),
    table("failover", Figures(&[
        ("Ottla p50", "ours, ", "p50_ms"), ("p99", "ours, ", "p99_ms"), ("max", "ours, ", "max_ms"),
        ("samples", "ours, ", "count"),
        ("Kafka p50", "kafka, ", "p50_ms"), ("p99", "kafka, ", "p99_ms"), ("max", "kafka, ", "max_ms"),
        ("samples", "kafka, ", "count"),
    ]), &[
        ("cluster-gap", "killed", "`kill -9`, any node"), ("cluster-gap", "controller killed", "`kill -9`, controller"),
        ("cluster-gap", "other killed", "`kill -9`, other node"), ("cluster-gap", "moved by ElectLeaders", "ElectLeaders"),
        ("cluster-gap", "moved by SIGTERM", "SIGTERM"), ("cluster-gap", "a node came back", "a node rejoins"),
        ("cluster-gap", "nothing happened", "no failure"),
    ]),
    table("nexmark", Sides(&[("Ottla", "ours"), ("Flink", "flink")]), &[("sql-nexmark", "", "20 queries")]),
];

/// The tables of `tools/bench/results.md`.
#[rustfmt::skip]
pub(super) const DETAILS: &[Table] = &[
    table("produce", Sides(DEFAULTS), &[
        ("produce", "", "1 KiB records"), ("small", "", "100 B records"), ("java", "", "Java client"),
        ("cluster-produce", "", "three replicas"),
    ]),
    table("windows", WINDOWS, &[
        ("window-16k", "", "16 KiB, 30 in flight"), ("window-1k", "", "single records"),
        ("window-1m", "", "1,000 KiB"), ("window-1", "", "128 KiB, one partition"),
        ("window-100", "", "128 KiB, 100 partitions"), ("window-lz4", "", "128 KiB before lz4"),
        ("window-tls", "", "128 KiB over TLS"), ("window-read", "", "reading the load of `window`"),
    ]),
    table("partitions", KAFKA, &[
        ("flushed-partitions", " 6", "6 partitions"), ("flushed-partitions", " 100", "100 partitions"),
        ("flushed-partitions", " 1000", "1,000 partitions"),
    ]),
    table("guarantees", Figures(&[("MB/s", "ours", "mb_per_s"), ("CPU-s/GB", "ours", "cpu_per_gb")]), &[
        ("guarantees", "", "plain"), ("guarantees", " idempotent", "idempotent"),
        ("guarantees", " transactional", "a transaction every 100 ms"),
    ]),
    table("validated", Sides(&[("Ottla", "ours default"), ("Ottla `replicated`", "ours"), ("Kafka", "kafka")]), &[
        ("codecs-rule", " lz4", "lz4"), ("codecs-rule", " zstd", "zstd"),
    ]),
    table("unvalidated", KAFKA, &[("codecs", " lz4", "lz4"), ("codecs", " zstd", "zstd")]),
    table("single", KAFKA, &[("single", "", "acknowledgement")]),
    table("tail-latency", Sides(DEFAULTS), &[
        ("e2e-5000", "", "end to end, 5,000 records/s"), ("cluster-single", "", "acknowledgement, three replicas"),
    ]),
    table("transactions", Sides(DEFAULTS), &[
        ("transactions", "", "without offsets"), ("offsets-loop", "", "with offsets"),
        ("offsets-loop-java", "", "with offsets, Java client"),
        ("cluster-offsets-loop", "", "with offsets, three replicas"),
    ]),
    table("disk", DISKS, &on_disk("disk")),
    table("disk-1ms", DISKS, &on_disk("disk-1ms")),
    table("disk-20ms", DISKS, &on_disk("disk-20ms")),
    table("cluster-disk-20ms", Sides(&[("Ottla", "ours")]), &on_disk("cluster-disk-20ms")),
    table("rebalance", KAFKA, &[
        ("rebalance", ", consumer protocol", "consumer protocol"), ("rebalance", ", classic", "classic protocol"),
    ]),
    table("queues", KAFKA, &[
        ("queue", "", "10 consumers"), ("queue-members", "", "200 consumers for a minute"),
        ("queue-memory", "", "backlog of 1 million"), ("queue-memory", " ×10", "backlog of 10 million"),
    ]),
    table("churn", Sides(&[("after", "ours"), ("before", "ours at first")]), &[("memory-returns", "", "churn")]),
    table("controller", KAFKA, &[
        ("cluster-controller", ", 100 partitions", "100 partitions"),
        ("cluster-controller", ", 1,000 partitions", "1,000 partitions"),
        ("cluster-controller", ", 10,000 partitions", "10,000 partitions"),
    ]),
    table("tls", KAFKA, &[("tls", "", "TLS"), ("logins", "", "logins")]),
    table("acls", Sides(&[("1,000 ACLs", "ours with ACLs"), ("no authorizer", "ours")]), &[
        ("acls", "", "100 B records"),
    ]),
    table("compaction", KAFKA, &[("compaction", "", "1 million keys"), ("compaction", " ×10", "10 million keys")]),
    table("scrub", Sides(&[("scrubber on", "ours"), ("off", "without")]), &[("scrub", "", "1 KiB records")]),
    table("backup", Sides(&[("backup", "backup"), ("restore", "restore"), ("`cp`", "cp")]), &[
        ("backup", "", "1 GB"), ("backup", " ×10", "10 GB"),
    ]),
    table("tier", KAFKA, &[("tier", "", "directory store")]),
    table("tier-upload", Sides(&[("CRC", "ours"), ("CRC, no read-back", "ours unread"), ("SHA-256", "ours signed")]), &[("tier-upload", "", "MinIO")]),
    table("tier-bucket", Sides(&[("consumer", "ours"), ("`curl`", "curl")]), &[("tier-bucket", "", "30 ms per request")]),
    table("tier-history", Sides(&[("10 GB", "ours ×10"), ("1 GB", "ours")]), &[("tier-history", "", "three nodes")]),
    table("mirror", Sides(&[("Ottla", "ours"), ("MirrorMaker 2", "mirrormaker")]), &[("mirror", "", "1 GB")]),
    table("queries", Figures(&[
        ("Ottla, events/CPU-s", "", "events_per_cpu_s"), ("Flink, events/CPU-s", "", "flink_events_per_cpu_s"),
        ("ratio", "", "ratio"),
        ("broker CPU-s with Ottla", "", "broker_cpu_s"), ("with Flink", "", "flink_broker_cpu_s"),
    ]), &[
        query("q0"), query("q1"), query("q2"), query("q3"), query("q4"), query("q5"), query("q7"), query("q8"),
        query("q9"), query("q10"), query("q11"), query("q15"), query("q16"), query("q17"), query("q18"),
        query("q19"), query("q20"), query("q21"), query("q22"), query("q23"),
    ]),
    table("streams", Sides(&[("Ottla", "ours"), ("Kafka Streams", "streams")]), &[
        ("sql-window", "", "clicks per page and minute"), ("sql-restore", "", "restore of 1 GiB of state"),
    ]),
    table("formats", Sides(&[("Avro", "avro"), ("JSON", "json")]), &[("sql-avro", "", "sum per page")]),
    table("job-latency", ALONE, &[
        ("sql-latency", "ours", "input to committed result"), ("sql-kill", "ours", "`kill -9` of the worker"),
        ("sql-lookup", "ours", "lookup by key"),
    ]),
    table("job-resources", ALONE, &[
        ("sql-state", "ours", "large state"), ("sql-frames", "frames", "`LAG`"),
        ("sql-frames", "patterns", "`MATCH_RECOGNIZE`"), ("sql-idle", "ours", "idle job"),
        ("sql-idle", "node without jobs", "node without jobs"),
    ]),
    table("runaway", Sides(&[("beside the job", "beside"), ("alone", "without")]), &[("sql-runaway", "", "producer")]),
    table("apply", Sides(&[("Ottla", "ours"), ("native", "native")]), &[("sql-connect-apply", "", "into PostgreSQL")]),
    table("capture", Sides(&[("Ottla", "ours"), ("Debezium", "debezium")]), &[("sql-connect-capture", "", "into topics")]),
    table("connectors", ALONE, &[
        ("sql-connect-memory", "tables", "500 tables"), ("sql-connect-memory", "transaction", "a transaction of 2 GB"),
        ("sql-connect-http", "ours", "HTTP sink"),
    ]),
    table("baselines", ALONE, &[("produce", "floor", "floor broker"), ("e2e", "raw fdatasync", "append and `fdatasync`")]),
];

/// The label of a figure, if its unit is not enough, and the direction in which it improves.
pub(super) fn describe(figure: &str) -> (Option<&'static str>, Better) {
    let label = LABELS.iter().find(|(name, _)| *name == figure).map(|(_, label)| *label);
    let is_rate = figure.ends_with("_per_s") || figure.ends_with("_per_cpu_s");
    let better = match figure {
        "read_gb" | "segments" | "quiet_percent" | "old_percent" | "recent_percent" => Neither,
        _ if is_rate => Higher,
        _ => Lower,
    };
    (label, better)
}

/// Figures that are whole numbers.
pub(super) const COUNTS: &[&str] =
    &["count", "members", "epoch_changes", "segments", "equal_results", "written_bytes"];

#[rustfmt::skip]
const LABELS: &[(&str, &str)] = &[
    ("p50", "p50, µs"), ("p99", "p99, µs"), ("p999", "p99.9, µs"),
    ("p50_ms", "p50, ms"), ("p99_ms", "p99, ms"), ("max_ms", "max, ms"), ("count", "samples"),
    ("load_mib", "peak MiB under load"), ("partitions_mib", "MiB with 10,000 partitions"),
    ("empty_mib", "MiB without partitions"), ("peak_mib", "peak MiB"),
    ("anon_mib", "MiB anonymous"), ("file_mib", "MiB file-backed"),
    ("empty_s", "s without data"), ("thousand_s", "s with 1,000 partitions"), ("killed_s", "s after `kill -9`"),
    ("whole_s", "s until in sync"), ("quiet_percent", "the idle cluster beside it, % of a core"),
    ("recent_percent", "% of recent records cached"), ("broker_cpu_s", "broker CPU-s"),
    ("equal_results", "results equal to Flink's"),
];
