//! The metrics page, in OpenMetrics text. Names are those that the usual Kafka dashboards query (Kafka's MBeans as the
//! Prometheus JMX exporter spells them), read at the moment of the scrape; docs/operating/metrics.md lists queries.

pub(super) mod census;
mod clients;
mod groups;
mod health;
mod limits;
mod page;
mod sql_jobs;
pub(super) mod topics;
pub(super) mod window;

use super::State;
use crate::process::usage::Process;
use admin::lag::Survey;
use base::Timestamp;
use broker::Directory;
use broker::{Census, CopyState, LinkState, LocalPartition};
use cluster::tier::TierUsage;
use page::Page;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, text};
use prometheus_client::registry::Registry;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError};
use window::QUANTILES;
use wire::ApiKey;

/// What the page is.
pub(super) const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// As many clients are listed at most.
const CLIENTS_MAX: usize = 1_000;

/// The page as of now.
pub(super) fn page(scrape: Scrape) -> Result<String, fmt::Error> {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(scrape));
    let mut page = String::new();
    text::encode(&mut page, &registry)?;
    Ok(page)
}

/// A node, and the metrics that its owners have returned for this page.
#[derive(Debug)]
pub(super) struct Scrape {
    pub(super) state: State,
    /// None if the partitions wait for a stalled disk.
    pub(super) census: Option<Census>,
    /// None if there was no reply in time.
    pub(super) groups: Option<Arc<Survey>>,
}

impl Collector for Scrape {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut page = Page(encoder);
        self.state.traffic(&mut page)?;
        self.state.latencies(&mut page)?;
        self.state.throttles(&mut page)?;
        page.gauge(
            "kafka_controller_kafkacontroller_activecontrollercount",
            "1 on the active controller",
            u64::from(self.state.shared.counters.is_controller()),
        )?;
        if let Some(census) = &self.census {
            cluster(census, &mut page)?;
            partitions(&census.local, &mut page)?;
            tiers(&census.local, &mut page)?;
            open_transactions(&census.local, self.state.clock.now().wall, &mut page)?;
        }
        if let Some(groups) = &self.groups {
            let series_max = self.state.view().node.config.group_coordinator.metrics_offsets_max;
            groups::write(groups, &self.state.shared.counters, series_max, &mut page)?;
        }
        self.state.certificates(&mut page)?;
        self.state.disk(&mut page)?;
        health::write(&self.state.shared.health, &mut page)?;
        copies(&self.state.shared.mirrors.snapshot(), &mut page)?;
        sql_jobs::write(&self.state.shared.sql_jobs, &mut page)?;
        let pushed = self.state.shared.telemetry.pushed(self.state.clock.now().mono);
        clients::write(&pushed, &mut page)?;
        self.state.connections(&mut page)?;
        limits::write(&self.state.shared, self.state.clock.now().mono, &mut page)?;
        topics::write(&self.state, &mut page)?;
        process(&mut page)
    }
}

impl State {
    fn certificates(&self, page: &mut Page<'_>) -> fmt::Result {
        let rows = self.encrypted.iter().filter_map(|tls| {
            Some(([("listener", tls.listener.clone())], u64::try_from(tls.expires()?).unwrap_or(0)))
        });
        let help = "When the certificate of a listener expires, in seconds since 1970";
        page.gauges("ottla_tls_certificate_expires_seconds", help, rows)
    }

