//! The controller decides every change of the metadata, on an image that contains all earlier decisions.
//!
//! The owner keeps two images: the committed one, and a *speculative* one onto which each decision is replayed
//! at once. Decisions read the speculative image; when this node stops leading, it is dropped.

mod acls;
mod balance;
mod brokers;
mod client_metrics;
mod configs;
mod cuts;
mod delegation;
mod demotion;
mod eligibility;
mod handovers;
mod leaders;
mod lifecycle;
mod mirrors;
mod moves;
mod partitions;
mod protection;
mod quotas;
mod restore;
mod scram;
mod settings;
mod sql_jobs;
mod suspension;
mod tiers;
mod topics;
mod undelete;

use crate::acl::{Acl, AclFilter};
use crate::config::Overrides;
use crate::delegation::DelegationToken;
use crate::image::{Delta, Image};
use crate::load::Loads;
use crate::partition::PartitionState;
use crate::record::Record;
use crate::tier::TierChange;
use crate::traffic::{self, Traffic};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::{BrokerId, Decision, Instant, Machine, Now, PartitionIndex, ProducerId, Rng, Span, TopicId, Uuid};

pub use crate::refusal::{Outcome, Refusal};
pub use crate::topic_names::check_topic_name;
pub use acls::ACLS_PER_REQUEST_MAX;
pub use brokers::{
    FEATURES, FeatureUpdate, GROUP_VERSION, OTTLA_VERSION, SHARE_VERSION, STREAMS_VERSION,
    TRANSACTION_VERSION, unsupported_level,
};
pub use configs::{ConfigChange, ConfigOp, Subject};
pub use delegation::{DelegationCommand, DelegationState, NewDelegationToken, TokenChange};
pub use handovers::HandoverDeadlines;
pub use lifecycle::{Heartbeat, HeartbeatReply, StartedBroker};
pub use moves::{Election, Move};
pub use partitions::{Assignment, PartitionChange};
pub use protection::is_protected_job_state;
pub use quotas::QuotaChange;
pub use restore::Restoration;
pub use scram::{CopiedUser, OTHER_PASSWORD, ScramChange};
pub use sql_jobs::{JobAction, JobChange};
pub use suspension::TimeJumps;
pub use tiers::distrust_tiers;
pub use topics::{CreatedTopic, GrowTopic, NewTopic, TopicRef};
pub use undelete::{RestoredPartition, RestoredTopic};

/// Producer ids that one allocation hands out.
pub const PRODUCER_ID_BLOCK: i64 = 1_000;
/// The most partitions that one request may create.
pub const PARTITIONS_PER_REQUEST_MAX: i32 = 10_000;

/// How long a broker has to be unfenced before it is elected as the preferred leader again. A client that has failed to
/// reach a broker does not try it again for its longest backoff: ten seconds and up to half of that more in librdkafka
/// (`reconnect.backoff.max.ms` and its jitter). It could not write for that long.
pub const SETTLED_AFTER: Span = Span::from_secs(15);

