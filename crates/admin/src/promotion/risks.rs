//! What a failover loses or may lose, as far as the target cluster can tell without the source.

use super::TargetCluster;
use base::Span;
use client::Transport as _;
use client::core::Target;
use mirror::admin::{PLACEHOLDER_PRODUCER, Status};
use std::collections::{BTreeMap, BTreeSet};
use wire::describe_producers::{DescribeProducersRequest, TopicRequest};

/// How long a leader may take to respond, so that a dead one does not hold up a failover.
const TIMEOUT: Span = Span::from_secs(5);

/// The partitions that a transactional producer of the source has written to.
#[derive(Default)]
struct Written {
    open: Vec<String>,
    ended: Vec<String>,
}

/// Missing records, unknown lags and transactions that may be torn, a sentence each.
pub(super) async fn failover_risks(
    cluster: &impl TargetCluster,
    status: &Status,
    topics: &BTreeSet<String>,
) -> Vec<String> {
    let mut risks: Vec<String> = topics.iter().filter_map(|topic| missing(status, topic)).collect();
    let may_lag = !risks.is_empty();
    let mut producers: BTreeMap<i64, Written> = BTreeMap::new();
    let mut checked: BTreeMap<String, usize> = BTreeMap::new();
    for (leader, request) in requests(status, topics) {
        let response =
            cluster.admin().transport().send(Target::Broker(leader), 0..=0, request, TIMEOUT).await;
        for topic in response.unwrap_or_default().topics {
            for part in topic.partitions.iter().filter(|part| part.error_code == 0) {
                *checked.entry(topic.name.to_string()).or_default() += 1;
                let name = format!("{}-{}", topic.name, part.partition_index);
                for producer in &part.active_producers {
                    let (id, first) = (producer.producer_id, producer.current_txn_start_offset);
                    if first >= 0 {
                        producers.entry(id).or_default().open.push(format!("{name} from offset {first}"));
                    } else if producer.coordinator_epoch >= 0 && id != PLACEHOLDER_PRODUCER {
                        producers.entry(id).or_default().ended.push(name.clone());
                    }
                }
            }
        }
    }
    risks.extend(producers.iter().filter_map(|(id, written)| written.risk(*id, may_lag)));
    for (name, topic) in status.topics.iter().filter(|(name, _)| topics.contains(*name)) {
        if checked.get(name) != Some(&topic.leaders.len()) {
            risks.push(format!(
                "{name}: its open transactions are unknown (no leader, or no permission to read it)"
            ));
        }
    }
    risks
}

fn missing(status: &Status, topic: &str) -> Option<String> {
    let count: i64 = status.partitions(topic).iter().filter_map(|(_, part)| part.missing()).sum();
    let link = status.topics.get(topic).and_then(|topic| status.links.get(&topic.link));
    let throttled =
        link.filter(|link| link.is_throttled()).map(|_| "the source throttles the link".to_owned());
    match (count, status.error(topic).or(throttled)) {
        (0, None) => None,
        (0, Some(why)) => Some(format!("{topic}: the number of missing records is unknown ({why})")),
        (_, None) => Some(format!("{topic}: {count} records of the source are not copied")),
        (_, Some(why)) => {
            Some(format!("{topic}: at least {count} records of the source are not copied ({why})"))
        }
    }
}

fn requests(status: &Status, topics: &BTreeSet<String>) -> BTreeMap<i32, DescribeProducersRequest> {
    let mut requests: BTreeMap<i32, DescribeProducersRequest> = BTreeMap::new();
    for (name, topic) in status.topics.iter().filter(|(name, _)| topics.contains(*name)) {
        for leader in topic.leaders.iter().flatten().collect::<BTreeSet<_>>() {
            let led =
                (0..).zip(&topic.leaders).filter(|(_, of)| **of == Some(*leader)).map(|(index, _)| index);
            let topic = TopicRequest {
                name: name.as_str().into(),
                partition_indexes: led.collect(),
                ..Default::default()
            };
            requests.entry(*leader).or_default().topics.push(topic);
        }
    }
    requests
}

impl Written {
    fn risk(&self, id: i64, may_lag: bool) -> Option<String> {
        let (open, ended) = (self.open.join(", "), self.ended.join(", "));
        if open.is_empty() {
            // A transaction leaves no trace in a partition that has not reached its first record.
            return may_lag.then(|| format!("the latest transactions of producer {id} may be torn: they ended in {ended}, and may have records that are not copied"));
        }
        let elsewhere = if ended.is_empty() { "the source" } else { &ended };
        Some(format!(
            "the transaction of producer {id} may be torn: a failover aborts it in {open}, but it may be committed in {elsewhere}"
        ))
    }
}
