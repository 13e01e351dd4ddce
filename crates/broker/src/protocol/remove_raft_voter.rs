//! RemoveRaftVoter (81): a member loses its vote and follows on (KIP-853).

use super::{Api, Malformed, Need, Operation, ResourceType};
use crate::node::request::RawRequest;
use bytes::Bytes;
use cluster::controller::Outcome;
use wire::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};

pub(crate) struct RemoveRaftVoter;

impl Api for RemoveRaftVoter {
    type Request = RemoveRaftVoterRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Alter, ResourceType::Cluster)];
}

pub(crate) fn response(raw: &RawRequest, outcome: &Outcome<()>) -> Result<Bytes, Malformed> {
    let (error_code, error_message) = super::outcome(outcome);
    let response =
        RemoveRaftVoterResponse { error_code, error_message, ..RemoveRaftVoterResponse::default() };
    super::encode::<RemoveRaftVoter>(raw, response)
}
