//! What auditors want to know: what was refused to clients, and what clients have changed. The code that writes it
//! implements [`AuditLog`].

mod records;

pub use records::AuditRecords;
pub(crate) use records::WithRecords;

use super::authorizer::{Operation, ResourceType};
use super::caller::Caller;
use cluster::controller::{Command, DelegationCommand, Outcome, Reply, TopicRef};
use core::fmt::Debug;
use std::collections::BTreeMap;
use wire::{ApiKey, ErrorCode};

/// As many changes are named in one entry.
const NAMED_MAX: usize = 20;
/// As many entries name the changes of a request that have the same outcome. One more counts the others.
const ENTRIES_MAX: usize = 10;

/// With these outcomes, another node records the change, or it is recorded as a refusal.
const RECORDED_ELSEWHERE: [ErrorCode; 5] = [
    ErrorCode::NotController,
    ErrorCode::NotCoordinator,
    ErrorCode::TopicAuthorizationFailed,
    ErrorCode::GroupAuthorizationFailed,
    ErrorCode::ClusterAuthorizationFailed,
];

/// Receives what happens. It is called while requests are handled, so it must not block.
pub trait AuditLog: Debug + Send + Sync {
    /// A client lacks a right that its request needs.
    fn refused(&self, caller: &Caller, operation: Operation, resource: ResourceType, name: &str);

    /// A client has changed something, or tried to. The node that makes the change reports it.
    fn changed(&self, caller: &Caller, change: &Change);

    /// What is to be written to the audit topic, if the node writes to it.
    fn records(&self) -> Option<&AuditRecords> {
        None
    }
}

/// No log.
#[derive(Clone, Copy, Debug)]
pub struct NoAudit;

impl AuditLog for NoAudit {
    fn refused(&self, _: &Caller, _: Operation, _: ResourceType, _: &str) {}
    fn changed(&self, _: &Caller, _: &Change) {}
}

/// What one request has changed, or has failed to change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The name of the API.
    pub api: &'static str,
    /// The changes with the same outcome, such as `topic orders, topic payments`. Without values, which may be secret.
    pub what: String,
    /// The outcome.
    pub outcome: ErrorCode,
}

/// The entries of the audit log for the changes of one request.
pub(crate) fn grouped(api: ApiKey, changes: impl IntoIterator<Item = (String, ErrorCode)>) -> Vec<Change> {
    let mut by_outcome = BTreeMap::<i16, (Vec<String>, usize)>::new();
    for (what, outcome) in changes.into_iter().filter(|(_, outcome)| !RECORDED_ELSEWHERE.contains(outcome)) {
        let (named, more) = by_outcome.entry(outcome.code()).or_default();
        if named.len() < NAMED_MAX * ENTRIES_MAX { named.push(what) } else { *more += 1 }
    }
    let entries = by_outcome.iter().flat_map(|(code, (named, more))| {
        let texts = named.chunks(NAMED_MAX).map(|some| some.join(", "));
        let texts = texts.chain((*more > 0).then(|| format!("{more} more")));
        texts.map(|what| Change { api: api.name(), what, outcome: ErrorCode::from_code(*code) })
    });
    entries.collect()
}

/// The changes of a command with their outcomes. Some are known only from the reply.
pub(crate) fn decided(named: &[String], reply: &Reply) -> Vec<(String, ErrorCode)> {
    if let Reply::AclsDeleted(filters) = reply {
        let deleted = filters.iter().flatten().flatten().map(|acl| (acl.to_string(), ErrorCode::None));
        let failed =
            filters.iter().filter_map(|filter| Some(("ACLs".to_owned(), filter.as_ref().err()?.code)));
        return deleted.chain(failed).collect();
    }
    if let Reply::Elected(partitions) = reply {
        let all = partitions
            .iter()
            .map(|(topic, index, outcome)| (format!("leader of {topic}-{index}"), code(outcome)));
        return all.filter(|(_, outcome)| *outcome != ErrorCode::ElectionNotNeeded).collect();
    }
    named.iter().cloned().zip(outcomes(reply)).collect()
}

/// The error code of an outcome.
pub(crate) fn code<T>(outcome: &Outcome<T>) -> ErrorCode {
    outcome.as_ref().err().map_or(ErrorCode::None, |refusal| refusal.code)
}

