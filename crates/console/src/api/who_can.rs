//! The principals that have a permission, with the ACL that decides for each.

use super::plan;
use crate::http::problem::Problem;
use crate::http::query::Query;
use crate::node::Cluster;
use crate::session::Session;
use admin::permissions::{Decided, RoleMember, acl_set, acls_of, who_can};
use cluster::Image;
use cluster::acl::CLUSTER_NAME;
use cluster::config::{ROLE_DESCRIPTION, ResourceKind};
use serde::Serialize;
use serde_json::Value;
use wire::acl::{Operation, ResourceType};

#[derive(Serialize)]
struct Verdicts {
    /// Whether the cluster has an authorizer.
    enabled: bool,
    rows: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    principal: String,
    host: String,
    allowed: bool,
    acl: String,
}

/// `GET access/who-can`: users by what the ACLs say about an operation on a resource.
pub(crate) async fn answer<C: Cluster>(session: &Session<C>, query: &Query) -> Result<Value, Problem> {
    let operation: Operation = query
        .text("operation")
        .unwrap_or("describe")
        .parse()
        .map_err(|_| Problem::invalid("operation: expected one such as read or describe-configs"))?;
    let (resource, name) =
        match (query.text("type").unwrap_or("cluster"), query.text("name").unwrap_or_default()) {
            ("cluster", _) => (ResourceType::Cluster, CLUSTER_NAME),
            (_, "") => return Err(Problem::invalid("name: expected the name of the resource")),
            ("topic", name) => (ResourceType::Topic, name),
            ("group", name) => (ResourceType::Group, name),
            ("transactional-id", name) => (ResourceType::TransactionalId, name),
            _ => return Err(Problem::invalid("type: expected topic, group, transactional-id or cluster")),
        };
    let Some(acls) = acls_of(&session.reader(), resource, name).await? else {
        return Ok(plan::json(&Verdicts { enabled: false, rows: Vec::new() }));
    };
    // The permission to describe ACLs also covers role bindings.
    let members = role_members(&session.cluster.image());
    let decided = who_can((&acl_set(acls, &members), &members), (operation, resource, name));
    let row =
        |Decided { principal, host, is_allowed, acl }| Row { principal, host, allowed: is_allowed, acl };
    Ok(plan::json(&Verdicts { enabled: true, rows: decided.into_iter().map(row).collect() }))
}

fn role_members(image: &Image) -> Vec<RoleMember> {
    let roles = image.configs_of(ResourceKind::Role);
    let members = roles.flat_map(|(role, set)| {
        let members = set.keys().filter(|key| *key != ROLE_DESCRIPTION);
        members.map(|member| (role.name.to_string(), member.clone()))
    });
    members.collect()
}
