//! Describes and changes the jobs of a cluster.

use crate::status::{State, Status};
use base::Span;
use client::core::Target;
use client::{Admin, AdminError, CallError, ErrorCode, Transport};
use std::collections::{BTreeMap, BTreeSet};
use wire::alter_sql_job::AlterSqlJobRequest;
use wire::describe_sql_jobs::{DescribeSqlJobsRequest, DescribedSqlJob};
use wire::find_sql_keys::FindSqlKeysRequest;

/// How long a node may take to report the status of its jobs.
const STATUS_TIMEOUT: Span = Span::from_secs(5);
const METADATA_TIMEOUT: Span = Span::from_secs(30);
/// How often, and after which pause, a change is sent again to a broker that is not the controller.
const ATTEMPTS: usize = 50;
const PAUSE: Span = Span::from_millis(100);
/// How often, with that pause, a node is asked whether it has dropped the slots of a deleted job.
const RELEASE_POLLS: usize = 300;
/// The fields of a status that only Ottla's own programs read.
const INTERNAL_FIELDS: [&str; 6] =
    ["command", "receipt", "redriven_to", "starts", "frontier", "upstream_rounds"];

/// A change of a job. The numbers are those of the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Creates it.
    Create = 0,
    /// Gives it another definition, and the caller as its owner.
    Replace = 1,
    /// Stops it.
    Pause = 2,
    /// Starts it anew.
    Resume = 3,
    /// Deletes it and its state.
    Delete = 4,
    /// Records that the request's revision has committed input. The request has the generation in place of a definition.
    RecordCommit = 5,
    /// Starts it anew with a [`Command`](crate::Command), which the request has in place of a definition.
    Command = 6,
    /// Stops dropping the slots of the request's former revision, or of all if that is 0.
    ForgetFormer = 7,
}

/// A job that the caller may see.
#[derive(Clone, Debug)]
pub struct Job {
    /// Its name.
    pub name: String,
    /// The principal with whose permissions it runs.
    pub owner: String,
    /// What its worker plans, as JSON.
    pub definition: String,
    /// The topics that it reads, and the URLs of tables in other systems.
    pub inputs: Vec<String>,
    /// The topic that it writes, or a description of its connector.
    pub output: String,
    /// Whether it writes to another system.
    pub is_connector: bool,
    /// Whether it has created its output topic.
    pub is_creator: bool,
    /// It grows with each change.
    pub revision: i64,
    /// The broker that runs it.
    pub node: Option<i32>,
    /// What it is doing.
    pub status: Status,
}

/// A topic that a job has created.
#[derive(Clone, Debug)]
pub struct Output {
    /// Its columns, as a `CREATE TABLE` statement.
    pub declaration: String,
    /// The name of that job.
    pub job: String,
    node: Option<i32>,
}

impl Job {
    /// Whether it replicates a database.
    #[must_use]
    pub fn is_replication(&self) -> bool {
        serde_json::from_str::<serde_json::Value>(&self.definition)
            .is_ok_and(|definition| definition["is_replication"] == true)
    }

    /// The statements that define it, without secrets. Running them replaces it.
    #[must_use]
    pub fn sql(&self) -> String {
        let definition: serde_json::Value = serde_json::from_str(&self.definition).unwrap_or_default();
        let relations =
            definition["relations"].as_array().into_iter().flatten().filter_map(|one| one.as_str());
        let statements = relations.map(str::to_owned).chain(definition["statement"].as_str().map(replacing));
        let name = (!self.is_replication()).then(|| format!("SET 'pipeline.name' = '{}';", self.name));
        let on_error = definition["on_error"].as_str().filter(|mode| *mode != "dead-letter");
        let on_error = on_error.map(|mode| format!("SET 'ottla.on-error' = '{mode}';"));
        let ttl = definition["ttl_millis"]
            .as_i64()
            .map(|millis| format!("SET 'table.exec.state.ttl' = '{millis} ms';"));
        let settings = definition["settings"].as_object().into_iter().flatten();
        let settings =
            settings.filter_map(|(key, value)| Some(format!("SET '{key}' = '{}';", value.as_str()?)));
        (on_error.into_iter().chain(ttl).chain(settings).chain(name))
            .chain(statements.map(|statement| format!("{statement};")))
            .collect::<Vec<_>>()
            .join("\n")
    }