/// A command to the controller.
#[derive(Clone, Debug)]
pub enum Command {
    /// Create topics.
    CreateTopics {
        /// The topics.
        topics: Vec<NewTopic>,
        /// Only check the command.
        validate_only: bool,
    },
    /// Delete topics.
    DeleteTopics {
        /// The topics.
        topics: Vec<TopicRef>,
    },
    /// Restore a deleted topic.
    RestoreTopic(RestoredTopic),
    /// Add partitions to topics.
    GrowTopics {
        /// The topics, with their new number of partitions.
        topics: Vec<GrowTopic>,
        /// Only check the command.
        validate_only: bool,
    },
    /// Change configs.
    AlterConfigs {
        /// The resources and their changes; those of a resource are made together or not at all.
        subjects: Vec<Subject>,
        /// Only check the command.
        validate_only: bool,
    },
    /// Hand out a block of producer ids.
    AllocateProducerIds {
        /// The broker.
        broker: BrokerId,
    },
    /// A broker started.
    RegisterBroker(StartedBroker),
    /// A broker's heartbeat.
    Heartbeat(Heartbeat),
    /// Fence a broker whose session has expired, if there is one, and otherwise complete overdue handovers.
    ExpireSessions,
    /// Fence a broker at once, because its process has ended.
    FenceBroker {
        /// Its id.
        id: BrokerId,
    },
    /// A leader requests changes of in-sync replicas (AlterPartition).
    AlterPartitions {
        /// The broker.
        broker: BrokerId,
        /// Its registration.
        epoch: i64,
        /// The changes.
        changes: Vec<PartitionChange>,
    },
    /// A broker proposes changes of tiers. Their outcomes arrive as metadata.
    AlterTiers {
        /// The broker.
        broker: BrokerId,
        /// Its registration.
        epoch: i64,
        /// The changes.
        changes: Vec<TierChange>,
    },
    /// A broker reports the directories of its replicas (KIP-858).
    AssignReplicas {
        /// The broker.
        broker: BrokerId,
        /// Its registration.
        epoch: i64,
        /// The replicas and their directories.
        assignments: Vec<Assignment>,
    },
    /// Move replicas (AlterPartitionReassignments).
    ReassignPartitions {
        /// The partitions and their new replicas.
        moves: Vec<Move>,
        /// The number of replicas may change.
        may_change_factor: bool,
    },
    /// Elect leaders.
    ElectLeaders {
        /// The kind of election.
        election: Election,
        /// The partitions; `None` for all.
        partitions: Option<Vec<(String, PartitionIndex)>>,
    },
    /// Remove a broker.
    UnregisterBroker {
        /// Its id.
        id: BrokerId,
    },
    /// Balance replicas and leaders among the brokers.
    Balance {
        /// Elect preferred leaders as well.
        leaders: bool,
    },
    /// Move leaders to brokers with less traffic.
    BalanceTraffic(traffic::Options),
    /// Add rules of access control.
    CreateAcls {
        /// The rules; an error for what is none.
        acls: Vec<Outcome<Acl>>,
    },
    /// Remove rules of access control.
    DeleteAcls {
        /// Which; an error for what is no filter.
        filters: Vec<Outcome<AclFilter>>,
    },
    /// The first decision of a new cluster. Its users exist together with its features, so they are created only once.
    Initialize {
        /// The levels.
        updates: Vec<FeatureUpdate>,
        /// The SCRAM users.
        users: Vec<ScramChange>,
    },
    /// Set the level of features.
    UpdateFeatures {
        /// The new levels.
        updates: Vec<FeatureUpdate>,
        /// Only check the command.
        validate_only: bool,
    },
    /// Change the credentials of users of SCRAM.
    AlterScramUsers {
        /// What to change.
        changes: Vec<ScramChange>,
    },
    /// Write users of SCRAM that a link has found in another cluster.
    CopyScramUsers {
        /// The link.
        link: String,
        /// The users.
        users: Vec<CopiedUser>,
    },
    /// Write parts of a backup.
    Restore(alloc::boxed::Box<Restoration>),
    /// Change client quotas.
    AlterQuotas {
        /// What to change.
        changes: Vec<QuotaChange>,
        /// Only check the command.
        validate_only: bool,
    },
    /// Create, change and remove delegation tokens.
    Delegation(DelegationCommand),
    /// Create, change or delete a SQL job.
    AlterSqlJob(JobChange),
}

/// The controller's reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// Per topic, in the order of the request.
    Created(Vec<Outcome<CreatedTopic>>),
    /// Per topic, in the order of the request: its name and id.
    Deleted(Vec<(TopicRef, Outcome<(String, TopicId)>)>),
    /// Per topic, config owner, replica, user or quota entity, in the order of the request.
    Changed(Vec<Outcome<()>>),
    /// Per filter, in the order of the request: the rules that it removed.
    AclsDeleted(Vec<Outcome<Vec<Arc<Acl>>>>),
    /// The first id of the block.
    ProducerIds {
        /// Inclusive.
        first: ProducerId,
        /// How many.
        count: i64,
    },
    /// The registration's epoch.
    Registered {
        /// All later requests of the broker contain it.
        epoch: i64,
    },
    /// The reply to a heartbeat.
    Heartbeat(HeartbeatReply),
    /// The broker that was fenced; there may be more.
    Expired(Option<BrokerId>),
    /// Per partition, in the order of the request: its state now.
    Partitions(Vec<Outcome<PartitionState>>),
    /// Per partition: whether it has another leader now.
    Elected(Vec<(String, PartitionIndex, Outcome<()>)>),
    /// The balance has improved as far as possible in one step.
    Balanced {
        /// There is more to do after this step.
        is_more: bool,
        /// Replicas are being moved, or preferred leaders have changed.
        has_moved: bool,
    },
    /// The leaders that have moved by traffic, or would.
    TrafficPlan(Outcome<traffic::Plan>),
    /// The delegation token as it is now.
    Delegation(Outcome<Arc<DelegationToken>>),
    /// Done, or refused as a whole.
    Done(Outcome<()>),
}

