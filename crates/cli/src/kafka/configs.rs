//! `kafka-configs`: configs, client quotas and SCRAM credentials.

use super::connection::{self, admin, read_file};
use super::flags::{Flags, parse, unsupported};
use super::report::joined;
use crate::failure::{Done, Failure};
use crate::output::say;
use auth::sasl::scram::{ITERATIONS_MAX, ITERATIONS_MIN};
use client::{
    Admin, AlterOp, ConfigEntry, ConfigResource, ConfigSource, QuotaEntity, ScramMechanism, Secret,
};
use cluster::config::{Overrides, ResourceKind, items};
use cluster::quota::{CLIENT_ID, IP, USER};
use std::collections::BTreeMap;

pub(super) const FLAGS: &[&str] = &[
    connection::FLAGS,
    "describe alter all add-config= add-config-file= delete-config=",
    "entity-type= entity-name= entity-default topic= broker= broker-logger= group= user= client= ip=",
    "broker-defaults user-defaults client-defaults ip-defaults",
];
/// The entity types in the singular, each of which is also a flag.
const KINDS: [&str; 7] = ["topic", "broker", "broker-logger", "group", "user", "client", "ip"];

struct Entity {
    kind: &'static str,
    name: Name,
}

#[derive(PartialEq)]
enum Name {
    All,
    Default,
    One(String),
}

/// New values by key. `None` deletes one.
type Changes = BTreeMap<String, Option<String>>;

pub(super) async fn run(mut flags: Flags) -> Done {
    let (action, _) = flags.one_of(&["describe", "alter"])?;
    let entities = entities(&mut flags)?;
    let are_clients = entities.iter().all(|entity| entity.quota_type().is_some());
    let first = match entities.as_slice() {
        [only] => only,
        [first, second] if are_clients && first.kind != second.kind => first,
        _ => return Err(Failure::usage("give one --entity-type, or both users and clients")),
    };
    if action == "describe" {
        let shows_all = flags.has("all");
        let admin = admin(flags).await?;
        return if are_clients {
            describe_clients(&admin, &entities).await
        } else {
            describe(&admin, first, shows_all).await
        };
    }
    if entities.iter().any(|entity| entity.name == Name::All) {
        return Err(Failure::usage("--alter needs --entity-name or --entity-default for each entity type"));
    }
    let changes = changes(&mut flags)?;
    let admin = admin(flags).await?;
    if changes.keys().any(|key| mechanism(key).is_some()) {
        alter_credentials(&admin, &entities, &changes).await?;
    } else if are_clients {
        alter_quotas(&admin, &entities, &changes).await?;
    } else {
        alter(&admin, first, changes).await?;
    }
    say(&match first.name() {
        Some(name) => format!("Completed updating config for {} {name}.", first.kind),
        None => format!("Completed updating default config for {}s in the cluster.", first.kind),
    })
}

impl Entity {
    fn name(&self) -> Option<&str> {
        match &self.name {
            Name::One(name) => Some(name),
            Name::All | Name::Default => None,
        }
    }

    fn quota_type(&self) -> Option<&'static str> {
        match self.kind {
            "user" => Some(USER),
            "client" => Some(CLIENT_ID),
            "ip" => Some(IP),
            _ => None,
        }
    }

    fn selects(&self, name: Option<&str>) -> bool {
        self.name == Name::All || self.name() == name
    }
}

/// The first name belongs to the first type, wherever they are on the command line.
fn entities(flags: &mut Flags) -> Done<Vec<Entity>> {
    let names = flags.among(&["entity-name", "entity-default"]).into_iter();
    let mut names =
        names.map(|(flag, name)| if flag == "entity-name" { Name::One(name) } else { Name::Default });
    let mut entities = Vec::new();
    for plural in flags.all("entity-type") {
        let kind = KINDS.into_iter().find(|kind| plural.strip_suffix('s') == Some(kind));
        let kind = kind.ok_or_else(|| unsupported("--entity-type", &plural))?;
        entities.push(Entity { kind, name: names.next().unwrap_or(Name::All) });
    }
    for kind in KINDS {
        entities.extend(flags.text(kind)?.map(|name| Entity { kind, name: Name::One(name) }));
        entities
            .extend(flags.has(&format!("{kind}-defaults")).then_some(Entity { kind, name: Name::Default }));
    }
    if names.next().is_some() || entities.iter().any(|entity| entity.name() == Some("")) {
        return Err(Failure::usage("each --entity-name needs an --entity-type, and must not be empty"));
    }
    Ok(entities)
}