    /// The fields of `ottla job describe --output json`, and of the console.
    #[must_use]
    pub fn to_json(&self) -> serde_json::Value {
        let mut json = serde_json::json!({
            "name": self.name, "owner": self.owner, "node": self.node, "inputs": self.inputs, "output": self.output,
            "is_connector": self.is_connector, "sql": self.sql(), "lag_ms": self.status.lag_millis(),
        });
        if let (Some(own), Ok(serde_json::Value::Object(status))) =
            (json.as_object_mut(), serde_json::to_value(&self.status))
        {
            own.extend(status.into_iter().filter(|(key, _)| !INTERNAL_FIELDS.contains(&key.as_str())));
        }
        json
    }
}

/// A statement that begins with `CREATE` gets `OR REPLACE`, and loses `IF NOT EXISTS`.
fn replacing(statement: &str) -> String {
    fn after<'a>(text: &'a str, words: &str) -> Option<&'a str> {
        words.split(' ').try_fold(text, |rest, word| {
            let (first, rest) = rest.split_once(char::is_whitespace)?;
            first.eq_ignore_ascii_case(word).then(|| rest.trim_start())
        })
    }
    let replaced = ["TABLE", "REPLICATION"].into_iter().find_map(|kind| {
        let rest = after(after(statement, "CREATE")?, kind)?;
        Some(format!("CREATE OR REPLACE {kind} {}", after(rest, "IF NOT EXISTS").unwrap_or(rest)))
    });
    replaced.unwrap_or_else(|| statement.to_owned())
}

async fn ask<T: Transport>(
    admin: &Admin<T>,
    target: Target,
    name: Option<&str>,
) -> Result<Vec<DescribedSqlJob>, CallError> {
    let request = DescribeSqlJobsRequest {
        names: name.map(|name| vec![name.into()]),
        ..DescribeSqlJobsRequest::default()
    };
    let response = match target {
        Target::Broker(_) => {
            admin.transport().send(target, 0..=0, request, STATUS_TIMEOUT).await.map_err(Into::into)
        }
        Target::Any | Target::Controller | Target::Coordinator(_) => admin.call(target, 0..=0, request).await,
    };
    Ok(response?.jobs)
}

fn explained(error: CallError) -> AdminError {
    if !matches!(error, CallError::UnsupportedVersion { .. }) {
        return AdminError::Call(error);
    }
    let message = Some("this cluster runs no SQL jobs: it is not Ottla, or of an earlier release".to_owned());
    AdminError::Refused { code: ErrorCode::UnsupportedVersion, subject: "jobs".to_owned(), message }
}

/// The topics that jobs have created, by name. A cluster without jobs has none.
///
/// # Errors
/// If no broker responds.
pub async fn outputs<T: Transport>(admin: &Admin<T>) -> Result<BTreeMap<String, Output>, AdminError> {
    outputs_of(admin, None).await
}

/// The same for the job with a name, or for all.
///
/// # Errors
/// If no broker responds.
pub async fn outputs_of<T: Transport>(
    admin: &Admin<T>,
    job: Option<&str>,
) -> Result<BTreeMap<String, Output>, AdminError> {
    let output = |DescribedSqlJob { name, output, declaration, node_id, .. }| {
        let (declaration, node) = (declaration?.to_string(), (node_id >= 0).then_some(node_id));
        Some((output.to_string(), Output { declaration, job: name.to_string(), node }))
    };
    match ask(admin, Target::Any, job).await {
        Err(CallError::UnsupportedVersion { .. }) => Ok(BTreeMap::new()),
        jobs => Ok(jobs?.into_iter().filter_map(output).collect()),
    }
}

