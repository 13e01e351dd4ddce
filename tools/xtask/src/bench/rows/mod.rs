//! The rows, what each shows, and its goals.

pub(super) mod backup;
mod churn;
mod compaction;
mod coordinators;
mod disks;
mod fetching;
mod latency;
mod lifecycle;
mod mirror;
pub(super) mod offsets_loop;
pub(super) mod produce;
mod queues;
mod scrub;
mod secure;
mod windows;

use super::figures::{
    ADDED, ANON, BROKER_CPU, CHANGES, CLIENT_CPU, COMMITS, COMPACTED, CORE, COUNT, CPU, EMPTY, EMPTY_MIB,
    EPOCHS, EQUAL, EVENTS, FILE, FIRST_MS, FLINK_BROKER_CPU, FLINK_EVENTS, IDLE_MIB, KIB_PER_REPLICA, KILLED,
    LOAD_MIB, LOGIN_CPU, LOGINS, LOWEST, MANY_MIB, MAX_MS, MB, MEMBERS, OLD_CACHED, P50, P50_MS, P99, P99_MS,
    P999, PEAK, PEAK_MIB, PER_CPU, PER_MILLION, PRIVATE, QUIET, READ, READ_CPU, RECENT_CACHED, RECORDS,
    RESIDENT, RESTORE_CPU, RESTORED, RSS_ANON, RUN_CPU, SEGMENTS, STABLE, STATE, THOUSAND, TRANSACTIONS, UP,
    WHOLE, WRITTEN,
};
use super::goals::Bound::{AtLeast, AtMost};
use super::goals::{Goal, goal, goal_of, kafka, ratio, replicated};
use super::row::{Row, row};
use super::{cluster, sql, tiers};

const THIRD: f64 = 1.0 / 3.0;

const END_TO_END: &[Goal] =
    &[kafka("p50, Kafka", P50, AtMost(1.3)), kafka("CPU, Kafka", RUN_CPU, AtMost(0.6))];