    fn disk(&self, page: &mut Page<'_>) -> fmt::Result {
        let counters = &self.shared.counters;
        page.counter(
            "ottla_scrub_bytes",
            "Bytes that the scrubber has checked",
            counters.scrubbed_bytes.load(Ordering::Relaxed),
        )?;
        let help = "When the scrubber's last complete pass began, in seconds since 1970; 0 before the first";
        page.gauge(
            "ottla_scrub_pass_start_seconds",
            help,
            counters.scrubbed_since.load(Ordering::Relaxed) / 1000,
        )?;
        for (name, help, count) in [
            ("ottla_tier_uploaded_bytes", "Bytes uploaded to tiered storage", &counters.uploaded_bytes),
            (
                "ottla_tier_downloaded_bytes",
                "Bytes downloaded from tiered storage",
                &counters.downloaded_bytes,
            ),
            ("ottla_tier_read_back_bytes", "Bytes checked in tiered storage", &counters.read_back_bytes),
            (
                "ottla_tier_scrubbed_bytes",
                "Bytes scrubbed in tiered storage",
                &counters.remote_scrubbed_bytes,
            ),
            ("ottla_tier_reuploaded_objects", "Lost objects uploaded again", &counters.reuploaded_objects),
            (
                "ottla_tier_failed_requests",
                "Requests to tiered storage that failed",
                &counters.failed_store_requests,
            ),
        ] {
            page.counter(name, help, count.load(Ordering::Relaxed))?;
        }
        let all = self.shared.directories.all();
        let by_directory = |value: fn(&Directory) -> Option<u64>| {
            all.iter().filter_map(move |directory| {
                Some(([("directory", directory.path.clone())], value(directory)?))
            })
        };
        page.gauges(
            "ottla_log_dir_offline",
            "Whether a log directory has failed",
            by_directory(|dir| Some(dir.failure().is_some().into())),
        )?;
        page.gauges(
            "ottla_log_dir_free_bytes",
            "Free space of the file system with a log directory",
            by_directory(|dir| Some(dir.room()?.free)),
        )?;
        page.gauges(
            "ottla_log_dir_total_bytes",
            "Size of the file system with a log directory",
            by_directory(|dir| Some(dir.room()?.total)),
        )?;
        let Some(cluster::load::Room { free, total }) = all[0].room() else { return Ok(()) };
        page.gauge(
            "ottla_disk_free_bytes",
            "Free space of the file system with the first log directory",
            free,
        )?;
        page.gauge("ottla_disk_total_bytes", "Size of the file system with the first log directory", total)
    }

    fn connections(&self, page: &mut Page<'_>) -> fmt::Result {
        let (clients, left_out) = self.shared.connected.list(CLIENTS_MAX);
        let rows = clients.into_iter().map(|(client, count)| {
            let node = client.node.map_or(String::new(), |node| node.to_string());
            let labels = [
                ("listener", client.listener.to_string()),
                ("node", node),
                ("user", client.user),
                ("client_id", client.client_id),
                ("host", client.host.to_string()),
            ];
            (labels, count)
        });
        page.gauges("ottla_connections", "Connections by client", rows)?;
        let help = "Clients whose connections are not listed, because there are too many";
        page.gauge("ottla_connections_left_out", help, left_out as u64)
    }

    fn traffic(&self, page: &mut Page<'_>) -> fmt::Result {
        let counters = &self.shared.counters;
        let load = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let topics = "kafka_server_brokertopicmetrics";
        let of_api = |key| counters.requests(key);
        for (name, help, value) in [
            ("bytesin", "Bytes of records appended", load(&counters.bytes_in)),
            ("bytesout", "Bytes of records handed to consumers", load(&counters.bytes_out)),
            ("messagesin", "Records appended", load(&counters.messages_in)),
            ("totalproducerequests", "Produce requests", of_api(ApiKey::Produce)),
            ("totalfetchrequests", "Fetch requests", of_api(ApiKey::Fetch)),
            ("failedproducerequests", "Produces that failed", load(&counters.failed_produces)),
            ("failedfetchrequests", "Fetches that failed", load(&counters.failed_fetches)),
        ] {
            page.counter(&format!("{topics}_{name}"), help, value)?;
        }
        let delayed = load(&counters.delayed_logins);
        page.counter(
            "ottla_delayed_logins",
            "Logins that had to wait or were refused after failed ones",
            delayed,
        )?;
        let lost = self.view().node.audit.records().map_or(0, |records| load(&records.lost));
        page.counter("ottla_audit_records_lost", "Records that are missing in the audit topic", lost)?;
        let requests = broker::TABLE.iter().map(|row| ([("request", row.key.name())], of_api(row.key)));
        page.counters("kafka_network_requestmetrics_requests", "Requests by API", requests)
    }

