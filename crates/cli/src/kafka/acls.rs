//! `kafka-acls`

use super::connection::{self, admin};
use super::flags::{Flags, unsupported};
use super::report::joined;
use crate::failure::{Done, Failure};
use crate::output::say;
use client::{Acl, AclFilter, Admin, Operation, PatternType, Permission, ResourceType};
use std::collections::BTreeSet;
use std::io::{self, IsTerminal as _};
use wire::acl::CLUSTER_NAME;

pub(super) const FLAGS: &[&str] = &[
    connection::FLAGS,
    "add remove list force principal= resource-pattern-type=",
    "topic= group= cluster? transactional-id= delegation-token= user-principal=",
    "allow-principal= allow-host= deny-principal= deny-host= operation= producer consumer idempotent",
];
const RESOURCES: [(&str, ResourceType); 5] = [
    ("topic", ResourceType::Topic),
    ("group", ResourceType::Group),
    ("transactional-id", ResourceType::TransactionalId),
    ("delegation-token", ResourceType::DelegationToken),
    ("user-principal", ResourceType::User),
];

type Resources = BTreeSet<(ResourceType, String)>;

pub(super) async fn run(mut flags: Flags) -> Done {
    let (action, _) = flags.one_of(&["add", "remove", "list"])?;
    let (is_forced, mut resources) = (flags.has("force"), Resources::new());
    for (flag, kind) in RESOURCES {
        resources.extend(flags.all(flag).iter().map(|name| (kind, name.trim().to_owned())));
    }
    // There is only one cluster, whatever a script calls it.
    resources.extend(flags.has("cluster").then(|| (ResourceType::Cluster, CLUSTER_NAME.to_owned())));
    let kind = flags.text("resource-pattern-type")?.map(|kind| kind.to_ascii_lowercase());
    let (pattern, matches) = match kind.as_deref().unwrap_or("literal") {
        kind @ ("any" | "match") if action != "add" => (None, kind == "match"),
        kind => (Some(kind.parse().map_err(|_| unsupported("--resource-pattern-type", kind))?), false),
    };
    let filter = |resource: ResourceType, name: &str| AclFilter {
        resource: Some(resource),
        name: Some(name.to_owned()),
        pattern: pattern.map(|pattern| pattern_of(resource, pattern)),
        matches,
        ..AclFilter::default()
    };
    let whole = Vec::from_iter(resources.iter().map(|(resource, name)| filter(*resource, name)));
    if action == "list" {
        return list(flags, if whole.is_empty() { vec![AclFilter::default()] } else { whole }).await;
    } else if resources.is_empty() {
        return Err(Failure::usage(
            "missing resource: use --topic, --group, --transactional-id or --cluster",
        ));
    }
    let acls = named_acls(&mut flags, resources, pattern.unwrap_or(PatternType::Literal))?;
    if action == "add" {
        return add(flags, acls).await;
    }
    let exact = |acl: Acl| AclFilter {
        principal: Some(acl.principal),
        host: Some(acl.host),
        operation: Some(acl.operation),
        permission: Some(acl.permission),
        ..filter(acl.resource, &acl.name)
    };
    let filters = if acls.is_empty() { whole } else { acls.into_iter().map(exact).collect() };
    remove(&admin(flags).await?, &filters, is_forced).await
}

fn pattern_of(resource: ResourceType, given: PatternType) -> PatternType {
    if resource == ResourceType::Cluster { PatternType::Literal } else { given }
}

/// Without a principal there are none, and the flags for hosts and operations are left to be refused.
fn named_acls(flags: &mut Flags, mut resources: Resources, pattern: PatternType) -> Done<BTreeSet<Acl>> {
    let (clients, mut acls) = (clients(flags)?, BTreeSet::new());
    if clients.is_empty() {
        return Ok(acls);
    }
    let shorthand = shorthand(flags, &mut resources)?;
    let mut named = Vec::new();
    if shorthand.is_empty() {
        for name in flags.all("operation") {
            named.push(name.trim().parse().map_err(|_| unsupported("--operation", &name))?);
        }
        named.extend(named.is_empty().then_some(Operation::All));
    } else if clients.iter().any(|(permission, ..)| *permission == Permission::Deny) {
        return Err(Failure::usage("--deny-principal cannot be used with --producer or --consumer"));
    }
    for (resource, name) in resources {
        let implied = shorthand.iter().filter(|(kind, _)| *kind == resource).map(|(_, operation)| operation);
        let operations = Vec::from_iter(implied.chain(&named).copied());
        if operations.is_empty() {
            crate::output::note(&format!("warning: the options imply no ACL for {resource} {name}"));
        }
        for operation in operations {
            if operation != Operation::All && !resource.operations().contains(&operation) {
                return Err(Failure::usage(format!(
                    "the resource type {resource} has no operation {operation}"
                )));
            }
            let pattern = pattern_of(resource, pattern);
            acls.extend(clients.iter().cloned().map(|(permission, principal, host)| Acl {
                resource,
                name: name.clone(),
                pattern,
                principal,
                host,
                operation,
                permission,
            }));
        }
    }
    Ok(acls)
}

/// Each principal with each of its hosts.
fn clients(flags: &mut Flags) -> Done<Vec<(Permission, String, String)>> {
    let mut clients = Vec::new();
    for (word, permission) in [("allow", Permission::Allow), ("deny", Permission::Deny)] {
        let principals = principals(flags, &format!("{word}-principal"))?;
        if principals.is_empty() {
            continue;
        }
        let mut hosts = flags.all(&format!("{word}-host"));
        hosts.extend(hosts.is_empty().then(|| "*".to_owned()));
        for principal in principals {
            clients.extend(hosts.iter().map(|host| (permission, principal.clone(), host.trim().to_owned())));
        }
    }
    Ok(clients)
}

