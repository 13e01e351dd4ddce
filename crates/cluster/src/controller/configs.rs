//! Changes of configs: checked against the table and against each other, then recorded key by key.

use super::brokers::require_level_17;
use super::settings::Settings;
use super::{Outcome, Refusal, Reply, VolatileState, client_metrics, cuts, protection, tiers};
use crate::acl;
use crate::config::{
    self, CORDON_KEY, ConfigError, Kind, MIRROR_CUTS_KEY, Overrides, ROLE_DESCRIPTION, ROLE_MEMBER,
    ResourceKind, Update, items,
};
use crate::image::Image;
use crate::record::{Record, Resource};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use base::BrokerId;
use wire::ErrorCode;
use wire::limits::STRING_BYTES_MAX;

/// What to do with one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigOp {
    /// Give it this value.
    Set(String),
    /// Unset it.
    Delete,
    /// Add items to a list.
    Append(String),
    /// Take items from a list.
    Subtract(String),
}

/// A change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigChange {
    /// The key.
    pub key: String,
    /// What to do.
    pub op: ConfigOp,
}

/// An owner of configs and the changes to make.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    /// The resource.
    pub resource: Resource,
    /// The changes.
    pub changes: Vec<ConfigChange>,
    /// True for the older AlterConfigs, which unsets every key that it does not name.
    pub replace: bool,
    /// True if a mirror link of this cluster asks. Its node may have outdated metadata.
    pub is_from_link: bool,
}

pub(super) fn alter(
    image: &Image,
    soft: &VolatileState,
    subjects: Vec<Subject>,
    validate_only: bool,
    records: &mut Vec<Record>,
) -> Reply {
    let outcomes = subjects.iter().map(|subject| {
        let decided = alter_one(image, soft, subject)?;
        if !validate_only {
            records.extend(decided);
        }
        Ok(())
    });
    Reply::Changed(outcomes.collect())
}

pub(super) fn alter_one(image: &Image, soft: &VolatileState, subject: &Subject) -> Outcome<Vec<Record>> {
    check_owner(image, &subject.resource)?;
    let empty = Overrides::new();
    let Resource { kind, name } = &subject.resource;
    let before = image.overrides(*kind, name).map_or(&empty, |set| set);
    let mut after = if subject.replace { Overrides::new() } else { before.clone() };
    let mut keys = BTreeSet::new();
    for change in &subject.changes {
        if !keys.insert(&change.key) {
            let message = format!("Error due to duplicate config keys: {}", change.key);
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        }
        match &change.op {
            // Tools send back what they have read, which may be a value that only an earlier release accepted.
            ConfigOp::Set(value) if before.get(&change.key) == Some(value) => {
                after.insert(change.key.clone(), value.clone());
            }
            ConfigOp::Set(value) if matches!(kind, ResourceKind::Group | ResourceKind::Broker) => {
                apply(&subject.resource, change, &mut after)?;
                let checked = Settings::new(image, soft).check_group_limits(&change.key, value.trim());
                checked.map_err(|error| Refusal::new(invalid_code(*kind), error.0))?;
            }
            ConfigOp::Set(_) | ConfigOp::Delete | ConfigOp::Append(_) | ConfigOp::Subtract(_) => {
                apply(&subject.resource, change, &mut after)?;
            }
        }
    }
    check_together(&subject.resource, &after)?;
    if [config::DEAD_LETTERS_SWITCH_KEY, config::PROTECTION_KEY]
        .iter()
        .any(|key| after.contains_key(*key) && !before.contains_key(*key))
    {
        require_level_17(image, "Default dead-letter topics and the protection of topics")?;
    }
    if *kind == ResourceKind::Topic {
        protection::check_settings(image, name, before, &after)?;
    }
    check_cordon(image, &subject.resource, (before, &after))?;
    super::mirrors::settle(subject, before, &mut after)?;
    let epochs = cuts::begin_epochs(image, &subject.resource, (before, &after))?;
    let is_named = subject.changes.iter().any(|change| change.key == config::TIERING_KEY);
    let tier = match image.topic(name).filter(|_| *kind == ResourceKind::Topic) {
        Some(topic) => tiers::configure(
            image,
            soft,
            &tiers::Reconfigured {
                name,
                id: topic.id,
                before,
                after: &after,
                is_named,
                is_from_link: subject.is_from_link,
            },
        )?,
        None => None,
    };
    Ok(epochs.into_iter().chain(difference(&subject.resource, before, &after)).chain(tier).collect())
}

