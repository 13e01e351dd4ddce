//! Finds out where topics end in the other cluster, for a planned move that loses nothing.
//!
//! An Ottla cluster stops the topics itself, by `ottla.mirror.state=stopped` in their settings there. Each leader then says where
//! its partition ends, once it has refused the first producer and all records are committed. Other clusters are asked for
//! their latest offsets, once the operator has stopped the producers.
//!
//! The ends of a topic are published only when it is ready for promotion: it has every offset of its source, and its settings
//! and group offsets were copied after that. Each round checks all of this again.

mod source;

use super::context::Link;
use super::{groups, plan, topics};
use crate::configs::{self, TOPICS_MAX, altered};
use crate::node::{Node, is_in_charge};
use crate::offsets::{self, Offsets};
use base::planted;
use broker::View;
use client::{OffsetSpec, TopicDescription};
use cluster::Topic;
use cluster::config::{
    MIRROR_RESUMING_SOURCE, MIRROR_SOURCE_KEY, MIRROR_SOURCE_STOPPED, MIRROR_STATE_KEY,
    MIRROR_STOPPING_SOURCE, StopFence,
};
use cluster::mirror_link::LinkNote;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How often topics that are about to move are looked for.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Mirror topics, each with its name in the source cluster.
type Moving<'a> = Vec<(&'a Topic, &'a str)>;

/// One look at the topics that are about to move.
struct Round<'a, N> {
    link: &'a Link<N>,
    fence: StopFence<'a>,
    /// Why topics are not ready or not resumed, by their names here.
    failed: BTreeMap<String, String>,
    ends: BTreeMap<(Arc<str>, i32), i64>,
}

/// Works until the link ends, on the node that is in charge.
pub(crate) async fn follow<N: Node>(link: &Link<N>) -> String {
    let mut idle: Option<Arc<View>> = None;
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let view = link.node.view();
        if idle.as_ref().is_some_and(|idle| Arc::ptr_eq(idle, &view)) {
            continue;
        }
        let [resuming, to_stop, stopped] =
            [MIRROR_RESUMING_SOURCE, MIRROR_STOPPING_SOURCE, MIRROR_SOURCE_STOPPED]
                .map(|state| in_state(&view, &link.name, state));
        let fence = StopFence { cluster: &view.node.cluster_id, index: view.image.index };
        let mut round = Round { link, fence, failed: BTreeMap::new(), ends: BTreeMap::new() };
        if let Err(error) = round.resume(resuming.clone()).await {
            round.keep(resuming.clone(), |_, _| Some(error.clone()));
        }
        let ending = [&to_stop[..], &stopped].concat();
        if !ending.is_empty()
            && let Err(error) = round.prepare(to_stop, stopped).await
        {
            round.keep(ending.clone(), |_, _| Some(error.clone()));
        }
        link.node.links().update(&link.name, |state| {
            (state.not_stopped, state.source_ends) = (round.failed, round.ends);
            if ending.is_empty() {
                state.notes.remove(&LinkNote::Groups);
            }
        });
        idle = (ending.is_empty() && resuming.is_empty()).then(|| view.clone());
    }
}

fn in_state<'a>(view: &'a View, link: &str, state: &str) -> Moving<'a> {
    if !is_in_charge(view) {
        return Moving::new();
    }
    let topics =
        plan::copies(view, link).filter(|(_, set)| set.get(MIRROR_STATE_KEY).is_some_and(|set| set == state));
    topics
        .map(|(topic, set)| (&**topic, set.get(MIRROR_SOURCE_KEY).map_or(&*topic.name, String::as_str)))
        .collect()
}

fn source_names<'a>(topics: &Moving<'a>) -> Vec<&'a str> {
    topics.iter().map(|(_, source)| *source).collect()
}

