//! The handler of UnregisterController (94). Its definition is in [`crate::protocol::unregister_controller`].

pub(super) use crate::protocol::unregister_controller::UnregisterController;

use super::Malformed;
use crate::metadata::Metadata;
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use crate::protocol::unregister_controller::response;
use base::{BrokerId, Now};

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
