//! New members: the leader admits nodes as members without a vote.

use super::{Metadata, VoterChange};
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use crate::protocol::peer_join::{Admission, response as join_response};
use base::{BrokerId, Instant, Uuid, hit};
use quorum::{MembershipRefused, RaftId};

/// Nodes that wait for their admission to commit. Bounded by the connections of nodes.
#[derive(Debug, Default)]
pub(super) struct Admissions {
    waiting: Vec<(RawRequest, RaftId)>,
    /// Changes of votes that wait for the same.
    pub(super) votes: Vec<(RawRequest, VoterChange)>,
    /// When this node requests a vote, if it is configured to.
    pub(super) vote_due: Instant,
}

impl Metadata {
    /// Handles the request of a node with an empty directory to become a member.
    pub(crate) fn admit(&mut self, raw: RawRequest, node: BrokerId, directory: Uuid, fx: &mut Effects) {
        let member = RaftId::of(directory);
        if self.quorum.membership().contains(member) && !self.quorum.membership().is_joint() {
            return self.admission(&raw, Admission::Member(self.committed.cluster_id), fx);
        }
        if !self.controller.is_active() {
            let there = self.controller_address().map_or_else(
                || Admission::Refused("no controller is elected at the moment".into()),
                |(node, address)| Admission::Elsewhere(node, address),
            );
            return self.admission(&raw, there, fx);
        }
        let broker = self.committed.broker(node);
        if broker.is_some_and(|broker| !broker.fenced && !broker.directories.contains(&directory)) {
            let text =
                format!("this cluster has a live broker with node.id={node}: give this node another id");
            return self.admission(&raw, Admission::Refused(text), fx);
        }
        match self.propose_learner(node, member) {
            Ok(()) => {
                self.peers.nodes.add_directory(node, directory);
                self.admissions.waiting.push((raw, member));
            }
            Err(refused) => {
                let text = match refused {
                    MembershipRefused::Pending => "another change of the members is under way",
                    MembershipRefused::NotLeader(_) | MembershipRefused::WithoutLeader => {
                        "the controller is changing"
                    }
                    MembershipRefused::Unchanged => "it is being admitted",
                };
                self.admission(&raw, Admission::Refused(text.into()), fx);
            }
        }
    }

    /// Adds the new directory as a learner and removes the node's earlier directory, with its vote. This has to happen
    /// now: once the node is registered with the new directory, no record tells whose the old vote was. Removing the
    /// vote is safe, because the majority did without it anyway.
    fn propose_learner(&mut self, node: BrokerId, member: RaftId) -> Result<(), MembershipRefused> {
        let membership = self.quorum.membership().clone();
        let stays = |other: &&RaftId| self.peers.nodes.node(**other) != Some(node);
        let mut voters: Vec<RaftId> = membership.voters.iter().filter(stays).copied().collect();
        if voters.is_empty() {
            voters.clone_from(&membership.voters);
        }
        let mut learners: Vec<RaftId> = membership.learners.iter().filter(stays).copied().collect();
        if learners.len() + voters.len() < membership.learners.len() + membership.voters.len() {
            hit!(member_with_a_new_disk);
        }
        learners.push(member);
        learners.sort_unstable();
        learners.dedup();
        self.quorum.propose_membership(&voters, &learners).map(|_| ())
    }

    /// The membership has changed: answers the join requests that are complete.
    pub(super) fn settle_admissions(&mut self, fx: &mut Effects) {
        let membership = self.quorum.membership().clone();
        if membership.is_joint() {
            return;
        }
        self.settle_votes(&membership, fx);
        let waiting = core::mem::take(&mut self.admissions.waiting);
        for (raw, member) in waiting {
            if membership.contains(member) {
                self.admission(&raw, Admission::Member(self.committed.cluster_id), fx);
            } else {
                self.admissions.waiting.push((raw, member));
            }
        }
    }

    /// This node is not the leader any more: refuses the waiting requests, which are then sent to the next one.
    pub(super) fn refuse_admissions(&mut self, fx: &mut Effects) {
        self.refuse_votes(fx);
        for (raw, _) in core::mem::take(&mut self.admissions.waiting) {
            self.admission(&raw, Admission::Refused("the controller has changed".into()), fx);
        }
    }

    fn admission(&self, raw: &RawRequest, admission: Admission, fx: &mut Effects) {
        self.respond(raw, join_response(raw, admission), fx);
    }
}