fn changes(flags: &mut Flags) -> Done<Changes> {
    let added = match flags.text("add-config-file")? {
        Some(file) => read_file(&file)?,
        None => pairs(&flags.all("add-config").join(","))?,
    };
    let mut changes = Changes::from_iter(added.into_iter().map(|(key, value)| (key, Some(value))));
    for key in items(&flags.all("delete-config").join(",")) {
        if changes.insert(key.to_owned(), None).flatten().is_some() {
            return Err(Failure::usage(format!("{key} is both added and deleted")));
        }
    }
    if changes.is_empty() {
        return Err(Failure::usage("--alter needs --add-config, --add-config-file or --delete-config"));
    }
    Ok(changes)
}

/// Parses `a=1,b=[2,3]`.
fn pairs(mut text: &str) -> Done<Overrides> {
    let wrong = || {
        Failure::usage("--add-config needs KEY=VALUE,…, with square brackets around a value that has commas")
    };
    let mut pairs = Overrides::new();
    while !text.trim().is_empty() {
        let (key, rest) = text.split_once('=').filter(|(key, _)| !key.contains(',')).ok_or_else(wrong)?;
        let (value, rest) = match rest.trim().strip_prefix('[') {
            Some(list) => {
                list.split_once("],").or_else(|| list.strip_suffix(']').zip(Some(""))).ok_or_else(wrong)?
            }
            None => rest.split_once(',').unwrap_or((rest, "")),
        };
        pairs.insert(key.trim().to_owned(), value.trim().to_owned());
        text = rest;
    }
    Ok(pairs)
}

/// A resource, and the source of the values that are set on it.
fn resource(kind: &str, name: Option<&str>) -> Done<(ConfigResource, ConfigSource)> {
    Ok(match (kind, name) {
        ("topic", Some(name)) => (ConfigResource::Topic(name.to_owned()), ConfigSource::Topic),
        ("group", Some(name)) => (ConfigResource::Group(name.to_owned()), ConfigSource::Group),
        ("broker", Some(id)) => (ConfigResource::Broker(parse("broker", id)?), ConfigSource::Broker),
        ("broker", None) => (ConfigResource::Brokers, ConfigSource::Brokers),
        ("broker-logger", Some(id)) => {
            (ConfigResource::BrokerLogger(parse("broker", id)?), ConfigSource::Logger)
        }
        _ => return Err(Failure::usage(format!("--entity-type {kind}s needs --entity-name"))),
    })
}

async fn alter(admin: &Admin, entity: &Entity, changes: Changes) -> Done {
    let set = Vec::from_iter(changes.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?))));
    let changes = changes.into_iter().map(|(key, value)| (key, value.map_or(AlterOp::Delete, AlterOp::Set)));
    admin.alter_configs(&resource(entity.kind, entity.name())?.0, &Vec::from_iter(changes)).await?;
    let kind = match entity.kind {
        "topic" => ResourceKind::Topic,
        "group" => ResourceKind::Group,
        "broker" => ResourceKind::Broker,
        _ => ResourceKind::BrokerLogger,
    };
    crate::commands::config::warn_of_ineffective(kind, &set);
    Ok(())
}

async fn alter_quotas(admin: &Admin, entities: &[Entity], changes: &Changes) -> Done {
    let part = |entity: &Entity| Some((entity.quota_type()?.to_owned(), entity.name().map(str::to_owned)));
    let mut limits = Vec::new();
    for (key, value) in changes {
        // The value of a misspelled mechanism has a password.
        let limit = value.as_deref().map(str::parse).transpose();
        limits.push((
            key.as_str(),
            limit.map_err(|_| Failure::usage(format!("the quota {key} needs a number")))?,
        ));
    }
    Ok(admin.alter_client_quota(&entities.iter().filter_map(part).collect(), &limits).await?)
}

async fn alter_credentials(admin: &Admin, entities: &[Entity], changes: &Changes) -> Done {
    let [Entity { kind: "user", name: Name::One(user) }] = entities else {
        return Err(Failure::usage("SCRAM credentials need --entity-type users and one --entity-name"));
    };
    let mut credentials = Vec::new();
    for (key, value) in changes {
        let mixed = || Failure::usage(format!("{key} cannot be altered together with SCRAM credentials"));
        credentials.push((mechanism(key).ok_or_else(mixed)?, value.as_deref().map(credential).transpose()?));
    }
    for (mechanism, credential) in credentials {
        match credential {
            Some((password, count)) => {
                admin.set_scram_user_with_iterations(user, mechanism, &password, count).await?
            }
            None => admin.delete_scram_user(user, mechanism).await?,
        }
    }
    Ok(())
}

fn mechanism(key: &str) -> Option<ScramMechanism> {
    ScramMechanism::ALL.into_iter().find(|mechanism| mechanism.name() == key)
}

