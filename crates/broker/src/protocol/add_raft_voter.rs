//! AddRaftVoter (80): a member that follows the metadata log gets a vote (KIP-853).
//!
//! Version notes: from version 1 on the response may be sent before the change has committed; it never is here.

use super::{Api, Malformed, Need, Operation, ResourceType};
use crate::node::request::RawRequest;
use bytes::Bytes;
use cluster::controller::Outcome;
use wire::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};

pub(crate) struct AddRaftVoter;

impl Api for AddRaftVoter {
    type Request = AddRaftVoterRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Alter, ResourceType::Cluster)];
}

pub(crate) fn response(raw: &RawRequest, outcome: &Outcome<()>) -> Result<Bytes, Malformed> {
    let (error_code, error_message) = super::outcome(outcome);
    let response = AddRaftVoterResponse { error_code, error_message, ..AddRaftVoterResponse::default() };
    super::encode::<AddRaftVoter>(raw, response)
}