/// The changes that a client's command names, in the order of the reply. None for those that only try, and for the
/// commands of nodes.
pub(crate) fn named(command: &Command) -> Vec<String> {
    match command {
        Command::CreateTopics { topics, validate_only: false } => {
            topics.iter().map(|topic| format!("topic {}", topic.name)).collect()
        }
        Command::DeleteTopics { topics } => topics
            .iter()
            .map(|topic| match topic {
                TopicRef::Name(name) => format!("topic {name}"),
                TopicRef::Id(id) => format!("topic with the id {}", id.0),
            })
            .collect(),
        Command::GrowTopics { topics, validate_only: false } => {
            topics.iter().map(|topic| format!("topic {} to {} partitions", topic.name, topic.total)).collect()
        }
        Command::AlterConfigs { subjects, validate_only: false } => subjects
            .iter()
            .map(|subject| {
                let keys: Vec<&str> = subject.changes.iter().map(|change| &*change.key).collect();
                format!("{:?} {}: {}", subject.resource.kind, subject.resource.name, keys.join(" "))
            })
            .collect(),
        Command::BalanceTraffic(options) => {
            Vec::from_iter((!options.is_dry_run).then(|| "leaders by traffic".to_owned()))
        }
        Command::ReassignPartitions { moves, .. } => {
            moves.iter().map(|moved| format!("replicas of {}-{}", moved.topic, moved.index.0)).collect()
        }
        Command::UnregisterBroker { id } => vec![format!("broker {}", id.0)],
        Command::CreateAcls { acls } => {
            acls.iter().map(|acl| acl.as_ref().map_or("an ACL".to_owned(), ToString::to_string)).collect()
        }
        Command::DeleteAcls { filters } => filters.iter().map(|_| "ACLs".to_owned()).collect(),
        Command::UpdateFeatures { updates, validate_only: false } => {
            updates.iter().map(|update| format!("{} to {}", update.name, update.level)).collect()
        }
        Command::AlterScramUsers { changes } => {
            changes.iter().map(|change| format!("password of {}", change.user)).collect()
        }
        Command::CopyScramUsers { link, users } => {
            users.iter().map(|user| format!("password of {} from link {link}", user.name)).collect()
        }
        Command::AlterQuotas { changes, validate_only: false } => changes.iter().map(quota_change).collect(),
        Command::RestoreTopic(topic) => Vec::from_iter((!topic.validate_only).then(|| topic.to_string())),
        Command::Restore(parts) => parts.subject().into_iter().collect(),
        Command::AlterSqlJob(change) => vec![change.to_string()],
        Command::Delegation(DelegationCommand::Create(new)) => {
            vec![format!("delegation token for {}", new.owner)]
        }
        Command::Delegation(DelegationCommand::Renew(_) | DelegationCommand::Expire(_)) => {
            vec!["expiry of a delegation token".to_owned()]
        }
        Command::CreateTopics { .. }
        | Command::AlterQuotas { .. }
        | Command::Delegation(DelegationCommand::RemoveExpired)
        | Command::GrowTopics { .. }
        | Command::AlterConfigs { .. }
        | Command::Initialize { .. }
        | Command::UpdateFeatures { .. }
        | Command::ElectLeaders { .. }
        | Command::AllocateProducerIds { .. }
        | Command::RegisterBroker(_)
        | Command::Heartbeat(_)
        | Command::ExpireSessions
        | Command::FenceBroker { .. }
        | Command::AlterPartitions { .. }
        | Command::AlterTiers { .. }
        | Command::AssignReplicas { .. }
        | Command::Balance { .. } => Vec::new(),
    }
}

fn quota_change(change: &cluster::controller::QuotaChange) -> String {
    let entity = change.entity.as_ref().map_or("nobody".to_owned(), ToString::to_string);
    let keys: Vec<&str> = change.limits.iter().map(|(key, _)| &**key).collect();
    format!("quotas of {entity}: {}", keys.join(" "))
}

/// The outcomes in a reply. One for the whole command holds for each of its changes.
fn outcomes(reply: &Reply) -> Box<dyn Iterator<Item = ErrorCode> + '_> {
    match reply {
        Reply::Created(topics) => Box::new(topics.iter().map(code)),
        Reply::Deleted(topics) => Box::new(topics.iter().map(|(_, outcome)| code(outcome))),
        Reply::Changed(changes) => Box::new(changes.iter().map(code)),
        Reply::AclsDeleted(filters) => Box::new(filters.iter().map(code)),
        Reply::TrafficPlan(outcome) => Box::new(std::iter::once(code(outcome))),
        Reply::Delegation(outcome) => Box::new(std::iter::once(code(outcome))),
        Reply::Done(outcome) => Box::new(std::iter::repeat(code(outcome))),
        Reply::ProducerIds { .. }
        | Reply::Registered { .. }
        | Reply::Heartbeat(_)
        | Reply::Expired(_)
        | Reply::Partitions(_)
        | Reply::Elected(_)
        | Reply::Balanced { .. } => Box::new(std::iter::empty()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::controller::Refusal;

    fn changes(api: ApiKey, named: &[String], reply: &Reply) -> Vec<Change> {
        grouped(api, decided(named, reply))
    }

    #[test]
    fn changes_are_named_by_their_outcome() {
        let topics: Vec<TopicRef> = (0..23).map(|topic| TopicRef::Name(format!("t{topic}"))).collect();
        let deleted =
            |topic: &TopicRef| (topic.clone(), Ok((String::new(), base::TopicId(base::Uuid::ZERO))));
        let mut reply: Vec<_> = topics.iter().map(deleted).collect();
        reply[1].1 = Err(Refusal::from(ErrorCode::TopicAuthorizationFailed));
        reply[3].1 = Err(Refusal::from(ErrorCode::UnknownTopicOrPartition));
        let named = named(&Command::DeleteTopics { topics });
        let found = changes(ApiKey::DeleteTopics, &named, &Reply::Deleted(reply));
        assert_eq!(found.len(), 3, "the refusal has an entry of its own");
        assert!(found[0].what.starts_with("topic t0, topic t2, "));
        assert_eq!((found[1].what.as_str(), found[1].outcome), ("topic t22", ErrorCode::None));
        assert_eq!(
            (found[2].what.as_str(), found[2].outcome),
            ("topic t3", ErrorCode::UnknownTopicOrPartition)
        );
    }

    #[test]
    fn one_request_has_few_entries() {
        let entries = grouped(ApiKey::DeleteRecords, vec![("x".to_owned(), ErrorCode::None); 5_000]);
        assert_eq!((entries.len(), &*entries[ENTRIES_MAX].what), (ENTRIES_MAX + 1, "4800 more"));
    }

    #[test]
    fn what_another_controller_decides_is_reported_there() {
        let named = named(&Command::UnregisterBroker { id: base::BrokerId(3) });
        let reply = |code: ErrorCode| Reply::Done(Err(Refusal::from(code)));
        assert!(changes(ApiKey::UnregisterBroker, &named, &reply(ErrorCode::NotController)).is_empty());
        assert_eq!(changes(ApiKey::UnregisterBroker, &named, &Reply::Done(Ok(())))[0].what, "broker 3");
    }
}
