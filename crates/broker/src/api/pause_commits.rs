//! PauseCommits (20021, Ottla's own): holds back the commit markers of this node's coordinators, for a backup.

use super::access::Access;
use super::{Api, Malformed, Need, Operation, ResourceType};
use crate::node::request::{EncodedFrame, RawRequest};
use crate::owner::effects::Effects;
use crate::transactions::Transactions;
use base::{Now, Span};
use wire::pause_commits::{PauseCommitsRequest, PauseCommitsResponse};

pub(super) struct PauseCommits;

impl Api for PauseCommits {
    type Request = PauseCommitsRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::DescribeConfigs, ResourceType::Cluster)];
}

pub(super) fn handle(
    owner: &mut Transactions,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<PauseCommits>(&raw)?;
    let response = match Access::of::<PauseCommits>(owner.view(), &raw.caller).cluster() {
        Ok(()) => owner.pause_commits(u64::try_from(request.pause_ms).ok().map(Span::from_millis), now),
        Err(code) => PauseCommitsResponse { error_code: code.code(), ..PauseCommitsResponse::default() },
    };
    fx.respond(raw.token, super::encode::<PauseCommits>(&raw, response).map(EncodedFrame::bytes));
    Ok(())
}
