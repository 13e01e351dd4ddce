//! Common code of AlterConfigs and IncrementalAlterConfigs: it translates resources to one command, and the reply to an
//! outcome for each resource. Invalid resources are answered here, in the order of the request.

use super::access::Access;
use super::{Need, Operation, ResourceType, ViewContext, broker_loggers, outcome};
use cluster::Resource;
use cluster::config::{self, ResourceKind};
use cluster::controller::{
    Command, ConfigChange, ConfigOp, Outcome, Refusal, Reply, Subject, check_topic_name,
};
use wire::{ErrorCode, Str};

/// What both need, by the resource that is changed.
pub(super) const NEEDS: &[Need] = &[
    Need::new(Operation::AlterConfigs, ResourceType::Topic),
    Need::new(Operation::AlterConfigs, ResourceType::Group),
    Need::new(Operation::AlterConfigs, ResourceType::Cluster).only("for brokers"),
    Need::new(Operation::Alter, ResourceType::Cluster).only("for roles and links to other clusters"),
];

/// A resource of a request and what is to be changed.
pub(super) struct Wanted<'a> {
    pub(super) kind: i8,
    pub(super) name: &'a Str,
    pub(super) changes: Outcome<Vec<ConfigChange>>,
}

impl<'a> Wanted<'a> {
    /// `change` reads one change, or refuses it and with it the whole resource.
    pub(super) fn new<C>(
        kind: i8,
        name: &'a Str,
        configs: &[C],
        change: fn(&C) -> Outcome<ConfigChange>,
    ) -> Self {
        Self { kind, name, changes: configs.iter().map(change).collect() }
    }
}

