//! Whether a client may do something: the one trait that decides, and who implements it.

use super::caller::Caller;
use cluster::acl::Policy;
use cluster::config::{NodeConfig, SqlJob};
use cluster::{Image, dead_letters};
use core::fmt::Debug;
use std::sync::Arc;

pub use cluster::acl::{Action, CLUSTER_NAME, Operation, ResourceType};

/// Decides what clients may do. All checks of a node use its one authorizer.
///
/// It is called for every topic of every produce and fetch request, so it must not block and should not allocate.
pub trait Authorizer: Debug + Send + Sync {
    /// Sets `allowed[i]` if the caller may do `actions[i]`. Both have the same length, and `allowed` comes in as false
    /// throughout. `image` is the metadata to decide by.
    fn authorize(&self, image: &Image, caller: &Caller, actions: &[Action<'_>], allowed: &mut [bool]);
}

/// Allows everything to everyone, as Kafka does without an authorizer.
#[derive(Clone, Copy, Debug)]
pub struct AllowAll;

impl Authorizer for AllowAll {
    fn authorize(&self, _: &Image, _: &Caller, _: &[Action<'_>], allowed: &mut [bool]) {
        allowed.fill(true);
    }
}

/// Decides by the rules in the metadata, as Kafka's `StandardAuthorizer` does.
#[derive(Clone, Debug)]
pub struct StandardAuthorizer {
    /// What the rules leave open.
    pub policy: Policy,
}

impl StandardAuthorizer {
    fn allows(&self, image: &Image, caller: &Caller, action: &Action<'_>) -> bool {
        let (Action { operation, resource, name }, subject) = (*action, caller.subject());
        // A user's topic that only has the name of a dead-letter topic is not opened to the readers of another one.
        let namesake =
            name.filter(|name| resource == ResourceType::Topic && is_namesake_of_dead_letters(image, name));
        self.policy.allows(&image.acls, &subject, action)
            && namesake.is_none_or(|name| {
                self.policy.decide_by_name(&image.acls, &subject, (operation, resource, name)).is_allowed
            })
    }
}

fn is_namesake_of_dead_letters(image: &Image, topic: &str) -> bool {
    dead_letters::source_of(topic)
        .is_some_and(|source| image.topic(topic).is_some() && image.dead_letter_topic(source).is_none())
}

impl Authorizer for StandardAuthorizer {
    fn authorize(&self, image: &Image, caller: &Caller, actions: &[Action<'_>], allowed: &mut [bool]) {
        // A connection is a node's only after the principal was found to have the right of nodes. Nodes act on behalf of
        // clients, and name them then.
        for (action, allowed) in actions.iter().zip(allowed) {
            let may = |caller: &Caller| self.allows(image, caller, action);
            *allowed = (caller.node.is_some()
                || caller.job().is_some_and(|job| is_granted(job, action))
                || may(caller))
                && caller.replicator.as_deref().is_none_or(|peer| is_replication(action) || may(peer));
        }
    }
}

/// Replicas have all records, including the offsets of groups, so reading those is no further permission.
const fn is_replication(action: &Action<'_>) -> bool {
    matches!(
        (action.operation, action.resource),
        (Operation::ClusterAction, ResourceType::Cluster)
            | (Operation::Read, ResourceType::Topic)
            | (Operation::Describe, ResourceType::Topic | ResourceType::Group)
    )
}

/// A job's worker may use the job's state topic, group and transactional id, whatever its owner may.
fn is_granted(job: &str, Action { operation, resource, name }: &Action<'_>) -> bool {
    let own = if *resource == ResourceType::Topic {
        SqlJob::state_topic_name(job)
    } else {
        SqlJob::client_name(job)
    };
    [ResourceType::Topic, ResourceType::Group, ResourceType::TransactionalId].contains(resource)
        && [Operation::Read, Operation::Write, Operation::Describe].contains(operation)
        && *name == Some(&own)
}

/// The authorizer that the settings of a node choose.
pub(crate) fn chosen(config: &NodeConfig) -> Arc<dyn Authorizer> {
    match &config.authorizer {
        Some(policy) => Arc::new(StandardAuthorizer { policy: policy.clone() }),
        None => Arc::new(AllowAll),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::boot::check_forming;
    use base::{BrokerId, Uuid};
    use cluster::config::{Layers, Overrides};

    const CLASS: (&str, &str) =
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");

    fn config(settings: &[(&str, &str)]) -> NodeConfig {
        let none = Overrides::new();
        let fixed = settings.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
        NodeConfig::resolve(&Layers { broker: &none, cluster: &none, fixed: &fixed }).unwrap()
    }

    #[test]
    fn a_cluster_in_which_nobody_could_do_anything_is_not_formed() {
        let refused = check_forming(&config(&[CLASS])).unwrap_err().to_string();
        assert!(refused.contains("set super.users=User:NAME, or allow.everyone.if.no.acl.found=true"));
        for way_in in [("super.users", "User:a"), ("allow.everyone.if.no.acl.found", "true")] {
            assert!(check_forming(&config(&[CLASS, way_in])).is_ok());
        }
        assert!(check_forming(&config(&[])).is_ok());
    }

    #[test]
    fn a_replicator_gains_nothing_by_forwarding_requests() {
        let (authorizer, image) =
            (chosen(&config(&[CLASS, ("super.users", "User:admin")])), Image::new(Uuid([1; 16])));
        let client = Caller::new([10, 0, 0, 1].into(), "SSL".into());
        let node = Caller::of_node(BrokerId(2));
        let peer = Caller { node: node.node, replicator: Some(Arc::new(client.clone())), ..client.clone() };
        let admin = Caller { principal: crate::security::caller::Principal::user("admin"), ..client };
        let rights = |caller: &Caller| {
            let action =
                |operation| Action { operation, resource: ResourceType::Cluster, name: Some(CLUSTER_NAME) };
            let mut allowed = [false; 2];
            authorizer.authorize(
                &image,
                caller,
                &[Operation::ClusterAction, Operation::Alter].map(action),
                &mut allowed,
            );
            allowed
        };
        let via =
            |by: &Caller, of: &Caller| by.behind(&of.envelop_frame(bytes::Bytes::new()).unwrap()).unwrap();
        assert_eq!(rights(&peer), [true, false]);
        for named in [&admin, &node] {
            assert_eq!(rights(&via(&node, named)), [true, true]);
            assert_eq!(rights(&via(&peer, named)), [true, false]);
            assert_eq!(rights(&via(&node, &via(&peer, named))), [false, false]);
        }
    }

    #[test]
    fn a_users_topic_with_the_name_of_a_dead_letter_topic_keeps_its_own_acls() {
        use cluster::acl::{Acl, PatternType, Permission};
        use cluster::config::{DEAD_LETTERS_ENABLE_KEY, ResourceKind};
        use cluster::{Delta, Record, Resource};
        let (authorizer, mut image) = (chosen(&config(&[CLASS])), Image::new(Uuid([1; 16])));
        let (operation, resource, name) = (Operation::Read, ResourceType::Topic, "__dlq.t");
        let mut reads_after = |record| {
            image.replay(&record, &mut Delta::default());
            let (client, mut allowed) = (Caller::new([10, 0, 0, 1].into(), "SSL".into()), [false]);
            authorizer.authorize(
                &image,
                &client,
                &[Action { operation, resource, name: Some(name) }],
                &mut allowed,
            );
            allowed[0]
        };
        let (pattern, permission) = (PatternType::Literal, Permission::Allow);
        let acl = Acl {
            resource,
            name: "t".into(),
            pattern,
            principal: "User:*".into(),
            host: "*".into(),
            operation,
            permission,
        };
        assert!(reads_after(Record::Acl { id: Uuid([2; 16]), acl: acl.into() }));
        let id = base::TopicId(Uuid([3; 16]));
        assert!(!reads_after(Record::Topic {
            name: name.into(),
            id,
            factor_source: cluster::FactorSource::Default,
            restored_from: None
        }));
        assert!(reads_after(Record::Config {
            resource: Resource { kind: ResourceKind::Topic, name: name.into() },
            key: DEAD_LETTERS_ENABLE_KEY.into(),
            value: Some("true".into()),
        }));
    }

    #[test]
    fn a_node_may_do_what_its_principal_may_not() {
        let authorizer = chosen(&config(&[CLASS]));
        let image = Image::new(Uuid([1; 16]));
        let action = Action {
            operation: Operation::ClusterAction,
            resource: ResourceType::Cluster,
            name: Some(CLUSTER_NAME),
        };
        let client = Caller::new([10, 0, 0, 1].into(), "PLAINTEXT".into());
        let node = Caller { node: Some(BrokerId(2)), ..client.clone() };
        for (caller, expected) in [(client, false), (node, true)] {
            let mut allowed = [false];
            authorizer.authorize(&image, &caller, &[action], &mut allowed);
            assert_eq!(allowed, [expected]);
        }
    }
}
