//! The requests about SQL jobs. Those of the test's client belong to it, so it needs no right for them as their owner.

use super::requests::{Told, latest};
use super::*;
use wire::alter_sql_job::{AlterSqlJobRequest, AlterSqlJobResponse};
use wire::describe_sql_jobs::DescribeSqlJobsRequest;
use wire::find_sql_keys::FindSqlKeysRequest;

fn job(is_connector: bool) -> AlterSqlJobRequest {
    AlterSqlJobRequest {
        name: "j".into(),
        definition: "{}".into(),
        inputs: vec!["t".into()],
        output: "out".into(),
        is_connector,
        secrets: None,
        declaration: Some("(a INT)".into()),
        ..Default::default()
    }
}

pub(super) fn alter(guarded: &mut Guarded) -> Told {
    let is_connector = guarded.need.right.1 == ResourceType::Cluster;
    latest(guarded, "request", &job(is_connector), |response| once(response.error_code))
}

fn create_as_another_user(guarded: &mut Guarded) {
    let alice = Caller {
        principal: Principal::user("alice"),
        ..Caller::new([10, 0, 0, 8].into(), "PLAINTEXT".into())
    };
    let head =
        RequestHead { api_key: ApiKey::AlterSqlJob.code(), version: 0, correlation_id: 1, client_id: None };
    let envelope = alice.envelop(&head, &job(false).to_bytes(0).unwrap().bytes).unwrap();
    let sent = guarded.node.send_on(guarded.peer, 0, &envelope);
    let mut reader = Reader::new(guarded.node.reply::<EnvelopeRequest>(sent).unwrap().response_data.unwrap());
    wire::decode_response_head(&mut reader, ApiKey::AlterSqlJob, 0).unwrap();
    assert_eq!(AlterSqlJobResponse::decode(&mut reader, 0).unwrap().error_message, None);
}

pub(super) fn find_keys(guarded: &mut Guarded) -> Told {
    let denied = core::mem::take(&mut *guarded.rules.denied.lock().unwrap());
    create_as_another_user(guarded);
    guarded.rules.deny(denied);
    let request = FindSqlKeysRequest { job: "j".into(), ..Default::default() };
    latest(guarded, "request", &request, |response| once(response.error_code))
}

/// For the need on its topic, the client cannot describe the cluster either.
pub(super) fn describe(guarded: &mut Guarded) -> Told {
    create_as_another_user(guarded);
    if guarded.need.right.1 == ResourceType::Topic {
        guarded.rules.deny([Right(Operation::Describe, ResourceType::Cluster)]);
    }
    let jobs = guarded.node.latest(&DescribeSqlJobsRequest { names: None, ..Default::default() }).jobs;
    jobs.iter().map(|job| (if job.definition.is_some() { "definition" } else { "columns" }, 0)).collect()
}
