//! The steps of a promotion and of a failover, and the rollback of a promotion.

use super::TargetCluster;
use base::{Instant, Span};
use client::core::Target;
use client::{ErrorCode, Transport as _};
use cluster::config::{
    MIRROR_PROMOTING, MIRROR_PROMOTING_PLANNED, MIRROR_RESUMING_SOURCE, MIRROR_SOURCE_STOPPED,
    MIRROR_STATE_KEY, MIRROR_STOPPING_SOURCE, Mirroring,
};
use mirror::admin::{self, MirrorError, Outcome, Rejected, Status, TOPICS_MAX, altered};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use wire::incremental_alter_configs::IncrementalAlterConfigsRequest;

/// The least time that a rollback gets, however short the promotion's timeout is.
const ROLLBACK_MIN: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Span = Span::from_millis(500);

type Topics = BTreeSet<String>;
/// What is not done, by topic.
type Reasons = BTreeMap<String, String>;

/// What keeps producers from writing to the other cluster while the last records are copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SourceProducers {
    /// The other cluster is Ottla, and stops the topics itself.
    ToBeStopped,
    /// The operator has stopped them.
    Stopped,
}

/// Waits until the topics have all records, settings and group offsets of their sources, and then lets clients write to them.
/// `done` is called with each topic as soon as they can, and with what differs from its source.
///
/// # Errors
/// Says what has become of each topic that is not writable. The sources of topics that are certainly not promoted are resumed.
pub async fn promote(
    cluster: &impl TargetCluster,
    topics: &Topics,
    (producers, patience): (SourceProducers, Duration),
    done: impl FnMut(&str, Vec<String>),
) -> Outcome {
    let before = cluster.status().await?;
    if let Some(topic) = topics.iter().find(|name| {
        before
            .topics
            .get(*name)
            .is_some_and(|topic| matches!(topic.mirroring, Mirroring::Off | Mirroring::Stopped))
    }) {
        return Err(MirrorError::Refused(format!(
            "{topic} is stopped or in a failback: finish it with `ottla mirror failback`"
        )));
    }
    let mut waiting = topics.clone();
    waiting.retain(|name| before.topics.get(name).is_some_and(|topic| topic.mirroring == Mirroring::Copies));
    waiting.extend(still_mirrored(cluster, &(topics - &waiting), patience).await?);
    // An interrupted promotion may have left them stopped.
    let mut stopped = waiting.clone();
    stopped
        .retain(|name| matches!(state(&before, name), Some(MIRROR_STOPPING_SOURCE | MIRROR_RESUMING_SOURCE)));
    let ready = match catch_up(cluster, &waiting, (producers, patience), &mut stopped).await {
        Ok(ready) => ready,
        Err(reasons) => {
            return Err(failure([reasons, roll_back(cluster, &waiting, &stopped, patience).await]));
        }
    };
    let mut rejected = set_state(cluster, &waiting, Some(MIRROR_PROMOTING_PLANNED), patience).await;
    if !rejected.is_empty()
        && let Ok(now) = cluster.status().await
    {
        // A repeated request is rejected if the first one took effect.
        let mut begun: Topics = rejected.keys().cloned().collect();
        begun.retain(|name| now.topics.get(name).is_none_or(|topic| topic.mirroring == Mirroring::Ends));
        if let Ok(mirrored) = still_mirrored(cluster, &begun, patience).await {
            rejected.retain(|name, _| !begun.contains(name) || mirrored.contains(name));
        }
    }
    let failed: Topics = rejected.keys().cloned().collect();
    let rolled_back = roll_back(cluster, &failed, &stopped, patience).await;
    let pending = await_writable(cluster, &ready, (&(topics - &failed), patience), done).await;
    if failed.is_empty() && pending.is_empty() {
        Ok(())
    } else {
        Err(failure([reasons(rejected), rolled_back, pending]))
    }
}

/// Lets clients write to mirror topics, whatever is missing in them. `done` is called as by [`promote`].
///
/// # Errors
/// Names each topic that is not writable. The others are promoted all the same.
pub async fn fail_over(
    cluster: &impl TargetCluster,
    topics: &Topics,
    patience: Duration,
    done: impl FnMut(&str, Vec<String>),
) -> Outcome {
    let before = cluster.status().await?;
    let (mut mirrors, unlisted): (Topics, Topics) =
        topics.iter().cloned().partition(|name| before.topics.contains_key(name));
    mirrors.extend(still_mirrored(cluster, &unlisted, patience).await?);
    let rejected = set_state(cluster, &mirrors, Some(MIRROR_PROMOTING), patience).await;
    let begun = topics - &rejected.keys().cloned().collect();
    let pending = await_writable(cluster, &before, (&begun, patience), done).await;
    if rejected.is_empty() && pending.is_empty() {
        Ok(())
    } else {
        Err(failure([reasons(rejected), pending]))
    }
}

