//! DescribeCluster (60): the cluster's id, its brokers, its controller.
//!
//! Version notes: version 1 can request the controllers instead (KIP-919), which a broker's listener refuses; version 2
//! shows fenced brokers on request (KIP-1073).

use super::access::NOT_ASKED;
use super::{Api, Handled, Need, OnView, ViewContext};
use wire::ErrorCode;
use wire::describe_cluster::{DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse};

pub(super) struct DescribeCluster;

/// "Brokers" as the endpoint type.
const BROKERS: i8 = 1;
/// "Controllers" as the endpoint type.
const CONTROLLERS: i8 = 2;

impl Api for DescribeCluster {
    type Request = DescribeClusterRequest;
    const NEEDS: &'static [Need] = &[];
}

impl OnView for DescribeCluster {
    fn handle(cx: &ViewContext<'_>, request: DescribeClusterRequest) -> Handled<DescribeClusterResponse> {
        let refused = |code: ErrorCode, message: &'static str| {
            Handled::Response(DescribeClusterResponse {
                error_code: code as i16,
                error_message: Some(message.into()),
                cluster_authorized_operations: NOT_ASKED,
                ..DescribeClusterResponse::default()
            })
        };
        match request.endpoint_type {
            BROKERS => Handled::Response(brokers(cx, &request)),
            CONTROLLERS => refused(
                ErrorCode::MismatchedEndpointType,
                "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER",
            ),
            _ => refused(ErrorCode::UnsupportedEndpointType, "Unsupported endpoint type"),
        }
    }
}

fn brokers(cx: &ViewContext<'_>, request: &DescribeClusterRequest) -> DescribeClusterResponse {
    let include_fenced = request.include_fenced_brokers;
    let operations = match request.include_cluster_authorized_operations {
        true => cx.access::<DescribeCluster>().cluster_operations(),
        false => NOT_ASKED,
    };
    let describe = |endpoint: crate::node::view::BrokerEndpoint<'_>| DescribeClusterBroker {
        broker_id: endpoint.id.0,
        host: endpoint.host.into(),
        port: i32::from(endpoint.port),
        rack: endpoint.rack.map(Into::into),
        is_fenced: endpoint.fenced,
        ..DescribeClusterBroker::default()
    };
    DescribeClusterResponse {
        endpoint_type: BROKERS,
        cluster_id: cx.view.node.cluster_id.as_str().into(),
        controller_id: cx.view.any_live_broker(&cx.caller.listener).map_or(-1, |id| id.0),
        brokers: cx
            .view
            .brokers(&cx.caller.listener)
            .filter(|broker| include_fenced || !broker.fenced)
            .map(describe)
            .collect(),
        cluster_authorized_operations: operations,
        ..DescribeClusterResponse::default()
    }
}
