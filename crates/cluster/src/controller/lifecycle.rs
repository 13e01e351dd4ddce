//! The lifecycle of brokers: registration, heartbeats and fencing, with the effects on their partitions.
//!
//! A broker registers fenced, and is unfenced once it has replayed the metadata up to its own registration
//! (KAFKA-13959): on a busy log it would never reach the latest entry. It then has to send heartbeats within
//! `broker.session.timeout.ms`. A new controller starts a new session for every broker.

use super::brokers::registration_in_epoch;
use super::partitions::{self, SurvivingData};
use super::{OTTLA_VERSION, Refusal, Reply, VolatileState, demotion, moves, next_broker_epoch, suspension};
use crate::config::{RegisteredSettings, ResourceKind, is_marked_for_removal};
use crate::image::Image;
use crate::load::Load;
use crate::record::{Endpoint, Record, Registration};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use base::{BrokerId, Instant, Now, Uuid, planted};
use wire::ErrorCode;

/// A broker's request to be registered.
#[derive(Clone, Debug)]
pub struct StartedBroker {
    /// Its id.
    pub id: BrokerId,
    /// This start of its process.
    pub incarnation: Uuid,
    /// The addresses of its listeners.
    pub endpoints: Vec<Endpoint>,
    /// The listener by which other nodes reach it.
    pub peer_listener: String,
    /// Its rack.
    pub rack: Option<String>,
    /// The ids of its data directories.
    pub directories: Vec<Uuid>,
    /// Its settings; `None` from an earlier release.
    pub settings: Option<RegisteredSettings>,
    /// The epoch in which it closed them properly; −1 if it did not.
    pub closed_in: i64,
}

/// A broker's heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// The broker.
    pub broker: BrokerId,
    /// Its registration.
    pub epoch: i64,
    /// The index up to which it has replayed the metadata.
    pub replayed: u64,
    /// It requests to be fenced, for example because it shuts down.
    pub wants_fence: bool,
    /// The brokers that it cannot reach over the inter-broker listener. `None` once that listener is in use.
    pub unverified: Option<Vec<BrokerId>>,
    /// How full its disks are; `None` if that is unknown.
    pub load: Option<Load>,
    /// The traffic of its clients; `None` if that is unknown.
    pub traffic: Option<crate::traffic::Traffic>,
}

/// The reply to a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeartbeatReply {
    /// It has replayed its own registration.
    pub is_caught_up: bool,
    /// It is fenced.
    pub is_fenced: bool,
}

/// Registers a broker. A live broker is not replaced by another one with the same id (E7).
pub(super) fn register(
    image: &Image,
    soft: &mut VolatileState,
    now: Now,
    broker: StartedBroker,
    records: &mut Vec<Record>,
) -> Reply {
    let StartedBroker { id, incarnation, endpoints, peer_listener, rack, directories, settings, closed_in } =
        broker;
    // All releases that have this level register their settings.
    if settings.is_none() && image.feature_level(OTTLA_VERSION) >= crate::PREVIOUS_LEVEL && !planted!(E14) {
        let why = format!(
            "Broker {id} runs a release that does not support the finalized {OTTLA_VERSION}: upgrade it."
        );
        return Reply::Done(Err(Refusal::new(ErrorCode::UnsupportedVersion, why)));
    }
    let epoch = next_broker_epoch(image);
    let registration = Registration {
        id,
        incarnation,
        epoch,
        endpoints,
        peer_listener,
        rack,
        directories,
        settings,
        fenced: true,
    };
    if let Some(other) = image.broker(id)
        && !other.fenced
        && other.directories != registration.directories
    {
        return Reply::Done(Err(Refusal::new(
            ErrorCode::DuplicateBrokerRegistration,
            format!(
                "Another broker is registered with the id {id} and lives: give each node its own node.id."
            ),
        )));
    }
    let suspension = match suspension::of_registration(image, soft, (id, now.mono)) {
        Ok(suspension) => suspension,
        Err(refusal) => return Reply::Done(Err(refusal)),
    };
    soft.sessions.remove(&id);
    soft.serves_since.remove(&id);
    soft.unverified.remove(&id);
    soft.loads.0.remove(&id);
    soft.traffic.remove(&id);
    let surviving_data = surviving_data(image, &registration, closed_in);
    records.push(Record::RegisterBroker(registration));
    records.extend(demotion::forget_diagnosis(image, id));
    partitions::broker_restarted(image, soft, id, surviving_data, records);
    records.extend(suspension);
    Reply::Registered { epoch }
}