/// Those of the topics whose promotion has not begun. A broker may report outdated metadata, so the controller is asked to validate
/// a rollback, which it accepts only for these.
async fn still_mirrored(
    cluster: &impl TargetCluster,
    topics: &Topics,
    patience: Duration,
) -> Outcome<Topics> {
    let mut rejected = alter_state(cluster, topics, (Some(MIRROR_RESUMING_SOURCE), true), patience).await;
    let mirrored = topics - &rejected.keys().cloned().collect();
    rejected.retain(|_, (code, _)| code.is_retriable());
    if rejected.is_empty() { Ok(mirrored) } else { Err(failure([reasons(rejected)])) }
}

fn state<'a>(status: &'a Status, topic: &str) -> Option<&'a str> {
    status.topics.get(topic)?.state.as_deref()
}

/// Returns the state in which all topics were ready. Adds the topics whose sources may be stopped to `stopped`.
async fn catch_up(
    cluster: &impl TargetCluster,
    topics: &Topics,
    (producers, patience): (SourceProducers, Duration),
    stopped: &mut Topics,
) -> Result<Status, Reasons> {
    let accepted = |rejected: Rejected| if rejected.is_empty() { Ok(()) } else { Err(reasons(rejected)) };
    // The ends that an earlier attempt has found are outdated.
    accepted(set_state(cluster, topics, None, patience).await)?;
    wait(cluster, topics, patience, |status, topic| {
        let has_ends = status.links.values().any(|link| link.source_ends(topic).next().is_some());
        has_ends.then(|| "an earlier promotion has not ended yet".to_owned())
    })
    .await?;
    let rejected = match producers {
        SourceProducers::Stopped => set_state(cluster, topics, Some(MIRROR_SOURCE_STOPPED), patience).await,
        SourceProducers::ToBeStopped => {
            let rejected = set_state(cluster, topics, Some(MIRROR_STOPPING_SOURCE), patience).await;
            stopped.extend(
                topics
                    .iter()
                    .filter(|topic| rejected.get(*topic).is_none_or(|(code, _)| code.is_retriable()))
                    .cloned(),
            );
            rejected
        }
    };
    accepted(rejected)?;
    wait(cluster, topics, patience, |status, topic| {
        let link = status.topics.get(topic).and_then(|topic| status.links.get(&topic.link));
        if link.is_some_and(|link| link.is_complete(topic)) {
            return None;
        }
        let reason = status.error(topic).or_else(|| link?.conflicts.get(topic).cloned());
        Some(reason.unwrap_or_else(|| {
            "it is not complete yet: the link waits for the source cluster, where a leader or a group \
             coordinator may be down; --timeout allows more time"
                .to_owned()
        }))
    })
    .await
}

/// Ends a planned promotion, and says what has become of each topic. The controller rejects this for a topic that is promoted.
async fn roll_back(
    cluster: &impl TargetCluster,
    topics: &Topics,
    stopped: &Topics,
    patience: Duration,
) -> Reasons {
    let (patience, stopped) = (patience.max(ROLLBACK_MIN), topics & stopped);
    let mut rejected = set_state(cluster, &(topics - &stopped), None, patience).await;
    rejected.extend(set_state(cluster, &stopped, Some(MIRROR_RESUMING_SOURCE), patience).await);
    let resuming = &stopped - &rejected.keys().cloned().collect();
    let resumed = wait(cluster, &resuming, patience, |status, topic| {
        status.topics.get(topic).is_none_or(|topic| topic.state.is_some()).then(String::new)
    });
    let unconfirmed = resumed.await.err().unwrap_or_default();
    let outcome = |topic: &String| {
        let undo = format!(
            "`ottla config set --topic {topic} --delete {MIRROR_STATE_KEY}` on the source cluster, with the topic's name there"
        );
        match (rejected.get(topic), stopped.contains(topic)) {
            (None, false) => "Not promoted; its producers can write to the source again".to_owned(),
            (None, true) if !unconfirmed.contains_key(topic) => "Not promoted; the source topic is writable".to_owned(),
            (None, true) => format!("Not promoted, and it may still be stopped in the source cluster. The link keeps trying to resume it. To do \
                 that by hand, run {undo}. If the source is lost, use `ottla mirror failover`"),
            (Some(_), false) => "Check with `ottla mirror list` that it is still a mirror topic before its producers write to the source".to_owned(),
            (Some((_, why)), true) => format!("It may be stopped in the source cluster, and the rollback failed ({why}). Repeat the command, or, only \
                 if `ottla mirror list` shows that it is still a mirror topic, run {undo}"),
        }
    };
    topics.iter().map(|topic| (topic.clone(), outcome(topic))).collect()
}

