//! The timestamps that a topic accepts and retains.

use crate::cluster::Cluster;
use crate::stop::Stop;

const HOUR: i64 = 3_600_000;
const DAY: i64 = 24 * HOUR;

/// How far they may be behind and ahead of the clock. Both leave room for skew, and for a slow commit.
#[derive(Clone, Copy)]
pub(super) struct Timestamps {
    behind: i64,
    ahead: i64,
}

impl Timestamps {
    /// Without the permission DescribeConfigs, it assumes Kafka's defaults.
    pub(super) fn of(cluster: &Cluster, topic: &str) -> Result<Self, Stop> {
        let millis = |key, default: i64| {
            Ok::<_, Stop>(cluster.config(topic, key)?.and_then(|value| value.parse().ok()).unwrap_or(default))
        };
        if cluster.config(topic, "message.timestamp.type")?.is_some_and(|kind| kind == "LogAppendTime") {
            return Ok(Self { behind: -1, ahead: -1 });
        }
        let expires = cluster.config(topic, "cleanup.policy")?.is_none_or(|policy| policy.contains("delete"));
        let retention = Some(millis("retention.ms", 7 * DAY)?)
            .filter(|millis| expires && *millis >= 0)
            .unwrap_or(i64::MAX);
        let behind = retention.min(millis("message.timestamp.before.max.ms", i64::MAX)?);
        Ok(Self {
            behind: behind - (behind / 2).min(DAY),
            ahead: millis("message.timestamp.after.max.ms", HOUR)? / 2,
        })
    }

    pub(super) fn keeps(self, timestamp: i64, now: i64) -> bool {
        timestamp > 0 && (-self.behind..=self.ahead).contains(&(timestamp - now))
    }
}
