//! Lets ACLs, quotas and users follow those of the other cluster, so that clients may do the same here after a fail-over.
//!
//! Only ACLs that name a copied topic or group are copied: one for `*` would reach topics that have nothing to do with the
//! link.

mod users;

use crate::link::Link;
use crate::node::{Node, TIMEOUT, is_in_charge};
use crate::plan;
use broker::View;
use broker::loggers::MIRRORS;
use client::Transport as _;
use client::core::Target;
use client::{Acl, AclFilter, AdminError, ClientQuota, ErrorCode, PatternType, ResourceType};
use cluster::config::MIRROR_SOURCE_KEY;
use std::collections::BTreeMap;
use std::time::Duration;
use wire::alter_client_quotas::{AlterClientQuotasRequest, EntityData, OpData, RequestEntryData};
use wire::create_acls::{AclCreation, CreateAclsRequest};

/// How often they are copied.
const COPY_EVERY: Duration = Duration::from_secs(30);
/// How long the topics of a new link take.
const BEGIN_AFTER: Duration = Duration::from_secs(5);

/// Works until the link ends, on the node that is in charge.
pub(crate) async fn follow<N: Node>(link: &Link<N>) -> String {
    let settings = &link.settings;
    if !settings.copies_acls && !settings.copies_quotas && !settings.copies_users {
        return std::future::pending().await;
    }
    tokio::time::sleep(BEGIN_AFTER).await;
    // What was copied last, so that nothing is sent again.
    let (mut acls, mut quotas) = (Vec::new(), Vec::new());
    loop {
        let view = link.node.view();
        if is_in_charge(&view) {
            let copied = async {
                if link.settings.copies_acls {
                    copy_acls(link, &view, &mut acls).await?;
                }
                if link.settings.copies_quotas {
                    copy_quotas(link, &mut quotas).await?;
                }
                Ok::<_, String>(())
            };
            if let Err(error) = copied.await {
                tracing::warn!(target: MIRRORS, link = %link.name, "ACLs and quotas are not copied: {error}");
            }
            if settings.copies_users {
                copy_users(link, &view).await;
            }
        } else {
            (acls, quotas) = (Vec::new(), Vec::new());
        }
        tokio::time::sleep(COPY_EVERY).await;
    }
}

/// Copies the users, and shows with the state of the link which are not copied.
async fn copy_users<N: Node>(link: &Link<N>, view: &View) {
    let not_copied = users::copy(link, view).await.unwrap_or_else(|error| [("*".to_owned(), error)].into());
    link.node.links().update(&link.name, |state| {
        if state.not_copied_users != not_copied {
            for (user, reason) in &not_copied {
                tracing::warn!(target: MIRRORS, link = %link.name, user, "a user is not copied: {reason}");
            }
            state.not_copied_users = not_copied;
        }
    });
}

async fn copy_acls<N: Node>(link: &Link<N>, view: &View, last: &mut Vec<Acl>) -> Result<(), String> {
    let filter = AclFilter { pattern: Some(PatternType::Literal), ..AclFilter::default() };
    let all = match link.source.describe_acls(&filter).await {
        Ok(all) => all,
        // The other cluster has no ACLs, or does not show them to the user of the link.
        Err(AdminError::Refused {
            code: ErrorCode::SecurityDisabled | ErrorCode::ClusterAuthorizationFailed,
            ..
        }) => return Ok(()),
        Err(error) => return Err(error.to_string()),
    };
    let names = copied_topics(view, &link.name);
    let groups_follow = link.settings.copies_offsets && link.settings.prefix.is_empty();
    let here = |mut acl: Acl| match acl.resource {
        ResourceType::Topic => {
            acl.name.clone_from(names.get(&acl.name)?);
            Some(acl)
        }
        ResourceType::Group => (groups_follow && link.settings.groups.has(&acl.name)).then_some(acl),
        ResourceType::Cluster
        | ResourceType::TransactionalId
        | ResourceType::DelegationToken
        | ResourceType::User => None,
    };
    let wanted: Vec<Acl> = all.into_iter().filter(|acl| acl.name != "*").filter_map(here).collect();
    let new: Vec<&Acl> = wanted.iter().filter(|acl| !last.contains(acl)).collect();
    if !new.is_empty() {
        create_acls(&link.node, &new).await?;
    }
    *last = wanted;
    Ok(())
}

/// The copies of a link, by the name of the topic in the other cluster.
fn copied_topics(view: &View, link: &str) -> BTreeMap<String, String> {
    let names = plan::copies(view, link).map(|(topic, set)| {
        let here = topic.name.to_string();
        (set.get(MIRROR_SOURCE_KEY).cloned().unwrap_or_else(|| here.clone()), here)
    });
    names.collect()
}

async fn create_acls<N: Node>(node: &N, acls: &[&Acl]) -> Result<(), String> {
    let creations = acls.iter().map(|acl| AclCreation::from(*acl)).collect();
    let request = CreateAclsRequest { creations, ..CreateAclsRequest::default() };
    let response =
        node.gateway().call(Target::Any, request, TIMEOUT).await.map_err(|error| error.to_string())?;
    let codes = response.results.iter().map(|result| ErrorCode::from_code(result.error_code));
    // A cluster without an authorizer has no use for them.
    let mut failed = codes.filter(|code| !code.is_none() && *code != ErrorCode::SecurityDisabled);
    failed.next().map_or(Ok(()), |code| Err(code.to_string()))
}

async fn copy_quotas<N: Node>(link: &Link<N>, last: &mut Vec<ClientQuota>) -> Result<(), String> {
    let all = link.source.client_quotas().await.map_err(|error| error.to_string())?;
    let of = |quotas: &[ClientQuota], wanted: &ClientQuota| {
        quotas.iter().find(|quota| quota.entity == wanted.entity).map(|quota| quota.limits.clone())
    };
    let mut entries = Vec::new();
    for quota in all.iter().chain(last.iter().filter(|known| of(&all, known).is_none())) {
        let (now, before) = (of(&all, quota).unwrap_or_default(), of(last, quota).unwrap_or_default());
        let set = now.iter().filter(|(key, value)| before.get(*key) != Some(value));
        let set = set.map(|(key, value)| OpData { key: key.into(), value: *value, ..OpData::default() });
        let removed = before.keys().filter(|key| !now.contains_key(*key));
        let removed = removed.map(|key| OpData { key: key.into(), remove: true, ..OpData::default() });
        let ops: Vec<OpData> = set.chain(removed).collect();
        if !ops.is_empty() {
            let part = |(kind, name): (&String, &Option<String>)| EntityData {
                entity_type: kind.into(),
                entity_name: name.as_ref().map(Into::into),
                ..EntityData::default()
            };
            let entity = quota.entity.iter().map(part).collect();
            entries.push(RequestEntryData { entity, ops, ..RequestEntryData::default() });
        }
    }
    if !entries.is_empty() {
        let request = AlterClientQuotasRequest { entries, ..AlterClientQuotasRequest::default() };
        let response = link.node.gateway().call(Target::Any, request, TIMEOUT).await;
        let response = response.map_err(|error| error.to_string())?;
        if let Some(failed) = response.entries.iter().find(|entry| entry.error_code != 0) {
            return Err(failed.error_message.as_ref().map(ToString::to_string).unwrap_or_default());
        }
    }
    *last = all;
    Ok(())
}
