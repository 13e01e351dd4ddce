//! `ottla role …`: roles are principals `Role:NAME` in ACLs. Their members are in the metadata, as settings of the role.

use crate::arguments::principal;
use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, say, show, table};
use admin::permissions::{RoleMember, to_rule};
use clap::{Args, Subcommand};
use client::core::Target;
use client::{AclFilter, Admin, AdminError, AlterOp, ConfigResource, ErrorCode};
use cluster::config::{ROLE_DESCRIPTION, ROLE_MEMBER, ResourceKind};
use std::collections::BTreeMap;
use wire::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};

/// `ottla role …`
#[derive(Debug, Subcommand)]
pub(crate) enum Role {
    /// Create a role. `ottla acl add --user Role:NAME …` adds its permissions.
    Create(Create),
    /// List the roles.
    List(List),
    /// Show the members and the ACLs of a role.
    Describe(Describe),
    /// Grant a role to users and groups.
    Grant(Members),
    /// Revoke a role from users and groups.
    Revoke(Members),
    /// Delete a role with its ACLs.
    Delete(Delete),
}

/// `ottla role create`
#[derive(Debug, Args)]
pub(crate) struct Create {
    /// The name of the role.
    name: String,
    /// A description of the role.
    #[arg(long, value_name = "TEXT", default_value = "")]
    description: String,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla role list`
#[derive(Debug, Args)]
pub(crate) struct List {
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla role describe`
#[derive(Debug, Args)]
pub(crate) struct Describe {
    /// The name of the role.
    name: String,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla role grant` and `ottla role revoke`
#[derive(Debug, Args)]
pub(crate) struct Members {
    /// The name of the role.
    name: String,
    /// Users such as `alice`, and groups from OAuth tokens, such as `Group:analysts`.
    #[arg(required = true, value_parser = principal)]
    members: Vec<String>,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla role delete`
#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// The name of the role.
    name: String,
    #[command(flatten)]
    connect: Connect,
}

impl Role {
    pub(crate) fn run(self) -> Done {
        match self {
            Self::Create(create) => block_on(create.run()),
            Self::List(list) => block_on(list.run()),
            Self::Describe(describe) => block_on(describe.run()),
            Self::Grant(members) => block_on(members.change(&AlterOp::Set(ROLE_MEMBER.to_owned()))),
            Self::Revoke(members) => block_on(members.change(&AlterOp::Delete)),
            Self::Delete(delete) => block_on(delete.run()),
        }
    }
}

/// The settings of a role: its members, and a text for people.
type Settings = BTreeMap<String, String>;

fn description(set: &Settings) -> &str {
    set.get(ROLE_DESCRIPTION).map_or("", String::as_str)
}

fn members(set: &Settings) -> impl Iterator<Item = &String> {
    set.keys().filter(|key| *key != ROLE_DESCRIPTION)
}

/// All roles by name; `None` if the cluster has no roles because it is not Ottla.
async fn roles(admin: &Admin) -> Done<Option<BTreeMap<String, Settings>>> {
    let names = match admin.list_config_resources(ResourceKind::Role as i8).await {
        Err(error) if error.code() == ErrorCode::UnsupportedVersion => return Ok(None),
        names => names?,
    };
    let resource = |name: String| DescribeConfigsResource {
        resource_type: ResourceKind::Role as i8,
        resource_name: name.into(),
        ..DescribeConfigsResource::default()
    };
    let resources = names.into_iter().map(resource).collect();
    let request = DescribeConfigsRequest { resources, ..DescribeConfigsRequest::default() };
    let described = admin.call(Target::Any, 1..=4, request).await?;
    let role = |role: wire::describe_configs::DescribeConfigsResult| {
        let value = |value: Option<wire::Str>| value.map(|value| value.to_string()).unwrap_or_default();
        let set = role.configs.into_iter().map(|entry| (entry.name.to_string(), value(entry.value)));
        (role.resource_name.to_string(), set.collect())
    };
    Ok(Some(described.results.into_iter().map(role).collect()))
}

/// Who has which roles, for decisions about ACLs.
pub(crate) async fn role_members(admin: &Admin) -> Done<Vec<RoleMember>> {
    let roles = roles(admin).await?.unwrap_or_default();
    let pairs = |(name, set): (&String, &Settings)| {
        members(set).map(|member| (name.clone(), member.clone())).collect::<Vec<_>>()
    };
    Ok(roles.iter().flat_map(pairs).collect())
}

async fn existing(admin: &Admin) -> Done<BTreeMap<String, Settings>> {
    let none = || Failure::failed("this cluster has no roles: only Ottla has them");
    roles(admin).await?.ok_or_else(none)
}

async fn role(admin: &Admin, name: &str) -> Done<Settings> {
    let unknown = || Failure::not_found(format!("there is no role {name}; `ottla role list` shows all"));
    existing(admin).await?.remove(name).ok_or_else(unknown)
}

fn resource(name: &str) -> ConfigResource {
    ConfigResource::Other(ResourceKind::Role as i8, name.to_owned())
}

impl Create {
    async fn run(self) -> Done {
        let (admin, name) = (self.connect.admin()?, &self.name);
        if existing(&admin).await?.contains_key(name) {
            return Err(Failure::failed(format!("role {name} already exists")));
        }
        let change = (ROLE_DESCRIPTION.to_owned(), AlterOp::Set(self.description));
        admin.alter_configs(&resource(name), &[change]).await?;
        say(&format!(
            "created role {name}; `ottla acl add --user Role:{name} …` adds permissions, `ottla role grant {name} USER` grants it to a user"
        ))
    }
}

impl List {
    async fn run(self) -> Done {
        let roles = existing(&self.connect.admin()?).await?;
        let row = |(name, set): (&String, &Settings)| {
            vec![name.clone(), members(set).count().to_string(), description(set).to_owned()]
        };
        let json = |(name, set): (&String, &Settings)| {
            Json::Object(vec![
                ("name", name.as_str().into()),
                ("members", members(set).map(|member| Json::from(member.as_str())).collect()),
                ("description", description(set).into()),
            ])
        };
        show(
            self.output,
            || table(&["role", "members", "description"], roles.iter().map(row)),
            || roles.iter().map(json).collect(),
        )
    }
}

impl Describe {
    async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        let set = role(&admin, &self.name).await?;
        let mut acls = match admin.describe_acls(&acls_of(&self.name)).await {
            Ok(acls) => acls,
            Err(AdminError::Refused { code: ErrorCode::SecurityDisabled, .. }) => Vec::new(),
            Err(error) => return Err(error.into()),
        };
        acls.sort();
        let acls: Vec<String> = acls.iter().map(|acl| to_rule(acl).to_string()).collect();
        let column =
            |title, rows: Vec<&String>| table(&[title], rows.into_iter().map(|row| vec![row.clone()]));
        show(
            self.output,
            || {
                let (members, acls) = (members(&set).collect(), acls.iter().collect());
                let head = format!("role {}  {}", self.name, description(&set));
                format!("{}\n{}\n\n{}", head.trim_end(), column("member", members), column("acl", acls))
            },
            || {
                Json::Object(vec![
                    ("name", self.name.as_str().into()),
                    ("description", description(&set).into()),
                    ("members", members(&set).map(|member| Json::from(member.as_str())).collect()),
                    ("acls", acls.iter().map(|acl| Json::from(acl.as_str())).collect()),
                ])
            },
        )
    }
}

