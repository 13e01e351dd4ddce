//! Transactions, access and quotas: what Kafka's own requests return, in rows.

use crate::http::problem::Problem;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::Missing;
use broker::Target;
use cluster::QuotaKey;
use serde_json::{Map, Value, json};
use wire::acl::{ANY, Operation, PatternType, Permission, ResourceType};
use wire::describe_acls::{DescribeAclsRequest, DescribeAclsResponse};
use wire::describe_client_quotas::DescribeClientQuotasRequest;
use wire::describe_transactions::{DescribeTransactionsRequest, TransactionState};
use wire::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResult,
};
use wire::list_transactions::ListTransactionsRequest;
use wire::{ErrorCode, Str};

/// The states of transactions that are not complete.
const OPEN: [&str; 3] = ["Ongoing", "PrepareCommit", "PrepareAbort"];
/// How long after its timeout an open transaction counts as hanging.
const GRACE_MS: i64 = 30_000;

/// `GET transactions`: the open ones, oldest first.
pub(crate) async fn transactions<C: Cluster>(session: &Session<C>) -> Result<Value, Problem> {
    let (image, mut missing) = (session.cluster.image(), Missing::new());
    let request = || ListTransactionsRequest {
        state_filters: OPEN.map(Str::from_static).to_vec(),
        ..Default::default()
    };
    let brokers = image.brokers().filter(|broker| !broker.fenced).map(|broker| (broker.id, request()));
    let listed = session.read_all(brokers.collect(), &mut missing).await;
    let describe =
        listed.iter().filter(|(_, listed)| !listed.transaction_states.is_empty()).map(|(id, listed)| {
            let ids = listed.transaction_states.iter().map(|state| state.transactional_id.detached());
            (*id, DescribeTransactionsRequest { transactional_ids: ids.collect(), ..Default::default() })
        });
    let described = session.read_all(describe.collect(), &mut missing).await;
    let mut all: Vec<TransactionState> = described
        .into_iter()
        .flat_map(|(_, response)| response.transaction_states)
        .filter(|state| state.error_code == 0 && state.transaction_start_time_ms >= 0)
        .collect();
    all.sort_by_key(|state| state.transaction_start_time_ms);
    let now = session.cluster.now().wall.0;
    let row = |state: &TransactionState| {
        let topics = state.topics.iter().map(|topic| (topic.topic.to_string(), json!(topic.partitions)));
        let until = state.transaction_start_time_ms + i64::from(state.transaction_timeout_ms) + GRACE_MS;
        json!({
            "id": state.transactional_id.as_str(),
            "producer": state.producer_id,
            "epoch": state.producer_epoch,
            "state": state.transaction_state.as_str(),
            "since": state.transaction_start_time_ms,
            "timeout_ms": state.transaction_timeout_ms,
            "partitions": topics.collect::<Map<_, _>>(),
            "hanging": now > until,
        })
    };
    Ok(json!({ "rows": all.iter().map(row).collect::<Vec<_>>(), "missing": missing }))
}

/// The ACLs that a type, a name and a type of pattern select. `None` if the cluster has no authorizer.
async fn describe_acls<C: Cluster>(
    session: &Session<C>,
    (kind, name, pattern): (i8, Option<&str>, i8),
) -> Result<Option<DescribeAclsResponse>, Problem> {
    let request = DescribeAclsRequest {
        resource_type_filter: kind,
        resource_name_filter: name.map(Into::into),
        pattern_type_filter: pattern,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    };
    let response = session.read(Target::Own, request).await?;
    if response.error_code == ErrorCode::SecurityDisabled.code() {
        return Ok(None);
    }
    Problem::check(response.error_code, response.error_message.as_deref())?;
    Ok(Some(response))
}

/// `GET access`: all ACLs.
pub(crate) async fn access<C: Cluster>(session: &Session<C>) -> Result<Value, Problem> {
    let Some(response) = describe_acls(session, (ANY, None, ANY)).await? else {
        return Ok(json!({ "enabled": false, "rows": [] }));
    };
    let mut rows = Vec::new();
    for resource in &response.resources {
        for acl in &resource.acls {
            rows.push(json!({
                "principal": acl.principal.as_str(),
                "permission": Permission::from_wire(acl.permission_type).map(|word| word.name().to_lowercase()),
                "operation": Operation::from_wire(acl.operation).map(Operation::name),
                "type": ResourceType::from_wire(resource.resource_type).map(ResourceType::name),
                "name": resource.resource_name.as_str(),
                "pattern": PatternType::from_wire(resource.pattern_type).map(|word| word.name().to_lowercase()),
                "host": acl.host.as_str(),
            }));
        }
    }
    Ok(json!({ "enabled": true, "rows": rows }))
}

/// `GET access/users`: the users of SCRAM.
pub(crate) async fn users<C: Cluster>(session: &Session<C>) -> Result<Value, Problem> {
    let request = DescribeUserScramCredentialsRequest { users: None, ..Default::default() };
    let response = session.read(Target::Own, request).await?;
    Problem::check(response.error_code, response.error_message.as_deref())?;
    let row = |user: &DescribeUserScramCredentialsResult| {
        let mechanisms: Vec<&str> =
            user.credential_infos.iter().map(|info| mechanism(info.mechanism)).collect();
        json!({ "name": user.user.as_str(), "mechanisms": mechanisms })
    };
    Ok(json!({ "rows": response.results.iter().map(row).collect::<Vec<_>>() }))
}

/// The numbers are those of KIP-554.
const fn mechanism(number: i8) -> &'static str {
    match number {
        1 => "SCRAM-SHA-256",
        2 => "SCRAM-SHA-512",
        _ => "unknown",
    }
}

/// `GET quotas`.
pub(crate) async fn quotas<C: Cluster>(session: &Session<C>) -> Result<Value, Problem> {
    let response = session.read(Target::Own, DescribeClientQuotasRequest::default()).await?;
    Problem::check(response.error_code, response.error_message.as_deref())?;
    let mut rows = Vec::new();
    for entry in response.entries.iter().flatten() {
        let entity = |kind: &str| {
            let entity = entry.entity.iter().find(|entity| &*entity.entity_type == kind)?;
            // The limit of all that have none of their own.
            Some(entity.entity_name.as_deref().unwrap_or("*"))
        };
        let limit = |key: QuotaKey| {
            entry.values.iter().find(|value| *value.key == *key.name()).map(|value| value.value)
        };
        rows.push(json!({
            "user": entity("user"),
            "client_id": entity("client-id"),
            "ip": entity("ip"),
            "produce": limit(QuotaKey::ProducerByteRate),
            "consume": limit(QuotaKey::ConsumerByteRate),
            "requests": limit(QuotaKey::RequestPercentage),
            "changes": limit(QuotaKey::ControllerMutationRate),
            "connections": limit(QuotaKey::ConnectionCreationRate),
        }));
    }
    Ok(json!({ "rows": rows }))
}
