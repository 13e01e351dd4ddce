//! How nodes form a cluster without a format step, and why they cannot form a second one.
//!
//! The nodes in `controller.quorum.voters` query each other's data directories. Only when *every* one of them has
//! reported an empty directory, the first of them (by id) writes a [`Charter`]: a cluster id, and each founder with the
//! id of its directory. It is in force once every founder has made it durable; then the founders are members and may
//! vote. So
//! - a disk takes part in at most one charter, for ever;
//! - a charter that counts is on every disk that it names: a later one needs all of these disks to be gone;
//! - a node with an empty disk that learns of a cluster never forms one: it requests to join.
//!
//! A charter that cannot be completed, because a founder lost its disk meanwhile, stays as it is and is reported:
//! nothing is overwritten.

use crate::entry::{Membership, RaftId};
use base::{BrokerId, Uuid};
use core::fmt;
use std::collections::BTreeMap;

/// A node that founded a cluster, and the directory with which it did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Founder {
    /// The node.
    pub node: BrokerId,
    /// Its directory: another one is another member (E7).
    pub directory: Uuid,
}

/// The record that creates a cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Charter {
    /// The cluster's id.
    pub cluster_id: Uuid,
    /// Its founders, by node; they are the first voters.
    pub founders: Vec<Founder>,
}

/// The state of a node's data directory before there is a cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DirectoryState {
    /// It is empty.
    Empty,
    /// It has accepted a charter, and not all founders are known to have.
    Prepared(Charter),
    /// It belongs to this cluster.
    Member(Uuid),
}

/// A message between nodes that form a cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {
    /// Requests the state of a directory, or the acceptance of a charter.
    Query {
        /// The voters in the sender's settings.
        voters: Vec<BrokerId>,
        /// The charter to accept.
        charter: Option<Charter>,
    },
    /// The response.
    Report {
        /// The voters in this node's settings.
        voters: Vec<BrokerId>,
        /// The id of its directory.
        directory: Uuid,
        /// Its state.
        state: DirectoryState,
    },
}

/// The result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// This node is a member of a cluster that it has founded.
    Founded(Charter),
    /// There is a cluster: this node has to be admitted to it.
    Join {
        /// The cluster.
        cluster_id: Uuid,
        /// A member of it.
        through: BrokerId,
    },
}

/// Why a cluster cannot be formed until the operator acts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Conflict {
    /// The settings of two nodes have different voters.
    Voters {
        /// The other node.
        node: BrokerId,
        /// The voters in its settings.
        theirs: Vec<BrokerId>,
    },
    /// A charter cannot be completed any more.
    Charter {
        /// The node whose directory does not match it.
        node: BrokerId,
        /// The cluster that was about to be formed.
        cluster_id: Uuid,
    },
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Voters { node, theirs } => write!(
                f,
                "controller.quorum.voters of node {node} names the nodes {theirs:?}, and this node's names others: \
                 give all of them the same list"
            ),
            Self::Charter { node, cluster_id } => write!(
                f,
                "a cluster {cluster_id} was about to be formed, and the data directory of node {node} is not the one \
                 that took part: put that directory back; or, if the cluster never served, empty the data directories \
                 of all voters"
            ),
        }
    }
}

/// Everything that follows from an input.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use = "a dropped output is a lost write or a lost message"]
pub struct Output {
    /// To be made durable, and confirmed with [`Forming::saved`].
    pub save: Option<DirectoryState>,
    /// To be sent.
    pub send: Vec<(BrokerId, Message)>,
    /// Present once it is settled.
    pub outcome: Option<Outcome>,
    /// Present as long as it cannot go on.
    pub conflict: Option<Conflict>,
}

/// A node that forms a cluster with others.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Forming {
    own: Founder,
    /// Sorted.
    voters: Vec<BrokerId>,
    /// The id of the cluster that this node would form.
    new_cluster_id: Uuid,
    state: DirectoryState,
    saving: Option<DirectoryState>,
    reports: BTreeMap<BrokerId, (Uuid, DirectoryState)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fit {
    /// It has accepted the charter.
    Agreed,
    /// It has not accepted it yet.
    Open,
    /// It is a member: all have accepted it.
    Counts,
    /// It cannot accept it.
    Conflict,
}

