//! Restores settings, links, jobs, users, roles, ACLs and quotas. What exists in the cluster stays as it is.
//!
//! ACLs and quotas come last, because they may lock out or throttle the user who restores.

use super::plan::Planned;
use super::{jobs, repeat, send};
use crate::error::{BackupError, Outcome};
use crate::manifest::{Acl, Credential, Manifest, Quota, Resource};
use crate::run::{Run, check, listed};
use client::core::Target;
use client::{
    AclFilter, AlterOp, ConfigResource, ErrorCode, Operation, PatternType, Permission, ResourceType,
};
use cluster::config::{MIRROR_RETENTION_KEY, ResourceKind, is_of_listeners};
use std::collections::{BTreeMap, BTreeSet};
use wire::export_configs::{ExportConfigsRequest, ExportedResource};
use wire::restore_metadata::{RestoreMetadataRequest, RestoredConfig, RestoredCredential};

/// ACLs in one request.
const ACLS_MAX: usize = 1_000;

struct Restorer<'a> {
    run: &'a Run<'a>,
    topics: &'a [Planned<'a>],
    is_dry_run: bool,
}

pub(super) async fn restore(
    run: &Run<'_>,
    manifest: &Manifest,
    topics: &[Planned<'_>],
    is_dry_run: bool,
) -> Outcome {
    let restorer = Restorer { run, topics, is_dry_run };
    if !manifest.resources.is_empty() {
        let exported = repeat(run, async || {
            let response = run.admin.call(Target::Any, 0..=0, ExportConfigsRequest::default()).await?;
            check(response.error_code, "the settings of the cluster", response.error_message.as_ref())
                .map(|()| response)
        });
        let exported = exported.await?;
        for resource in &manifest.resources {
            let present = exported
                .resources
                .iter()
                .find(|one| one.resource_type == resource.kind && one.name.as_str() == resource.name);
            restorer.settle(&resource.subject(), restorer.resource(resource, present).await)?;
        }
    }
    let mut users: BTreeMap<&str, Vec<&Credential>> = BTreeMap::new();
    manifest
        .credentials
        .iter()
        .for_each(|credential| users.entry(&credential.user).or_default().push(credential));
    for (user, credentials) in users.into_iter().filter(|_| !is_dry_run) {
        restorer.settle(&format!("the user {user}"), restorer.user(user, &credentials).await)?;
    }
    if !manifest.quotas.is_empty() {
        restorer.settle("quotas", restorer.quotas(&manifest.quotas).await)?;
    }
    if !manifest.acls.is_empty() {
        restorer.settle("ACLs", restorer.acls(&manifest.acls).await)?;
    }
    Ok(())
}

impl Restorer<'_> {
    /// A refusal is reported, and the restore goes on with the other parts.
    fn settle(&self, subject: &str, outcome: Outcome) -> Outcome {
        match outcome {
            Err(BackupError::Admin(error)) if error.code() == ErrorCode::SecurityDisabled => self.run.fail(format!(
                "{subject} not restored: the brokers have no authorizer. Set authorizer.class.name and run the command again, or add --skip acls"
            )),
            Err(error @ (BackupError::Admin(_) | BackupError::Refused(_))) => self.run.fail(format!("{subject} not restored: {error}")),
            other => other?,
        }
        Ok(())
    }

    async fn resource(&self, resource: &Resource, present: Option<&ExportedResource>) -> Outcome {
        let (kind, subject) = (ResourceKind::from_wire(resource.kind), resource.subject());
        if matches!(kind, Some(ResourceKind::MirrorLink | ResourceKind::SqlJob)) {
            if present.is_none() {
                return self.link_or_job(resource).await;
            }
            self.run.note(format!("{subject} exists, and is left as it is"));
            return Ok(());
        }
        let is_broker = kind == Some(ResourceKind::Broker);
        let reason = match is_broker {
            true if !resource.name.is_empty() => Some("they belong to one node"),
            true if self.has_other_topics().await? => {
                Some("they would change the other topics of this cluster")
            }
            true | false => None,
        };
        let (mut due, mut left) = (Vec::new(), Vec::new());
        for (key, value) in resource.configs.iter().filter_map(|(key, value)| Some((key, value.as_ref()?))) {
            let own =
                present.and_then(|present| present.configs.iter().find(|config| config.key.as_str() == key));
            match own.map(|own| own.value.as_deref()) {
                Some(Some(own)) if own == value => {}
                None if reason.is_none() && !(is_broker && is_of_listeners(key)) => {
                    due.push((key.clone(), AlterOp::Set(value.clone())))
                }
                Some(_) | None => left.push(format!("{key}={value}")),
            }
        }
        if !left.is_empty() {
            let reason = reason.unwrap_or("this cluster has its own");
            self.run
                .note(format!("settings of {subject} are not restored, because {reason}: {}", listed(left)));
        }
        if due.is_empty() || self.is_dry_run {
            return Ok(());
        }
        let target = ConfigResource::Other(resource.kind, resource.name.clone());
        repeat(self.run, async || self.run.admin.alter_configs(&target, &due).await).await
    }

    async fn has_other_topics(&self) -> Outcome<bool> {
        let mut present = self
            .run
            .admin
            .list_topics()
            .await?
            .into_iter()
            .filter(|topic| !topic.is_internal && topic.name != cluster::SCHEMAS_TOPIC);
        Ok(present.any(|topic| !self.topics.iter().any(|own| own.name == topic.name)))
    }

    async fn link_or_job(&self, resource: &Resource) -> Outcome {
        let (subject, mut resource) = (resource.subject(), resource.clone());
        let command = if resource.kind == ResourceKind::SqlJob as i8 {
            jobs::prepare(self.run, &resource, self.topics, self.is_dry_run).await?;
            "job"
        } else {
            // A new link would get another policy than the default of a link that lacks the key.
            resource
                .configs
                .entry(MIRROR_RETENTION_KEY.to_owned())
                .or_insert_with(|| Some("explicit".to_owned()));
            "mirror link"
        };
        let lacks = if resource.configs.values().any(Option::is_none) {
            " and lacks its credentials: set them, then"
        } else {
            ":"
        };
        if !self.is_dry_run {
            let configs = resource.configs.iter().filter_map(|(key, value)| {
                Some(RestoredConfig {
                    key: key.into(),
                    value: value.as_ref()?.into(),
                    ..RestoredConfig::default()
                })
            });
            let (resource_type, resource_name) = (resource.kind, resource.name.as_str().into());
            let request = RestoreMetadataRequest {
                resource_type,
                resource_name,
                configs: configs.collect(),
                ..RestoreMetadataRequest::default()
            };
            match send(self.run, &resource.name, request).await {
                Err(BackupError::Admin(error)) if error.code() == ErrorCode::UnacceptableCredential => {
                    return Err(BackupError::Refused(format!(
                        "{error}. Add the key of the old cluster to ottla.secrets.key.file and run the command again, or add --skip credentials"
                    )));
                }
                // The response to an earlier attempt was lost.
                Err(BackupError::Admin(error)) if error.code() == ErrorCode::DuplicateResource => {}
                sent => sent?,
            }
        }
        self.run
            .note(format!("{subject} is paused{lacks} `ottla {command} resume {}` starts it", resource.name));
        Ok(())
    }

    async fn user(&self, user: &str, credentials: &[&Credential]) -> Outcome {
        let bytes = |text: &str| hex::decode(text).unwrap_or_default().into();
        let credentials = credentials.iter().map(|one| RestoredCredential {
            user: user.into(),
            mechanism: one.mechanism,
            salt: bytes(&one.salt),
            stored_key: bytes(&one.stored_key),
            server_key: bytes(&one.server_key),
            iterations: one.iterations,
            ..RestoredCredential::default()
        });
        match send(
            self.run,
            user,
            RestoreMetadataRequest {
                credentials: credentials.collect(),
                ..RestoreMetadataRequest::default()
            },
        )
        .await
        {
            Err(BackupError::Admin(error)) if error.code() == ErrorCode::DuplicateResource => {
                self.run.note(format!("the user {user} exists, and keeps the password that it has here"));
                Ok(())
            }
            sent => sent,
        }
    }

    async fn quotas(&self, quotas: &[Quota]) -> Outcome {
        let present = repeat(self.run, async || self.run.admin.client_quotas().await).await?;
        for Quota { entity, limits } in quotas {
            match present.iter().find(|own| own.entity == *entity) {
                Some(own) if own.limits != *limits => {
                    let names = entity
                        .iter()
                        .map(|(kind, name)| format!("{kind} {}", name.as_deref().unwrap_or("(default)")));
                    self.run.note(format!("{} keeps the quotas that it has here", listed(names)));
                }
                None if !self.is_dry_run => {
                    let limits: Vec<_> =
                        limits.iter().map(|(key, value)| (key.as_str(), Some(*value))).collect();
                    repeat(self.run, async || self.run.admin.alter_client_quota(entity, &limits).await)
                        .await?;
                }
                Some(_) | None => {}
            }
        }
        Ok(())
    }

    async fn acls(&self, acls: &[Acl]) -> Outcome {
        let present =
            repeat(self.run, async || self.run.admin.describe_acls(&AclFilter::default()).await).await?;
        let all: Option<BTreeSet<client::Acl>> = acls.iter().map(known).collect();
        let all =
            all.ok_or_else(|| BackupError::Refused("a later release has written them: use that".to_owned()))?;
        let present = BTreeSet::from_iter(present);
        let mut due: Vec<client::Acl> = all.difference(&present).cloned().collect();
        // Those on the cluster may take away the permission to create the others.
        due.sort_by_key(|acl| acl.resource == ResourceType::Cluster);
        for some in due.rchunks(ACLS_MAX).rev().filter(|_| !self.is_dry_run) {
            repeat(self.run, async || self.run.admin.create_acls(some).await).await?;
        }
        Ok(())
    }
}

fn known(acl: &Acl) -> Option<client::Acl> {
    Some(client::Acl {
        resource: ResourceType::from_wire(acl.resource_type)?,
        name: acl.name.clone(),
        pattern: PatternType::from_wire(acl.pattern_type)?,
        principal: acl.principal.clone(),
        host: acl.host.clone(),
        operation: Operation::from_wire(acl.operation)?,
        permission: Permission::from_wire(acl.permission)?,
    })
}