/// Which records a restarted broker still has. A broker without one of its earlier directories has lost the records
/// there (E7).
fn surviving_data(image: &Image, now: &Registration, closed_in: i64) -> SurvivingData {
    match image.broker(now.id) {
        Some(earlier)
            if !planted!(E7) && earlier.directories.iter().any(|dir| !now.directories.contains(dir)) =>
        {
            SurvivingData::Nothing
        }
        Some(earlier) if earlier.epoch == closed_in || planted!(A12) => SurvivingData::All,
        Some(_) | None => SurvivingData::Flushed,
    }
}

/// Fences a broker whose process has ended.
pub(super) fn fence(
    image: &Image,
    soft: &mut VolatileState,
    id: BrokerId,
    records: &mut Vec<Record>,
) -> Reply {
    if let Some(broker) = image.broker(id).filter(|broker| !broker.fenced) {
        soft.sessions.remove(&id);
        soft.serves_since.remove(&id);
        records.push(Record::BrokerFence { id, epoch: broker.epoch, fenced: true });
        partitions::broker_unavailable(image, soft, id, records);
    }
    Reply::Done(Ok(()))
}

pub(super) fn heartbeat(
    image: &Image,
    soft: &mut VolatileState,
    now: Now,
    heartbeat: Heartbeat,
    records: &mut Vec<Record>,
) -> Reply {
    let broker = match registration_in_epoch(image, heartbeat.broker, heartbeat.epoch) {
        Ok(broker) => broker,
        Err(refusal) => return Reply::Done(Err(refusal)),
    };
    soft.sessions.insert(heartbeat.broker, now.mono);
    soft.unverified.extend(heartbeat.unverified.map(|others| (heartbeat.broker, others)));
    soft.loads.0.extend(heartbeat.load.map(|load| (heartbeat.broker, load)));
    soft.traffic.extend(heartbeat.traffic.map(|traffic| (heartbeat.broker, traffic)));
    super::brokers::migrate(image, soft, records);
    let is_caught_up =
        i64::try_from(heartbeat.replayed).is_ok_and(|replayed| replayed >= broker.epoch) || planted!(E8);
    let is_fenced = heartbeat.wants_fence
        || (broker.fenced && !is_caught_up)
        || demotion::is_dispensable(image, soft, broker.id);
    if is_fenced {
        soft.serves_since.remove(&heartbeat.broker);
    } else {
        soft.serves_since.entry(heartbeat.broker).or_insert(now.mono);
    }
    if is_fenced != broker.fenced {
        records.push(Record::BrokerFence { id: heartbeat.broker, epoch: heartbeat.epoch, fenced: is_fenced });
        if is_fenced {
            partitions::broker_unavailable(image, soft, heartbeat.broker, records);
        } else {
            partitions::broker_unfenced(image, soft, heartbeat.broker, records);
        }
    }
    Reply::Heartbeat(HeartbeatReply { is_caught_up, is_fenced })
}

/// Fences one broker whose session has expired, or unregisters it if it is marked for removal and fenced already. The
/// command is repeated until there is none left, because a decision sees only earlier ones. Returns when the next
/// session may expire.
pub(super) fn expire(
    image: &Image,
    soft: &mut VolatileState,
    now: Now,
    records: &mut Vec<Record>,
) -> (Reply, Option<Instant>) {
    let timeout = soft.session_timeout;
    soft.sessions.retain(|id, _| image.broker(*id).is_some());
    soft.serves_since.retain(|id, _| image.broker(*id).is_some());
    let mut next: Option<Instant> = None;
    let mut expired = None;
    for broker in image.brokers().filter(|broker| !broker.fenced || is_removable(image, broker.id)) {
        // Brokers that have not sent a heartbeat to this controller get a session from now on.
        let end = *soft.sessions.entry(broker.id).or_insert(now.mono) + timeout;
        if end <= now.mono {
            expired = expired.or(Some(broker));
        } else {
            next = Some(next.map_or(end, |earlier| earlier.min(end)));
        }
    }
    let Some(broker) = expired else { return (Reply::Expired(None), next) };
    soft.sessions.remove(&broker.id);
    soft.serves_since.remove(&broker.id);
    if broker.fenced {
        moves::remove_registration(image, broker, records);
    } else {
        records.push(Record::BrokerFence { id: broker.id, epoch: broker.epoch, fenced: true });
        partitions::broker_unavailable(image, soft, broker.id, records);
    }
    (Reply::Expired(Some(broker.id)), next)
}

/// Whether a broker is marked for removal and holds no replica.
fn is_removable(image: &Image, id: BrokerId) -> bool {
    let set = image.overrides(ResourceKind::Broker, &format!("{id}"));
    let mut partitions = image.topics().flat_map(|topic| &topic.partitions);
    set.is_some_and(|set| is_marked_for_removal(set)) && !partitions.any(|state| state.is_on(id))
}