fn acls_of(role: &str) -> AclFilter {
    AclFilter { principal: Some(format!("Role:{role}")), ..AclFilter::default() }
}

impl Members {
    async fn change(self, to: &AlterOp) -> Done {
        let admin = self.connect.admin()?;
        let set = role(&admin, &self.name).await?;
        let is_grant = *to != AlterOp::Delete;
        if let Some(missing) = self.members.iter().find(|member| !is_grant && !set.contains_key(*member)) {
            return Err(Failure::not_found(format!("{missing} does not have the role {}", self.name)));
        }
        let changes: Vec<_> = self.members.iter().map(|member| (member.clone(), to.clone())).collect();
        admin.alter_configs(&resource(&self.name), &changes).await?;
        let (all, has) = (self.members.join(", "), if is_grant { "now" } else { "no longer" });
        say(&format!("role {}: {has} given to {all}", self.name))
    }
}

impl Delete {
    async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        let set = role(&admin, &self.name).await?;
        // The members go first: without the ACLs that forbid something, they would have more rights for a moment.
        let changes: Vec<_> = set.into_keys().map(|key| (key, AlterOp::Delete)).collect();
        admin.alter_configs(&resource(&self.name), &changes).await?;
        let removed = match admin.delete_acls(&acls_of(&self.name)).await {
            Ok(removed) => removed.len(),
            Err(AdminError::Refused { code: ErrorCode::SecurityDisabled, .. }) => 0,
            Err(error) => return Err(error.into()),
        };
        say(&format!("deleted role {} and {removed} ACLs", self.name))
    }
}