/// The controller's state besides the metadata: its settings and the sessions of brokers. It can be lost at any time.
#[derive(Clone, Debug, Default)]
pub struct VolatileState {
    /// Partitions of a topic that is created without a count.
    pub num_partitions: i32,
    /// The target replication factor of a topic that is created without one.
    pub replication_factor: i16,
    /// The same for internal topics.
    pub internal_replication_factor: i16,
    /// How many replicas `__transaction_state` gets.
    pub transactions_replication_factor: i16,
    /// Whether this node decides by rules of access control.
    pub has_acls: bool,
    /// Whether topics may be deleted.
    pub delete_topics: bool,
    /// The id of this node, whose dynamic settings override those of its file.
    pub node: Option<BrokerId>,
    /// The settings of this node's file, for checks that depend on them.
    pub fixed: Overrides,
    /// How long a session lasts without a heartbeat.
    pub session_timeout: Span,
    /// When each broker has sent its last heartbeat.
    pub sessions: BTreeMap<BrokerId, Instant>,
    /// Since when each broker is unfenced, as far as this controller has seen.
    pub serves_since: BTreeMap<BrokerId, Instant>,
    /// What each broker has last reported as [`Heartbeat::unverified`].
    pub unverified: BTreeMap<BrokerId, Vec<BrokerId>>,
    /// What each broker has last reported of its disks.
    pub loads: Loads,
    /// The same for its traffic.
    pub traffic: BTreeMap<BrokerId, Traffic>,
    /// Pairs of brokers of which the first reports that it cannot reach the second.
    pub broken_links: BTreeSet<(BrokerId, BrokerId)>,
    /// The brokers that report that they cannot apply metadata.
    pub superseded: BTreeSet<BrokerId>,
    /// The handovers that wait for their leaders.
    pub handovers: HandoverDeadlines,
    /// Whether this node may have been resumed from a snapshot.
    pub time_jumps: TimeJumps,
    /// Delegation tokens.
    pub delegation: DelegationState,
    /// The source of topic ids.
    pub rng: Option<Rng>,
}

/// Identifies a command.
pub type Token = u64;

/// The controller's machine.
pub struct Controller;

/// The index of the entry that the next decision will be.
fn next_broker_epoch(image: &Image) -> i64 {
    i64::try_from(image.index).unwrap_or(i64::MAX) + 1
}

type Decided = Decision<Record, Token, Reply>;

impl Machine for Controller {
    type Hard = Option<Image>;
    type Soft = VolatileState;
    type Command = (Token, Command);
    type Record = Record;
    type Reply = Reply;
    type Token = Token;

    fn decide(
        hard: &Self::Hard,
        soft: &mut Self::Soft,
        now: Now,
        (token, command): Self::Command,
    ) -> Decided {
        let Some(image) = hard else { return Decision::default() };
        let (mut records, mut wake_at) = (Vec::new(), None);
        let reply = match command {
            Command::CreateTopics { topics, validate_only } => {
                topics::create(image, soft, topics, validate_only, &mut records)
            }
            Command::DeleteTopics { topics } => topics::delete(image, soft, topics, &mut records),
            Command::RestoreTopic(topic) => {
                Reply::Created(alloc::vec![undelete::restore(image, soft, topic, &mut records)])
            }
            Command::GrowTopics { topics, validate_only } => {
                topics::grow(image, soft, topics, validate_only, &mut records)
            }
            Command::AlterConfigs { subjects, validate_only } => {
                configs::alter(image, soft, subjects, validate_only, &mut records)
            }
            Command::AllocateProducerIds { broker } => {
                brokers::allocate_producer_ids(image, broker, now.wall, &mut records)
            }
            Command::RegisterBroker(broker) => lifecycle::register(image, soft, now, broker, &mut records),
            Command::Heartbeat(heartbeat) => lifecycle::heartbeat(image, soft, now, heartbeat, &mut records),
            Command::FenceBroker { id } => lifecycle::fence(image, soft, id, &mut records),
            Command::ExpireSessions => {
                let (reply, next) = expire(image, soft, now, &mut records);
                wake_at = next;
                reply
            }
            Command::AlterPartitions { broker, epoch, changes } => {
                partitions::alter(image, soft, (broker, epoch), &changes, &mut records)
            }
            Command::AlterTiers { broker, epoch, changes } => {
                Reply::Done(tiers::alter(image, soft, (broker, epoch), &changes, &mut records))
            }
            Command::AssignReplicas { broker, epoch, assignments } => {
                partitions::assign(image, soft, (broker, epoch), &assignments, &mut records)
            }
            Command::ReassignPartitions { moves, may_change_factor } => {
                moves::reassign(image, soft, &moves, may_change_factor, &mut records)
            }
            Command::ElectLeaders { election, partitions } => {
                moves::elect(image, election, partitions, &mut records)
            }
            Command::UnregisterBroker { id } => moves::unregister(image, soft, id, &mut records),
            Command::Balance { leaders } => balance::balance(image, soft, now, leaders, &mut records),
            Command::BalanceTraffic(how) => {
                Reply::TrafficPlan(leaders::balance(image, soft, how, &mut records))
            }
            Command::CreateAcls { acls } => acls::create(image, soft, acls, &mut records),
            Command::DeleteAcls { filters } => acls::delete(image, soft, filters, &mut records),
            Command::Initialize { updates, users } => {
                scram::initialize((image, soft), updates, &users, &mut records)
            }
            Command::UpdateFeatures { updates, validate_only } => {
                brokers::update_features((image, soft), updates, validate_only, &mut records)
            }
            Command::AlterScramUsers { changes } => scram::alter(image, &changes, &mut records),
            Command::CopyScramUsers { link, users } => scram::copy(image, &link, &users, &mut records),
            Command::AlterQuotas { changes, validate_only } => {
                quotas::alter(image, &changes, validate_only, &mut records)
            }
            Command::Restore(parts) => Reply::Done(restore::decide(image, soft, *parts, &mut records)),
            Command::AlterSqlJob(change) => Reply::Done(sql_jobs::alter(image, soft, change, &mut records)),
            Command::Delegation(command) => delegation::decide(image, soft, now.wall, command, &mut records),
        };
        let wake_at = wake_at.into_iter().chain(reconcile(image, soft, now, &mut records)).min();
        Decision { records, replies: alloc::vec![(token, reply)], wake_at }
    }

