//! Synchronizes the ACLs of mirror topics and mirrored groups, so that the mirrored ones permit nothing that the source denies.
//!
//! Only ACLs that name a topic or group are mirrored, because a pattern would reach topics that have nothing to do with the link. An
//! ACL that allows brings along all that deny on the same resource, with its name in place of their pattern.
//!
//! The link removes only ACLs that it has mirrored, and only while it mirrors their resource. It records them in the metadata, or
//! below level 17 in memory. An ACL that both clusters have counts as mirrored.

use crate::link::context::Link;
use crate::link::plan;
use crate::node::{Node, TIMEOUT};
use base::planted;
use broker::View;
use broker::loggers::MIRRORS;
use client::core::Target;
use client::{Acl, AclFilter, AdminError, ErrorCode, PatternType, ResourceType, Transport as _};
use cluster::config::{MIRROR_SOURCE_KEY, ResourceKind};
use std::collections::{BTreeMap, BTreeSet};
use wire::acl::{ANY_NAME, Permission};
use wire::create_acls::{AclCreation, CreateAclsRequest};
use wire::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use wire::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};

/// The ACLs that a link has mirrored, with the names that their resources have here.
pub(super) type Mirrored = BTreeSet<Acl>;

/// The most entries of a request.
const BATCH_MAX: usize = 1_000;
/// The operations of IncrementalAlterConfigs.
const SET: i8 = 0;
const DELETE: i8 = 1;

/// What a link mirrors.
struct Scope<'a> {
    /// The names of its mirror topics, by their names in the source cluster.
    topics: BTreeMap<String, String>,
    has_group: &'a (dyn Fn(&str) -> bool + Sync),
    /// Whether this cluster has a role. Roles are not mirrored.
    has_role: &'a (dyn Fn(&str) -> bool + Sync),
}

/// Makes the ACLs here follow those of the source. `known` is the result of the last call.
pub(super) async fn synchronize<N: Node>(
    link: &Link<N>,
    view: &View,
    known: &mut Mirrored,
) -> Result<(), String> {
    if view.node.config.authorizer.is_none() {
        return Ok(());
    }
    let stored = stored(view, &link.name);
    let before: Mirrored = known.union(&stored).cloned().collect();
    let theirs = match link.source.describe_acls(&AclFilter::default()).await {
        Ok(all) => all,
        // The other cluster has no ACLs, or has never shown them to the user of the link.
        Err(AdminError::Refused {
            code: ErrorCode::SecurityDisabled | ErrorCode::ClusterAuthorizationFailed,
            ..
        }) if before.is_empty() => {
            return Ok(());
        }
        Err(error) => return Err(error.to_string()),
    };
    let (settings, topics) = (&link.settings, mirror_topics(view, &link.name));
    // After the last promotion, the groups belong to this cluster.
    let groups_follow = settings.copies_offsets && settings.prefix.is_empty() && !topics.is_empty();
    let scope = Scope {
        topics,
        has_group: &|group| groups_follow && settings.groups.has(group),
        has_role: &|role| view.image.overrides(ResourceKind::Role, role).is_some(),
    };
    let wanted = scope.wanted(&theirs);
    // An ACL that allows is created once, so that it stays revoked if an operator or a link in the other direction removes it.
    let allowing = wanted.difference(&before).filter(|acl| !is_denying(acl));
    let denying = wanted.iter().filter(|acl| is_denying(acl) && !view.image.acls.contains(&to_rule(acl)));
    let (allowing, denying): (Vec<_>, Vec<_>) = (allowing.collect(), denying.collect());
    // No step permits more than the old or the new ACLs do.
    create(&link.node, &denying).await?;
    delete(&link.node, &scope.revoked(&before, &wanted)).await?;
    create(&link.node, &allowing).await?;
    *known = wanted;
    if view.image.has_level_17() { store(link, &stored, known).await } else { Ok(()) }
}