    /// Kafka's names, with the JMX exporter's way of writing them.
    fn throttles(&self, page: &mut Page<'_>) -> fmt::Result {
        let (now, throttles) = (self.clock.now().mono, &self.shared.throttles);
        let of = |who: &str| format!("kafka_server_{who}replication_byte_rate");
        let help = "Bytes per second handed to throttled replicas that are not in sync";
        page.gauge(&of("leader"), help, throttles.leader.byte_rate(now))?;
        let help = "Bytes per second fetched of throttled replicas that are not in sync";
        page.gauge(&of("follower"), help, throttles.follower.byte_rate(now))?;
        let by_quota = self.shared.quotas.throttled_millis();
        let rows = by_quota.map(|(key, millis)| ([("quota", key.name())], millis));
        let help = "Throttle time of clients in milliseconds, by quota";
        page.counters("ottla_client_quota_throttle_time_ms", help, rows)
    }

    fn latencies(&self, page: &mut Page<'_>) -> fmt::Result {
        let second = self.clock.now().mono.as_nanos() / 1_000_000_000;
        let mut window = self.window.lock().unwrap_or_else(PoisonError::into_inner);
        let took = window.take_snapshot(second, &self.shared.latencies());
        let rows = took.iter().flat_map(|took| {
            QUANTILES.iter().zip(took.millis).map(|((name, _), millis)| {
                ([("request", took.api.name().to_owned()), ("quantile", (*name).to_owned())], millis)
            })
        });
        let help = "Milliseconds from a whole request to its reply, of the last minute";
        page.gauges("kafka_network_requestmetrics_totaltimems", help, rows)
    }
}

fn cluster(census: &Census, page: &mut Page<'_>) -> fmt::Result {
    for (name, help, value) in [
        ("kafka_server_replicamanager_partitioncount", "Replicas on this node", census.assigned),
        ("kafka_server_replicamanager_leadercount", "Partitions led by this node", census.led),
        (
            "kafka_server_replicamanager_underreplicatedpartitions",
            "Led partitions of which a replica is not in sync",
            census.under_replicated,
        ),
        (
            "kafka_server_replicamanager_underminisrpartitioncount",
            "Led partitions with fewer in-sync replicas than acks=all needs",
            census.under_min_isr,
        ),
        (
            "kafka_server_replicamanager_offlinereplicacount",
            "Replicas of this node that cannot be served",
            census.offline,
        ),
        ("kafka_controller_kafkacontroller_activebrokercount", "Brokers that serve", census.active_brokers),
        (
            "kafka_controller_kafkacontroller_fencedbrokercount",
            "Registered brokers that do not serve",
            census.fenced_brokers,
        ),
        ("kafka_controller_kafkacontroller_globaltopiccount", "Topics of the cluster", census.topics),
        (
            "kafka_controller_kafkacontroller_globalpartitioncount",
            "Partitions of the cluster",
            census.partitions,
        ),
        (
            "kafka_controller_kafkacontroller_offlinepartitionscount",
            "Partitions of the cluster without a leader",
            census.leaderless,
        ),
        (
            "kafka_controller_kafkacontroller_preferredreplicaimbalancecount",
            "Partitions led by another than their preferred leader",
            census.displaced,
        ),
    ] {
        page.gauge(name, help, value as u64)?;
    }
    Ok(())
}

