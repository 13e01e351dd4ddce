//! IncrementalAlterConfigs (44): set, unset, append to and subtract from single configs (KIP-339).

use super::alter::{
    Altered, NEEDS, Wanted, altered, check_stores, command, encrypted, refuse, without_value,
};
use super::{Api, Handled, Need, OnController, ResponseOf, ViewContext, decode};
use crate::node::request::RawRequest;
use cluster::config::ResourceKind;
use cluster::controller::{ConfigChange, ConfigOp, Outcome, Reply};
use wire::incremental_alter_configs::{
    AlterConfigsResourceResponse, AlterableConfig, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};

pub(super) struct IncrementalAlterConfigs;

impl Api for IncrementalAlterConfigs {
    type Request = IncrementalAlterConfigsRequest;
    const NEEDS: &'static [Need] = NEEDS;
}

impl OnController for IncrementalAlterConfigs {
    fn local_reply(cx: &ViewContext<'_>, raw: &RawRequest) -> Option<Reply> {
        // The controller deals with a request that cannot be read.
        let request = decode::<Self>(raw).ok()?;
        // Each node has its own loggers.
        if request.resources.iter().all(|one| one.resource_type == ResourceKind::BrokerLogger as i8) {
            return Some(Reply::Changed(Vec::new()));
        }
        let refusal = check_stores((cx, &cx.access::<Self>()), &wanted(&request), false).err()?;
        Some(Reply::Done(Err(refusal)))
    }

    fn command(cx: &ViewContext<'_>, request: IncrementalAlterConfigsRequest) -> Handled<ResponseOf<Self>> {
        Handled::Command(command(&encrypted(cx, wanted(&request)), false, request.validate_only))
    }

    fn response(
        cx: &ViewContext<'_>,
        request: IncrementalAlterConfigsRequest,
        reply: Reply,
    ) -> IncrementalAlterConfigsResponse {
        let altered = altered(
            &encrypted(cx, wanted(&request)),
            (false, request.validate_only),
            (cx, &cx.access::<Self>()),
            reply,
        );
        let responses = altered.into_iter().map(response).collect();
        IncrementalAlterConfigsResponse { responses, ..IncrementalAlterConfigsResponse::default() }
    }
}

fn wanted(request: &IncrementalAlterConfigsRequest) -> Vec<Wanted<'_>> {
    let resources = request.resources.iter();
    resources.map(|of| Wanted::new(of.resource_type, &of.resource_name, &of.configs, change)).collect()
}

fn change(config: &AlterableConfig) -> Outcome<ConfigChange> {
    let value = config.value.as_ref().map(|value| value.as_str().to_owned());
    let op = match (config.config_operation, value) {
        (1, _) => ConfigOp::Delete,
        (0, Some(value)) => ConfigOp::Set(value),
        (2, Some(value)) => ConfigOp::Append(value),
        (3, Some(value)) => ConfigOp::Subtract(value),
        (0 | 2 | 3, None) => return without_value(&config.name),
        (other, _) => return refuse(format!("Unknown operation type {other}.")),
    };
    Ok(ConfigChange { key: config.name.as_str().to_owned(), op })
}

fn response(altered: Altered) -> AlterConfigsResourceResponse {
    AlterConfigsResourceResponse {
        error_code: altered.error_code,
        error_message: altered.error_message,
        resource_type: altered.kind,
        resource_name: altered.name,
        ..AlterConfigsResourceResponse::default()
    }
}