impl Scope<'_> {
    /// The ACLs that this cluster should have, given all of the source.
    fn wanted(&self, theirs: &[Acl]) -> Mirrored {
        let (patterns, literal): (Vec<&Acl>, Vec<&Acl>) =
            theirs.iter().partition(|acl| acl.pattern == PatternType::Prefixed || acl.name == ANY_NAME);
        let denying: Vec<&Acl> =
            patterns.into_iter().filter(|acl| is_denying(acl) && !planted!(F11)).collect();
        let mut by_resource: BTreeMap<(ResourceType, &str), Vec<&Acl>> = BTreeMap::new();
        for acl in literal {
            by_resource.entry((acl.resource, &acl.name)).or_default().push(acl);
        }
        let mut wanted = Mirrored::new();
        for ((resource, name), mut acls) in by_resource {
            let Some(here) = self.name_here(resource, name) else { continue };
            if !acls.iter().all(|acl| is_denying(acl)) {
                let covers = |acl: &&&Acl| match acl.pattern {
                    PatternType::Prefixed => name.starts_with(&acl.name),
                    PatternType::Literal => true,
                };
                acls.extend(denying.iter().filter(|acl| acl.resource == resource).filter(covers));
            }
            if let Some(role) = acls.iter().find_map(|acl| self.missing_denied_role(acl)) {
                tracing::warn!(
                    target: MIRRORS,
                    "ACLs that allow access to {resource} {here} are not mirrored, because the source denies the role {role}, which this cluster lacks. Create it with its members"
                );
                acls.retain(|acl| is_denying(acl));
            }
            let renamed =
                |acl: &Acl| Acl { name: here.to_owned(), pattern: PatternType::Literal, ..acl.clone() };
            wanted.extend(acls.into_iter().map(renamed));
        }
        wanted
    }

    /// The mirrored ACLs to remove, with those that allow first.
    fn revoked<'m>(&self, before: &'m Mirrored, wanted: &'m Mirrored) -> Vec<&'m Acl> {
        let topics: BTreeSet<&String> = self.topics.values().collect();
        let is_mirrored = |acl: &&Acl| match acl.resource == ResourceType::Topic {
            true => topics.contains(&acl.name),
            false => (self.has_group)(&acl.name),
        };
        let mut revoked: Vec<_> =
            before.difference(wanted).filter(is_mirrored).filter(|_| !planted!(F12)).collect();
        revoked.sort_by_key(|acl| is_denying(acl));
        revoked
    }

    fn name_here<'n>(&'n self, resource: ResourceType, name: &'n str) -> Option<&'n str> {
        match resource {
            ResourceType::Topic => self.topics.get(name).map(String::as_str),
            ResourceType::Group => (self.has_group)(name).then_some(name),
            ResourceType::Cluster
            | ResourceType::TransactionalId
            | ResourceType::DelegationToken
            | ResourceType::User => None,
        }
    }

    /// The role of an ACL that would deny nothing here.
    fn missing_denied_role<'n>(&self, acl: &'n Acl) -> Option<&'n str> {
        acl.principal.strip_prefix("Role:").filter(|role| is_denying(acl) && !(self.has_role)(role))
    }
}

fn is_denying(acl: &Acl) -> bool {
    acl.permission == Permission::Deny
}

/// A client's ACL as the authorizer evaluates it.
#[must_use]
pub fn to_rule(acl: &Acl) -> cluster::acl::Acl {
    cluster::acl::Acl {
        resource: acl.resource,
        name: acl.name.as_str().into(),
        pattern: acl.pattern,
        principal: acl.principal.as_str().into(),
        host: acl.host.as_str().into(),
        operation: acl.operation,
        permission: acl.permission,
    }
}

fn mirror_topics(view: &View, link: &str) -> BTreeMap<String, String> {
    let names = plan::copies(view, link).map(|(topic, set)| {
        let here = topic.name.to_string();
        (set.get(MIRROR_SOURCE_KEY).cloned().unwrap_or_else(|| here.clone()), here)
    });
    names.collect()
}

