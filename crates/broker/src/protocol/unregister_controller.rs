//! UnregisterController (94): removes a controller that is not a voter any more and has ended (KIP-1312). Voters are
//! refused. A member that is also registered as a broker stays a member.

use super::{Api, Malformed, Need, Operation, ResourceType};
use crate::node::request::RawRequest;
use bytes::Bytes;
use cluster::controller::Outcome;
use wire::unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse};

pub(crate) struct UnregisterController;

impl Api for UnregisterController {
    type Request = UnregisterControllerRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Alter, ResourceType::Cluster)];
}

pub(crate) fn response(raw: &RawRequest, outcome: &Outcome<()>) -> Result<Bytes, Malformed> {
    let (error_code, error_message) = super::outcome(outcome);
    let response =
        UnregisterControllerResponse { error_code, error_message, ..UnregisterControllerResponse::default() };
    super::encode::<UnregisterController>(raw, response)
}
