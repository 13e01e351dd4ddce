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

use crate::list::{self, Row};
use crate::load::number;
use crate::node::Cluster;
use crate::problem::Problem;
use crate::query::Query;
use crate::session::{Missing, Session};
use broker::{CLUSTER_NAME, Operation, ResourceType};
use cluster::Image;
use cluster::config::{MIRROR_LINK_KEY, MIRROR_PAUSED, Mirroring, ResourceKind};
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use wire::describe_mirror_links::{
    DescribeMirrorLinksRequest, DescribedMirrorLink, DescribedMirrorPartition,
};

/// What all brokers together report.
#[derive(Debug, Default)]
pub(crate) struct Mirrors {
    links: BTreeMap<String, Link>,
    missing: Missing,
    taken_at: i64,
}

/// A link, as all brokers together see it.
#[derive(Debug, Default)]
struct Link {
    /// Why nothing is copied, by broker.
    errors: BTreeMap<i32, String>,
    source_cluster: Option<String>,
    copies: HashMap<String, Copy>,
    /// Where topics end in the other cluster whose producers are stopped there.
    source_ends: BTreeMap<(String, i32), i64>,
    /// Topics that are not copied, with the reason.
    conflicts: BTreeMap<String, String>,
}

/// The partitions of a copied topic.
#[derive(Clone, Debug, Default)]
struct Copy {
    partitions: BTreeMap<i32, Part>,
}

/// How far a partition is copied.
#[derive(Clone, Debug)]
struct Part {
    end: i64,
    source_end: i64,
    behind_ms: i64,
    why: Option<String>,
}

impl Part {
    /// Records that are not copied yet; `None` as long as the other cluster has not responded.
    fn missing(&self) -> Option<i64> {
        (self.source_end >= 0).then(|| (self.source_end - self.end).max(0))
    }
}

impl Link {
    fn add(&mut self, broker: i32, link: DescribedMirrorLink) {
        self.errors.extend(link.error_message.map(|error| (broker, error.to_string())));
        if let Some(cluster) = link.source_cluster_id {
            self.source_cluster = Some(cluster.to_string());
        }
        for part in link.partitions {
            let index = part.partition_index;
            self.copies.entry(part.topic.to_string()).or_default().partitions.insert(index, Part::from(part));
        }
        let ends = link.source_ends.into_iter();
        self.source_ends
            .extend(ends.map(|end| ((end.topic.to_string(), end.partition_index), end.end_offset)));
        let conflicts = link.conflicts.into_iter();
        self.conflicts.extend(conflicts.map(|one| (one.topic.to_string(), one.reason.to_string())));
    }

    /// Whether a copy has all records up to the end of the topic in the other cluster.
    fn is_complete(&self, topic: &str) -> bool {
        let mut ends = self.source_ends.iter().filter(|((name, _), _)| name == topic).peekable();
        let copy = self.copies.get(topic);
        let has_all = |((_, index), end): (&(String, i32), &i64)| {
            copy.and_then(|copy| copy.partitions.get(index)).is_some_and(|part| part.end >= *end)
        };
        ends.peek().is_some() && ends.all(has_all)
    }

    /// One word for the whole link, as on the command line.
    fn state(&self) -> &'static str {
        let has_failed = || self.copies.values().flat_map(|copy| copy.partitions.values());
        match self.errors.values().next() {
            Some(error) if error == MIRROR_PAUSED => "paused",
            Some(_) => "failed",
            None if self.source_cluster.is_none() => "connecting",
            None if !self.conflicts.is_empty() || has_failed().any(|part| part.why.is_some()) => "partly",
            None => "copies",
        }
    }
}

impl From<DescribedMirrorPartition> for Part {
    fn from(part: DescribedMirrorPartition) -> Self {
        Self {
            end: part.end_offset,
            source_end: part.source_end_offset,
            behind_ms: part.lag_ms,
            why: part.error_message.map(|error| error.to_string()),
        }
    }
}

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
        let mut links: BTreeMap<String, Link> =
            links.map(|(resource, _)| (resource.name.to_string(), Link::default())).collect();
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
        Mirrors { links, missing, taken_at: self.cluster.now().wall.0 }
    }
}

