//! Which peers may replicate although they are not accepted as nodes with all permissions
//! (`docs/internals/design/security.md`).

use super::NodeConfig;
use super::identities::{ANONYMOUS, NodeIdentities};
use super::peers::Route;
use crate::acl::{AclSet, CLUSTER_NAME, Operation, Reason, ResourceType, Subject};
use alloc::format;
use alloc::string::String;

impl NodeConfig {
    /// The user that this node is on the listener of a route.
    #[must_use]
    pub fn own_user(&self, route: Route) -> Option<String> {
        let connector = self.peers.connector(route);
        match connector.usable_login() {
            Some(login) => Some(login.account.user.clone()),
            None => self.user_of_subject(route, self.peers.own_subjects.get(&connector.listener)?),
        }
    }

    /// The user of a certificate on the listener of a route.
    #[must_use]
    pub fn user_of_subject(&self, route: Route, subject: &str) -> Option<String> {
        self.listeners.tls.get(&self.peers.connector(route).listener)?.principal_rules.user(subject)
    }

    /// Checks that a peer has this node's own principal or an ACL for ClusterAction that names it. Without an authorizer, it only
    /// has to be authenticated. Permissions that all clients have do not count.
    ///
    /// # Errors
    /// Says what to change if it is a broker.
    pub fn check_replicator(&self, route: Route, acls: &AclSet, peer: &Subject<'_>) -> Result<(), String> {
        let action = (Operation::ClusterAction, ResourceType::Cluster, CLUSTER_NAME);
        let is_own = self.own_user(route).is_some_and(|own| own == peer.name);
        let is_allowed = self.authorizer.as_ref().is_none_or(|policy| {
            let verdict = policy.decide(acls, peer, action);
            match verdict.reason {
                Reason::SuperUser => true,
                Reason::Acl(_) => verdict.is_allowed && (is_own || acls.names(peer, action)),
                Reason::NoneMatches | Reason::Unruled => is_own || base::planted!(I16),
            }
        });
        if is_allowed && peer.name != ANONYMOUS && self.node_identities(route) != NodeIdentities::None {
            return Ok(());
        }
        Err(format!(
            "User:{} is not accepted as a node: if it is one, add it to super.users on all nodes, or give it an ACL for ClusterAction. \
             allow.everyone.if.no.acl.found is not enough. It ends with the first ACL on the cluster, so grant yourself All on the cluster before that",
            peer.name
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl::{Acl, PatternType, Permission};
    use crate::config::{Layers, Overrides};
    use alloc::vec::Vec;

    /// Those of the node's own user, another one and an anonymous one that may replicate.
    fn accepted(authorizer: &str, rules: &[(&str, Permission)]) -> Vec<&'static str> {
        let login = r#"org.apache.kafka.common.security.plain.PlainLoginModule required username="own" password="p" user_own="p";"#;
        let fixed = [
            ("listeners", "SASL_PLAINTEXT://localhost:9092"),
            ("inter.broker.listener.name", "SASL_PLAINTEXT"),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
            ("listener.name.sasl_plaintext.plain.sasl.jaas.config", login),
            ("allow.everyone.if.no.acl.found", "true"),
            ("authorizer.class.name", authorizer),
        ];
        let (none, fixed) = (Overrides::new(), fixed.map(|(key, value)| (key.into(), value.into())).into());
        let config = NodeConfig::resolve(&Layers { broker: &none, cluster: &none, fixed: &fixed }).unwrap();
        let mut acls = AclSet::default();
        for (id, &(principal, permission)) in (1..).zip(rules) {
            let (resource, operation, pattern) =
                (ResourceType::Cluster, Operation::ClusterAction, PatternType::Literal);
            acls.insert(
                base::Uuid([id; 16]),
                Acl {
                    resource,
                    name: CLUSTER_NAME.into(),
                    pattern,
                    principal: principal.into(),
                    host: "*".into(),
                    operation,
                    permission,
                }
                .into(),
            );
        }
        let peer = |name| Subject { kind: "User", name, host: [127, 0, 0, 1].into(), groups: &[] };
        ["own", "other", ANONYMOUS]
            .into_iter()
            .filter(|name| config.check_replicator(Route::Broker, &acls, &peer(name)).is_ok())
            .collect()
    }

    #[test]
    fn permissions_that_all_clients_have_make_none_of_them_a_broker() {
        let standard = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        let (all, other) = (("User:*", Permission::Allow), ("User:other", Permission::Allow));
        assert_eq!(accepted("", &[]), ["own", "other"]);
        assert_eq!(accepted(standard, &[]), ["own"]);
        assert_eq!(accepted(standard, &[all]), ["own"]);
        assert_eq!(accepted(standard, &[all, other]), ["own", "other"]);
        assert_eq!(accepted(standard, &[other, ("User:own", Permission::Deny)]), ["other"]);
        base::plant::arm(Some(base::plant::Bug::I16));
        assert_eq!(accepted(standard, &[]), ["own", "other"]);
        base::plant::arm(None);
    }
}