impl Charter {
    /// The founders as the first voters.
    #[must_use]
    pub fn membership(&self) -> Membership {
        Membership::of_voters(self.founders.iter().map(|founder| RaftId::of(founder.directory)))
    }

    fn directory_of(&self, node: BrokerId) -> Option<Uuid> {
        self.founders.iter().find(|founder| founder.node == node).map(|founder| founder.directory)
    }
}

impl RaftId {
    /// The member of a directory. The id is never used again, since a directory's is not.
    #[must_use]
    pub fn of(directory: Uuid) -> Self {
        let half =
            |at: usize| directory.0[at..at + 8].iter().fold(0, |id: u64, byte| id << 8 | u64::from(*byte));
        Self((half(0) ^ half(8)).max(1))
    }
}

impl Forming {
    /// A node with the state of its directory. `new_cluster_id` is used if this node writes the charter.
    #[must_use]
    pub fn new(own: Founder, mut voters: Vec<BrokerId>, state: DirectoryState, new_cluster_id: Uuid) -> Self {
        voters.sort_unstable();
        voters.dedup();
        Self { own, voters, new_cluster_id, state, saving: None, reports: BTreeMap::new() }
    }

    /// Sends queries, first and then periodically, because messages may be lost.
    pub fn tick(&mut self) -> Output {
        if self.state == DirectoryState::Empty && self.saving.is_none() {
            // A charter must rest on recent reports only.
            self.reports.clear();
        }
        let mut output = self.evaluate();
        let charter = match &self.state {
            DirectoryState::Prepared(charter) if self.is_first() => Some(charter.clone()),
            DirectoryState::Prepared(_) | DirectoryState::Empty | DirectoryState::Member(_) => None,
        };
        let ask = Message::Query { voters: self.voters.clone(), charter };
        output.send.extend(self.others().map(|other| (other, ask.clone())));
        output
    }

    /// Handles a message of another node.
    pub fn handle(&mut self, from: BrokerId, message: Message) -> Output {
        match message {
            Message::Query { voters, charter } => self.handle_query(from, &voters, charter),
            Message::Report { voters, directory, state } => {
                let is_member = matches!(state, DirectoryState::Member(_));
                if voters != self.voters && !is_member {
                    return self.other_voters(from, voters);
                }
                if !matches!(self.state, DirectoryState::Member(_)) {
                    self.reports.insert(from, (directory, state));
                }
                self.evaluate()
            }
        }
    }

    /// Confirms that what was to be saved is durable.
    pub fn saved(&mut self) -> Output {
        let Some(state) = self.saving.take() else { return Output::default() };
        let before = core::mem::replace(&mut self.state, state);
        let mut output = self.evaluate();
        if let (DirectoryState::Prepared(charter), DirectoryState::Member(_)) = (before, &self.state) {
            self.reports.clear();
            output.outcome = Some(Outcome::Founded(charter));
        }
        output.send.extend(self.others().map(|other| (other, self.report())));
        output
    }

    /// The state of the directory.
    #[must_use]
    pub const fn state(&self) -> &DirectoryState {
        &self.state
    }