impl<N: Node> Round<'_, N> {
    /// Notes the failure of each topic that has one, and returns the others.
    fn keep<'t>(
        &mut self,
        mut topics: Moving<'t>,
        failure: impl Fn(&Topic, &str) -> Option<String>,
    ) -> Moving<'t> {
        topics.retain(|(topic, source)| {
            let Some(reason) = failure(topic, source) else { return true };
            self.failed.entry(topic.name.to_string()).or_insert(reason);
            false
        });
        topics
    }

    /// Makes source topics writable again. The removal of the state confirms it.
    async fn resume(&mut self, topics: Moving<'_>) -> Result<(), String> {
        let failed = source::set_stopped(&self.link.source, &source_names(&topics), false, self.fence).await;
        let failed = failed.map_err(|error| error.to_string())?;
        let resumed = self.keep(topics, |_, source| {
            Some(format!("the source topic is not resumed: {}", failed.get(source)?))
        });
        for some in resumed.chunks(TOPICS_MAX) {
            let changes =
                some.iter().map(|(topic, _)| altered(&topic.name, vec![(MIRROR_STATE_KEY.to_owned(), None)]));
            // A topic whose change is rejected is in a failover by now, or is tried again.
            configs::alter_each(&self.link.node, changes.collect()).await?;
        }
        Ok(())
    }

    async fn prepare(&mut self, to_stop: Moving<'_>, stopped: Moving<'_>) -> Result<(), String> {
        let (link, admin) = (self.link, &self.link.source);
        let failed = source::set_stopped(admin, &source_names(&to_stop), true, self.fence).await;
        let failed = failed.map_err(|error| error.to_string())?;
        let to_stop = self.keep(to_stop, |_, source| {
            let advice = "Stop its producers, and repeat the command with --producers-stopped";
            Some(format!("the source cluster cannot stop it ({}). {advice}", failed.get(source)?))
        });
        let all = admin.describe_all_topics().await.map_err(|error| error.to_string())?;
        let by_name: BTreeMap<&str, &TopicDescription> =
            all.iter().map(|topic| (topic.name.as_str(), topic)).collect();
        let described = |topics: &Moving<'_>| -> Vec<&TopicDescription> {
            topics.iter().filter_map(|(_, source)| by_name.get(*source).copied()).collect()
        };
        let mut ends = source::final_ends(admin, &source_names(&to_stop), self.fence)
            .await
            .map_err(|error| error.to_string())?;
        ends.extend(offsets::stable_ends_there(admin, &described(&stopped)).await);
        let moving = [to_stop, stopped].concat();
        let own: Vec<&Topic> = moving.iter().map(|(topic, _)| *topic).collect();
        let here = [
            offsets::here(&link.node, &own, OffsetSpec::Earliest).await,
            offsets::here(&link.node, &own, OffsetSpec::Latest).await,
        ];
        let there = [offsets::there(admin, &described(&moving), OffsetSpec::Earliest).await, ends];
        let complete = self.keep(moving, |topic, source| {
            let Some(theirs) = by_name.get(source) else {
                return Some("the source cluster does not have it".to_owned());
            };
            theirs.partitions.iter().find_map(|part| {
                let reason =
                    lack(extent(&here, &topic.name, part.index), extent(&there, source, part.index))?;
                Some(format!("partition {}: {reason}", part.index))
            })
        });
        if complete.is_empty() {
            return Ok(());
        }
        let outdated = topics::sync(link, &all).await?;
        let ready =
            self.keep(complete, |topic, _| Some(format!("settings: {}", outdated.get(&*topic.name)?)));
        if !planted!(F8) {
            let synced =
                groups::sync(link, Some(&ready.iter().map(|(topic, _)| topic.name.to_string()).collect()))
                    .await;
            synced.map_err(|error| format!("group offsets are not copied ({error}); groups.exclude and sync.group.offsets.enabled=false leave them out"))?;
        }
        for (topic, source) in ready {
            let ends = there[1].range((source.to_owned(), 0)..=(source.to_owned(), i32::MAX));
            self.ends.extend(ends.map(|((_, index), end)| ((topic.name.clone(), *index), *end)));
        }
        Ok(())
    }
}

fn extent([starts, ends]: &[Offsets; 2], topic: &str, index: i32) -> Option<(i64, i64)> {
    let key = (topic.to_owned(), index);
    Some((*starts.get(&key)?, *ends.get(&key)?))
}

/// Why a partition does not cover its source.
fn lack(here: Option<(i64, i64)>, there: Option<(i64, i64)>) -> Option<String> {
    let Some((start, end)) = here else { return Some("it has no leader here".to_owned()) };
    let Some((source_start, source_end)) = there else {
        return Some("the source has an open transaction, unreplicated records or no leader".to_owned());
    };
    if start > source_start {
        return Some(crate::link::copier::deleted_here(source_start, start));
    }
    (end != source_end).then(|| format!("it ends at offset {end}, and the source at {source_end}"))
}
