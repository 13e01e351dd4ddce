//! Topics that are copied from other clusters, and the links over which they come.
//!
//! Each broker reports the partitions that it leads. Which topics are copies follows from their settings, so that those whose
//! link is deleted are shown as well.

mod links;
mod promotion;
#[cfg(test)]
mod tests;

pub(crate) use links::{create, delete, links, pause};
pub(crate) use promotion::promote;

use super::list::{self, Row};
use crate::http::problem::Problem;
use crate::http::query::Query;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::Missing;
use crate::state::load::number;
use crate::state::mirrors::Mirrors;
use cluster::Image;
use cluster::acl::{CLUSTER_NAME, Operation, ResourceType};
use cluster::config::{Mirroring, ResourceKind};
use mirror::admin::{LinkState, MirrorTopic, Status};
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use wire::describe_mirror_links::DescribeMirrorLinksRequest;

impl<C: Cluster> Session<C> {
    /// How far the copies are.
    async fn mirrors(&self) -> Result<Arc<Mirrors>, Problem> {
        self.require(Operation::Describe, ResourceType::Cluster, CLUSTER_NAME)?;
        let now = || self.cluster.now().mono;
        Ok(self.shared.mirrors.get(&self.user(), now, || self.ask_for_mirrors()).await)
    }

    async fn ask_for_mirrors(&self) -> Mirrors {
        let (image, mut missing) = (self.cluster.image(), Missing::new());
        let links = image.configs_of(ResourceKind::MirrorLink);
        let mut links: BTreeMap<String, LinkState> =
            links.map(|(resource, _)| (resource.name.to_string(), LinkState::default())).collect();
        if !links.is_empty() {
            let request = || DescribeMirrorLinksRequest { links: None, ..Default::default() };
            let brokers = image.brokers().filter(|broker| !broker.fenced);
            let requests = brokers.map(|broker| (broker.id, request())).collect();
            for (id, response) in self.read_all(requests, &mut missing).await {
                for link in response.links {
                    if let Some(known) = links.get_mut(link.name.as_str()) {
                        known.add(id.0, link);
                    }
                }
            }
        }
        for broker in &missing {
            links.values_mut().for_each(|link| link.add_silent(*broker));
        }
        Mirrors {
            status: Status { links, topics: copies(self, &image) },
            missing,
            taken_at: self.cluster.now().wall.0,
        }
    }
}

/// A copied topic with its figures.
#[derive(Serialize)]
struct CopiedTopic {
    name: String,
    link: String,
    partitions: usize,
    missing: Option<i64>,
    behind_s: Option<f64>,
    state: &'static str,
    why: Option<String>,
}

impl Row for CopiedTopic {
    const ONLY: &'static [(&'static str, fn(&Self) -> bool)] = &[
        ("behind", |row| row.missing.is_some_and(|missing| missing > 0)),
        ("failed", |row| row.needs_help()),
    ];

    fn name(&self) -> &str {
        &self.name
    }

    fn figure(&self, column: &str) -> Option<f64> {
        match column {
            "missing" => self.missing.map(number),
            "behind" => self.behind_s,
            // Those that need help come first, then those that are furthest behind.
            "need" if self.needs_help() => Some(f64::MAX),
            "need" => Some(self.missing.map_or(0.0, number)),
            _ => None,
        }
    }
}

impl CopiedTopic {
    fn new(status: &Status, name: &String, topic: &MirrorTopic) -> Self {
        let is_connecting = status.is_connecting(name);
        let why = status.error(name).filter(|_| !is_connecting);
        let state = match (topic.mirroring, status.links.get(&topic.link).map(LinkState::word)) {
            (Mirroring::Ends, _) => "promoting",
            (_, None) => "no_link",
            (_, Some(word @ ("paused" | "failed"))) => word,
            _ if why.is_some() => "failed",
            (_, Some("throttled")) => "throttled",
            _ if is_connecting => "connecting",
            _ => "copies",
        };
        let totals = status.totals([name]);
        Self {
            name: name.clone(),
            link: topic.link.clone(),
            partitions: topic.leaders.len(),
            missing: totals.missing,
            behind_s: totals.lag_ms.map(seconds),
            why,
            state,
        }
    }

    fn needs_help(&self) -> bool {
        matches!(self.state, "failed" | "no_link")
    }
}

fn seconds(milliseconds: i64) -> f64 {
    number(milliseconds) / 1_000.0
}

/// The mirror topics that the user may see.
fn copies<C: Cluster>(session: &Session<C>, image: &Image) -> BTreeMap<String, MirrorTopic> {
    let copies = image.configs_of(ResourceKind::Topic).filter_map(|(resource, set)| {
        let leaders = image.topic(&resource.name)?.partitions.iter().map(|state| state.leader.map(|id| id.0));
        MirrorTopic::new(set, leaders).map(|topic| (resource.name.to_string(), topic))
    });
    let copies: Vec<_> = copies.collect();
    let names: Vec<&str> = copies.iter().map(|(name, ..)| &**name).collect();
    let allowed = session.cluster.allows(&session.caller, Operation::Describe, ResourceType::Topic, &names);
    copies.into_iter().zip(allowed).filter(|(_, is_allowed)| *is_allowed).map(|(copy, _)| copy).collect()
}

/// `GET mirrors`: the copied topics.
pub(crate) async fn topics<C: Cluster>(session: &Session<C>, query: &Query) -> Result<Value, Problem> {
    let mirrors = session.mirrors().await?;
    let wanted = query.text("link");
    let copies =
        mirrors.status.topics.iter().filter(|(_, topic)| wanted.is_none_or(|wanted| wanted == topic.link));
    let rows = copies.map(|(name, topic)| CopiedTopic::new(&mirrors.status, name, topic));
    let part = list::part(rows.collect(), query)?;
    Ok(part.json(&part.rows, &mirrors.missing, mirrors.taken_at))
}