/// The outputs of the visible jobs that capture tables of a database.
///
/// # Errors
/// If no broker responds.
pub async fn captured_outputs<T: Transport>(admin: &Admin<T>) -> Result<Vec<String>, AdminError> {
    let all = ask(admin, Target::Any, None).await?.into_iter();
    Ok(all
        .filter(|job| job.inputs.iter().any(|input| input.contains("://")))
        .map(|job| job.output.to_string())
        .collect())
}

/// The partitions and offsets of the latest records with some keys, and perhaps of others.
///
/// # Errors
/// Why the index cannot be used at this time.
pub async fn find_keys<T: Transport>(
    admin: &Admin<T>,
    output: &Output,
    keys: &[String],
) -> Result<Vec<(i32, i64)>, String> {
    let node = output.node.ok_or("the state topic of its job has no leader")?;
    let keys = keys.iter().map(|key| key.as_str().into()).collect();
    let request =
        FindSqlKeysRequest { job: output.job.as_str().into(), keys, ..FindSqlKeysRequest::default() };
    admin.transport().ready(METADATA_TIMEOUT).await.map_err(|error| error.to_string())?;
    let response = admin.transport().send(Target::Broker(node), 0..=0, request, STATUS_TIMEOUT).await;
    let response = response.map_err(Into::<CallError>::into);
    let response = response.map_err(|error| format!("broker {node} does not respond: {error}"))?;
    let code = ErrorCode::from_code(response.error_code);
    if code != ErrorCode::None {
        return Err(response.error_message.map_or_else(|| code.to_string(), |cause| cause.to_string()));
    }
    Ok(response.records.iter().map(|record| (record.partition, record.offset)).collect())
}

/// All jobs that the caller may see, or the one with a name. The state of those whose node does not respond is unknown.
///
/// # Errors
/// If no broker responds.
pub async fn describe<T: Transport>(admin: &Admin<T>, name: Option<&str>) -> Result<Vec<Job>, AdminError> {
    let mut jobs = ask(admin, Target::Any, name).await.map_err(explained)?;
    jobs.retain(|job| job.definition.is_some());
    let nodes: BTreeSet<i32> = jobs
        .iter()
        .filter(|job| job.node_id >= 0 && reported(job).is_none())
        .map(|job| job.node_id)
        .collect();
    let mut reports = BTreeMap::new();
    if !nodes.is_empty() {
        // Brokers are reached by id only once the metadata is known.
        admin.transport().ready(METADATA_TIMEOUT).await?;
    }
    for node in nodes {
        reports.insert(node, ask(admin, Target::Broker(node), name).await);
    }
    let described = |job: DescribedSqlJob| {
        let own = reports
            .get(&job.node_id)
            .map(|report| report.as_ref().map(|all| all.iter().find(|one| one.name == job.name)));
        let status = match own {
            Some(Err(error)) => Status::default()
                .stopped(State::Unknown, Some(format!("broker {} does not respond: {error}", job.node_id))),
            Some(Ok(own)) => status(&job, own.and_then(reported)),
            None => status(&job, reported(&job)),
        };
        Job {
            name: job.name.to_string(),
            owner: job.owner.to_string(),
            definition: job.definition.unwrap_or_default().to_string(),
            inputs: job.inputs.iter().map(ToString::to_string).collect(),
            output: job.output.to_string(),
            is_connector: job.is_connector,
            is_creator: job.declaration.is_some(),
            revision: job.revision,
            node: (job.node_id >= 0).then_some(job.node_id),
            status,
        }
    };
    Ok(jobs.into_iter().map(described).collect())
}

/// The JSON of a job's status, if the broker that has responded runs it.
fn reported(job: &DescribedSqlJob) -> Option<&str> {
    job.status.as_deref().or_else(|| str::from_utf8(&job.long_status).ok().filter(|json| !json.is_empty()))
}

fn status(job: &DescribedSqlJob, reported: Option<&str>) -> Status {
    let stopped = |state, detail: &str| Status::default().stopped(state, Some(detail.to_owned()));
    match reported.and_then(Status::from_json).filter(|status| status.revision >= job.revision) {
        _ if !job.has_state_topic => stopped(
            State::Failed,
            "its state topic was deleted: bring it back with `ottla topic restore`. Otherwise delete the job and its target topic, and create it again",
        ),
        _ if job.node_id < 0 => stopped(State::Waiting, "its state topic has no leader"),
        Some(status) => status,
        None => Status::default(),
    }
}

