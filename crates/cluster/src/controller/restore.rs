//! Writes the parts of a backup that other commands cannot: producer ids, leader epochs, the keys of users, and links and jobs
//! with their stored secrets. Nothing that exists is replaced or lowered, so a command may be repeated.

use super::configs::{self, ConfigChange, ConfigOp, Subject, check_name, difference};
use super::sql_jobs::JOBS_MAX;
use super::{Outcome, Refusal, VolatileState, next_broker_epoch};
use crate::config::{Overrides, PRODUCER_ID_MAX, ResourceKind, SqlJob};
use crate::image::Image;
use crate::partition::PartitionState;
use crate::record::{Record, Resource};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use auth::sasl::scram::{Credential, ScramMechanism};
use base::{BrokerId, LeaderEpoch, PartitionIndex, ProducerId, TopicId};
use wire::ErrorCode;

/// Leaves room for the elections after a restore.
const EPOCH_MAX: i32 = i32::MAX / 2;

/// Parts of a backup. All of them are written, or none.
#[derive(Clone, Debug)]
pub struct Restoration {
    /// No lower id is allocated afterwards.
    pub next_producer_id: ProducerId,
    /// Topics that are being restored, with the least epoch of their partitions.
    pub epochs: Vec<(TopicId, LeaderEpoch)>,
    /// The credentials of users.
    pub credentials: Vec<(String, ScramMechanism, Credential)>,
    /// A link or a job, with its stored configs.
    pub resource: Option<(Resource, Overrides)>,
}

impl Restoration {
    /// As the audit log names it. `None` if it changes nothing.
    #[must_use]
    pub fn subject(&self) -> Option<String> {
        let ids = (self.next_producer_id.0 > 0).then(|| "producer ids".to_string());
        let epochs = self.epochs.iter().map(|(topic, _)| format!("leader epochs of the topic {}", topic.0));
        let users = self.credentials.iter().map(|(user, ..)| format!("password of {user}"));
        let resource =
            self.resource.iter().map(|(resource, _)| format!("{:?} {}", resource.kind, resource.name));
        let all: Vec<String> = ids.into_iter().chain(epochs).chain(users).chain(resource).collect();
        (!all.is_empty()).then(|| format!("restore of {}", all.join(", ")))
    }
}

pub(super) fn decide(
    image: &Image,
    soft: &VolatileState,
    restoration: Restoration,
    records: &mut Vec<Record>,
) -> Outcome<()> {
    let Restoration { next_producer_id: next, epochs, credentials, resource } = restoration;
    let mut decided = Vec::new();
    if next.0 > PRODUCER_ID_MAX {
        return Err(invalid(format!("The producer id {} is too high.", next.0)));
    }
    if next.0 > image.next_producer_id.0 {
        decided.push(Record::ProducerIds { broker: BrokerId(-1), next });
    }
    for (topic, epoch) in epochs {
        decided.extend(raise_epochs(image, topic, epoch)?);
    }
    for (user, mechanism, credential) in credentials {
        decided.push(add_credential(image, &user, mechanism, credential)?);
    }
    if let Some((resource, set)) = resource {
        decided.extend(create(image, soft, resource, set)?);
    }
    records.extend(decided);
    Ok(())
}

fn raise_epochs(image: &Image, id: TopicId, leader_epoch: LeaderEpoch) -> Outcome<Vec<Record>> {
    let topic = image.topic_by_id(id).ok_or(ErrorCode::UnknownTopicId)?;
    if !image.is_being_restored(&topic.name) {
        return Err(invalid(format!("The topic {} is not being restored.", topic.name)));
    }
    if leader_epoch.0 > EPOCH_MAX {
        return Err(invalid(format!("The leader epoch {} is too high.", leader_epoch.0)));
    }
    let lower = (0..).zip(&topic.partitions).filter(|(_, state)| state.leader_epoch < leader_epoch);
    let raised = lower.map(|(index, state)| {
        let state = PartitionState {
            leader_epoch,
            partition_epoch: state.partition_epoch + 1,
            ..PartitionState::clone(state)
        };
        Record::Partition { topic: id, index: PartitionIndex(index), state }
    });
    Ok(raised.collect())
}

fn add_credential(image: &Image, user: &str, mechanism: ScramMechanism, new: Credential) -> Outcome<Record> {
    if user.is_empty() || !new.is_usable(mechanism) {
        return Err(Refusal::new(
            ErrorCode::UnacceptableCredential,
            "The user has no name, or its keys cannot be used.",
        ));
    }
    // A second mechanism would let an old password in beside the present one.
    let mut present =
        ScramMechanism::ALL.into_iter().filter_map(|any| image.scram_users.credential(user, any));
    let is_same = image.scram_users.credential(user, mechanism).is_some_and(|known| **known == new);
    if !is_same && present.next().is_some() {
        return Err(Refusal::new(ErrorCode::DuplicateResource, format!("The user {user} exists.")));
    }
    Ok(Record::ScramUser { user: user.into(), mechanism, credential: Some(Arc::new(new)), link: None })
}

fn create(
    image: &Image,
    soft: &VolatileState,
    resource: Resource,
    mut set: Overrides,
) -> Outcome<Vec<Record>> {
    if image.overrides(resource.kind, &resource.name).is_some() {
        return Err(Refusal::new(ErrorCode::DuplicateResource, format!("{} exists.", resource.name)));
    }
    set.insert("paused".into(), "true".into());
    if resource.kind == ResourceKind::SqlJob {
        return create_job(image, &resource, &set);
    }
    if resource.kind != ResourceKind::MirrorLink {
        return Err(invalid("Only links and jobs are restored by this request.".into()));
    }
    let changes =
        set.into_iter().map(|(key, value)| ConfigChange { key, op: ConfigOp::Set(value) }).collect();
    configs::alter_one(image, soft, &Subject { resource, changes, replace: false, is_from_link: false })
}

/// Unlike a new job, it adopts its state topic, which was restored before it.
fn create_job(image: &Image, resource: &Resource, set: &Overrides) -> Outcome<Vec<Record>> {
    check_name("job", &resource.name)?;
    if image.configs_of(ResourceKind::SqlJob).count() >= JOBS_MAX {
        return Err(Refusal::new(ErrorCode::PolicyViolation, format!("There are {JOBS_MAX} jobs already.")));
    }
    let job = SqlJob::read(&resource.name, set).ok_or_else(|| invalid("The job is incomplete.".into()))?;
    let name = SqlJob::state_topic_name(&job.name);
    let state =
        image.topic(&name).ok_or_else(|| invalid(format!("Its state topic {name} does not exist.")))?;
    // The backup may have been cut before the first commit.
    let job = SqlJob {
        state_topic_id: state.id.0.to_string(),
        revision: next_broker_epoch(image),
        committed_generation: None,
        command: None,
        former: Vec::new(),
        ..job
    };
    Ok(difference(resource, &Overrides::new(), &job.into_configs()))
}

fn invalid(message: String) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}
