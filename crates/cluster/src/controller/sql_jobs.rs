//! Creates, changes and deletes SQL jobs. A job and its state topic come and go in one decision.

use super::configs::{check_name, difference};
use super::settings::Settings;
use super::{NewTopic, Outcome, Refusal, Reply, VolatileState, next_broker_epoch, topics};
use crate::TRANSACTIONS_TOPIC;
use crate::config::{Overrides, ResourceKind, SqlJob};
use crate::image::Image;
use crate::record::{FactorSource, Record, Resource};
use alloc::boxed::Box;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use alloc::{format, vec};
use core::fmt;
use wire::ErrorCode;
use wire::limits::STRING_BYTES_MAX;

/// The most jobs. Each node has their definitions in memory.
pub(super) const JOBS_MAX: usize = 1_000;
/// The most former revisions of a job whose slots are not dropped yet.
const FORMER_MAX: usize = 8;

/// Only closed segments are compacted, and one entry of the state can be larger than a record of the input.
const STATE_CONFIGS: [(&str, &str); 5] = [
    ("cleanup.policy", "compact"),
    ("delete.retention.ms", "86400000"),
    ("max.message.bytes", "16777216"),
    ("segment.bytes", "33554432"),
    ("segment.ms", "3600000"),
];

/// What to do with a job.
#[derive(Clone, Debug)]
pub enum JobAction {
    /// Create it. The controller chooses its revision and its state topic.
    Create(Box<SqlJob>),
    /// Replace it, if it still has the revision of the new one.
    Replace(Box<SqlJob>),
    /// Stop its worker.
    Pause,
    /// Start its worker anew, also after a failure.
    Resume,
    /// Start its worker anew with a command.
    Command(String),
    /// Delete it and its state topic.
    Delete,
    /// Record that it has committed input, if it still has this revision. Its worker keeps running.
    RecordCommit {
        /// The revision that the worker runs.
        revision: i64,
        /// The generation of its state.
        generation: u64,
    },
    /// Forget a former revision, whose slots are dropped, or all. Its worker keeps running.
    ForgetFormer(Option<i64>),
}

/// A client's change of a job.
#[derive(Clone, Debug)]
pub struct JobChange {
    /// The name of the job.
    pub name: String,
    /// What to do.
    pub action: JobAction,
    /// The principal that the job has to belong to. `None` if the client may change all jobs.
    pub required_owner: Option<String>,
}

/// As the audit log names it.
impl fmt::Display for JobChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let action = match &self.action {
            JobAction::Create(_) => "creation",
            JobAction::Replace(_) => "replacement",
            JobAction::Pause => "pause",
            JobAction::Resume => "resumption",
            JobAction::Delete => "deletion",
            JobAction::Command(command) => return write!(f, "command {command:?} for job {}", self.name),
            JobAction::RecordCommit { .. } => "first commit",
            JobAction::ForgetFormer(_) => "release of former sources",
        };
        write!(f, "{action} of job {}", self.name)
    }
}

