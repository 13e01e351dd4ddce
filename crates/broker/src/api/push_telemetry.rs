//! PushTelemetry (72): the metrics of a client, which the node adds to its own (KIP-714).

use super::{Api, Handled, Need, OnView, ViewContext};
use wire::ErrorCode;
use wire::push_telemetry::{PushTelemetryRequest, PushTelemetryResponse};

pub(super) struct PushTelemetry;

impl Api for PushTelemetry {
    type Request = PushTelemetryRequest;
    const NEEDS: &'static [Need] = &[];
}

impl OnView for PushTelemetry {
    fn handle(cx: &ViewContext<'_>, request: PushTelemetryRequest) -> Handled<PushTelemetryResponse> {
        let bytes_max = usize::try_from(cx.view.node.config.telemetry_bytes_max).unwrap_or_default();
        let pushed = cx.telemetry.push(&cx.view.image, cx.caller, &request, (bytes_max, cx.now));
        let error_code = pushed.err().map_or(0, ErrorCode::code);
        Handled::Response(PushTelemetryResponse { error_code, ..PushTelemetryResponse::default() })
    }
}
