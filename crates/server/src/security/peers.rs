//! Checks whether nodes with these certificates and settings would accept each other.

use super::tls_files;
use auth::Secret;
use cluster::config::{NodeConfig, NodeIdentities, Route, TlsConfig};
use std::collections::BTreeMap;

/// The subject of the node's certificate on each listener.
pub(crate) fn own_subjects(config: &NodeConfig) -> BTreeMap<String, String> {
    let between_nodes = [&config.peers.own.listener, &config.peers.broker.listener].into_iter();
    between_nodes
        .filter_map(|name| Some((name.clone(), identity(config.listeners.tls.get(name)?)?.subject()?)))
        .collect()
}

/// Adds why nodes with these settings would reject each other. It is an error only if no settings of the others could help.
pub(crate) fn review(config: &NodeConfig, errors: &mut Vec<String>, warnings: &mut Vec<String>) {
    for (name, tls) in &config.listeners.tls {
        let Some((route, takes_quorum)) = config.peers.accepted_on(name) else { continue };
        if !config.quorum.has_peers() && route == Route::Own {
            continue;
        }
        let trusted = tls.trust_store.as_ref().and_then(|store| tls_files::store(store).certificates().ok());
        if identity(tls).is_some_and(|own| tls::lacks_issuer(&own, trusted.as_ref())) {
            warnings.push(format!(
                "listener {name}: nodes with this trust store reject this node: add its certificate or that of its issuer to ssl.truststore.location"
            ));
        }
        let identities = config.node_identities(route);
        let (NodeIdentities::SuperUsers { principals, .. }, Some(own)) =
            (&identities, config.own_user(route))
        else {
            continue;
        };
        if identities.check_user(&own).is_ok() {
            continue;
        }
        let remedy = format!("Add User:{own} and the users of the other nodes to super.users");
        if takes_quorum {
            let is_hopeless = principals.is_empty() && config.roles.controller;
            if is_hopeless { &mut *errors } else { &mut *warnings }.push(format!(
                "listener {name}: the quorum accepts only super users, whatever ACLs and allow.everyone.if.no.acl.found allow. {remedy}"
            ));
        } else {
            warnings.push(format!(
                "listener {name}: brokers that are not super users replicate only if they all are User:{own} or have an ACL for ClusterAction; \
                 allow.everyone.if.no.acl.found is not enough. ACLs also limit their dead letters, schemas, SQL and console. {remedy}"
            ));
        }
    }
}

fn identity(tls: &TlsConfig) -> Option<tls::Identity> {
    tls_files::store(&tls.key_store).identity(tls.key_password.as_ref().map(Secret::expose_text)).ok()
}
