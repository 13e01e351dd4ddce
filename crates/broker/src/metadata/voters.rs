//! Changes of the voters: learners become voters, and voters become learners.

use super::Metadata;
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use crate::protocol::add_raft_voter::response as add_voter_response;
use crate::protocol::remove_raft_voter::response as remove_voter_response;
use crate::protocol::unregister_controller::response as unregister_controller_response;
use crate::security::audit;
use base::{BrokerId, Now, Span, Uuid, hit};
use cluster::controller::{Outcome, Refusal};
use quorum::{Membership, MembershipRefused, RaftId};
use wire::add_raft_voter::AddRaftVoterRequest;
use wire::{ApiKey, ErrorCode};

/// Entries that a member may lack and still get a vote: until it has them a majority may have to wait for it.
const LAG_MAX: u64 = 1_000;

/// How often a learner requests to become a voter.
const ASKS_EVERY: Span = Span::from_secs(2);

/// A requested change of the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VoterChange {
    /// The node with this directory becomes a voter.
    Add(BrokerId, Uuid),
    /// It becomes a learner.
    Remove(BrokerId, Uuid),
    /// The node is no member any more, with this directory or another.
    Forget(BrokerId, Uuid),
}

impl VoterChange {
    const fn parts(self) -> (BrokerId, Uuid) {
        let (Self::Add(node, directory) | Self::Remove(node, directory) | Self::Forget(node, directory)) =
            self;
        (node, directory)
    }

    fn is_done(self, membership: &Membership) -> bool {
        let member = RaftId::of(self.parts().1);
        match self {
            Self::Add(..) => membership.voters.contains(&member),
            Self::Remove(..) => !membership.voters.contains(&member),
            Self::Forget(..) => !membership.contains(member),
        }
    }
}

fn refuse(code: ErrorCode, message: impl Into<String>) -> Outcome<()> {
    Err(Refusal { code, message: message.into() })
}

impl Metadata {
    /// Whether a request that names a cluster names this one.
    pub(crate) fn is_this_cluster(&self, named: Option<&str>) -> bool {
        named.is_none_or(|named| named == self.node.cluster_id)
    }

    /// Changes the voters, on the controller. The response is sent once the change has committed.
    pub(crate) fn change_voters(&mut self, now: Now, raw: RawRequest, change: VoterChange, fx: &mut Effects) {
        if !self.is_controller() {
            return self.forward(now, raw, fx);
        }
        if let Err(refusal) = self.check_change(change) {
            return self.voters_changed(&raw, change, &Err(refusal), fx);
        }
        match self.propose_voters(change) {
            Ok(()) => self.admissions.votes.push((raw, change)),
            Err(MembershipRefused::WithoutLeader) => {
                // A leader cannot remove its own vote: it hands over to another voter first.
                hit!(leader_hands_over_to_lose_its_vote);
                self.quorum.transfer_leadership();
                let outcome = refuse(
                    ErrorCode::RequestTimedOut,
                    "the controller hands over to another voter before it loses its vote: ask again",
                );
                self.voters_changed(&raw, change, &outcome, fx);
            }
            Err(
                MembershipRefused::Pending | MembershipRefused::Unchanged | MembershipRefused::NotLeader(_),
            ) => {
                let text = "another change of the members is under way: ask again";
                self.voters_changed(&raw, change, &refuse(ErrorCode::RequestTimedOut, text), fx);
            }
        }
    }

    fn check_change(&self, change: VoterChange) -> Outcome<()> {
        let (node, directory) = change.parts();
        let member = RaftId::of(directory);
        let membership = self.quorum.membership();
        let is_known = self.peers.nodes.member(member) == Some((node, directory));
        let votes = membership.voters.contains(&member);
        match change {
            VoterChange::Add(..) if votes => {
                refuse(ErrorCode::DuplicateVoter, format!("Node {node} is already a voter."))
            }
            VoterChange::Add(..) if !is_known || !membership.learners.contains(&member) => refuse(
                ErrorCode::InvalidRequest,
                format!(
                    "Node {node} with directory {directory} is no member of this cluster: let it join first (controller.quorum.bootstrap.servers)."
                ),
            ),
            VoterChange::Add(..) if self.peers.nodes.is_only_broker(node) => refuse(
                ErrorCode::InvalidRequest,
                format!(
                    "Node {node} is a broker only: a voter needs the role of a controller (process.roles)."
                ),
            ),
            VoterChange::Add(..) => self.check_caught_up(node, member),
            VoterChange::Remove(..) if !votes => refuse(
                ErrorCode::VoterNotFound,
                format!("Node {node} with directory {directory} has no vote."),
            ),
            VoterChange::Remove(..) if membership.voters.len() == 1 => {
                refuse(ErrorCode::InvalidRequest, "The last voter cannot lose its vote.")
            }
            VoterChange::Remove(..) | VoterChange::Forget(..) => Ok(()),
        }
    }

    /// Removes a controller that is a learner. A node that is also registered as a broker stays a member.
    pub(crate) fn forget_controller(&mut self, now: Now, raw: RawRequest, node: BrokerId, fx: &mut Effects) {
        if !self.is_controller() {
            return self.forward(now, raw, fx);
        }
        let membership = self.quorum.membership();
        let is_it = |member: &&RaftId| self.peers.nodes.node(**member) == Some(node);
        let learner = membership.learners.iter().find(is_it);
        let learner = learner.and_then(|learner| self.peers.nodes.member(*learner));
        let change = VoterChange::Forget(node, learner.map_or(Uuid::ZERO, |(_, directory)| directory));
        let outcome = if membership.voters.iter().any(|voter| is_it(&voter)) {
            refuse(ErrorCode::InvalidRequest, format!("Controller {node} is a voter: remove it first."))
        } else if learner.is_none() {
            let text = format!("Controller ID {node} is not currently registered.");
            refuse(ErrorCode::ControllerIdNotRegistered, text)
        } else if self.committed.broker(node).is_some() {
            Ok(())
        } else {
            return self.change_voters(now, raw, change, fx);
        };
        self.voters_changed(&raw, change, &outcome, fx);
    }

