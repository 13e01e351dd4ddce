//! FindSqlKeys (20014, Ottla's own): the offsets of the latest records with some keys in the topic that a job writes.
//!
//! The server has the indexes. This checks the request, and passes it on.

use super::{Access, Api, Malformed, Need, Operation, ResourceType};
use crate::node::request::{EncodedFrame, RawRequest};
use crate::node::sql_jobs::KeyLookup;
use crate::owner::effects::Effects;
use crate::reactor::Reactor;
use base::Now;
use cluster::config::SqlJob;
use wire::ErrorCode;
use wire::find_sql_keys::{FindSqlKeysRequest, FindSqlKeysResponse};

/// The largest request.
const BYTES_MAX: usize = 1 << 20;

pub(super) struct FindSqlKeys;

impl Api for FindSqlKeys {
    type Request = FindSqlKeysRequest;
    const NEEDS: &'static [Need] =
        &[Need::new(Operation::Read, ResourceType::Topic).only("that the job writes")];
}

pub(super) fn handle(
    reactor: &mut Reactor,
    raw: RawRequest,
    _now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<FindSqlKeys>(&raw)?;
    let refusal = match (admit(reactor, &raw, &request.job), reactor.shared.sql_jobs.indexes()) {
        (Ok(job), Some(indexes)) => {
            let keys = request.keys.iter().map(ToString::to_string).collect();
            indexes(KeyLookup { job, keys, raw: raw.without_body(), encode: super::encode::<FindSqlKeys> });
            return Ok(());
        }
        (Ok(_), None) => ErrorCode::BrokerNotAvailable,
        (Err(code), _) => code,
    };
    let response =
        FindSqlKeysResponse { error_code: refusal.code(), error_message: None, ..Default::default() };
    reactor.complete(raw.token, EncodedFrame::bytes(super::encode::<FindSqlKeys>(&raw, response)?), fx);
    Ok(())
}

fn admit(reactor: &Reactor, raw: &RawRequest, name: &str) -> Result<SqlJob, ErrorCode> {
    let view = &reactor.view;
    let job =
        SqlJob::of(&view.image, name).filter(|job| !job.is_connector).ok_or(ErrorCode::ResourceNotFound)?;
    Access::of::<FindSqlKeys>(view, &raw.caller).topic(&job.output)?;
    if raw.body.len() > BYTES_MAX {
        return Err(ErrorCode::InvalidRequest);
    }
    if job.node(&view.image) != Some(view.node.config.node_id) {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    Ok(job)
}
