//! UnregisterController (94): removes a controller that is not a voter any more and has ended (KIP-1312). Voters are
//! refused. A member that is also registered as a broker stays a member.

use super::{Api, Malformed, Need, Operation, ResourceType};
use crate::effects::{Effects, RawRequest};
use crate::metadata::Metadata;
use base::{BrokerId, Now};
use bytes::Bytes;
use cluster::controller::Outcome;
use wire::unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse};

pub(crate) struct UnregisterController;

impl Api for UnregisterController {
    type Request = UnregisterControllerRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Alter, ResourceType::Cluster)];
}

pub(super) fn handle(
    metadata: &mut Metadata,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<UnregisterController>(&raw)?;
    if let Err(code) = super::check_on_controller::<UnregisterController>(metadata, &raw) {
        metadata.respond(&raw, response(&raw, &Err(code.into())), fx);
        return Ok(());
    }
    metadata.forget_controller(now, raw, BrokerId(request.controller_id), fx);
    Ok(())
}

pub(crate) fn response(raw: &RawRequest, outcome: &Outcome<()>) -> Result<Bytes, Malformed> {
    let (error_code, error_message) = super::outcome(outcome);
    let response =
        UnregisterControllerResponse { error_code, error_message, ..UnregisterControllerResponse::default() };
    super::encode::<UnregisterController>(raw, response)
}
