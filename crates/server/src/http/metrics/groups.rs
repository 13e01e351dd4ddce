//! The metrics of groups: counts have Kafka's names, and offsets those of kafka_exporter.

use super::page::{Number as _, Page};
use admin::lag::{PartitionLag, Survey, TopicLag};
use broker::{CountedGroup, Counters, LoadTimes, QueueCensus};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

/// Kafka's name for a state, and that of its metric.
const STATES: [(&str, &str); 5] = [
    ("Empty", "kafka_coordinator_group_groupmetadatamanager_numgroupsempty"),
    ("PreparingRebalance", "kafka_coordinator_group_groupmetadatamanager_numgroupspreparingrebalance"),
    ("CompletingRebalance", "kafka_coordinator_group_groupmetadatamanager_numgroupscompletingrebalance"),
    ("Stable", "kafka_coordinator_group_groupmetadatamanager_numgroupsstable"),
    ("Dead", "kafka_coordinator_group_groupmetadatamanager_numgroupsdead"),
];

pub(super) fn write(
    Survey { census, topics, .. }: &Survey,
    counters: &Counters,
    series_max: usize,
    page: &mut Page<'_>,
) -> fmt::Result {
    let of_state = |state: &str| census.states.iter().find(|(name, _)| *name == state).map_or(0, |(_, n)| *n);
    let all: usize = census.states.iter().map(|(_, count)| count).sum();
    page.gauge("kafka_coordinator_group_groupmetadatamanager_numgroups", "Groups", all as u64)?;
    for (state, name) in STATES {
        page.gauge(name, &format!("Groups in the state {state}"), of_state(state) as u64)?;
    }
    let offsets = census.offsets as u64;
    page.gauge("kafka_coordinator_group_groupmetadatamanager_numoffsets", "Committed offsets", offsets)?;
    loading(counters, page)?;
    members(&census.groups, page)?;
    let events = counters.share.events().map(|(event, count)| ([("event", event)], count));
    page.counters(
        "ottla_share_records",
        "Records of share groups in the partitions that this node leads",
        events,
    )?;
    let dropped = counters.share.dropped().map(|(cause, count)| ([("cause", cause)], count));
    page.counters(
        "ottla_share_dropped_records",
        "Records that share groups have given up without a dead letter",
        dropped,
    )?;
    queues(&census.queues, page)?;
    by_topic(topics, page)?;
    by_partition(topics, series_max, page)
}

fn loading(counters: &Counters, page: &mut Page<'_>) -> fmt::Result {
    load_times("group", &counters.group_loads, page)?;
    load_times("transaction", &counters.transaction_loads, page)?;
    load_times("share", &counters.share_loads, page)?;
    load_times("schema", &counters.schema_loads, page)
}

fn load_times(coordinator: &str, times: &LoadTimes, page: &mut Page<'_>) -> fmt::Result {
    let load = |count: &AtomicU64| count.load(Ordering::Relaxed);
    let average = load(&times.millis) / load(&times.count).max(1);
    let of = format!("kafka_server_{coordinator}_coordinator_metrics_partition_load_time");
    let help = format!(
        "Milliseconds that the {coordinator} coordinator took at most to load a partition, since the start"
    );
    page.gauge(&format!("{of}_max"), &help, load(&times.millis_max))?;
    page.gauge(&format!("{of}_avg"), "The same on average", average)
}

fn members(groups: &[CountedGroup], page: &mut Page<'_>) -> fmt::Result {
    let row = |group: &CountedGroup| ([("consumergroup", group.id.clone())], group.members as u64);
    page.gauges("kafka_consumergroup_members", "Members of a group", groups.iter().map(row))
}

