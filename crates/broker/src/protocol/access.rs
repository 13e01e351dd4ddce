//! The rights that APIs need, and the check of a caller against them.
//!
//! A row lists its needs; handlers name the resource and get the error code for the response. The authorizer decides.

use super::Api;
use crate::node::view::View;
use crate::security::authorizer::{Action, CLUSTER_NAME, Operation, ResourceType};
use crate::security::caller::Caller;
use base::{PartitionIndex, TopicId, Uuid};
use cluster::Topic;
use cluster::config::{ResourceKind, SqlJob};
use cluster::controller::is_protected_job_state;
use coordinator::group::api::Admitted;
use core::fmt;
use replica::Replica;
use std::sync::Arc;
use wire::ErrorCode;

/// An operation that must be allowed, on a type of resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Right(pub Operation, pub ResourceType);

/// A right that an API needs on each resource of the type that a request names; on the cluster, if it is about that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Need {
    /// The right.
    pub right: Right,
    /// Another one that is enough: on the cluster, on the owner of a delegation token, or on any resource of its type.
    pub or: Option<Right>,
    /// What happens without it.
    pub denial: Denial,
    /// Which requests need it, if not all do: the end of the sentence "… on Cluster".
    pub only: Option<&'static str>,
}

/// What happens to a resource on which a caller lacks a right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Denial {
    /// The response has an error code for it, or for the request as a whole.
    Refused,
    /// The response leaves it out.
    Filtered,
    /// It is refused if the request names it, and left out if the request lists all resources.
    FilteredFromAll,
}

/// The rights for requests between nodes.
pub(crate) const NODE: &[Need] = &[Need::new(Operation::ClusterAction, ResourceType::Cluster)];

impl Need {
    pub(crate) const fn new(operation: Operation, resource: ResourceType) -> Self {
        Self { right: Right(operation, resource), or: None, denial: Denial::Refused, only: None }
    }

    pub(crate) const fn or(self, operation: Operation, resource: ResourceType) -> Self {
        Self { or: Some(Right(operation, resource)), ..self }
    }

    pub(crate) const fn denial(self, denial: Denial) -> Self {
        Self { denial, ..self }
    }

    pub(crate) const fn only(self, requests: &'static str) -> Self {
        Self { only: Some(requests), ..self }
    }
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(operation, resource) = self;
        write!(f, "{operation:?} on {resource:?}")
    }
}

impl fmt::Display for Need {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.right.fmt(f)?;
        match self.or {
            Some(right @ Right(_, ResourceType::Cluster)) => write!(f, " or {right}")?,
            Some(Right(operation, ResourceType::User)) => write!(f, " or {operation:?} on its User")?,
            Some(Right(operation, resource)) => write!(f, " or {operation:?} on any {resource:?}")?,
            None => {}
        }
        self.only.map_or(Ok(()), |requests| write!(f, " {requests}"))?;
        f.write_str(match self.denial {
            Denial::Refused => "",
            Denial::Filtered => " (filters)",
            Denial::FilteredFromAll => " (filters if all are asked for)",
        })
    }
}

/// The value for allowed operations in responses if the request does not include them.
pub(crate) const NOT_ASKED: i32 = i32::MIN;

/// What a caller may do with an API: the needs of its row, the caller, and the metadata that decide.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Access<'a> {
    needs: &'static [Need],
    view: &'a View,
    caller: &'a Caller,
    is_audited: bool,
}

impl<'a> Access<'a> {
    pub(crate) const fn new(needs: &'static [Need], view: &'a View, caller: &'a Caller) -> Self {
        Self { needs, view, caller, is_audited: true }
    }

    /// The same without entries in the audit log: for resources that the client has not named, and for repeated checks.
    pub(crate) const fn silent(self) -> Self {
        Self { is_audited: false, ..self }
    }

    pub(crate) const fn of<A: Api>(view: &'a View, caller: &'a Caller) -> Self {
        Self::new(A::NEEDS, view, caller)
    }

