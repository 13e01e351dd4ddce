//! AlterSqlJob (20012, Ottla's own): creates, replaces, pauses, resumes or deletes a job, records its first commit,
//! passes it a command, or forgets its former sources.
//!
//! The definition is not read here. A job runs with its owner's permissions, so a wrong list of topics gains nothing; they are
//! checked so that a job that could not run is not created, and so that only a writer of a topic describes its columns.

use super::{
    Api, Handled, Need, OnController, Operation, ResourceType, ResponseOf, ViewContext, alter, outcome,
};
use cluster::config::{JobOwner, ResourceKind, SqlJob};
use cluster::controller::{
    Command, ConfigChange, ConfigOp, JobAction, JobChange, Outcome, Refusal, Reply, check_topic_name,
};
use wire::ErrorCode;
use wire::alter_sql_job::{AlterSqlJobRequest, AlterSqlJobResponse};

pub(super) struct AlterSqlJob;

impl Api for AlterSqlJob {
    type Request = AlterSqlJobRequest;
    const NEEDS: &'static [Need] = &[
        Need::new(Operation::Read, ResourceType::Topic).only("that the job reads"),
        Need::new(Operation::Write, ResourceType::Topic).only("that it writes"),
        Need::new(Operation::Alter, ResourceType::Cluster).only("for connectors, and for the jobs of others"),
    ];
}

impl OnController for AlterSqlJob {
    fn command(cx: &ViewContext<'_>, request: AlterSqlJobRequest) -> Handled<ResponseOf<Self>> {
        let action = match request.action {
            0 => job(cx, &request).map(JobAction::Create),
            1 => job(cx, &request).map(JobAction::Replace),
            2 => Ok(JobAction::Pause),
            3 => Ok(JobAction::Resume),
            4 => Ok(JobAction::Delete),
            5 if let Ok(generation) = request.definition.parse() => {
                Ok(JobAction::RecordCommit { revision: request.revision, generation })
            }
            6 => Ok(JobAction::Command(request.definition.to_string())),
            7 => Ok(JobAction::ForgetFormer((request.revision > 0).then_some(request.revision))),
            other => {
                Err(Refusal { code: ErrorCode::InvalidRequest, message: format!("Unknown action {other}.") })
            }
        };
        let required_owner =
            cx.access::<Self>().silent().cluster().is_err().then(|| cx.caller.principal.to_string());
        match action {
            Ok(action) => Handled::Command(Command::AlterSqlJob(JobChange {
                name: request.name.to_string(),
                action,
                required_owner,
            })),
            Err(refusal) => Handled::Response(response(&Err(refusal))),
        }
    }

    fn response(_: &ViewContext<'_>, _: AlterSqlJobRequest, reply: Reply) -> AlterSqlJobResponse {
        response(&if let Reply::Done(done) = reply { done } else { Err(super::refusal_code(&reply).into()) })
    }
}

fn response(done: &Outcome<()>) -> AlterSqlJobResponse {
    let (error_code, error_message) = outcome(done);
    AlterSqlJobResponse { error_code, error_message, ..AlterSqlJobResponse::default() }
}

fn job(cx: &ViewContext<'_>, request: &AlterSqlJobRequest) -> Outcome<Box<SqlJob>> {
    let (access, principal) = (cx.access::<AlterSqlJob>(), &cx.caller.principal);
    let lacks = |code, permission: String| Refusal {
        code,
        message: format!("{principal} lacks the permission {permission}."),
    };
    for topic in request.inputs.iter().filter(|input| SqlJob::is_topic(input)) {
        check_topic_name(topic)?;
        access.topic(topic).map_err(|code| lacks(code, format!("Read on the topic {topic}")))?;
    }
    if request.is_connector || !request.inputs.iter().all(|input| SqlJob::is_topic(input)) {
        access.cluster().map_err(|code| lacks(code, "Alter on the cluster, which connectors need".into()))?;
    }
    if !request.is_connector && !access.topic_for(Operation::Write, &request.output) {
        return Err(lacks(
            ErrorCode::TopicAuthorizationFailed,
            format!("Write on the topic {}", request.output),
        ));
    }
    let groups = principal.groups().iter().map(ToString::to_string).collect();
    Ok(Box::new(SqlJob {
        name: request.name.to_string(),
        owner: JobOwner { principal: principal.to_string(), groups, host: cx.caller.host },
        definition: request.definition.to_string(),
        secrets: request.secrets.as_ref().map(|secrets| encrypted(cx, &request.name, secrets)).transpose()?,
        inputs: request.inputs.iter().map(ToString::to_string).collect(),
        output: request.output.to_string(),
        is_connector: request.is_connector,
        declaration: request.declaration.as_ref().filter(|_| !request.is_connector).map(ToString::to_string),
        is_paused: false,
        revision: request.revision,
        state_topic_id: String::new(),
        committed_generation: None,
        command: None,
        former: Vec::new(),
    }))
}

/// Replaces each null with the stored secret. Only the owner may keep one, because the new definition decides where it is sent.
fn with_kept(cx: &ViewContext<'_>, job: &str, secrets: &str) -> Outcome<String> {
    type Secrets = std::collections::BTreeMap<String, Option<String>>;
    let mut new: Secrets = serde_json::from_str(secrets).unwrap_or_default();
    if new.values().all(Option::is_some) {
        return Ok(secrets.to_owned());
    }
    let own =
        SqlJob::of(&cx.view.image, job).filter(|old| old.owner.principal == cx.caller.principal.to_string());
    let stored =
        own.and_then(|old| cx.view.node.encryption.decrypt(&SqlJob::secrets_place(job), &old.secrets?).ok());
    let mut stored: Secrets =
        stored.and_then(|text| serde_json::from_str(text.expose_text()).ok()).unwrap_or_default();
    for (key, value) in new.iter_mut().filter(|(_, value)| value.is_none()) {
        let message = format!("You own no job {job} with a stored secret '{key}': enter its value.");
        *value = stored.remove(key).ok_or(Refusal { code: ErrorCode::InvalidRequest, message })?;
    }
    Ok(serde_json::json!(new).to_string())
}

fn encrypted(cx: &ViewContext<'_>, job: &str, secrets: &str) -> Outcome<String> {
    let secrets = with_kept(cx, job, secrets)?;
    let mut change = ConfigChange { key: SqlJob::SECRETS_KEY.into(), op: ConfigOp::Set(secrets) };
    alter::encrypt(cx, (ResourceKind::SqlJob, job), &mut change)?;
    if let ConfigOp::Set(encrypted) = change.op {
        Ok(encrypted)
    } else {
        Err(ErrorCode::UnknownServerError.into())
    }
}
