//! RemoveRaftVoter (81): a member loses its vote and follows on (KIP-853).

use super::{Api, Malformed, Need, Operation, ResourceType};
use crate::effects::{Effects, RawRequest};
use crate::metadata::{Metadata, VoterChange};
use base::{BrokerId, Now};
use bytes::Bytes;
use cluster::controller::Outcome;
use wire::ErrorCode;
use wire::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};

pub(crate) struct RemoveRaftVoter;

impl Api for RemoveRaftVoter {
    type Request = RemoveRaftVoterRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Alter, ResourceType::Cluster)];
}

pub(super) fn handle(
    metadata: &mut Metadata,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<RemoveRaftVoter>(&raw)?;
    if let Err(code) = super::check_on_controller::<RemoveRaftVoter>(metadata, &raw) {
        metadata.respond(&raw, response(&raw, &Err(code.into())), fx);
        return Ok(());
    }
    let cluster = request.cluster_id.as_ref().map(|id| id.as_str());
    if !metadata.is_this_cluster(cluster) {
        let refused = Err(super::cluster_refusal(ErrorCode::InconsistentClusterId));
        metadata.respond(&raw, response(&raw, &refused), fx);
        return Ok(());
    }
    let change = VoterChange::Remove(BrokerId(request.voter_id), request.voter_directory_id);
    metadata.change_voters(now, raw, change, fx);
    Ok(())
}

pub(crate) fn response(raw: &RawRequest, outcome: &Outcome<()>) -> Result<Bytes, Malformed> {
    let (error_code, error_message) = super::outcome(outcome);
    let response =
        RemoveRaftVoterResponse { error_code, error_message, ..RemoveRaftVoterResponse::default() };
    super::encode::<RemoveRaftVoter>(raw, response)
}