fn check_owner(image: &Image, resource: &Resource) -> Outcome<()> {
    match resource.kind {
        ResourceKind::Topic if image.topic(&resource.name).is_none() => Err(Refusal::new(
            ErrorCode::UnknownTopicOrPartition,
            format!("The topic '{}' does not exist.", resource.name),
        )),
        ResourceKind::Broker if !resource.name.is_empty() => {
            let id = resource.name.parse().ok().map(BrokerId);
            match id.and_then(|id| image.broker(id)) {
                Some(_) => Ok(()),
                None => Err(Refusal::new(
                    ErrorCode::BrokerIdNotRegistered,
                    format!("No broker with id {} found.", resource.name),
                )),
            }
        }
        ResourceKind::Topic
        | ResourceKind::Broker
        | ResourceKind::BrokerLogger
        | ResourceKind::ClientMetrics
        | ResourceKind::Group => Ok(()),
        ResourceKind::MirrorLink => check_name("link", &resource.name),
        ResourceKind::Role => check_role(image, resource),
        // The controller itself encrypts their secrets anew.
        ResourceKind::SqlJob => Ok(()),
        ResourceKind::ConsoleUser | ResourceKind::MirroredAcls => {
            require_level_17(image, "Stored logouts and mirrored ACLs")
        }
    }
}

fn check_cordon(
    image: &Image,
    resource: &Resource,
    (before, after): (&Overrides, &Overrides),
) -> Outcome<()> {
    let cordon = after.get(CORDON_KEY).filter(|cordon| before.get(CORDON_KEY) != Some(*cordon));
    let broker = resource.name.parse().ok().and_then(|id| image.broker(BrokerId(id))?.settings.as_ref());
    let Some((cordon, broker)) = cordon.zip(broker) else { return Ok(()) };
    config::check_cordon(cordon, broker.several_log_dirs())
        .map_err(|error| Refusal::new(invalid_code(resource.kind), error.0))
}

fn check_role(image: &Image, role: &Resource) -> Outcome<()> {
    check_name("role", &role.name)?;
    let is_new = image.overrides(ResourceKind::Role, &role.name).is_none();
    if is_new && image.configs_of(ResourceKind::Role).count() >= ROLES_MAX {
        return Err(Refusal::new(
            ErrorCode::PolicyViolation,
            format!("There are {ROLES_MAX} roles already."),
        ));
    }
    Ok(())
}

