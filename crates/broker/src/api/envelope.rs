//! The handler of Envelope (58). Its definition is in [`crate::protocol::envelope`].

pub(super) use crate::protocol::envelope::Envelope;

use super::{Malformed, Run};
use crate::node::request::{Checks, EncodedFrame, RawRequest};
use crate::owner::Owner;
use crate::owner::effects::Effects;
use crate::owner::mail::Mail;
use crate::protocol::envelope::refuse;
use crate::reactor::{Reactor, Receiver};
use crate::security::caller::Caller;
use base::Now;
use std::sync::Arc;
use wire::{Reader, RequestHead, Str};

pub(super) fn handle(
    reactor: &mut Reactor,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<Envelope>(&raw)?;
    let caller = raw.caller.behind(&request);
    let mut reader = Reader::new(request.request_data.clone());
    let head = RequestHead::decode(&mut reader).map_err(Malformed::Request)?;
    let RawRequest { token, head: envelope, .. } = raw;
    let caller = match caller {
        Ok(caller) => caller,
        Err(code) => {
            reactor.complete(token, EncodedFrame::bytes(refuse(&envelope, code)?), fx);
            return Ok(());
        }
    };
    let row = super::ROWS.client(head.api_key).filter(|row| row.served.contains(&head.version));
    if !matches!(row.map(|row| row.run), Some(Run::Controller { .. } | Run::Metadata)) {
        let receiver = Receiver::Envelope(token, envelope);
        reactor.inner_request(now, caller, request.request_data, receiver, fx);
        return Ok(());
    }
    // If this node is not the controller, the other node has to find it.
    let client_id = head.client_id.as_ref().map(Str::detached);
    let caller = Arc::new(Caller { client_id, ..caller });
    let (checks, body) = (Checks::default(), reader.rest());
    let raw = RawRequest { token, head, caller, envelope: Some(Box::new(envelope)), checks, body };
    fx.send_mail(Owner::Metadata, Mail::Request(raw));
    Ok(())
}