fn principals(flags: &mut Flags, flag: &str) -> Done<Vec<String>> {
    let checked = |text: &String| match text.contains(':') {
        true => Ok(text.trim().to_owned()),
        false => Err(Failure::usage(format!("--{flag} {text}: expected TYPE:NAME, such as User:{text}"))),
    };
    flags.all(flag).iter().map(checked).collect()
}

/// The operations that `--producer` and `--consumer` stand for.
fn shorthand(flags: &mut Flags, resources: &mut Resources) -> Done<Vec<(ResourceType, Operation)>> {
    use Operation::{Create, Describe, IdempotentWrite, Read, Write};
    use ResourceType::{Cluster, Group, Topic, TransactionalId};
    let mut operations = Vec::new();
    if flags.has("producer") {
        operations.extend([(Topic, Write), (Topic, Describe), (Topic, Create)]);
        operations.extend([(TransactionalId, Write), (TransactionalId, Describe)]);
        if flags.has("idempotent") {
            resources.insert((Cluster, CLUSTER_NAME.to_owned()));
            operations.push((Cluster, IdempotentWrite));
        }
    }
    if flags.has("consumer") {
        operations.extend([(Topic, Read), (Topic, Describe), (Group, Read)]);
    }
    let is_missing = |kind| kind != TransactionalId && resources.iter().all(|(named, _)| *named != kind);
    if operations.iter().any(|(kind, _)| is_missing(*kind)) {
        return Err(Failure::usage("--producer needs --topic, and --consumer needs --topic and --group"));
    }
    Ok(operations)
}

async fn add(flags: Flags, acls: BTreeSet<Acl>) -> Done {
    if acls.is_empty() {
        return Err(Failure::usage("--add needs --allow-principal or --deny-principal"));
    }
    let admin = admin(flags).await?;
    let present = selected(&admin, &[AclFilter::default()]).await?;
    for acl in acls.intersection(&present) {
        say(&format!("Acl (pattern={}, entry={}) already exists.", resource(acl), entry(acl)))?;
    }
    let new = Vec::from_iter(acls.difference(&present).cloned());
    for (resource, entries) in by_resource(&new) {
        say(&format!("Adding ACLs for resource `{resource}`: \n {entries}\n"))?;
    }
    // One request, because the first ACL on the cluster may take away the permission to add more.
    if new.is_empty() { Ok(()) } else { Ok(admin.create_acls(&new).await?) }
}

async fn remove(admin: &Admin, filters: &[AclFilter], is_forced: bool) -> Done {
    if !is_forced {
        let mut answer = String::new();
        if io::stdin().is_terminal() {
            show(&selected(admin, filters).await?)?;
            say("Remove these ACLs? (y/n)")?;
            io::stdin().read_line(&mut answer)?;
        }
        if !answer.trim().eq_ignore_ascii_case("y") {
            return Err(Failure::failed("nothing was removed: confirm on a terminal, or add --force"));
        }
    }
    for filter in filters {
        admin.delete_acls(filter).await?;
    }
    Ok(())
}

async fn list(mut flags: Flags, filters: Vec<AclFilter>) -> Done {
    let principals = principals(&mut flags, "principal")?;
    let acls = selected(&admin(flags).await?, &filters).await?;
    if principals.is_empty() {
        return show(&acls);
    }
    principals.iter().try_for_each(|principal| {
        say(&format!("ACLs for principal `{principal}`"))?;
        show(acls.iter().filter(|acl| acl.principal == *principal))
    })
}

async fn selected(admin: &Admin, filters: &[AclFilter]) -> Done<BTreeSet<Acl>> {
    let mut acls = BTreeSet::new();
    for filter in filters {
        acls.extend(admin.describe_acls(filter).await?);
    }
    Ok(acls)
}

fn show<'a>(acls: impl IntoIterator<Item = &'a Acl>) -> Done {
    by_resource(acls).iter().try_for_each(|(resource, entries)| {
        say(&format!("Current ACLs for resource `{resource}`:\n{entries}\n"))
    })
}

/// Each resource of sorted ACLs, with the lines of its entries.
fn by_resource<'a>(acls: impl IntoIterator<Item = &'a Acl>) -> Vec<(String, String)> {
    let group =
        |own: &[&Acl]| (resource(own[0]), joined(own.iter().map(|acl| format!("\t{}", entry(acl))), "\n"));
    Vec::from_iter(acls).chunk_by(|a, b| resource(a) == resource(b)).map(group).collect()
}

fn resource(acl: &Acl) -> String {
    let [kind, pattern] = [acl.resource.name(), acl.pattern.name()].map(constant);
    format!("ResourcePattern(resourceType={kind}, name={}, patternType={pattern})", acl.name)
}

fn entry(Acl { principal, host, operation, permission, .. }: &Acl) -> String {
    let [operation, permission] = [operation.name(), permission.name()].map(constant);
    format!("(principal={principal}, host={host}, operation={operation}, permissionType={permission})")
}

/// `DescribeConfigs` becomes `DESCRIBE_CONFIGS`.
fn constant(name: &str) -> String {
    let letters = name
        .chars()
        .flat_map(|letter| [letter.is_uppercase().then_some('_'), Some(letter.to_ascii_uppercase())]);
    letters.flatten().skip(1).collect()
}