fn tiers(local: &[LocalPartition], page: &mut Page<'_>) -> fmt::Result {
    type Value = fn(TierUsage) -> Option<u64>;
    let gauges: [(&str, &str, Value); 4] = [
        ("ottla_tier_remote_bytes", "Bytes in tiered storage", |tier| Some(tier.remote_bytes)),
        ("ottla_tier_upload_lag_bytes", "Local bytes that are not uploaded", |tier| tier.lag_bytes),
        ("ottla_tier_end_offset", "First offset that is not uploaded", |tier| tier.tier_end.try_into().ok()),
        ("ottla_tier_local_start_offset", "First offset on disk", |tier| tier.local_start.try_into().ok()),
    ];
    gauges.into_iter().try_for_each(|(name, help, value)| {
        let rows = local.iter().filter_map(|partition| {
            let value = value(partition.tier?)?;
            Some((
                [("topic", partition.topic.to_string()), ("partition", partition.index.to_string())],
                value,
            ))
        });
        page.gauges(name, help, rows)
    })
}

fn partitions(local: &[LocalPartition], page: &mut Page<'_>) -> fmt::Result {
    type Value = fn(&LocalPartition) -> u64;
    let of = |name: &str, help: &str, value: Value, page: &mut Page<'_>| {
        let rows = local.iter().map(|partition| {
            let labels = [("topic", partition.topic.to_string()), ("partition", partition.index.to_string())];
            (labels, value(partition))
        });
        page.gauges(name, help, rows)
    };
    of("kafka_log_log_size", "Bytes on disk", |log| log.bytes, page)?;
    of("kafka_log_log_logstartoffset", "First offset", |log| log.start.0.unsigned_abs(), page)?;
    of("kafka_log_log_logendoffset", "Offset of the next record", |log| log.end.0.unsigned_abs(), page)?;
    let help = "First offset that consumers do not see yet";
    of("kafka_cluster_partition_highwatermark", help, |log| log.high_watermark.0.unsigned_abs(), page)
}

/// Only of partitions that have one: most never do.
fn open_transactions(local: &[LocalPartition], now: Timestamp, page: &mut Page<'_>) -> fmt::Result {
    let rows = local.iter().filter_map(|partition| {
        let labels = [("topic", partition.topic.to_string()), ("partition", partition.index.to_string())];
        Some((labels, now.since(partition.open_transaction?).as_millis() / 1_000))
    });
    let help = "Age of the oldest open transaction in seconds, by partition";
    page.gauges("ottla_partition_open_transaction_seconds", help, rows)
}

/// Of the partitions that this node copies from other clusters.
fn copies(links: &BTreeMap<String, LinkState>, page: &mut Page<'_>) -> fmt::Result {
    type Value = fn(&CopyState) -> Option<u64>;
    let of = |name: &str, help: &str, value: Value, page: &mut Page<'_>| {
        let all =
            links.iter().flat_map(|(link, state)| state.partitions.iter().map(move |copy| (link, copy)));
        let rows = all.filter_map(|(link, ((topic, partition), copy))| {
            let labels =
                [("link", link.clone()), ("topic", topic.to_string()), ("partition", partition.to_string())];
            Some((labels, value(copy)?))
        });
        page.gauges(name, help, rows)
    };
    let missing = |copy: &CopyState| copy.missing().map(i64::unsigned_abs);
    of("ottla_mirror_missing_records", "Records that are not copied yet", missing, page)?;
    let lag = |copy: &CopyState| u64::try_from(copy.lag_ms).ok().map(|millis| millis / 1_000);
    of("ottla_mirror_lag_seconds", "For how long records have been missing", lag, page)?;
    let failed = |copy: &CopyState| Some(u64::from(copy.error.is_some()));
    of("ottla_mirror_failed", "1 if the partition cannot be copied", failed, page)?;
    let states = links.iter().map(|(link, state)| {
        ([("link", link.clone())], u64::from(state.error.is_none() && state.source_cluster.is_some()))
    });
    page.gauges("ottla_mirror_link_up", "1 if the link reaches its source cluster", states)
}

fn process(page: &mut Page<'_>) -> fmt::Result {
    let process = Process::read();
    page.counter("process_cpu_seconds", "User and system time", process.cpu_seconds)?;
    page.gauge("process_resident_memory_bytes", "Resident memory", process.resident_bytes)?;
    page.gauge("process_open_fds", "Open file descriptors", process.open_files)?;
    page.gauge("process_max_fds", "The most that may be open", process.open_files_max)
}