    /// Checks the row's right on a topic.
    pub(crate) fn topic(&self, name: &str) -> Result<(), ErrorCode> {
        self.check(ResourceType::Topic, name)
    }

    /// Checks the row's right on a group.
    pub(crate) fn group(&self, name: &str) -> Result<(), ErrorCode> {
        self.check(ResourceType::Group, name)
    }

    /// Checks the row's right on a transactional id.
    pub(crate) fn transactional_id(&self, id: &str) -> Result<(), ErrorCode> {
        self.check(ResourceType::TransactionalId, id)
    }

    /// Checks the row's right on the cluster.
    pub(crate) fn cluster(&self) -> Result<(), ErrorCode> {
        self.check(ResourceType::Cluster, CLUSTER_NAME)
    }

    /// Checks the row's right on a user, such as `User:alice`.
    pub(crate) fn user(&self, principal: &str) -> Result<(), ErrorCode> {
        self.check(ResourceType::User, principal)
    }

    /// True if the caller has the row's right on a delegation token, or the other one on its owner.
    pub(crate) fn has_delegation_token(&self, id: &str, owner: &str) -> bool {
        let need = self.needs.iter().find(|need| need.right.1 == ResourceType::DelegationToken);
        need.is_some_and(|need| {
            self.has(need.right, Some(id)) || need.or.is_some_and(|right| self.has(right, Some(owner)))
        })
    }

    /// Checks the row's right on a resource that has configs. Those of brokers belong to the cluster.
    pub(crate) fn configs(&self, kind: ResourceKind, name: &str) -> Result<(), ErrorCode> {
        match kind {
            ResourceKind::Topic => self.topic(name),
            ResourceKind::Group => self.group(name),
            ResourceKind::Broker | ResourceKind::BrokerLogger | ResourceKind::ClientMetrics => self.cluster(),
            // Roles are part of the ACLs, and links bring ACLs and users with them. To change one takes the right to change
            // those.
            ResourceKind::MirrorLink | ResourceKind::Role => self.links_and_roles(),
            // Its settings name the owner with whose permissions it runs.
            ResourceKind::SqlJob => Err(ErrorCode::InvalidRequest),
            ResourceKind::ConsoleUser | ResourceKind::MirroredAcls => match self.caller.node {
                Some(_) => self.cluster(),
                None => Err(ErrorCode::InvalidRequest),
            },
        }
    }

    /// Checks the row's right for links to other clusters, and for roles.
    pub(crate) fn links_and_roles(&self) -> Result<(), ErrorCode> {
        let alter = Right(Operation::Alter, ResourceType::Cluster);
        let need = self.needs.iter().find(|need| need.right == alter);
        need.map_or_else(|| self.cluster(), |need| self.demand(Some(need), alter.1, CLUSTER_NAME))
    }

    /// Checks the right that every request of the row needs, if it has one on nothing but the cluster.
    pub(crate) fn request(&self) -> Result<(), ErrorCode> {
        match self.needs {
            [Need { right: Right(_, ResourceType::Cluster), .. }] => self.cluster(),
            _ => Ok(()),
        }
    }

    /// Checks that a topic to be written does not hold the state of a job other than the caller.
    pub(crate) fn check_job_state(&self, topic: &str) -> Result<(), ErrorCode> {
        let is_own = || self.caller.job().is_some_and(|job| SqlJob::state_topic_name(job) == topic);
        if is_protected_job_state(&self.view.image, topic) && !is_own() {
            return Err(ErrorCode::InvalidTopicException);
        }
        Ok(())
    }

    /// Whether a peer may pass on requests to the schema registry, which it has authorized itself.
    pub(crate) fn may_change_schemas(&self) -> bool {
        self.has(Right(Operation::Write, ResourceType::Topic), Some(cluster::SCHEMAS_TOPIC))
    }

