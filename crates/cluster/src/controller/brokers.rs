//! Broker registrations, features and producer ids.

use super::{Outcome, PRODUCER_ID_BLOCK, Refusal, Reply, VolatileState};
use crate::config::{INTER_BROKER_LEVEL, first_producer_id_at};
use crate::image::Image;
use crate::record::{Record, Registration};
use crate::{LEVEL_17, PREVIOUS_LEVEL};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use base::{BrokerId, ProducerId, Timestamp, planted};
use wire::ErrorCode;

/// The feature that switches consumer groups of KIP-848 on.
pub const GROUP_VERSION: &str = "group.version";

/// Our own feature, for formats and defaults that Kafka has no feature for. Level 16 is that of release 0.2.0, and level
/// 17 that of 0.3.0. The controller raises an older level to 16 by itself.
pub const OTTLA_VERSION: &str = crate::image::OTTLA_VERSION;

/// The feature that switches share groups on. Level 2 adds their dead-letter queues.
pub const SHARE_VERSION: &str = "share.version";

/// The feature that switches streams groups on.
pub const STREAMS_VERSION: &str = "streams.version";

/// The feature that switches transactions on.
pub const TRANSACTION_VERSION: &str = "transaction.version";

/// The features of Kafka 4.4, with the least and greatest level of each that this program serves. Level 0 is off;
/// `metadata.version` 33 is Kafka 4.4's.
pub const FEATURES: &[(&str, i16, i16)] = &[
    ("eligible.leader.replicas.version", 0, 0),
    (GROUP_VERSION, 0, 1),
    ("kraft.version", 0, 0),
    ("metadata.version", 7, 33),
    (OTTLA_VERSION, 0, LEVEL_17),
    (SHARE_VERSION, 0, 2),
    (STREAMS_VERSION, 0, 1),
    (TRANSACTION_VERSION, 0, 2),
];

/// Why this release must not run a node of a cluster, which a later release has finalized.
#[must_use]
pub fn unsupported_level(image: &Image) -> Option<String> {
    let (name, _, high) = FEATURES.iter().find(|(name, _, high)| image.feature_level(name) > *high)?;
    let level = image.feature_level(name);
    Some(format!(
        "the cluster has finalized {name}={level}, and this release supports at most {high}: upgrade this node"
    ))
}

/// Refuses what the previous release cannot read, as long as a node may run it.
pub(super) fn require_level_17(image: &Image, what: &str) -> Outcome<()> {
    if image.has_level_17() {
        return Ok(());
    }
    let message = format!(
        "{what} are off: once all nodes run this version, set the feature ottla.version to {LEVEL_17} or higher (ottla cluster upgrade)."
    );
    Err(Refusal::new(ErrorCode::UnsupportedVersion, message))
}

/// Raises the level of an older cluster to that of the previous release, whose formats the nodes write anyway.
pub(super) fn migrate(image: &Image, soft: &VolatileState, records: &mut Vec<Record>) {
    if image.features().next().is_some() && image.feature_level(OTTLA_VERSION) < PREVIOUS_LEVEL {
        let update = FeatureUpdate { name: OTTLA_VERSION.into(), level: PREVIOUS_LEVEL };
        if check_feature(image, soft, &update).is_ok() {
            records.push(Record::FeatureLevel { name: update.name, level: update.level });
        }
    }
}

pub(super) fn allocate_producer_ids(
    image: &Image,
    broker: BrokerId,
    now: Timestamp,
    records: &mut Vec<Record>,
) -> Reply {
    let first = ProducerId(image.next_producer_id.0.max(first_producer_id_at(now)));
    records.push(Record::ProducerIds { broker, next: ProducerId(first.0 + PRODUCER_ID_BLOCK) });
    Reply::ProducerIds { first, count: PRODUCER_ID_BLOCK }
}

/// A new level of a feature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureUpdate {
    /// Its name.
    pub name: String,
    /// The level.
    pub level: i16,
}

pub(super) fn update_features(
    (image, soft): (&Image, &VolatileState),
    updates: Vec<FeatureUpdate>,
    validate_only: bool,
    records: &mut Vec<Record>,
) -> Reply {
    if let Some(refusal) = updates.iter().find_map(|update| check_feature(image, soft, update).err()) {
        return Reply::Done(Err(refusal));
    }
    for FeatureUpdate { name, level } in updates {
        if image.feature_level(&name) != level && !validate_only {
            records.push(Record::FeatureLevel { name, level });
        }
    }
    Reply::Done(Ok(()))
}

fn check_feature(image: &Image, soft: &VolatileState, update: &FeatureUpdate) -> Outcome<()> {
    let FeatureUpdate { name, level } = update;
    let refuse = |why: String| {
        let message = format!("Invalid update version {level} for feature {name}. {why}");
        Err(Refusal::new(ErrorCode::InvalidUpdateVersion, message))
    };
    let Some((_, low, high)) = FEATURES.iter().find(|(known, _, _)| known == name) else {
        return refuse("The controller does not support this feature.".into());
    };
    if !(low..=high).contains(&level) {
        return refuse(format!("Supported are versions {low}-{high}."));
    }
    // What a later level has written, an earlier one may not be able to read.
    match image.feature_level(name) {
        current if *level < current => refuse(format!("It is {current} and cannot be lowered.")),
        current if name == OTTLA_VERSION && current < INTER_BROKER_LEVEL && *level >= INTER_BROKER_LEVEL => {
            // A broker that is down comes first, because the others cannot authenticate to it either.
            let fenced = image.brokers().filter(|broker| broker.fenced);
            let why = fenced.chain(image.brokers()).find_map(|broker| unverified(soft, broker));
            let replicates = image.brokers().nth(1).is_some();
            why.filter(|_| replicates && !base::planted!(E13)).map_or(Ok(()), refuse)
        }
        _ => Ok(()),
    }
}

/// Why a broker may lose its replication at the level that moves it to another listener.
fn unverified(soft: &VolatileState, broker: &Registration) -> Option<String> {
    let id = broker.id;
    let Some(unverified) = soft.unverified.get(&id).filter(|_| !broker.fenced) else {
        return Some(format!(
            "Broker {id} has not confirmed that it supports this level: it is down, has just started, or runs an earlier release. Start it on this release, or remove it from the cluster."
        ));
    };
    let other = unverified.first()?;
    Some(format!(
        "Broker {id} has not authenticated to broker {other} over inter.broker.listener.name, which replication uses from this level on. Its log has the cause."
    ))
}

/// The registration that a request belongs to. Requests of an earlier broker epoch are refused (E9).
pub(super) fn registration_in_epoch(image: &Image, id: BrokerId, epoch: i64) -> Outcome<&Registration> {
    image
        .broker(id)
        .map(|broker| &**broker)
        .filter(|broker| broker.epoch == epoch || planted!(E9))
        .ok_or_else(|| {
            Refusal::new(
                ErrorCode::StaleBrokerEpoch,
                format!("Broker {id} has no registration with epoch {epoch}: it must register again."),
            )
        })
}
