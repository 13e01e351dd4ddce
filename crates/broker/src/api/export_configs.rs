//! ExportConfigs (20018, Ottla's own): the stored configs of all resources but topics, for a backup.
//!
//! The secrets of links and jobs are returned as they are stored: encrypted, and only on the terms of DescribeScramKeys.

use super::{Api, Handled, Need, OnView, Operation, ResourceType, ViewContext, outcome};
use cluster::config::{ConfigKey, ResourceKind, key_of, secret_place};
use cluster::controller::{Outcome, Refusal};
use wire::ErrorCode;
use wire::export_configs::{ExportConfigsRequest, ExportConfigsResponse, ExportedConfig, ExportedResource};

const KINDS: [ResourceKind; 6] = [
    ResourceKind::Broker,
    ResourceKind::ClientMetrics,
    ResourceKind::Group,
    ResourceKind::MirrorLink,
    ResourceKind::Role,
    ResourceKind::SqlJob,
];

pub(super) struct ExportConfigs;

impl Api for ExportConfigs {
    type Request = ExportConfigsRequest;
    const NEEDS: &'static [Need] = &[
        Need::new(Operation::DescribeConfigs, ResourceType::Cluster),
        Need::new(Operation::Alter, ResourceType::Cluster).only("for secrets"),
    ];
}

impl OnView for ExportConfigs {
    fn handle(cx: &ViewContext<'_>, request: ExportConfigsRequest) -> Handled<ExportConfigsResponse> {
        let allowed = check(cx, request.include_secrets);
        let (error_code, error_message) = outcome(&allowed);
        let mut response =
            ExportConfigsResponse { error_code, error_message, ..ExportConfigsResponse::default() };
        if allowed.is_ok() {
            response.next_producer_id = cx.view.image.next_producer_id.0;
            response.resources = KINDS.into_iter().flat_map(|kind| exported(cx, kind, &request)).collect();
        }
        Handled::Response(response)
    }
}

fn check(cx: &ViewContext<'_>, includes_secrets: bool) -> Outcome<()> {
    let access = cx.access::<ExportConfigs>();
    access.cluster()?;
    if !includes_secrets {
        return Ok(());
    }
    access.links_and_roles()?;
    if cx.view.node.config.listeners.protocol(&cx.caller.listener).is_some_and(|protocol| protocol.is_tls()) {
        return Ok(());
    }
    let message =
        "Secrets are only given out over encrypted connections: use a listener with SASL_SSL or SSL.";
    Err(Refusal { code: ErrorCode::PolicyViolation, message: message.into() })
}

fn exported(
    cx: &ViewContext<'_>,
    kind: ResourceKind,
    request: &ExportConfigsRequest,
) -> Vec<ExportedResource> {
    let has_secrets = request.include_secrets && kind != ResourceKind::Broker;
    let resources = cx.view.image.configs_of(kind).map(|(resource, set)| {
        let configs = set.iter().map(|(key, value)| {
            let is_secret = secret_place(kind, &resource.name, key).is_some()
                || key_of(kind, key).is_some_and(ConfigKey::is_sensitive);
            let value = (has_secrets || !is_secret).then(|| value.into());
            ExportedConfig { key: key.into(), value, ..ExportedConfig::default() }
        });
        ExportedResource {
            resource_type: kind as i8,
            name: (&*resource.name).into(),
            configs: configs.collect(),
            ..ExportedResource::default()
        }
    });
    resources.collect()
}