    fn check_caught_up(&self, node: BrokerId, member: RaftId) -> Outcome<()> {
        let progress = self.quorum.progress().into_iter().find(|progress| progress.id == member);
        let committed = self.quorum.committed();
        match progress {
            // A member that has sent nothing yet may not know that it was admitted.
            Some(progress)
                if progress.active && progress.matched > 0 && progress.matched + LAG_MAX >= committed =>
            {
                Ok(())
            }
            Some(_) | None => refuse(
                ErrorCode::RequestTimedOut,
                format!("Node {node} has not caught up with the metadata log yet: ask again."),
            ),
        }
    }

    fn propose_voters(&mut self, change: VoterChange) -> Result<(), MembershipRefused> {
        let (_, directory) = change.parts();
        let member = RaftId::of(directory);
        let Membership { mut voters, mut learners, .. } = self.quorum.membership().clone();
        let (from, to) = match change {
            VoterChange::Forget(node, _) => {
                hit!(controller_forgotten);
                learners.retain(|member| self.peers.nodes.node(*member) != Some(node));
                return self.quorum.propose_membership(&voters, &learners).map(|_| ());
            }
            VoterChange::Add(..) => (&mut learners, &mut voters),
            VoterChange::Remove(..) => (&mut voters, &mut learners),
        };
        from.retain(|other| *other != member);
        to.push(member);
        to.sort_unstable();
        self.quorum.propose_membership(&voters, &learners).map(|_| ())
    }

    /// A controller that is a learner requests a vote periodically, if it is configured to (KIP-853). The leader
    /// decides whether it has caught up. The response is ignored: the new membership arrives by the log.
    pub(super) fn ask_for_a_vote(&mut self, now: Now, fx: &mut Effects) {
        let config = &self.node.config;
        let member = RaftId::of(self.node.directory_id);
        if !config.quorum.auto_join
            || !config.roles.controller
            || !self.quorum.membership().learners.contains(&member)
        {
            return;
        }
        if self.admissions.vote_due <= now.mono {
            self.admissions.vote_due = now.mono + ASKS_EVERY;
            let request = AddRaftVoterRequest {
                cluster_id: Some(self.node.cluster_id.as_str().into()),
                timeout_ms: i32::try_from(ASKS_EVERY.as_millis()).unwrap_or(i32::MAX),
                voter_id: config.node_id.0,
                voter_directory_id: self.node.directory_id,
                ..AddRaftVoterRequest::default()
            };
            if let Some(node) = self.controller_node().filter(|node| self.peers.links.is_up(*node)) {
                hit!(member_asks_for_its_vote);
                let _number = self.peers.links.send_request(node, &request, fx);
            }
        }
        fx.wake(self.admissions.vote_due);
    }

    /// The membership has changed: answers the requests whose change is complete.
    pub(super) fn settle_votes(&mut self, membership: &Membership, fx: &mut Effects) {
        for (raw, change) in core::mem::take(&mut self.admissions.votes) {
            if change.is_done(membership) {
                self.voters_changed(&raw, change, &Ok(()), fx);
            } else {
                self.admissions.votes.push((raw, change));
            }
        }
    }

    /// This node is not the leader any more: the changes may or may not commit.
    pub(super) fn refuse_votes(&mut self, fx: &mut Effects) {
        for (raw, change) in core::mem::take(&mut self.admissions.votes) {
            let outcome = refuse(ErrorCode::RequestTimedOut, "the controller has changed: ask again");
            self.voters_changed(&raw, change, &outcome, fx);
        }
    }

    /// Brokers were unregistered: removes them from the learners.
    pub(super) fn forget_members(&mut self, gone: &[BrokerId]) {
        if gone.is_empty() || !self.is_controller() {
            return;
        }
        let membership = self.quorum.membership().clone();
        let is_gone =
            |member: &&RaftId| self.peers.nodes.node(**member).is_some_and(|node| gone.contains(&node));
        let learners: Vec<_> =
            membership.learners.iter().filter(|member| !is_gone(member)).copied().collect();
        if learners.len() < membership.learners.len() {
            hit!(member_forgotten);
            // While another change is under way it stays: a member that is not there costs a heartbeat.
            let _pending = self.quorum.propose_membership(&membership.voters, &learners);
        }
    }

    fn voters_changed(&self, raw: &RawRequest, change: VoterChange, outcome: &Outcome<()>, fx: &mut Effects) {
        let (api, node, reply) = match change {
            VoterChange::Add(node, _) => (ApiKey::AddRaftVoter, node, add_voter_response(raw, outcome)),
            VoterChange::Remove(node, _) => {
                (ApiKey::RemoveRaftVoter, node, remove_voter_response(raw, outcome))
            }
            VoterChange::Forget(node, ..) => {
                (ApiKey::UnregisterController, node, unregister_controller_response(raw, outcome))
            }
        };
        self.view.audit(&raw.caller, api, [(format!("node {node}"), audit::code(outcome))]);
        self.respond(raw, reply, fx);
    }
}
