//! Topics that the groups owner needs: `__share_group_state`, dead-letter topics, and the internal topics of streams groups.

use crate::owner::Owner;
use crate::owner::effects::{Effects, Level};
use crate::owner::mail::MetadataMail;
use base::{Instant, PartitionIndex, Span};
use cluster::controller::{Command, NewTopic, Reply};
use coordinator::group::GroupId;
use std::collections::BTreeMap;
use wire::ErrorCode;

/// The same topics are not requested again for this time.
const PAUSE: Span = Span::from_secs(1);
/// A request is forgotten after this time.
const KEPT: Span = Span::from_secs(60);

/// A streams group and its shard.
pub(super) type Asker = (PartitionIndex, GroupId);

#[derive(Debug)]
struct Creation {
    at: Instant,
    names: Vec<String>,
    asker: Option<Asker>,
    /// Why the controller has refused it.
    refusal: Option<String>,
}

/// The recent requests to the controller, by ticket.
#[derive(Debug, Default)]
pub(super) struct Creations {
    recent: BTreeMap<u64, Creation>,
    last: u64,
}

impl Creations {
    /// Asks the controller for topics, unless that was just done.
    pub(super) fn request(
        &mut self,
        topics: Vec<NewTopic>,
        asker: Option<Asker>,
        now: Instant,
        fx: &mut Effects,
    ) {
        let names: Vec<String> = topics.iter().map(|topic| topic.name.clone()).collect();
        self.recent.retain(|_, it| now < it.at + KEPT);
        if self.recent.values().any(|it| now < it.at + PAUSE && it.names == names) {
            return;
        }
        self.last += 1;
        self.recent.insert(self.last, Creation { at: now, names, asker, refusal: None });
        let command = Command::CreateTopics { topics, validate_only: false };
        fx.send(MetadataMail::Command { from: Owner::Groups, ticket: self.last, command });
    }

    /// Why a recent request for this topic was refused.
    pub(super) fn refusal(&self, topic: &str) -> Option<String> {
        self.recent.values().rev().filter(|it| it.names == [topic]).find_map(|it| it.refusal.clone())
    }

    /// Logs why a topic was not created, and returns that for a streams group.
    pub(super) fn replied(
        &mut self,
        ticket: u64,
        reply: &Reply,
        fx: &mut Effects,
    ) -> Option<(Asker, String)> {
        let (Some(creation), Reply::Created(outcomes)) = (self.recent.get_mut(&ticket), reply) else {
            return None;
        };
        let mut refused =
            creation.names.iter().zip(outcomes).filter_map(|(name, it)| Some((name, it.as_ref().err()?)));
        let (name, refusal) = refused.find(|(_, refusal)| refusal.code != ErrorCode::TopicAlreadyExists)?;
        let text = format!("the topic {name} cannot be created: {}", refusal.message);
        fx.log(Level::Warn, format!("A group waits, because {text}"));
        creation.refusal = Some(text.clone());
        Some((creation.asker.clone()?, text))
    }
}
