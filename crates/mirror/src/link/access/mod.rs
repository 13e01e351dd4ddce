//! Lets ACLs, quotas and users follow those of the other cluster, so that clients may do the same here after a fail-over.

pub(crate) mod acls;
mod users;

use super::context::Link;
use crate::node::{Node, TIMEOUT, is_in_charge};
use broker::View;
use broker::loggers::MIRRORS;
use client::ClientQuota;
use client::Transport as _;
use client::core::Target;
use std::time::Duration;
use wire::alter_client_quotas::{AlterClientQuotasRequest, EntityData, OpData, RequestEntryData};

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
    let (mut acls, mut quotas) = (acls::Mirrored::new(), Vec::new());
    loop {
        let view = link.node.view();
        if is_in_charge(&view) {
            let copied = async {
                if link.settings.copies_acls {
                    acls::synchronize(link, &view, &mut acls).await?;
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
            (acls, quotas) = (acls::Mirrored::new(), Vec::new());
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