    /// The first need for a type of resource is what requests that name one need.
    fn check(&self, resource: ResourceType, name: &str) -> Result<(), ErrorCode> {
        self.demand(self.needs.iter().find(|need| need.right.1 == resource), resource, name)
    }

    fn demand(&self, need: Option<&Need>, resource: ResourceType, name: &str) -> Result<(), ErrorCode> {
        if self.meets(need, name) {
            return Ok(());
        }
        if let Some(Need { right, denial: Denial::Refused | Denial::FilteredFromAll, .. }) = need
            && self.is_audited
        {
            self.view.node.audit.refused(self.caller, right.0, resource, name);
        }
        Err(resource.refusal())
    }

    /// True if the caller has one of the row's further rights on a topic.
    pub(crate) fn topic_for(&self, operation: Operation, name: &str) -> bool {
        let right = Right(operation, ResourceType::Topic);
        self.demand(self.needs.iter().find(|need| need.right == right), right.1, name).is_ok()
    }

    /// What the row does not list is not allowed.
    fn meets(&self, need: Option<&Need>, name: &str) -> bool {
        need.is_some_and(|need| {
            self.has(need.right, Some(name)) || need.or.is_some_and(|right| self.has(right, None))
        })
    }

    fn has(&self, Right(operation, resource): Right, name: Option<&str>) -> bool {
        let name = if resource == ResourceType::Cluster { Some(CLUSTER_NAME) } else { name };
        let mut allowed = [false];
        self.authorize(&[Action { operation, resource, name }], &mut allowed);
        allowed == [true]
    }

    fn authorize(&self, actions: &[Action<'_>], allowed: &mut [bool]) {
        self.view.node.authorizer.authorize(&self.view.image, self.caller, actions, allowed);
    }

    /// The operations that the caller may perform on a resource, as a bit field.
    pub(crate) fn operations(&self, resource: ResourceType, name: &str) -> i32 {
        let operations = resource.operations();
        let action = |operation: &Operation| Action { operation: *operation, resource, name: Some(name) };
        let actions: Vec<_> = operations.iter().map(action).collect();
        let mut allowed = vec![false; actions.len()];
        self.authorize(&actions, &mut allowed);
        let allowed = operations.iter().zip(allowed).filter(|(_, is_allowed)| *is_allowed);
        allowed.map(|(operation, _)| 1 << (*operation as i32)).sum()
    }

    /// All that the caller may do with the cluster, which is nothing if it may not see it.
    pub(crate) fn cluster_operations(&self) -> i32 {
        let operations = self.operations(ResourceType::Cluster, CLUSTER_NAME);
        if operations & (1 << (Operation::Describe as i32)) == 0 { 0 } else { operations }
    }

    /// The topic that a request names, by id where it has one. A caller without a right on a name does not learn whether
    /// there is such a topic.
    pub(crate) fn find_topic(&self, name: &str, id: Uuid) -> Result<&'a Arc<Topic>, ErrorCode> {
        if id.is_zero() {
            self.topic(name)?;
            return self.view.image.topic(name).ok_or(ErrorCode::UnknownTopicOrPartition);
        }
        let topic = self.view.image.topic_by_id(TopicId(id)).ok_or(ErrorCode::UnknownTopicId)?;
        self.topic(&topic.name).map(|()| topic)
    }

    /// The replica of a partition that a request names by topic name.
    pub(crate) fn find_replica(&self, topic: &str, index: i32) -> Result<&'a Arc<Replica>, ErrorCode> {
        let topic = self.find_topic(topic, Uuid::ZERO)?;
        let index = PartitionIndex(index);
        topic.partition(index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        self.view.replica(topic.id, index).ok_or(ErrorCode::NotLeaderOrFollower)
    }

    /// The topic of a request about offsets, which must exist.
    pub(crate) fn admit_topic(&self, name: &str, id: Uuid) -> Result<Admitted, ErrorCode> {
        let topic = self.find_topic(name, id)?;
        let partitions = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
        Ok(Admitted { name: (&*topic.name).into(), id: topic.id, partitions })
    }
}