fn queues(queues: &QueueCensus, page: &mut Page<'_>) -> fmt::Result {
    let (mut lost, mut blocked) = (BTreeMap::<_, u64>::new(), BTreeMap::<_, u64>::new());
    for (at, loss, _) in &queues.losses {
        *lost.entry(labels(&at.group, &at.topic)).or_default() += loss.count;
    }
    for (at, why) in &queues.blocked {
        let [group, topic] = labels(&at.group, &at.topic);
        *blocked.entry([group, topic, ("cause", why.name().to_owned())]).or_default() += 1;
    }
    let help = "Records that were deleted before a share group finished them, until a day after the last";
    page.gauges("ottla_share_lost_records", help, lost.into_iter())?;
    page.gauges(
        "ottla_share_blocked_partitions",
        "Partitions in which a share group is held up",
        blocked.into_iter(),
    )
}

/// A value of a group in a partition, if it is known.
type Value = fn(&PartitionLag) -> Option<u64>;

const OFFSET: Value = |it| it.offset.map(i64::unsigned_abs);
const LAG: Value = |it| it.lag().map(i64::unsigned_abs);

/// Sums and ages that would lack a partition are left out.
fn by_topic(topics: &[TopicLag], page: &mut Page<'_>) -> fmt::Result {
    let mut write = |name: &str, help: &str, of: &dyn Fn(&[PartitionLag]) -> Option<f64>| {
        page.gauges(
            name,
            help,
            topics.iter().filter_map(|it| Some((labels(&it.group, &it.topic), of(&it.partitions)?))),
        )
    };
    let sum = |value: Value| move |all: &[PartitionLag]| all.iter().map(|it| Some(value(it)?.number())).sum();
    write("kafka_consumergroup_current_offset_sum", "The sum of a group's offsets in a topic", &sum(OFFSET))?;
    write("kafka_consumergroup_lag_sum", "Records of a topic that a group has not processed", &sum(LAG))?;
    let help = "Partitions in which the lag of a group is unknown";
    write("ottla_consumergroup_lag_unknown_partitions", help, &sum(|it| Some(it.lag().is_none().into())))?;
    let help =
        "Offsets that a group misses, because its offset is before the log start or beyond the log end";
    write("ottla_consumergroup_missed_records", help, &sum(|it| it.position.as_ref().map(|_| it.missed)))?;
    let age = |all: &[PartitionLag]| {
        let millis = all.iter().try_fold(0, |max, it| Some(it.age?.as_millis().max(max)))?;
        Some(millis.number() / 1_000.0)
    };
    write(
        "ottla_consumergroup_lag_seconds",
        "Age of the oldest record that a group has not processed",
        &age,
    )?;
    let used =
        |all: &[PartitionLag]| Some(all.iter().filter_map(|it| it.retention_used).max()?.number() / 100.0);
    let help =
        "Age or size of a group's backlog as a fraction of the topic's retention, in the worst partition";
    write("ottla_consumergroup_retention_used_ratio", help, &used)
}

/// Lists all partitions of a group in a topic or none, so that the limit does not falsify a sum over them.
fn by_partition(topics: &[TopicLag], mut room: usize, page: &mut Page<'_>) -> fmt::Result {
    let (listed, left_out): (Vec<_>, Vec<_>) = topics
        .iter()
        .partition(|it| room.checked_sub(it.partitions.len()).inspect(|left| room = *left).is_some());
    let rows = |value: Value| {
        listed.iter().flat_map(move |of| {
            of.partitions.iter().filter_map(move |it| {
                let [group, topic] = labels(&of.group, &of.topic);
                Some(([group, topic, ("partition", it.index.to_string())], value(it)?))
            })
        })
    };
    page.gauges("kafka_consumergroup_current_offset", "Where a group goes on reading", rows(OFFSET))?;
    page.gauges("kafka_consumergroup_lag", "Records that a group has not processed", rows(LAG))?;
    let help = "Offsets of groups beyond ottla.metrics.group.offsets.max, which have no series by partition";
    page.gauge(
        "ottla_consumergroup_left_out",
        help,
        left_out.iter().map(|it| it.partitions.len() as u64).sum::<u64>(),
    )
}

fn labels(group: &str, topic: &str) -> [(&'static str, String); 2] {
    [("consumergroup", group.to_owned()), ("topic", topic.to_owned())]
}