/// The password and the iterations. As in Kafka, the password is all that follows `password=`.
fn credential(text: &str) -> Done<(Secret, u32)> {
    let (iterations, rest) = match text.strip_prefix("iterations=").and_then(|rest| rest.split_once(',')) {
        Some((count, rest)) => (parse("iterations", count)?, rest),
        None => (ITERATIONS_MIN, text),
    };
    let password = rest.strip_prefix("password=").filter(|password| !password.is_empty());
    match password.filter(|_| (ITERATIONS_MIN..=ITERATIONS_MAX).contains(&iterations)) {
        Some(password) => Ok((password.into(), iterations)),
        None => Err(Failure::usage(format!(
            "expected [password=…] or [iterations=N,password=…], with N from {ITERATIONS_MIN} to {ITERATIONS_MAX}"
        ))),
    }
}

async fn describe(admin: &Admin, entity: &Entity, shows_all: bool) -> Done {
    let kind = entity.kind;
    let names = match (kind, entity.name == Name::All) {
        ("topic", true) => admin.list_topics().await?.into_iter().map(|topic| Some(topic.name)).collect(),
        ("broker", true) => {
            admin.brokers().await?.iter().map(|id| Some(id.to_string())).chain([None]).collect()
        }
        _ => vec![entity.name().map(str::to_owned)],
    };
    for name in names {
        let (resource, own) = resource(kind, name.as_deref())?;
        let mut configs = admin.describe_config_synonyms(&resource).await?;
        configs.sort_by(|(a, _), (b, _)| a.name.cmp(&b.name));
        say(&match name {
            Some(name) if shows_all => format!("All configs for {kind} {name} are:"),
            Some(name) => format!("Dynamic configs for {kind} {name} are:"),
            None => format!("Default configs for {kind}s in the cluster are:"),
        })?;
        let pair = |it: &ConfigEntry| format!("{}={}", it.name, it.value.as_deref().unwrap_or("null"));
        for (config, synonyms) in configs.iter().filter(|(config, _)| shows_all || config.source == own) {
            let synonyms =
                joined(synonyms.iter().map(|it| format!("{}:{}", source_name(it.source), pair(it))), ", ");
            say(&format!("  {} sensitive={} synonyms={{{synonyms}}}", pair(config), config.is_sensitive))?;
        }
    }
    Ok(())
}

const fn source_name(source: ConfigSource) -> &'static str {
    match source {
        ConfigSource::Topic => "DYNAMIC_TOPIC_CONFIG",
        ConfigSource::Broker => "DYNAMIC_BROKER_CONFIG",
        ConfigSource::Brokers => "DYNAMIC_DEFAULT_BROKER_CONFIG",
        ConfigSource::Static => "STATIC_BROKER_CONFIG",
        ConfigSource::Default => "DEFAULT_CONFIG",
        ConfigSource::Logger => "DYNAMIC_BROKER_LOGGER_CONFIG",
        ConfigSource::Group => "DYNAMIC_GROUP_CONFIG",
        ConfigSource::Other(_) => "UNKNOWN",
    }
}

async fn describe_clients(admin: &Admin, entities: &[Entity]) -> Done {
    for quota in admin.client_quotas().await? {
        let selects = |entity: &Entity| {
            let name = entity.quota_type().and_then(|kind| quota.entity.get(kind));
            name.is_some_and(|name| entity.selects(name.as_deref()))
        };
        if quota.entity.len() == entities.len() && entities.iter().all(selects) {
            let limits = quota.limits.iter().map(|(key, value)| format!("{key}={}", java_double(*value)));
            say(&format!("Quota configs for {} are {}", clients(&quota.entity), joined(limits, ", ")))?;
        }
    }
    let [entity @ Entity { kind: "user", .. }] = entities else { return Ok(()) };
    let mut users = admin.scram_users().await?;
    users.retain(|user| entity.selects(Some(&user.name)));
    users.chunk_by(|a, b| a.name == b.name).try_for_each(|own| {
        let all = joined(
            own.iter().map(|it| format!("{}=iterations={}", it.mechanism.name(), it.iterations)),
            ", ",
        );
        say(&format!("SCRAM credential configs for user-principal '{}' are {all}", own[0].name))
    })
}

fn clients(entity: &QuotaEntity) -> String {
    let part = |(kind, shown): (&str, &str)| {
        Some(match entity.get(kind)? {
            Some(name) => format!("{shown} '{name}'"),
            None => format!("the default {shown}"),
        })
    };
    joined([(USER, "user-principal"), (CLIENT_ID, CLIENT_ID), (IP, IP)].into_iter().filter_map(part), ", ")
}

/// As `Double.toString` writes a positive number.
fn java_double(number: f64) -> String {
    let text = if (1e-3..1e7).contains(&number) { format!("{number:?}") } else { format!("{number:E}") };
    if text.contains('.') { text } else { text.replace('E', ".0E") }
}