/// The config resource and the key that record a mirrored ACL. Only the last part of each can have spaces.
fn record_of(link: &str, acl: &Acl) -> (String, String) {
    let Acl { resource, name, principal, host, operation, permission, .. } = acl;
    (format!("{link} {resource} {name}"), format!("{permission} {operation} {host} {principal}"))
}

fn from_record(link: &str, name: &str, key: &str) -> Option<Acl> {
    let (resource, name) = name.strip_prefix(link)?.strip_prefix(' ')?.split_once(' ')?;
    let mut words = key.splitn(4, ' ');
    Some(Acl {
        resource: resource.parse().ok()?,
        name: name.to_owned(),
        pattern: PatternType::Literal,
        permission: words.next()?.parse().ok()?,
        operation: words.next()?.parse().ok()?,
        host: words.next()?.to_owned(),
        principal: words.next()?.to_owned(),
    })
}

fn stored(view: &View, link: &str) -> Mirrored {
    let all = view.image.configs_of(ResourceKind::MirroredAcls);
    all.flat_map(|(resource, set)| set.keys().filter_map(|key| from_record(link, &resource.name, key)))
        .collect()
}

async fn store<N: Node>(link: &Link<N>, before: &Mirrored, after: &Mirrored) -> Result<(), String> {
    let mut changes: BTreeMap<String, Vec<AlterableConfig>> = BTreeMap::new();
    for acl in before.symmetric_difference(after) {
        let (name, key) = record_of(&link.name, acl);
        changes.entry(name).or_default().push(AlterableConfig {
            name: key.into(),
            config_operation: if after.contains(acl) { SET } else { DELETE },
            value: Some("mirrored".into()),
            ..AlterableConfig::default()
        });
    }
    let resources = changes.into_iter().map(|(name, configs)| AlterConfigsResource {
        resource_type: ResourceKind::MirroredAcls as i8,
        resource_name: name.into(),
        configs,
        ..AlterConfigsResource::default()
    });
    let resources: Vec<_> = resources.collect();
    for batch in resources.chunks(BATCH_MAX) {
        let request = IncrementalAlterConfigsRequest { resources: batch.to_vec(), ..Default::default() };
        let response = link.node.gateway().call(Target::Any, request, TIMEOUT).await;
        first_error(response.map_err(|error| error.to_string())?.responses.iter().map(|it| it.error_code))?;
    }
    Ok(())
}

async fn create<N: Node>(node: &N, acls: &[&Acl]) -> Result<(), String> {
    for batch in acls.chunks(BATCH_MAX) {
        let creations = batch.iter().map(|acl| AclCreation::from(*acl)).collect();
        let request = CreateAclsRequest { creations, ..CreateAclsRequest::default() };
        let response = node.gateway().call(Target::Any, request, TIMEOUT).await;
        first_error(response.map_err(|error| error.to_string())?.results.iter().map(|it| it.error_code))?;
    }
    Ok(())
}

async fn delete<N: Node>(node: &N, acls: &[&Acl]) -> Result<(), String> {
    let filter = |acl: &&Acl| DeleteAclsFilter {
        resource_type_filter: acl.resource as i8,
        resource_name_filter: Some((&acl.name).into()),
        pattern_type_filter: acl.pattern as i8,
        principal_filter: Some((&acl.principal).into()),
        host_filter: Some((&acl.host).into()),
        operation: acl.operation as i8,
        permission_type: acl.permission as i8,
        ..DeleteAclsFilter::default()
    };
    for batch in acls.chunks(BATCH_MAX) {
        let request =
            DeleteAclsRequest { filters: batch.iter().map(filter).collect(), ..DeleteAclsRequest::default() };
        let response = node.gateway().call(Target::Any, request, TIMEOUT).await;
        first_error(
            response.map_err(|error| error.to_string())?.filter_results.iter().map(|it| it.error_code),
        )?;
    }
    Ok(())
}