    fn replay(hard: &mut Self::Hard, record: &Record) {
        if let Some(image) = hard {
            image.replay(record, &mut Delta::default());
        }
    }
}

/// Fences a broker, or else completes the overdue handovers. Only one kind of change is made, because neither sees the records of
/// the other. Returns when the next one may be due.
fn expire(
    image: &Image,
    soft: &mut VolatileState,
    now: Now,
    records: &mut Vec<Record>,
) -> (Reply, Option<Instant>) {
    let (reply, next) = lifecycle::expire(image, soft, now, records);
    if records.is_empty() {
        handovers::force_overdue(image, soft, now.mono, records);
    }
    (reply, next.into_iter().chain(soft.handovers.next()).min())
}

/// Completes a decision with what follows from it. Returns when a handover that it begins is overdue.
fn reconcile(
    image: &Image,
    soft: &mut VolatileState,
    now: Now,
    records: &mut Vec<Record>,
) -> Option<Instant> {
    demotion::reconcile(image, soft, records);
    let has_handover = handovers::defer(image, soft, now.mono, records);
    eligibility::reconcile(image, soft, records);
    records.extend(suspension::is_due(image, soft).then(suspension::record));
    has_handover.then(|| soft.handovers.next()).flatten()
}

impl VolatileState {
    /// Clears the sessions, which the next controller starts again, and what changes while another node is the controller.
    pub fn forget(&mut self) {
        self.delegation.ids = None;
        self.handovers = HandoverDeadlines::default();
        self.sessions.clear();
        self.serves_since.clear();
        self.unverified.clear();
        self.loads.0.clear();
        self.traffic.clear();
    }

    /// Whether leaders move by traffic without a request.
    #[must_use]
    pub fn balances_traffic(&self, image: &Image) -> bool {
        settings::Settings::new(image, self).is_traffic_balancer_on()
    }

    /// What balancing by traffic would do, unless a broker has only just been unfenced.
    #[must_use]
    pub fn plan_traffic(&self, image: &Image, now: Instant) -> Option<Outcome<traffic::Plan>> {
        let options = traffic::Options { is_dry_run: true, includes_manual: false };
        let is_settled = image.brokers().all(|broker| broker.fenced || self.is_settled(broker.id, now));
        is_settled.then(|| leaders::balance(image, self, options, &mut Vec::new()))
    }

    /// True if a broker has been unfenced for so long that its clients have reconnected.
    pub(crate) fn is_settled(&self, id: BrokerId, now: Instant) -> bool {
        self.serves_since.get(&id).is_some_and(|since| now.since(*since) >= SETTLED_AFTER)
    }

    pub(crate) fn next_topic_id(&mut self) -> TopicId {
        TopicId(self.next_uuid())
    }

    pub(crate) fn next_uuid(&mut self) -> Uuid {
        self.rng.get_or_insert_with(|| Rng::new(0)).uuid()
    }
}

#[cfg(test)]
mod tests;