    /// Voters that have not responded.
    pub fn unanswered(&self) -> impl Iterator<Item = BrokerId> + '_ {
        self.others().filter(|other| !self.reports.contains_key(other))
    }

    fn handle_query(&mut self, from: BrokerId, voters: &[BrokerId], charter: Option<Charter>) -> Output {
        let fits = voters == self.voters && self.voters.first() == Some(&from);
        if let Some(charter) = charter.filter(|charter| fits && self.may_agree(charter)) {
            return self.save(DirectoryState::Prepared(charter));
        }
        let mut output = Output::default();
        if self.saving.is_none() {
            output.send.push((from, self.report()));
        }
        if voters != self.voters && self.state == DirectoryState::Empty {
            output.conflict = self.other_voters(from, voters.to_vec()).conflict;
        }
        output
    }

    /// An empty directory accepts a charter that contains it and the voters in its settings.
    fn may_agree(&self, charter: &Charter) -> bool {
        let nodes = charter.founders.iter().map(|founder| founder.node);
        self.state == DirectoryState::Empty
            && self.saving.is_none()
            && nodes.eq(self.voters.iter().copied())
            && charter.directory_of(self.own.node) == Some(self.own.directory)
    }

    /// Decides the next step from the reports of the others.
    fn evaluate(&mut self) -> Output {
        if self.saving.is_some() {
            return Output::default();
        }
        match self.state.clone() {
            DirectoryState::Member(_) => Output::default(),
            DirectoryState::Empty => self.evaluate_empty(),
            DirectoryState::Prepared(charter) => self.evaluate_prepared(charter),
        }
    }

    fn evaluate_empty(&mut self) -> Output {
        for (node, (_, state)) in &self.reports {
            match state {
                DirectoryState::Member(cluster_id) => {
                    let outcome = Outcome::Join { cluster_id: *cluster_id, through: *node };
                    return Output { outcome: Some(outcome), ..Output::default() };
                }
                // The first voter is the first to accept a charter. If another node has one that this node lacks, this
                // node has lost its disk; so it has if the charter contains another directory of it.
                DirectoryState::Prepared(charter)
                    if self.is_first() || charter.directory_of(self.own.node) != Some(self.own.directory) =>
                {
                    return conflict(self.own.node, charter);
                }
                DirectoryState::Prepared(_) | DirectoryState::Empty => {}
            }
        }
        if !self.is_first() || self.unanswered().next().is_some() {
            return Output::default();
        }
        let founder = |node: &BrokerId| {
            let directory = self.reports.get(node).map_or(self.own.directory, |(directory, _)| *directory);
            Founder { node: *node, directory }
        };
        let founders = self.voters.iter().map(founder).collect();
        self.save(DirectoryState::Prepared(Charter { cluster_id: self.new_cluster_id, founders }))
    }

    fn evaluate_prepared(&mut self, charter: Charter) -> Output {
        let fits: Vec<_> = self.others().map(|node| (node, self.fit(node, &charter))).collect();
        if fits.iter().any(|(_, fit)| *fit == Fit::Counts) {
            return self.save(DirectoryState::Member(charter.cluster_id));
        }
        if let Some((node, _)) = fits.iter().find(|(_, fit)| *fit == Fit::Conflict) {
            return conflict(*node, &charter);
        }
        let all = fits.iter().all(|(_, fit)| *fit == Fit::Agreed);
        if all && self.is_first() {
            self.save(DirectoryState::Member(charter.cluster_id))
        } else {
            Output::default()
        }
    }

    /// Compares another founder's report with a charter.
    fn fit(&self, node: BrokerId, charter: &Charter) -> Fit {
        let Some((directory, state)) = self.reports.get(&node) else { return Fit::Open };
        let same = charter.directory_of(node) == Some(*directory);
        match state {
            DirectoryState::Member(cluster_id) if *cluster_id == charter.cluster_id => Fit::Counts,
            DirectoryState::Prepared(theirs) if theirs == charter && same => Fit::Agreed,
            DirectoryState::Empty if same => Fit::Open,
            DirectoryState::Member(_) | DirectoryState::Prepared(_) | DirectoryState::Empty => Fit::Conflict,
        }
    }

    fn save(&mut self, state: DirectoryState) -> Output {
        self.saving = Some(state.clone());
        Output { save: Some(state), ..Output::default() }
    }

    fn report(&self) -> Message {
        Message::Report {
            voters: self.voters.clone(),
            directory: self.own.directory,
            state: self.state.clone(),
        }
    }

    fn is_first(&self) -> bool {
        self.voters.first() == Some(&self.own.node)
    }

    fn others(&self) -> impl Iterator<Item = BrokerId> + '_ {
        self.voters.iter().copied().filter(|node| *node != self.own.node)
    }

    fn other_voters(&self, node: BrokerId, theirs: Vec<BrokerId>) -> Output {
        Output { conflict: Some(Conflict::Voters { node, theirs }), ..Output::default() }
    }
}

fn conflict(node: BrokerId, charter: &Charter) -> Output {
    let conflict = Conflict::Charter { node, cluster_id: charter.cluster_id };
    Output { conflict: Some(conflict), ..Output::default() }
}

#[cfg(test)]
mod tests;
