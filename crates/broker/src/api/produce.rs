//! The handler of Produce (0). Its definition is in [`crate::protocol::produce`].

pub(super) use crate::protocol::produce::Produce;

use super::Malformed;
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use crate::reactor::Reactor;
use base::Now;
use cluster::config::RESTORE_CLIENT_ID;

pub(super) fn handle(
    reactor: &mut Reactor,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let client_id = raw.head.client_id.as_deref();
    if raw.caller.is_copier(client_id) || client_id == Some(RESTORE_CLIENT_ID) {
        return super::copied_records::handle(reactor, raw, now, fx);
    }
    reactor.produce(raw, now, fx)
}
