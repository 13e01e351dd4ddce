//! Which connections can be those of nodes. This depends on the settings only, because a node that forms a cluster has no ACLs yet.

use super::listeners::ListenerConfig;
use super::tls::ClientCertificates;
use crate::acl::Policy;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use auth::principal::PrincipalRules;

/// The user of a connection without a certificate.
const ANONYMOUS: &str = "ANONYMOUS";

/// Who can be a node, on the listener between nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeIdentities {
    /// Everybody who can connect: there is no authorizer, or the listener asks for no certificates.
    Any,
    /// No connection: the listener demands a login, which only clients have.
    None,
    /// Super users. A certificate of the same authority is not enough, whatever the ACLs allow.
    SuperUsers {
        /// Their principals.
        principals: Vec<String>,
        /// The users of certificates.
        rules: PrincipalRules,
    },
}

impl NodeIdentities {
    pub(super) fn resolve(listeners: &ListenerConfig, policy: Option<&Policy>) -> Self {
        let Some(listener) = listeners.for_peers() else { return Self::None };
        if listeners.protocol(&listener.name).is_some_and(|protocol| protocol.is_sasl()) {
            return Self::None;
        }
        match (listeners.tls.get(&listener.name), policy) {
            (Some(tls), Some(policy)) if tls.client_certificates != ClientCertificates::None => {
                let mut principals = policy.super_users.clone();
                principals.extend(listeners.is_tls_optional.then(|| format!("User:{ANONYMOUS}")));
                Self::SuperUsers { principals, rules: tls.principal_rules.clone() }
            }
            _ => Self::Any,
        }
    }

    /// Checks the user of a connection.
    ///
    /// # Errors
    /// Says what to change if it is a node.
    pub fn check_user(&self, user: &str) -> Result<(), String> {
        match self {
            Self::None => Err("nodes cannot use a listener with SASL: set controller.listener.names".into()),
            Self::SuperUsers { principals, .. } if !principals.contains(&format!("User:{user}")) => {
                Err(format!(
                    "User:{user} is not accepted as a node: if it is one, add it to super.users on all nodes"
                ))
            }
            Self::Any | Self::SuperUsers { .. } => Ok(()),
        }
    }

    /// Checks the name in the certificate of a connection, or that it has none.
    ///
    /// # Errors
    /// Says what to change if it is a node.
    pub fn check_subject(&self, subject: Option<&str>) -> Result<(), String> {
        let (Self::SuperUsers { rules, .. }, Some(subject)) = (self, subject) else {
            return self.check_user(ANONYMOUS);
        };
        let unmatched = || format!("no rule of ssl.principal.mapping.rules matches {subject}");
        self.check_user(&rules.user(subject).ok_or_else(unmatched)?)
    }
}