/// The job with a name.
///
/// # Errors
/// `RESOURCE_NOT_FOUND` if the caller sees none.
pub async fn describe_one<T: Transport>(admin: &Admin<T>, name: &str) -> Result<Job, AdminError> {
    describe(admin, Some(name)).await?.pop().ok_or_else(|| AdminError::Refused {
        code: ErrorCode::ResourceNotFound,
        subject: name.to_owned(),
        message: Some("there is no such job, or it belongs to another user".to_owned()),
    })
}

/// Changes a job. Only to create or replace one does the request need more than its name.
///
/// # Errors
/// What the controller refuses.
pub async fn alter<T: Transport>(
    admin: &Admin<T>,
    action: Action,
    request: AlterSqlJobRequest,
) -> Result<(), AdminError> {
    let (request, mut attempts) = (AlterSqlJobRequest { action: action as i8, ..request }, 1..ATTEMPTS);
    loop {
        let response = admin.call(Target::Controller, 0..=0, request.clone()).await.map_err(explained)?;
        let code = ErrorCode::from_code(response.error_code);
        if code == ErrorCode::None {
            return Ok(());
        }
        if code != ErrorCode::NotController || attempts.next().is_none() {
            let message = response.error_message.map(|message| message.to_string());
            return Err(AdminError::Refused { code, subject: request.name.to_string(), message });
        }
        admin.transport().refresh();
        admin.transport().sleep(PAUSE).await;
    }
}

/// Deletes a job, and waits until its node has dropped its replication slots. Returns what is left to do if that has failed.
///
/// # Errors
/// If the job is not deleted.
pub async fn delete<T: Transport>(admin: &Admin<T>, name: &str) -> Result<Option<String>, AdminError> {
    // A user with Alter on the cluster may be denied Describe.
    let before = describe(admin, Some(name)).await?.pop();
    alter(admin, Action::Delete, AlterSqlJobRequest { name: name.into(), ..AlterSqlJobRequest::default() })
        .await?;
    let has_former =
        |job: &Job| job.status.warnings.iter().any(|one| one.kind == crate::WarningKind::SlotLeft);
    let has_slots = |job: &Job| has_former(job) || job.inputs.iter().any(|input| input.contains("://"));
    let Some(job) = before.filter(has_slots) else { return Ok(None) };
    let Err(cause) = await_release(admin, &job).await else { return Ok(None) };
    let slots: Vec<_> = job.status.slots.iter().map(|slot| slot.name.as_str()).collect();
    Ok(Some(format!(
        "the job {name} is deleted, but not all that it has in PostgreSQL: {cause}. Its node tries again for five minutes. If {} remains, \
         it retains WAL: drop it with pg_drop_replication_slot, and the publications whose names begin with it",
        if slots.is_empty() {
            "its inactive slot".to_owned()
        } else {
            format!("the slot {}", slots.join(" and "))
        }
    )))
}

/// The node keeps a status for a deleted job until its slots are dropped. Its state is `Failed` after an attempt has failed.
async fn await_release<T: Transport>(admin: &Admin<T>, job: &Job) -> Result<(), String> {
    let node = job.node.ok_or("no node was running it")?;
    admin.transport().ready(METADATA_TIMEOUT).await.map_err(|error| error.to_string())?;
    for _ in 0..RELEASE_POLLS {
        let reported = ask(admin, Target::Broker(node), Some(&job.name)).await;
        let reported = reported.map_err(|error| format!("broker {node} does not respond: {error}"))?.pop();
        let Some(reported) = reported.filter(|reported| reported.revision <= job.revision) else {
            return Ok(());
        };
        let status = reported.status.as_deref().and_then(Status::from_json).unwrap_or_default();
        if status.revision == Status::DELETED && status.state == State::Failed {
            return Err(status.detail.unwrap_or_default());
        }
        admin.transport().sleep(PAUSE).await;
    }
    Err("its node is still dropping the slot".to_owned())
}