pub(super) fn check_name(what: &str, name: &str) -> Outcome<()> {
    let is_plain = |sign: char| sign.is_ascii_alphanumeric() || matches!(sign, '-' | '_' | '.');
    if name.is_empty() || name.len() > NAME_MAX || !name.chars().all(is_plain) {
        let message = format!(
            "The name of a {what} has 1 to {NAME_MAX} letters, digits, hyphens, underscores and dots, not {name:?}."
        );
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    Ok(())
}

/// The longest name of a link, a role or a job.
const NAME_MAX: usize = 100;
/// The most roles. Each node has them in memory, and looks at those of a client for each of its requests.
const ROLES_MAX: usize = 1_000;
/// The most members of a role. A group of an issuer can have any number of users.
const MEMBERS_MAX: usize = 10_000;

/// Kafka's broker checks its own settings before the controller sees them, with another code.
fn invalid_code(kind: ResourceKind) -> ErrorCode {
    if kind == ResourceKind::Broker { ErrorCode::InvalidRequest } else { ErrorCode::InvalidConfig }
}

fn apply(resource: &Resource, change: &ConfigChange, set: &mut Overrides) -> Outcome<()> {
    let code = invalid_code(resource.kind);
    let invalid = |error: ConfigError| Refusal::new(code, error.0);
    let key = &change.key;
    let value = match &change.op {
        ConfigOp::Delete => {
            set.remove(key);
            return Ok(());
        }
        ConfigOp::Set(value) => value.clone(),
        ConfigOp::Append(more) => edit_list(resource, key, set, |list| {
            let old: BTreeSet<String> = list.iter().cloned().collect();
            list.extend(items(more).filter(|item| !old.contains(*item)).map(ToString::to_string));
        })?,
        ConfigOp::Subtract(fewer) => edit_list(resource, key, set, |list| {
            let fewer: BTreeSet<&str> = items(fewer).collect();
            list.retain(|old| !fewer.contains(old.as_str()));
        })?,
    };
    if value.len() > STRING_BYTES_MAX {
        return Err(Refusal::new(
            code,
            format!("The value of {key} has more than {STRING_BYTES_MAX} bytes."),
        ));
    }
    check_value(resource, key, &value).map_err(invalid)?;
    let value = config::key_of(resource.kind, key).map_or(value.as_str(), |known| known.canonical(&value));
    config::check_new_value(key, value).map_err(invalid)?;
    set.insert(key.clone(), value.into());
    Ok(())
}

fn edit_list(
    resource: &Resource,
    key: &str,
    set: &Overrides,
    edit: impl FnOnce(&mut Vec<String>),
) -> Outcome<String> {
    let found = config::key_of(resource.kind, key);
    let Some(known) = found.filter(|known| known.kind == Kind::List) else {
        let message = format!("Config value append is not allowed for config key: {key}");
        return Err(Refusal::new(ErrorCode::InvalidConfig, message));
    };
    let current = set.get(key).map_or(known.default.unwrap_or(""), String::as_str);
    let mut list: Vec<String> = items(current).map(ToString::to_string).collect();
    edit(&mut list);
    Ok(list.join(","))
}

fn check_value(resource: &Resource, key: &str, value: &str) -> Result<(), ConfigError> {
    match resource.kind {
        ResourceKind::Topic => config::check_topic(key, value),
        ResourceKind::Broker => check_broker_value(resource, key, value),
        ResourceKind::Group => match config::group_keys().find(|known| known.name == key) {
            Some(known) => known.check(value),
            None => Err(ConfigError(format!("Unknown group config name: {key}"))),
        },
        ResourceKind::MirrorLink => match config::mirror_link_keys().find(|known| known.name == key) {
            Some(known) => known.check(value),
            None => Err(ConfigError(format!("Unknown config name of a link: {key}"))),
        },
        ResourceKind::Role if key == ROLE_DESCRIPTION => Ok(()),
        ResourceKind::Role if acl::member(key).is_some() && value == ROLE_MEMBER => Ok(()),
        ResourceKind::Role => Err(ConfigError(format!(
            "A role has members such as User:alice or Group:analysts with the value {ROLE_MEMBER}, not {key}={value}"
        ))),
        // They are checked together.
        ResourceKind::ClientMetrics | ResourceKind::SqlJob => Ok(()),
        // Only nodes write them.
        ResourceKind::ConsoleUser | ResourceKind::MirroredAcls => Ok(()),
        ResourceKind::BrokerLogger => {
            Err(ConfigError("This kind of config is not kept by the controller.".into()))
        }
    }
}

fn check_broker_value(resource: &Resource, key: &str, value: &str) -> Result<(), ConfigError> {
    config::check_broker(key, value)?;
    if key == config::SCHEMA_IDS_KEY
        && (config::SchemaIds::parse(value).is_none() || !resource.name.is_empty())
    {
        return Err(ConfigError(format!("{key} is set for all brokers, as CONTEXT:ID,… such as .:500")));
    }
    let known = config::broker_key(key).or_else(|| Some(config::store_key(key)?.1));
    match known.filter(|_| !config::is_of_logins(key)).map(|known| known.update) {
        Some(Update::Dynamic) => Ok(()),
        Some(Update::PerBroker) if config::is_of_listeners(key) => Err(ConfigError(format!(
            "These security configs can be dynamically updated only per-listener using the listener prefix: {key}"
        ))),
        Some(Update::PerBroker) if !resource.name.is_empty() => Ok(()),
        Some(Update::PerBroker) => Err(ConfigError(format!(
            "Cannot update these configs at default cluster level because they are per-broker: {key}"
        ))),
        Some(Update::ReadOnly) | None => Err(ConfigError(format!(
            "Cannot update these configs dynamically: {key}. Set it in the node's file and restart the node."
        ))),
    }
}

/// Rules between keys.
fn check_together(resource: &Resource, set: &Overrides) -> Outcome<()> {
    let number = |key: &str| set.get(key).and_then(|value| value.trim().parse::<i64>().ok());
    if resource.kind == ResourceKind::ClientMetrics {
        return client_metrics::check(&resource.name, set);
    }
    if resource.kind == ResourceKind::Role && set.len() > MEMBERS_MAX {
        let message =
            format!("A role has at most {MEMBERS_MAX} members: give it to a group that tokens name.");
        return Err(Refusal::new(ErrorCode::PolicyViolation, message));
    }
    if resource.kind != ResourceKind::Topic {
        return Ok(());
    }
    if let (Some(low), Some(high)) = (number("min.compaction.lag.ms"), number("max.compaction.lag.ms"))
        && low > high
    {
        let message = format!(
            "conflict topic config setting min.compaction.lag.ms ({low}) > max.compaction.lag.ms ({high})"
        );
        return Err(Refusal::new(ErrorCode::InvalidConfig, message));
    }
    Ok(())
}

pub(super) fn difference(resource: &Resource, before: &Overrides, after: &Overrides) -> Vec<Record> {
    let record = |key: &String, value: Option<String>| Record::Config {
        resource: resource.clone(),
        key: key.clone(),
        value,
    };
    let unset = before.keys().filter(|key| !after.contains_key(*key)).map(|key| record(key, None));
    let set = after.iter().filter(|(key, value)| before.get(*key) != Some(*value));
    unset.chain(set.map(|(key, value)| record(key, Some(value.clone())))).collect()
}

/// Checks the configs that a new topic brings and returns their records.
pub(super) fn for_new_topic(name: &str, set: &[(String, Option<String>)]) -> Outcome<Vec<Record>> {
    let resource = Resource { kind: ResourceKind::Topic, name: name.into() };
    let mut after = Overrides::new();
    for (key, value) in set {
        let Some(value) = value else {
            let message = format!("Null value not supported for topic configs: {key}");
            return Err(Refusal::new(ErrorCode::InvalidConfig, message));
        };
        apply(&resource, &ConfigChange { key: key.clone(), op: ConfigOp::Set(value.clone()) }, &mut after)?;
    }
    check_together(&resource, &after)?;
    if after.contains_key(MIRROR_CUTS_KEY) {
        let message = format!("{MIRROR_CUTS_KEY} is for topics that have records.");
        return Err(Refusal::new(ErrorCode::InvalidConfig, message));
    }
    Ok(difference(&resource, &Overrides::new(), &after))
}
