//! AddRaftVoter (80): a member that follows the metadata log gets a vote (KIP-853).
//!
//! Version notes: from version 1 on the response may be sent before the change has committed; it never is here.

use super::{Api, Malformed, Need, Operation, ResourceType};
use crate::effects::{Effects, RawRequest};
use crate::metadata::{Metadata, VoterChange};
use base::{BrokerId, Now};
use bytes::Bytes;
use cluster::controller::Outcome;
use wire::ErrorCode;
use wire::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};

pub(crate) struct AddRaftVoter;

impl Api for AddRaftVoter {
    type Request = AddRaftVoterRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Alter, ResourceType::Cluster)];
}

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

pub(crate) fn response(raw: &RawRequest, outcome: &Outcome<()>) -> Result<Bytes, Malformed> {
    let (error_code, error_message) = super::outcome(outcome);
    let response = AddRaftVoterResponse { error_code, error_message, ..AddRaftVoterResponse::default() };
    super::encode::<AddRaftVoter>(raw, response)
}
