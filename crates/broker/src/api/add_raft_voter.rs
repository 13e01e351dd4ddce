//! The handler of AddRaftVoter (80). Its definition is in [`crate::protocol::add_raft_voter`].

pub(super) use crate::protocol::add_raft_voter::AddRaftVoter;

use super::Malformed;
use crate::metadata::{Metadata, VoterChange};
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use crate::protocol::add_raft_voter::response;
use base::{BrokerId, Now};
use wire::ErrorCode;

pub(super) fn handle(
    metadata: &mut Metadata,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<AddRaftVoter>(&raw)?;
    if let Err(code) = super::check_on_controller::<AddRaftVoter>(metadata, &raw) {
        metadata.respond(&raw, response(&raw, &Err(code.into())), fx);
        return Ok(());
    }
    let cluster = request.cluster_id.as_ref().map(|id| id.as_str());
    if !metadata.is_this_cluster(cluster) {
        let refused = Err(super::cluster_refusal(ErrorCode::InconsistentClusterId));
        metadata.respond(&raw, response(&raw, &refused), fx);
        return Ok(());
    }
    let change = VoterChange::Add(BrokerId(request.voter_id), request.voter_directory_id);
    metadata.change_voters(now, raw, change, fx);
    Ok(())
}