fn first_error(codes: impl Iterator<Item = i16>) -> Result<(), String> {
    codes.map(ErrorCode::from_code).find(|code| !code.is_none()).map_or(Ok(()), |code| Err(code.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::plant::{self, Bug};

    /// ACLs for Read, each as `PERMISSION PRINCIPAL RESOURCE NAME`. A name that ends in `…` is a prefix.
    fn acls(lines: &[&str]) -> Vec<Acl> {
        let parse = |line: &&str| {
            let words: Vec<&str> = line.split(' ').collect();
            Acl {
                permission: words[0].parse().unwrap(),
                principal: words[1].to_owned(),
                resource: words[2].parse().unwrap(),
                name: words[3].trim_end_matches('…').to_owned(),
                pattern: if line.ends_with('…') { PatternType::Prefixed } else { PatternType::Literal },
                host: ANY_NAME.to_owned(),
                operation: wire::acl::Operation::Read,
            }
        };
        lines.iter().map(parse).collect()
    }

    fn set(lines: &[&str]) -> Mirrored {
        acls(lines).into_iter().collect()
    }

    fn scope() -> Scope<'static> {
        let topics = [("orders".to_owned(), "east.orders".to_owned())].into();
        Scope { topics, has_group: &|group| group == "billing", has_role: &|role| role == "known" }
    }

    #[test]
    fn an_acl_that_allows_brings_along_the_patterns_that_deny() {
        let theirs = acls(&[
            "Allow User:* Topic orders",
            "Allow User:* Topic other",
            "Allow User:wide Topic ord…",
            "Deny User:bob Topic ord…",
            "Deny User:carol Topic *",
            "Deny User:dave Topic pay…",
            "Allow User:* Group billing",
            "Deny User:erin Group b…",
        ]);
        let expected = set(&[
            "Allow User:* Topic east.orders",
            "Deny User:bob Topic east.orders",
            "Deny User:carol Topic east.orders",
            "Allow User:* Group billing",
            "Deny User:erin Group billing",
        ]);
        assert_eq!(scope().wanted(&theirs), expected);
    }

    #[test]
    fn nothing_is_allowed_while_a_denied_role_is_missing() {
        let allows = |deny| {
            scope().wanted(&acls(&["Allow User:* Topic orders", deny])).iter().any(|it| !is_denying(it))
        };
        assert_eq!(["Deny Role:known Topic *", "Deny Role:interns Topic *"].map(allows), [true, false]);
    }

    #[test]
    fn acls_are_revoked_only_while_their_resource_is_mirrored() {
        let revoked = [
            "Allow User:bob Topic east.orders",
            "Allow User:bob Group billing",
            "Deny User:a Topic east.orders",
        ];
        let kept = [
            "Allow User:alice Topic east.orders",
            "Allow User:bob Topic promoted",
            "Allow User:bob Group other",
        ];
        let (before, wanted) = (set(&[revoked, kept].concat()), set(&kept[..1]));
        assert_eq!(scope().revoked(&before, &wanted), Vec::from_iter(&acls(&revoked)));
    }

    #[test]
    fn a_record_keeps_spaces_and_belongs_to_one_link() {
        let acl = Acl {
            principal: "User:CN=a b".into(),
            name: "my group".into(),
            ..acls(&["Deny x Group x"]).remove(0)
        };
        let (name, key) = record_of("east", &acl);
        assert_eq!(["east", "eas"].map(|link| from_record(link, &name, &key)), [Some(acl), None]);
    }

    #[test]
    fn planted_bugs_permit_what_the_source_denies() {
        plant::assert_caught(Bug::F11, an_acl_that_allows_brings_along_the_patterns_that_deny);
        plant::assert_caught(Bug::F12, acls_are_revoked_only_while_their_resource_is_mirrored);
    }
}
