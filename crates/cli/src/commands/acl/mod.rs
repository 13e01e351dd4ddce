//! `ottla acl …`

mod apply;

use super::role::role_members;
use crate::arguments::principal;
use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, note, say, show, table};
use admin::permissions::{Decided, NO_HOST, RoleMember, acl_set, acls_of, to_rule, who_can};
use clap::{Args, Subcommand};
use client::{AclFilter, Admin, Operation, PatternType, Permission, ResourceType};
use cluster::acl::{AclSet, CLUSTER_NAME, Policy, Reason, Subject, Verdict};
use std::net::IpAddr;

/// `ottla acl …`
#[derive(Debug, Subcommand)]
pub(crate) enum Acl {
    /// Add ACLs that allow or deny operations.
    Add(Add),
    /// List ACLs.
    List(List),
    /// Remove ACLs.
    Remove(Remove),
    /// Replace the cluster's ACLs with those in a file.
    Apply(apply::Apply),
    /// Check a user's permission for an operation, and show the ACL that decides.
    Explain(Explain),
    /// List the principals that are allowed or denied an operation on a resource.
    WhoCan(WhoCan),
}

/// A resource.
#[derive(Debug, Args)]
#[group(multiple = false)]
struct Of {
    /// A topic; `*` for all.
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// A group; `*` for all.
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// A transactional id; `*` for all.
    #[arg(long, value_name = "ID")]
    transactional_id: Option<String>,
    /// The cluster.
    #[arg(long)]
    cluster: bool,
}

/// `ottla acl add`
#[derive(Debug, Args)]
pub(crate) struct Add {
    /// The user, such as `alice`; `*` for all users. Other principals need their type: `Group:ops`.
    #[arg(long, value_parser = principal)]
    user: String,
    /// The operations, such as `read`, `describe-configs` or `all`.
    #[arg(long, required = true, value_delimiter = ',', value_parser = operation)]
    operation: Vec<Operation>,
    #[command(flatten)]
    of: Of,
    /// Match the resource name as a prefix (pattern type PREFIXED).
    #[arg(long)]
    prefix: bool,
    /// Only from this address or network, such as `10.0.0.0/8`.
    #[arg(long, default_value = "*")]
    host: String,
    /// Deny instead of allow. A deny ACL overrides all allow ACLs.
    #[arg(long)]
    deny: bool,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla acl list`
#[derive(Debug, Args)]
pub(crate) struct List {
    /// Only ACLs for this user.
    #[arg(long, value_parser = principal)]
    user: Option<String>,
    #[command(flatten)]
    of: Of,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla acl remove`
#[derive(Debug, Args)]
pub(crate) struct Remove {
    /// Only ACLs for this user.
    #[arg(long, value_parser = principal)]
    user: Option<String>,
    /// Only ACLs for this operation.
    #[arg(long, value_parser = operation)]
    operation: Option<Operation>,
    #[command(flatten)]
    of: Of,
    /// Match ACLs that were added with --prefix.
    #[arg(long)]
    prefix: bool,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla acl explain`
#[derive(Debug, Args)]
pub(crate) struct Explain {
    /// The user.
    #[arg(long, value_parser = principal)]
    user: String,
    /// The operation to check.
    #[arg(long, value_parser = operation)]
    operation: Operation,
    #[command(flatten)]
    of: Of,
    /// The address of the client. Without it, only ACLs for all hosts count.
    #[arg(long)]
    host: Option<IpAddr>,
    /// The groups in the user's OAuth token.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    token_groups: Vec<String>,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla acl who-can`
#[derive(Debug, Args)]
pub(crate) struct WhoCan {
    /// The operation.
    #[arg(long, value_parser = operation)]
    operation: Operation,
    #[command(flatten)]
    of: Of,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

impl Acl {
    pub(crate) fn run(self) -> Done {
        match self {
            Self::Add(add) => block_on(add.run()),
            Self::List(list) => block_on(list.run()),
            Self::Remove(remove) => block_on(remove.run()),
            Self::Apply(apply) => block_on(apply.run()),
            Self::Explain(explain) => block_on(explain.run()),
            Self::WhoCan(who_can) => block_on(who_can.run()),
        }
    }
}

fn operation(text: &str) -> Result<Operation, String> {
    let names: Vec<_> = Operation::ALL.iter().map(|operation| operation.name()).collect();
    text.parse().map_err(|_| format!("expected one of {}", names.join(", ")))
}

impl Of {
    fn named(&self) -> Option<(ResourceType, &str)> {
        let named = [
            (ResourceType::Topic, self.topic.as_deref()),
            (ResourceType::Group, self.group.as_deref()),
            (ResourceType::TransactionalId, self.transactional_id.as_deref()),
            (ResourceType::Cluster, self.cluster.then_some(CLUSTER_NAME)),
        ];
        named.into_iter().find_map(|(resource, name)| Some((resource, name?)))
    }

