//! GetTelemetrySubscriptions (71): the metrics that a client is to push (KIP-714).

use super::{Api, Handled, Need, OnView, ViewContext};
use codec::Codec;
use wire::get_telemetry_subscriptions::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};

pub(super) struct GetTelemetrySubscriptions;

/// The codecs for metrics, best first.
const ACCEPTED: [Codec; 4] = [Codec::Zstd, Codec::Lz4, Codec::Gzip, Codec::Snappy];

impl Api for GetTelemetrySubscriptions {
    type Request = GetTelemetrySubscriptionsRequest;
    const NEEDS: &'static [Need] = &[];
}

impl OnView for GetTelemetrySubscriptions {
    fn handle(
        cx: &ViewContext<'_>,
        request: GetTelemetrySubscriptionsRequest,
    ) -> Handled<GetTelemetrySubscriptionsResponse> {
        let subscribed =
            cx.telemetry.subscribe(&cx.view.image, cx.caller, request.client_instance_id, cx.now);
        Handled::Response(match subscribed {
            Ok((client_instance_id, subscription)) => GetTelemetrySubscriptionsResponse {
                client_instance_id,
                subscription_id: subscription.id,
                accepted_compression_types: ACCEPTED.iter().map(|codec| codec.id().cast_signed()).collect(),
                push_interval_ms: i32::try_from(subscription.interval.as_millis()).unwrap_or(i32::MAX),
                telemetry_max_bytes: cx.view.node.config.telemetry_bytes_max,
                // Totals stay right when a push is lost, or when the client turns to another broker.
                delta_temporality: false,
                requested_metrics: subscription.metrics.into_iter().map(Into::into).collect(),
                ..GetTelemetrySubscriptionsResponse::default()
            },
            Err(code) => GetTelemetrySubscriptionsResponse {
                error_code: code.code(),
                ..GetTelemetrySubscriptionsResponse::default()
            },
        })
    }
}