/// Tries the key stores that a request sets. Only the broker that has the files can do that, so the request has to be sent to it.
pub(super) fn check_stores(
    (cx, access): (&ViewContext<'_>, &Access<'_>),
    wanted: &[Wanted<'_>],
    replace: bool,
) -> Outcome<()> {
    for one in wanted.iter().filter(|one| one.kind == ResourceKind::Broker as i8 && !one.name.is_empty()) {
        let changes = one.changes.as_deref().unwrap_or_default();
        if changes.iter().any(|change| config::store_key(&change.key).is_some()) {
            access.cluster()?;
            if one.name.as_str() != cx.view.node.config.node_id.to_string() {
                return Err(ErrorCode::BrokerIdNotRegistered.into());
            }
            cx.view.check_stores(changes, replace).or_else(refuse)?;
        }
    }
    Ok(())
}

/// The longest secret. Encrypted, it is twice as long and must fit into a string of the protocol.
const SECRET_BYTES_MAX: usize = 16_000;

/// The same with encrypted secrets. A resource with a secret that cannot be encrypted is refused.
pub(super) fn encrypted<'a>(cx: &ViewContext<'_>, mut wanted: Vec<Wanted<'a>>) -> Vec<Wanted<'a>> {
    for one in &mut wanted {
        let Some(kind) = ResourceKind::from_wire(one.kind) else { continue };
        let mut changes = one.changes.iter_mut().flatten();
        let encrypted = changes.try_for_each(|change| encrypt(cx, (kind, one.name), change));
        if let Err(refusal) = encrypted {
            one.changes = Err(refusal);
        }
    }
    wanted
}

pub(super) fn encrypt(
    cx: &ViewContext<'_>,
    (kind, name): (ResourceKind, &str),
    change: &mut ConfigChange,
) -> Outcome<()> {
    let ConfigOp::Set(value) = &mut change.op else { return Ok(()) };
    let Some(place) = config::secret_place(kind, name, &change.key) else { return Ok(()) };
    let refuse = |message| Err(Refusal { code: ErrorCode::InvalidConfig, message });
    if value.len() > SECRET_BYTES_MAX {
        return refuse(format!("{} has more than {SECRET_BYTES_MAX} bytes.", change.key));
    }
    match cx.view.node.encryption.encrypt(&place, value) {
        Ok(encrypted) => *value = encrypted,
        Err(reason) => return refuse(format!("{} cannot be stored: {reason}.", change.key)),
    }
    Ok(())
}

/// A change that has to bring a value and does not.
pub(super) fn without_value<T>(key: &Str) -> Outcome<T> {
    refuse(format!("Null value not supported for : {key}"))
}

/// An item of the response.
pub(super) struct Altered {
    pub(super) kind: i8,
    pub(super) name: Str,
    pub(super) error_code: i16,
    pub(super) error_message: Option<Str>,
}

/// A refusal of what makes no sense.
pub(super) fn refuse<T>(message: String) -> Outcome<T> {
    Err(Refusal { code: ErrorCode::InvalidRequest, message })
}

/// How a resource is changed.
enum Plan<'a> {
    /// By the controller.
    Controlled(Subject),
    /// Here, at once.
    Loggers(&'a [ConfigChange]),
}

/// The command for the controller.
pub(super) fn command(wanted: &[Wanted<'_>], replace: bool, validate_only: bool) -> Command {
    let controlled = |plan| match plan {
        Ok(Plan::Controlled(subject)) => Some(subject),
        Ok(Plan::Loggers(_)) | Err(_) => None,
    };
    Command::AlterConfigs { subjects: plans(wanted, replace).filter_map(controlled).collect(), validate_only }
}

/// What became of each resource.
pub(super) fn altered(
    wanted: &[Wanted<'_>],
    (replace, validate_only): (bool, bool),
    (cx, access): (&ViewContext<'_>, &Access<'_>),
    reply: Reply,
) -> Vec<Altered> {
    let reply = if let Reply::Done(refused @ Err(_)) = reply {
        Reply::Changed(vec![refused; wanted.len()])
    } else {
        reply
    };
    let Reply::Changed(outcomes) = reply else { return Vec::new() };
    let mut outcomes = outcomes.into_iter();
    let one = |(plan, wanted_one): (Outcome<Plan<'_>>, &Wanted<'_>)| {
        let changed = match plan {
            Ok(Plan::Controlled(_)) => outcomes.next().unwrap_or(Ok(())),
            Ok(Plan::Loggers(changes)) => access
                .cluster()
                .map_err(Refusal::from)
                .and_then(|()| broker_loggers::alter(cx, wanted_one.name, changes, validate_only)),
            Err(refusal) => Err(refusal),
        };
        let changed = changed.map_err(|refusal| explained(cx, wanted_one, refusal));
        let (error_code, error_message) = outcome(&changed);
        Altered { kind: wanted_one.kind, name: wanted_one.name.clone(), error_code, error_message }
    };
    plans(wanted, replace).zip(wanted).map(one).collect()
}

/// Kafka reports an unknown broker as one that did not receive the request.
fn explained(cx: &ViewContext<'_>, wanted: &Wanted<'_>, refusal: Refusal) -> Refusal {
    if refusal.code != ErrorCode::BrokerIdNotRegistered {
        return refusal;
    }
    let own = cx.view.node.config.node_id;
    let message = format!("Unexpected broker id, expected {own}, but received {}", wanted.name);
    Refusal { code: ErrorCode::InvalidRequest, message }
}

fn plans<'a>(wanted: &'a [Wanted<'_>], replace: bool) -> impl Iterator<Item = Outcome<Plan<'a>>> {
    let repeated = super::repeated(wanted.iter().map(|one| (one.kind, one.name)));
    wanted.iter().map(move |one| match repeated.contains(&(one.kind, one.name)) {
        true => refuse("Each resource must appear at most once.".into()),
        false => plan(one, replace),
    })
}

fn plan<'a>(Wanted { kind, name, changes }: &'a Wanted<'_>, replace: bool) -> Outcome<Plan<'a>> {
    let Some(known) = ResourceKind::from_wire(*kind) else {
        return refuse(format!("Unexpected resource type {kind}."));
    };
    match known {
        ResourceKind::SqlJob => return refuse(format!("Unexpected resource type {kind}.")),
        ResourceKind::Topic if name.is_empty() => {
            return refuse("Default topic resources are not allowed.".into());
        }
        ResourceKind::Topic => check_topic_name(name)?,
        ResourceKind::BrokerLogger if replace => {
            return refuse("Levels of loggers can be changed by IncrementalAlterConfigs only.".into());
        }
        ResourceKind::BrokerLogger => {
            return changes.as_deref().map(Plan::Loggers).map_err(Clone::clone);
        }
        ResourceKind::Broker
        | ResourceKind::ClientMetrics
        | ResourceKind::Group
        | ResourceKind::MirrorLink
        | ResourceKind::Role
        | ResourceKind::ConsoleUser
        | ResourceKind::MirroredAcls => {}
    }
    Ok(Plan::Controlled(Subject {
        resource: Resource { kind: known, name: name.as_str().into() },
        changes: changes.clone()?,
        replace,
        is_from_link: false,
    }))
}
