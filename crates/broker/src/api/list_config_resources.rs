//! ListConfigResources (74): resources with configs (KIP-1142).
//!
//! Version notes: version 0 lists only client metrics.

use super::{Api, Handled, Need, OnView, Operation, ResourceType, ViewContext};
use cluster::config::ResourceKind;
use wire::ErrorCode;
use wire::list_config_resources::{ConfigResource, ListConfigResourcesRequest, ListConfigResourcesResponse};

pub(super) struct ListConfigResources;

impl Api for ListConfigResources {
    type Request = ListConfigResourcesRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::DescribeConfigs, ResourceType::Cluster)];

    fn upgrade(version: i16, request: &mut ListConfigResourcesRequest) {
        if version == 0 {
            request.resource_types = vec![ResourceKind::ClientMetrics as i8];
        }
    }
}

const ALL: [ResourceKind; 5] = [
    ResourceKind::Topic,
    ResourceKind::Broker,
    ResourceKind::BrokerLogger,
    ResourceKind::ClientMetrics,
    ResourceKind::Group,
];

impl OnView for ListConfigResources {
    fn handle(
        cx: &ViewContext<'_>,
        request: ListConfigResourcesRequest,
    ) -> Handled<ListConfigResourcesResponse> {
        let refused = |code: ErrorCode| {
            let error_code = code.code();
            Handled::Response(ListConfigResourcesResponse {
                error_code,
                ..ListConfigResourcesResponse::default()
            })
        };
        if let Err(code) = cx.access::<Self>().cluster() {
            return refused(code);
        }
        let requested: Option<Vec<ResourceKind>> =
            request.resource_types.iter().map(|kind| ResourceKind::from_wire(*kind)).collect();
        let Some(mut kinds) = requested else { return refused(ErrorCode::UnsupportedVersion) };
        if kinds.is_empty() {
            kinds = ALL.to_vec();
        }
        let config_resources = kinds.into_iter().flat_map(|kind| named(cx, kind)).collect();
        Handled::Response(ListConfigResourcesResponse {
            config_resources,
            ..ListConfigResourcesResponse::default()
        })
    }
}

fn named(cx: &ViewContext<'_>, kind: ResourceKind) -> Vec<ConfigResource> {
    let names: Vec<String> = match kind {
        ResourceKind::Topic => cx.view.image.topics().map(|topic| topic.name.to_string()).collect(),
        ResourceKind::SqlJob | ResourceKind::ConsoleUser | ResourceKind::MirroredAcls => Vec::new(),
        ResourceKind::Broker | ResourceKind::BrokerLogger => {
            cx.view.image.brokers().map(|broker| broker.id.to_string()).collect()
        }
        ResourceKind::ClientMetrics | ResourceKind::Group | ResourceKind::MirrorLink | ResourceKind::Role => {
            cx.view.image.configs_of(kind).map(|(resource, _)| resource.name.to_string()).collect()
        }
    };
    let resource = |name: String| ConfigResource {
        resource_name: name.into(),
        resource_type: kind as i8,
        ..ConfigResource::default()
    };
    names.into_iter().map(resource).collect()
}