pub(super) fn alter(
    image: &Image,
    soft: &mut VolatileState,
    change: JobChange,
    records: &mut Vec<Record>,
) -> Outcome<()> {
    let JobChange { name, action, required_owner } = change;
    check_name("job", &name)?;
    let (mut decided, mut revision) = (Vec::new(), next_broker_epoch(image));
    let job = match (SqlJob::of(image, &name), action) {
        (None, JobAction::Create(job)) => {
            Some(SqlJob { state_topic_id: create_state_topic(image, soft, &job, &mut decided)?, ..*job })
        }
        (Some(_), JobAction::Create(_)) => {
            return Err(Refusal::new(ErrorCode::DuplicateResource, format!("The job {name} exists.")));
        }
        (None, _) => {
            return Err(Refusal::new(ErrorCode::ResourceNotFound, format!("There is no job {name}.")));
        }
        (Some(old), _) if required_owner.is_some_and(|owner| owner != old.owner.principal) => {
            let message =
                format!("Changing the job {name} needs its owner, or the permission Alter on the cluster.");
            return Err(Refusal::new(ErrorCode::ClusterAuthorizationFailed, message));
        }
        (Some(old), JobAction::Replace(job)) if old.revision != job.revision => {
            return Err(Refusal::new(
                ErrorCode::InvalidRequest,
                format!("The job {name} has changed meanwhile: try again."),
            ));
        }
        (Some(old), JobAction::Replace(_)) if old.state_topic(image).is_none() => {
            let message = format!(
                "The state topic of the job {name} was deleted: restore it, or delete the job and create it again."
            );
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        }
        (Some(old), JobAction::Replace(job)) => {
            let former = former(&old, &job)?;
            let SqlJob { state_topic_id, is_paused, committed_generation, .. } = old;
            Some(SqlJob { state_topic_id, is_paused, committed_generation, former, ..*job })
        }
        (Some(mut old), JobAction::ForgetFormer(released)) => {
            revision = old.revision;
            old.former.retain(|former| released.is_some_and(|released| released != former.revision));
            Some(old)
        }
        (Some(old), JobAction::RecordCommit { revision: running, generation }) => {
            revision = old.revision;
            Some(if running == revision {
                SqlJob { committed_generation: Some(generation), ..old }
            } else {
                old
            })
        }
        (Some(old), JobAction::Pause) => Some(SqlJob { is_paused: true, command: None, ..old }),
        (Some(old), JobAction::Resume) => Some(SqlJob { is_paused: false, command: None, ..old }),
        (Some(old), JobAction::Command(command)) => Some(SqlJob { command: Some(command), ..old }),
        (Some(old), JobAction::Delete) => {
            decided.extend(old.state_topic(image).map(|topic| Record::RemoveTopic { id: topic.id }));
            None
        }
    };
    let after = job.map(|job| SqlJob { revision, ..job }.into_configs()).unwrap_or_default();
    check_sizes(&after)?;
    let none = Overrides::new();
    let before = image.overrides(ResourceKind::SqlJob, &name).map_or(&none, |set| set);
    records.extend(decided);
    records.extend(difference(&Resource { kind: ResourceKind::SqlJob, name: name.into() }, before, &after));
    Ok(())
}

/// The revisions whose slots have to be dropped after a replacement.
fn former(old: &SqlJob, new: &SqlJob) -> Outcome<Vec<SqlJob>> {
    let all: Vec<_> = old.former.iter().chain([old]).filter_map(|job| job.released_by(Some(new))).collect();
    if all.len() > FORMER_MAX {
        let message = format!(
            "The job {0} may still have slots in {FORMER_MAX} former sources: drop them, and run `ottla job forget-sources {0}`.",
            old.name
        );
        return Err(Refusal::new(ErrorCode::PolicyViolation, message));
    }
    Ok(all)
}

fn check_sizes(configs: &Overrides) -> Outcome<()> {
    let Some((key, _)) = configs.iter().find(|(_, value)| value.len() > STRING_BYTES_MAX) else {
        return Ok(());
    };
    let message = format!(
        "The {key} of a job has at most {STRING_BYTES_MAX} bytes: declare only the columns that it needs."
    );
    Err(Refusal::new(ErrorCode::InvalidRequest, message))
}

/// Returns its id. A topic that exists is never adopted: anyone may have written it.
fn create_state_topic(
    image: &Image,
    soft: &mut VolatileState,
    job: &SqlJob,
    records: &mut Vec<Record>,
) -> Outcome<String> {
    let name = SqlJob::state_topic_name(&job.name);
    if image.configs_of(ResourceKind::SqlJob).count() >= JOBS_MAX {
        return Err(Refusal::new(ErrorCode::PolicyViolation, format!("There are {JOBS_MAX} jobs already.")));
    }
    if image.topic(&name).is_some() {
        let message = format!(
            "The topic {name} exists, and a new job does not adopt it: delete it, or choose another name."
        );
        return Err(Refusal::new(ErrorCode::TopicAlreadyExists, message));
    }
    // A job is as available as its input topics, or as its transactions if it reads only databases.
    let reads_databases = !job.inputs.is_empty() && !job.inputs.iter().any(|input| SqlJob::is_topic(input));
    let replicas =
        |input: &String| i16::try_from(image.topic(input)?.partitions.first()?.replicas.len()).ok();
    let replication_factor = match reads_databases {
        true => Settings::new(image, soft).target_factor(TRANSACTIONS_TOPIC, FactorSource::Default),
        false => job.inputs.iter().filter_map(replicas).max().unwrap_or(-1),
    };
    let topic = NewTopic {
        name,
        partitions: 1,
        replication_factor,
        is_factor_minimum: true,
        assignments: Vec::new(),
        configs: STATE_CONFIGS.iter().map(|(key, value)| ((*key).into(), Some((*value).into()))).collect(),
    };
    let Reply::Created(mut created) = topics::create(image, soft, vec![topic], false, records) else {
        return Err(ErrorCode::UnknownServerError.into());
    };
    created.remove(0).map(|topic| topic.id.0.to_string())
}