/// Returns the topics that are not writable in time.
async fn await_writable(
    cluster: &impl TargetCluster,
    before: &Status,
    (topics, patience): (&Topics, Duration),
    mut done: impl FnMut(&str, Vec<String>),
) -> Reasons {
    let mut reported = Topics::new();
    let waited = wait(cluster, topics, patience, |status, topic| {
        if !status.topics.contains_key(topic) && reported.insert(topic.to_owned()) {
            done(topic, before.differences(topic));
        }
        (!reported.contains(topic)).then(|| format!("not writable yet. The cluster completes the promotion when every partition has a leader: see `ottla topic describe {topic}`"))
    });
    waited.await.err().unwrap_or_default()
}

/// Waits until no topic has an obstacle.
async fn wait(
    cluster: &impl TargetCluster,
    topics: &Topics,
    patience: Duration,
    mut obstacle: impl FnMut(&Status, &str) -> Option<String>,
) -> Result<Status, Reasons> {
    if topics.is_empty() {
        return Ok(Status::default());
    }
    let until = after(cluster, patience);
    let mut left = Reasons::new();
    loop {
        match cluster.status().await {
            Ok(status) => {
                left = topics
                    .iter()
                    .filter_map(|topic| Some((topic.clone(), obstacle(&status, topic)?)))
                    .collect();
                if left.is_empty() {
                    return Ok(status);
                }
            }
            Err(error) if left.is_empty() => {
                left = topics
                    .iter()
                    .map(|topic| (topic.clone(), format!("its state is unknown: {error}")))
                    .collect()
            }
            Err(_) => {}
        }
        if after(cluster, Duration::ZERO) > until {
            return Err(left);
        }
        cluster.admin().transport().sleep(POLL_INTERVAL).await;
    }
}

/// Repeats the change after retriable errors. For a topic that is returned with one, the outcome is unknown.
async fn set_state(
    cluster: &impl TargetCluster,
    topics: &Topics,
    state: Option<&str>,
    patience: Duration,
) -> Rejected {
    alter_state(cluster, topics, (state, false), patience).await
}

async fn alter_state(
    cluster: &impl TargetCluster,
    topics: &Topics,
    (state, validate_only): (Option<&str>, bool),
    patience: Duration,
) -> Rejected {
    let until = after(cluster, patience);
    let change = vec![(MIRROR_STATE_KEY.to_owned(), state.map(str::to_owned))];
    let (mut open, mut rejected) = (Vec::from_iter(topics.clone()), Rejected::new());
    loop {
        for some in open.chunks(TOPICS_MAX) {
            let resources = some.iter().map(|topic| altered(topic, change.clone())).collect();
            let request = IncrementalAlterConfigsRequest { resources, validate_only, ..Default::default() };
            match cluster.admin().call(Target::Any, 0..=1, request).await {
                Ok(response) => rejected.extend(admin::rejected(response)),
                Err(error) => rejected.extend(
                    some.iter().map(|topic| (topic.clone(), (ErrorCode::RequestTimedOut, error.to_string()))),
                ),
            }
        }
        if after(cluster, Duration::ZERO) > until || !rejected.values().any(|(code, _)| code.is_retriable()) {
            return rejected;
        }
        open = rejected.extract_if(.., |_, (code, _)| code.is_retriable()).map(|(topic, _)| topic).collect();
        cluster.admin().transport().sleep(POLL_INTERVAL).await;
    }
}

fn after(cluster: &impl TargetCluster, span: Duration) -> Instant {
    cluster.admin().transport().now() + u64::try_from(span.as_nanos()).map_or(Span::MAX, Span::from_nanos)
}

fn reasons(rejected: Rejected) -> Reasons {
    rejected.into_iter().map(|(topic, (_, reason))| (topic, reason)).collect()
}

/// A line for each topic.
fn failure(reasons: impl IntoIterator<Item = Reasons>) -> MirrorError {
    let mut topics: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (topic, reason) in reasons.into_iter().flatten() {
        topics.entry(topic).or_default().push(reason.trim_end_matches('.').to_owned());
    }
    let lines: Vec<String> =
        topics.iter().map(|(topic, reasons)| format!("{topic}: {}", reasons.join(". "))).collect();
    MirrorError::Unready(lines.join("\n"))
}
