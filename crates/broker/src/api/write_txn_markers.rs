//! The handler of WriteTxnMarkers (27). Its definition is in [`crate::protocol::write_txn_markers`].

pub(super) use crate::protocol::write_txn_markers::WriteTxnMarkers;

use super::Malformed;
use super::access::Access;
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use crate::protocol::write_txn_markers::{refused, respond};
use crate::transactions::Transactions;
use base::Now;

pub(super) fn handle(
    owner: &mut Transactions,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<WriteTxnMarkers>(&raw)?;
    match Access::of::<WriteTxnMarkers>(owner.view(), &raw.caller).cluster() {
        Ok(()) => owner.write_markers(raw, request, now, fx),
        Err(code) => respond(owner.view(), &raw, refused(&request, code), fx),
    }
    Ok(())
}