    fn required(&self) -> Done<(ResourceType, &str)> {
        let missing =
            || Failure::usage("missing resource: use --topic, --group, --transactional-id or --cluster");
        self.named().ok_or_else(missing)
    }
}

impl Add {
    async fn run(self) -> Done {
        let (resource, name) = self.of.required()?;
        let pattern = if self.prefix { PatternType::Prefixed } else { PatternType::Literal };
        let permission = if self.deny { Permission::Deny } else { Permission::Allow };
        let rule = |operation: &Operation| client::Acl {
            resource,
            name: name.to_owned(),
            pattern,
            principal: self.user.clone(),
            host: self.host.clone(),
            operation: *operation,
            permission,
        };
        let wanted: Vec<_> = self.operation.iter().map(rule).collect();
        let admin = self.connect.admin()?;
        let own = AclFilter { principal: Some(self.user.clone()), ..AclFilter::default() };
        let before = admin.describe_acls(&own).await?;
        admin.create_acls(&wanted).await?;
        wanted.iter().try_for_each(|acl| {
            let done = if before.contains(acl) { "already exists" } else { "added" };
            say(&format!("{done}: {}", to_rule(acl)))
        })
    }
}

impl List {
    async fn run(self) -> Done {
        let (resource, name) = self.of.named().unzip();
        // A name is that of a resource: all that is said about it is listed.
        let filter = AclFilter {
            resource,
            name: name.map(str::to_owned),
            matches: name.is_some(),
            principal: self.user,
            ..AclFilter::default()
        };
        let mut acls = self.connect.admin()?.describe_acls(&filter).await?;
        acls.sort();
        let row = |acl: &client::Acl| {
            vec![
                acl.principal.clone(),
                acl.permission.to_string(),
                acl.operation.to_string(),
                acl.resource.to_string(),
                shown_name(acl),
                acl.host.clone(),
            ]
        };
        show(
            self.output,
            || {
                table(
                    &["principal", "permission", "operation", "resource", "name", "host"],
                    acls.iter().map(row),
                )
            },
            || acls.iter().map(json).collect(),
        )
    }
}

/// `orders-*` for a prefix.
fn shown_name(acl: &client::Acl) -> String {
    match acl.pattern {
        PatternType::Literal => acl.name.clone(),
        PatternType::Prefixed => format!("{}*", acl.name),
    }
}

fn json(acl: &client::Acl) -> Json {
    Json::Object(vec![
        ("principal", acl.principal.as_str().into()),
        ("permission", acl.permission.name().into()),
        ("operation", acl.operation.name().into()),
        ("resource", acl.resource.name().into()),
        ("name", acl.name.as_str().into()),
        ("pattern", acl.pattern.name().into()),
        ("host", acl.host.as_str().into()),
    ])
}

impl Remove {
    async fn run(self) -> Done {
        let (resource, name) = self.of.named().unzip();
        if resource.is_none() && self.user.is_none() {
            return Err(Failure::usage("this would remove every ACL: name a user or a resource"));
        }
        let pattern = name.map(|_| if self.prefix { PatternType::Prefixed } else { PatternType::Literal });
        let filter = AclFilter {
            resource,
            name: name.map(str::to_owned),
            pattern,
            principal: self.user,
            operation: self.operation,
            ..AclFilter::default()
        };
        let removed = self.connect.admin()?.delete_acls(&filter).await?;
        if removed.is_empty() {
            return Err(Failure::not_found("no ACL matches; `ottla acl list` lists the ACLs"));
        }
        removed.iter().try_for_each(|acl| say(&format!("removed: {}", to_rule(acl))))
    }
}

impl Explain {
    async fn run(self) -> Done {
        let (resource, name) = self.of.required()?;
        let Some((acls, _)) = rules_about(&self.connect.admin()?, (resource, name)).await? else {
            return say(UNGUARDED);
        };
        let (kind, user) = self.user.split_once(':').unwrap_or(("User", &self.user));
        let groups: Vec<wire::Str> = self.token_groups.iter().map(Into::into).collect();
        let subject = Subject { kind, name: user, host: self.host.unwrap_or(NO_HOST), groups: &groups };
        let Verdict { is_allowed, reason } =
            Policy::default().decide(&acls, &subject, (self.operation, resource, name));
        let why = match reason {
            Reason::Acl(rule) => rule.to_string(),
            Reason::NoneMatches => format!(
                "of {} ACLs about {resource} {name}, none allows {} {}",
                acls.len(),
                self.user,
                self.operation
            ),
            Reason::Unruled | Reason::SuperUser => format!(
                "there is no ACL about {resource} {name}; only allow.everyone.if.no.acl.found=true would allow it"
            ),
        };
        say(&format!("{}: {why}", if is_allowed { "allowed" } else { "denied" }))?;
        if !is_allowed {
            note("Super users have all permissions; see super.users in the nodes' config files.");
        }
        Ok(())
    }
}

impl WhoCan {
    async fn run(self) -> Done {
        let (resource, name) = self.of.required()?;
        let Some((acls, members)) = rules_about(&self.connect.admin()?, (resource, name)).await? else {
            return say(UNGUARDED);
        };
        let decided = who_can((&acls, &members), (self.operation, resource, name));
        let row = |one: &Decided| {
            let can = if one.is_allowed { "yes" } else { "no" };
            vec![one.principal.clone(), one.host.clone(), can.to_owned(), one.acl.clone()]
        };
        let json = |one: &Decided| {
            Json::Object(vec![
                ("principal", one.principal.as_str().into()),
                ("host", one.host.as_str().into()),
                ("allowed", one.is_allowed.into()),
                ("acl", one.acl.as_str().into()),
            ])
        };
        show(
            self.output,
            || table(&["principal", "host", "can", "because"], decided.iter().map(row)),
            || decided.iter().map(json).collect(),
        )
    }
}

const UNGUARDED: &str =
    "allowed: the nodes have no authorizer.class.name, so every client has all permissions";

/// All ACLs of a resource, and the members of all roles. `None` if the cluster has no authorizer.
async fn rules_about(
    admin: &Admin,
    (resource, name): (ResourceType, &str),
) -> Done<Option<(AclSet, Vec<RoleMember>)>> {
    let Some(acls) = acls_of(admin, resource, name).await? else { return Ok(None) };
    let members = role_members(admin).await?;
    Ok(Some((acl_set(acls, &members), members)))
}
