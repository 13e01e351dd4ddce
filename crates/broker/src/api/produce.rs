//! The handler of Produce (0). Its definition is in [`crate::protocol::produce`].

pub(super) use crate::protocol::produce::Produce;

use super::Malformed;
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use crate::reactor::Reactor;
use crate::reactor::produce::append::verify;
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
    let Some(raw) = reactor.unless_verifying(raw) else { return Ok(()) };
    let request = super::decode::<Produce>(&raw)?;
    let partitions = request.topic_data.iter().flat_map(|topic| {
        topic.partition_data.iter().map(|part| (topic.name.as_str(), topic.topic_id, part.index))
    });
    let Some(raw) = reactor.unless_about_to_lead::<Produce>(raw, partitions) else { return Ok(()) };
    let Some(raw) = reactor.throttle_new_producer_ids(raw, &request, fx) else { return Ok(()) };
    let Some(raw) = reactor.unless_validating(raw, &request, now, fx) else { return Ok(()) };
    let verdicts = match reactor.check_schemas(&request, &raw, now) {
        Ok(verdicts) => verdicts,
        Err(schemas) => {
            reactor.look_up_schemas(raw, schemas, fx);
            return Ok(());
        }
    };
    match reactor.unless_dead_letters(raw, verdicts, fx) {
        Some((raw, verdicts)) => verify(reactor, raw, request, verdicts, now, fx),
        None => Ok(()),
    }
}