/// All rows in the order of a whole run.
pub(crate) const ROWS: &[Row] = &[
    row(
        "produce",
        produce::large,
        "produce, 1 KiB records, 128 KiB batches, 6 partitions, acks=all, librdkafka",
        &[CPU, MB, CLIENT_CPU],
        &[
            kafka("throughput, Kafka", MB, AtLeast(1.8)),
            kafka("CPU, Kafka", CPU, AtMost(0.35)),
            ratio("CPU, floor", "ours", "floor", CPU, AtMost(1.4)),
            ratio("`replicated` CPU, floor", "ours replicated", "floor", CPU, AtMost(1.4)),
            replicated("`replicated` CPU, Kafka", CPU, AtMost(0.25)),
            replicated("`replicated` throughput, Kafka", MB, AtLeast(3.0)),
        ],
    ),
    windows::LARGE,
    windows::MEDIUM,
    windows::JAVA,
    windows::SINGLE,
    windows::LARGEST,
    windows::ONE_PARTITION,
    windows::MANY_PARTITIONS,
    windows::LZ4,
    windows::READ,
    windows::ENCRYPTED,
    windows::CLUSTER,
    row(
        "flushed-partitions",
        produce::flushed_partitions,
        "`flushed` with 6, 100 and 1,000 partitions, Kafka with flush.messages=1",
        &[RECORDS, CPU],
        &[
            ratio("100 : 6", "ours 100", "ours 6", RECORDS, AtLeast(0.5)),
            ratio("1,000 : 6", "ours 1000", "ours 6", RECORDS, AtLeast(0.25)),
            ratio("100, Kafka", "ours 100", "kafka 100", RECORDS, AtLeast(5.0)),
            ratio("1,000, Kafka", "ours 1000", "kafka 1000", RECORDS, AtLeast(5.0)),
        ],
    ),
    row(
        "java",
        produce::java,
        "the first row with Kafka's Java producer",
        &[MB, CPU],
        &[replicated("`replicated` throughput, Kafka", MB, AtLeast(1.4))],
    ),
    row(
        "small",
        produce::small,
        "100 B records, 16 KiB batches, librdkafka",
        &[RECORDS, CPU],
        &[
            replicated("`replicated` records/s, Kafka", RECORDS, AtLeast(2.5)),
            replicated("`replicated` CPU, Kafka", CPU, AtMost(0.2)),
        ],
    ),
    row(
        "codecs",
        produce::codecs,
        "compressed batches, no rule needs the records (GB before compression)",
        &[CPU, MB],
        &[
            ratio("lz4 CPU, Kafka", "ours lz4", "kafka lz4", CPU, AtMost(0.2)),
            ratio("zstd CPU, Kafka", "ours zstd", "kafka zstd", CPU, AtMost(0.2)),
        ],
    ),
    row(
        "codecs-rule",
        produce::codecs_with_rule,
        "compressed batches, validated: `replicated` with a bound on timestamps, and at the defaults",
        &[CPU, MB],
        &[
            ratio("lz4 CPU, Kafka", "ours lz4", "kafka lz4", CPU, AtMost(0.5)),
            ratio("zstd CPU, Kafka", "ours zstd", "kafka zstd", CPU, AtMost(0.5)),
            ratio("default lz4 CPU, Kafka", "ours default lz4", "kafka lz4", CPU, AtMost(0.65)),
            ratio("default zstd CPU, Kafka", "ours default zstd", "kafka zstd", CPU, AtMost(0.65)),
        ],
    ),
    row(
        "consume",
        fetching::beginning,
        "consume from the beginning, large plaintext answers",
        &[CPU, MB],
        &[goal("CPU-s/GB", CPU, AtMost(0.25)), kafka("CPU, Kafka", CPU, AtMost(0.5))],
    ),
    row(
        "consume-tail",
        fetching::tail,
        "four consumers at the end of a log that grows by 60 MB/s; CPU beyond that of producing",
        &[CPU, READ],
        &[goal("CPU-s/GB", CPU, AtMost(0.25)), kafka("CPU, Kafka", CPU, AtMost(0.5))],
    ),
    row(
        "single",
        latency::closed_loop,
        "one 100 B record at a time, acks=1, closed loop, `replicated`",
        &[P50, P99],
        &[kafka("p50, Kafka", P50, AtMost(THIRD)), kafka("p99, Kafka", P99, AtMost(THIRD))],
    ),
    row(
        "e2e",
        latency::end_to_end,
        "end to end at 1,000 records/s, 6 partitions",
        &[P50, P99, RUN_CPU],
        END_TO_END,
    ),
    row(
        "e2e-partitions",
        latency::with_many_partitions,
        "the same with 200 partitions",
        &[P50, P99, RUN_CPU],
        END_TO_END,
    ),
    row(
        "e2e-5000",
        latency::at_a_high_rate,
        "end to end at 5,000 records/s, 6 partitions",
        &[P50, P99, P999, RECORDS, RUN_CPU],
        &[
            goal("records/s", RECORDS, AtLeast(4_950.0)),
            replicated("`replicated` p50, Kafka", P50, AtMost(THIRD)),
            replicated("`replicated` p99, Kafka", P99, AtMost(THIRD)),
            replicated("`replicated` p99.9, Kafka", P999, AtMost(0.2)),
        ],
    ),
    disks::REAL,
    disks::FAST,
    disks::SLOW,
    disks::CLUSTER,
    row(
        "guarantees",
        produce::guarantees,
        "the first row as an idempotent producer, and with a transaction every 100 ms",
        &[MB, CPU],
        &[
            ratio("throughput, idempotent : plain", "ours idempotent", "ours", MB, AtLeast(0.95)),
            ratio("throughput, transactional : plain", "ours transactional", "ours", MB, AtLeast(0.85)),
        ],
    ),
    row(
        "transactions",
        coordinators::transactions,
        "transactions one after the other, ten records of 1 KiB on each of three partitions",
        &[TRANSACTIONS, P50, P99],
        &[
            kafka("transactions/s, Kafka", TRANSACTIONS, AtLeast(1.0)),
            replicated("`replicated` transactions/s, Kafka", TRANSACTIONS, AtLeast(3.0)),
            replicated("`replicated` p99, Kafka", P99, AtMost(THIRD)),
        ],
    ),
    row(
        "offsets-loop",
        offsets_loop::librdkafka,
        "transactions of 30 records of 1 KiB and an offset, one after the other; librdkafka and brokers at their defaults",
        &[TRANSACTIONS, P50, P99],
        &[kafka("transactions/s, Kafka", TRANSACTIONS, AtLeast(15.0))],
    ),
    row(
        "offsets-loop-java",
        offsets_loop::java,
        "the same with Kafka's Java producer",
        &[TRANSACTIONS, P50, P99],
        &[],
    ),
    row(
        "commits",
        coordinators::commits,
        "32 consumers commit an offset at a time, each in a group of its own",
        &[COMMITS],
        &[],
    ),
    row(
        "rebalance",
        coordinators::rebalance,
        "ten members of a new group share 900 partitions, librdkafka",
        &[STABLE],
        &[
            ratio(
                "consumer protocol, Kafka",
                "ours, consumer protocol",
                "kafka, consumer protocol",
                STABLE,
                AtMost(0.2),
            ),
            ratio("classic, Kafka", "ours, classic", "kafka, classic", STABLE, AtMost(THIRD)),
        ],
    ),
    row(
        "memory",
        lifecycle::memory,
        "resident memory: idle, at most under the first row's load, with 10,000 partitions",
        &[IDLE_MIB, LOAD_MIB, MANY_MIB],
        &[
            goal("MiB idle", IDLE_MIB, AtMost(15.0)),
            goal("MiB under load", LOAD_MIB, AtMost(60.0)),
            goal("MiB, 10,000 partitions", MANY_MIB, AtMost(100.0)),
        ],
    ),
    row(
        "memory-returns",
        churn::memory_returns,
        "resident memory before and after six rounds of 3,000 topics, 40,000 groups, 60,000 producer ids and 8,000 connections",
        &[RESIDENT, ANON, FILE, PEAK],
        &[ratio("after : at first", "ours", "ours at first", RESIDENT, AtMost(1.5))],
    ),
    row(
        "start",
        lifecycle::start,
        "process start to first acknowledged record (acks=all)",
        &[EMPTY, THOUSAND, KILLED],
        &[
            goal("s, empty", EMPTY, AtMost(0.1)),
            goal("s, 1,000 partitions", THOUSAND, AtMost(0.3)),
            goal("s, 10 GB after kill -9", KILLED, AtMost(1.0)),
        ],
    ),
    row(
        "idle",
        lifecycle::idle,
        "CPU with 1,000 partitions and 10 waiting consumers of a group (kcat)",
        &[CORE],
        &[goal("% of a core", CORE, AtMost(0.5))],
    ),
    row(
        "tls",
        secure::encrypted,
        "the first row over TLS, and reading, with Kafka's Java clients",
        &[CPU, READ_CPU, MB],
        &[kafka("CPU, Kafka", CPU, AtMost(0.5)), kafka("CPU of reading, Kafka", READ_CPU, AtMost(0.5))],
    ),
    row(
        "logins",
        secure::logins,
        "clients that connect with a full TLS handshake and SCRAM-SHA-256, four at a time",
        &[LOGINS, LOGIN_CPU],
        &[kafka("connections/s, Kafka", LOGINS, AtLeast(3.0))],
    ),
    row(
        "acls",
        secure::acls,
        "the row `small` without an authorizer, and with 1,000 ACLs",
        &[MB, CPU],
        &[
            ratio("throughput, with : without", "ours with ACLs", "ours", MB, AtLeast(0.95)),
            ratio("CPU, with : without", "ours with ACLs", "ours", CPU, AtMost(1.05)),
        ],
    ),
    row(
        "mirror",
        mirror::copy,
        "copying a topic of 1 GB from Apache Kafka: over a link, and with MirrorMaker 2 (its CPU, and that of the Kafka broker that \
         it copies to)",
        &[MB, CPU],
        &[
            ratio("throughput, MirrorMaker", "ours", "mirrormaker", MB, AtLeast(5.0)),
            ratio("CPU, MirrorMaker", "ours", "mirrormaker", CPU, AtMost(0.1)),
        ],
    ),
    row(
        "queue",
        queues::ten_consumers,
        "ten Java share consumers accept the records of one partition: 100 B each, in batches of 16 KiB",
        &[RECORDS, PER_CPU],
        &[
            kafka("records per CPU-s, Kafka", PER_CPU, AtLeast(3.0)),
            kafka("throughput, Kafka", RECORDS, AtLeast(1.0)),
        ],
    ),
    row(
        "queue-members",
        queues::many_members,
        "the same with 200 consumers, for a minute",
        &[MEMBERS, EPOCHS, RECORDS],
        &[
            goal("members at the end", MEMBERS, AtLeast(200.0)),
            goal("changes of the group epoch", EPOCHS, AtMost(0.0)),
        ],
    ),
    row(
        "queue-memory",
        queues::memory,
        "a new node after ten share consumers have taken 500,000 records of a backlog of 1 million, and of 10 million",
        &[RSS_ANON],
        &[ratio("10 million : 1 million", "ours ×10", "ours", RSS_ANON, AtMost(1.1))],
    ),
    row(
        "compaction",
        compaction::by_keys,
        "compacting a partition with 1 million and 10 million keys of 16 B, each with two values of 100 B",
        &[COMPACTED, PER_MILLION],
        &[
            kafka("MB per CPU-s, Kafka", COMPACTED, AtLeast(2.0)),
            ratio("MB per CPU-s, Kafka, 10 million keys", "ours ×10", "kafka ×10", COMPACTED, AtLeast(2.0)),
            ratio("time per key, 10 million : 1 million", "ours ×10", "ours", PER_MILLION, AtMost(1.25)),
        ],
    ),
    row(
        "scrub",
        scrub::beside_a_producer,
        "produce as in the first row, while the scrubber reads at its default rate, and without it",
        &[MB, CPU, READ, OLD_CACHED, RECENT_CACHED],
        &[
            ratio("throughput, without", "ours", "without", MB, AtLeast(0.97)),
            goal("% of old records cached", OLD_CACHED, AtMost(1.0)),
            goal("% of recent records cached", RECENT_CACHED, AtLeast(99.0)),
        ],
    ),
    row(
        backup::NAME,
        backup::copy,
        "a backup and a restore of 1 GB and of 10 GB in six partitions, and `cp` with `sync` of the same files",
        &[MB, PEAK_MIB],
        &[
            ratio("backup, cp", "backup", "cp", MB, AtLeast(0.5)),
            ratio("restore, cp", "restore", "cp", MB, AtLeast(0.5)),
            ratio("backup, cp, 10 GB", "backup ×10", "cp ×10", MB, AtLeast(0.5)),
            ratio("restore, cp, 10 GB", "restore ×10", "cp ×10", MB, AtLeast(0.5)),
            ratio("memory of a backup, 10 GB to 1 GB", "backup ×10", "backup", PEAK_MIB, AtMost(1.25)),
            ratio("memory of a restore, 10 GB to 1 GB", "restore ×10", "restore", PEAK_MIB, AtMost(1.25)),
        ],
    ),
    row(
        "tier",
        tiers::directory,
        "uploading 0.5 GB of one partition to a directory store, and reading it from there",
        &[CPU, READ_CPU, MB],
        &[
            goal("CPU of the upload", CPU, AtMost(1.0)),
            kafka("CPU of the read, Kafka", READ_CPU, AtMost(1.0)),
        ],
    ),
    row(
        "tier-upload",
        tiers::upload,
        "uploading 0.5 GB of one partition to MinIO, with a CRC and with a signed SHA-256",
        &[CPU],
        &[
            goal("CPU with a CRC", CPU, AtMost(1.0)),
            goal_of("CPU with SHA-256", "ours signed", CPU, AtMost(1.0)),
        ],
    ),
    row(
        "tier-bucket",
        tiers::catch_up,
        "one consumer reads 1 GB from MinIO with 30 ms added to each request; `curl` downloads eight objects at once",
        &[MB],
        &[ratio("throughput, curl", "ours", "curl", MB, AtLeast(0.7))],
    ),
    row(
        "tier-history",
        cluster::history,
        "three nodes with a tiered partition of 1 GB and of 10 GB: adding replicas, a restart, and the memory after it",
        &[ADDED, WHOLE, RESIDENT],
        &[
            ratio("adding replicas, 10 GB to 1 GB", "ours ×10", "ours", ADDED, AtMost(1.25)),
            ratio("restart, 10 GB to 1 GB", "ours ×10", "ours", WHOLE, AtMost(1.25)),
            ratio("memory, 10 GB to 1 GB", "ours ×10", "ours", RESIDENT, AtMost(1.25)),
        ],
    ),
    row(
        "cluster-gap",
        cluster::gap,
        "three nodes, three partitions with three replicas, acks=all, librdkafka at its defaults: how long writes stand still",
        &[P50_MS, P99_MS, MAX_MS, COUNT],
        &[
            goal_of("ms after kill -9, p99", "ours, killed", P99_MS, AtMost(1_000.0)),
            goal_of("ms, leader moved, p99", "ours, moved by ElectLeaders", P99_MS, AtMost(100.0)),
            goal_of("ms, SIGTERM, p99", "ours, moved by SIGTERM", P99_MS, AtMost(100.0)),
        ],
    ),
    row(
        "cluster-controller",
        cluster::controller,
        "kill -9 of the controller: how long no config can be changed, by partitions with two replicas each",
        &[P50_MS, MAX_MS],
        &[
            goal_of("ms, 10,000 partitions", "ours, 10,000 partitions", MAX_MS, AtMost(1_500.0)),
            ratio("10,000 : 100", "ours, 10,000 partitions", "ours, 100 partitions", P50_MS, AtMost(1.5)),
        ],
    ),
    row(
        "cluster-produce",
        cluster::produce,
        "produce as in the first row, with three replicas and min.insync.replicas 2; CPU of all three brokers",
        &[CPU, MB, CLIENT_CPU, QUIET],
        &[
            kafka("throughput, Kafka", MB, AtLeast(2.0)),
            replicated("`replicated` throughput, Kafka", MB, AtLeast(3.0)),
            replicated("`replicated` CPU, Kafka", CPU, AtMost(0.25)),
        ],
    ),
    row(
        "cluster-single",
        cluster::single,
        "one 100 B record at a time, three replicas, acks=all, closed loop",
        &[P50, P99, QUIET],
        &[
            replicated("`replicated` p50, Kafka", P50, AtMost(THIRD)),
            replicated("`replicated` p99, Kafka", P99, AtMost(THIRD)),
        ],
    ),
    row(
        "cluster-offsets-loop",
        cluster::offsets_loop,
        "the row `offsets-loop` on three nodes, with three replicas",
        &[TRANSACTIONS, P50, P99],
        &[],
    ),
    row(
        "cluster-memory",
        cluster::memory,
        "resident memory of a node per idle partition replica, 5,000 partitions with three replicas",
        &[KIB_PER_REPLICA, EMPTY_MIB],
        &[goal("KiB per replica", KIB_PER_REPLICA, AtMost(8.0))],
    ),
    row(
        "cluster-start",
        cluster::start,
        "start of a killed node with 1,000 partitions of three segments and more",
        &[UP, WHOLE, SEGMENTS],
        &[goal("s until it serves", UP, AtMost(1.0))],
    ),
    row(
        "sql-nexmark",
        sql::nexmark,
        "20 Nexmark queries as jobs and on Flink with RocksDB; `ours` and `flink` are geometric means",
        &[EVENTS, FLINK_EVENTS, BROKER_CPU, FLINK_BROKER_CPU, EQUAL],
        &[
            goal("equal results", EQUAL, AtLeast(20.0)),
            ratio("events per CPU-s, Flink", "ours", "flink", EVENTS, AtLeast(2.5)),
            goal("the lowest ratio of a query", LOWEST, AtLeast(1.0)),
        ],
    ),
    row(
        "sql-window",
        sql::window,
        "clicks per page and minute, as a job and with Kafka Streams",
        &[EVENTS, PEAK, BROKER_CPU],
        &[
            ratio("events per CPU-s, Kafka Streams", "ours", "streams", EVENTS, AtLeast(3.0)),
            ratio("memory, Kafka Streams", "ours", "streams", PEAK, AtMost(0.25)),
        ],
    ),
    row(
        "sql-latency",
        sql::latency,
        "from an input record to its committed count, at 1,000 records/s",
        &[P50_MS, P99_MS, MAX_MS],
        &[goal("ms, p99", P99_MS, AtMost(250.0))],
    ),
    row(
        "sql-lookup",
        sql::lookup,
        "`SELECT` by key with `POST /sql`, in a job's result with a million keys",
        &[P50_MS, P99_MS, COUNT],
        &[goal("ms, p99", P99_MS, AtMost(10.0))],
    ),
    row(
        "sql-kill",
        sql::kill,
        "kill -9 of the worker under that load",
        &[FIRST_MS],
        &[goal("ms", FIRST_MS, AtMost(1_000.0))],
    ),
    row(
        "sql-restore",
        sql::restore,
        "a start without the local store, with 1 GiB of state, as a job and with Kafka Streams",
        &[RESTORED, RESTORE_CPU],
        &[ratio("time, Kafka Streams", "ours", "streams", RESTORED, AtMost(0.5))],
    ),
    row(
        "sql-state",
        sql::large_state,
        "a job with 5 GiB of state in keys of 1 KiB, under the default memory limit",
        &[STATE, PEAK, EVENTS, RECORDS],
        &[goal("MiB", PEAK, AtMost(512.0))],
    ),
    row(
        "sql-frames",
        sql::frames,
        "`LAG` and `MATCH_RECOGNIZE` with 600,000 pending rows of 1 KiB, under the default memory limit",
        &[PEAK, EVENTS],
        &[
            goal_of("MiB, LAG", "frames", PEAK, AtMost(512.0)),
            goal_of("MiB, patterns", "patterns", PEAK, AtMost(512.0)),
        ],
    ),
    row(
        "sql-avro",
        sql::avro,
        "an aggregate of the same records in Avro and in JSON",
        &[EVENTS],
        &[ratio("events per CPU-s, Avro : JSON", "avro", "json", EVENTS, AtLeast(1.0))],
    ),
    row(
        "sql-idle",
        sql::idle,
        "a node without jobs, and a job without new input",
        &[PRIVATE, RESIDENT, WRITTEN, CORE],
        // The goal is 15 MB.
        &[goal("MiB private", PRIVATE, AtMost(14.3)), goal("bytes written", WRITTEN, AtMost(0.0))],
    ),
    row(
        "sql-runaway",
        sql::runaway,
        "a producer of 1,000 records/s, acks=all, `flushed`, beside a job with an exploding join and without it",
        &[P50, P99, CORE],
        &[ratio("p99, beside : without", "beside", "without", P99, AtMost(2.0))],
    ),
    row(
        "sql-connect-apply",
        sql::apply,
        "a backlog of pgbench into PostgreSQL, with a replication and with a native subscription",
        &[TRANSACTIONS],
        &[ratio("transactions/s, native", "ours", "native", TRANSACTIONS, AtLeast(0.7))],
    ),
    row(
        "sql-connect-capture",
        sql::capture,
        "a backlog of pgbench into topics, with a replication and with Debezium",
        &[CHANGES, RECORDS, BROKER_CPU],
        &[ratio("changes per CPU-s, Debezium", "ours", "debezium", CHANGES, AtLeast(3.0))],
    ),
    row(
        "sql-connect-memory",
        sql::replication_memory,
        "a replication of 500 tables, and of one transaction of 2 GB",
        &[PEAK],
        &[
            goal_of("MiB, 500 tables", "tables", PEAK, AtMost(512.0)),
            goal_of("MiB, 2 GB", "transaction", PEAK, AtMost(512.0)),
        ],
    ),
    row(
        "sql-connect-http",
        sql::http,
        "the HTTP sink with 64 concurrent requests of 100 ms each",
        &[RECORDS],
        &[goal("rows/s", RECORDS, AtLeast(200.0))],
    ),
];

/// The row of this name.
pub(crate) fn find(name: &str) -> Option<&'static Row> {
    ROWS.iter().find(|row| row.name == name)
}