/// A copied topic with its figures.
struct CopiedTopic {
    name: Arc<str>,
    link: String,
    partitions: usize,
    missing: Option<i64>,
    behind_ms: Option<i64>,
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
            "behind" => self.behind_ms.map(number),
            // Those that need help come first, then those that are furthest behind.
            "need" if self.needs_help() => Some(f64::MAX),
            "need" => Some(self.missing.map_or(0.0, number)),
            _ => None,
        }
    }
}

impl CopiedTopic {
    fn new(image: &Image, mirrors: &Mirrors, (name, link, mirroring): (&Arc<str>, &str, Mirroring)) -> Self {
        let found = mirrors.links.get(link);
        let copy = found.and_then(|link| link.copies.get(&**name));
        let parts = || copy.into_iter().flat_map(|copy| &copy.partitions);
        let partitions = image.topic(name).map_or(0, |topic| topic.partitions.len());
        let why =
            parts().find_map(|(index, part)| Some(format!("partition {index}: {}", part.why.as_ref()?)));
        let state = match (mirroring, found.map(Link::state)) {
            (Mirroring::Ends, _) => "promoting",
            (_, None) => "no_link",
            (_, Some("paused")) => "paused",
            (_, Some("failed")) => "failed",
            _ if why.is_some() => "failed",
            _ if parts().count() < partitions => "connecting",
            _ => "copies",
        };
        let missing = || parts().map(|(_, part)| part.missing());
        let is_known = parts().next().is_some() && missing().all(|missing| missing.is_some());
        Self {
            name: name.clone(),
            link: link.to_owned(),
            partitions,
            missing: is_known.then(|| missing().flatten().sum()),
            behind_ms: parts().map(|(_, part)| part.behind_ms).max().filter(|behind| *behind >= 0),
            why: why.or_else(|| found?.errors.values().next().cloned()),
            state,
        }
    }

    fn needs_help(&self) -> bool {
        matches!(self.state, "failed" | "no_link")
    }

    fn json(&self) -> Value {
        json!({
            "name": &*self.name,
            "link": self.link,
            "partitions": self.partitions,
            "missing": self.missing,
            "behind_s": self.behind_ms.map(seconds),
            "state": self.state,
            "why": self.why,
        })
    }
}

fn seconds(milliseconds: i64) -> f64 {
    number(milliseconds) / 1_000.0
}

/// The topics that are copies, among those that the user may see: the name, the link, and whether copying ends.
fn copies<C: Cluster>(session: &Session<C>, image: &Image) -> Vec<(Arc<str>, String, Mirroring)> {
    let topics = image.configs_of(ResourceKind::Topic);
    let topics = topics.filter_map(|(resource, set)| Some((resource, set.get(MIRROR_LINK_KEY)?, set)));
    let copies: Vec<_> = topics
        .filter(|(resource, ..)| image.topic(&resource.name).is_some())
        .map(|(resource, link, set)| (resource.name.clone(), link.clone(), Mirroring::of(set)))
        .collect();
    let names: Vec<&str> = copies.iter().map(|(name, ..)| &**name).collect();
    let allowed = session.cluster.allows(&session.caller, Operation::Describe, ResourceType::Topic, &names);
    copies.into_iter().zip(allowed).filter(|(_, is_allowed)| *is_allowed).map(|(copy, _)| copy).collect()
}

/// `GET mirrors`: the copied topics.
pub(crate) async fn topics<C: Cluster>(session: &Session<C>, query: &Query) -> Result<Value, Problem> {
    let mirrors = session.mirrors().await?;
    let image = session.cluster.image();
    let wanted = query.text("link");
    let copies = copies(session, &image);
    let copies = copies.iter().filter(|(_, link, _)| wanted.is_none_or(|wanted| wanted == link));
    let rows =
        copies.map(|(name, link, mirroring)| CopiedTopic::new(&image, &mirrors, (name, link, *mirroring)));
    let part = list::part(rows.collect(), query)?;
    let rows = part.rows.iter().map(CopiedTopic::json).collect();
    Ok(part.json(rows, &mirrors.missing, mirrors.taken_at))
}
