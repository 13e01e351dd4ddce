//! AlterConfigs (33): replaces all configs of a resource. Superseded by IncrementalAlterConfigs, still used.

use super::alter::{Altered, NEEDS, Wanted, altered, check_stores, command, encrypted, without_value};
use super::{Api, Handled, Need, OnController, ResponseOf, ViewContext, decode};
use crate::node::request::RawRequest;
use cluster::controller::{ConfigChange, ConfigOp, Outcome, Reply};
use wire::alter_configs::{
    AlterConfigsRequest, AlterConfigsResourceResponse, AlterConfigsResponse, AlterableConfig,
};

pub(super) struct AlterConfigs;

impl Api for AlterConfigs {
    type Request = AlterConfigsRequest;
    const NEEDS: &'static [Need] = NEEDS;
}

impl OnController for AlterConfigs {
    fn admit(cx: &ViewContext<'_>, raw: &RawRequest) -> Outcome<()> {
        // The controller deals with a request that cannot be read.
        let Ok(request) = decode::<Self>(raw) else { return Ok(()) };
        check_stores((cx, &cx.access::<Self>()), &wanted(&request), true)
    }

    fn command(cx: &ViewContext<'_>, request: AlterConfigsRequest) -> Handled<ResponseOf<Self>> {
        Handled::Command(command(&encrypted(cx, wanted(&request)), true, request.validate_only))
    }

    fn response(cx: &ViewContext<'_>, request: AlterConfigsRequest, reply: Reply) -> AlterConfigsResponse {
        let responses = altered(
            &encrypted(cx, wanted(&request)),
            (true, request.validate_only),
            (cx, &cx.access::<Self>()),
            reply,
        )
        .into_iter()
        .map(response)
        .collect();
        AlterConfigsResponse { responses, ..AlterConfigsResponse::default() }
    }
}

fn wanted(request: &AlterConfigsRequest) -> Vec<Wanted<'_>> {
    let resources = request.resources.iter();
    resources.map(|of| Wanted::new(of.resource_type, &of.resource_name, &of.configs, change)).collect()
}

fn change(config: &AlterableConfig) -> Outcome<ConfigChange> {
    match &config.value {
        Some(value) => Ok(ConfigChange {
            key: config.name.as_str().to_owned(),
            op: ConfigOp::Set(value.as_str().to_owned()),
        }),
        None => without_value(&config.name),
    }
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
