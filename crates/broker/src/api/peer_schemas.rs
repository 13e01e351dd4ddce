//! PeerSchemas (20006, Ottla's own): a request to the schema registry that another node has received.
//!
//! The node that received it has checked the client's rights.

use super::{Api, CoordinatorContext, NODE, Need, OnCoordinator};
use crate::node::view::View;
use crate::runtime::ShardCommands;
use crate::schemas::{Command, RegistryMachine, from_peer};
use base::PartitionIndex;
use schema_registry::api::Response;
use std::sync::Arc;
use wire::ErrorCode;
use wire::peer_schemas::{PeerSchemasRequest, PeerSchemasResponse};

pub(super) struct PeerSchemas;

impl Api for PeerSchemas {
    type Request = PeerSchemasRequest;
    const NEEDS: &'static [Need] = NODE;
}

impl OnCoordinator<RegistryMachine> for PeerSchemas {
    type Part = ();

    fn start(
        _cx: &mut CoordinatorContext<'_>,
        request: PeerSchemasRequest,
        commands: &mut ShardCommands<RegistryMachine, ()>,
    ) -> PeerSchemasResponse {
        let Some(request) = from_peer(request) else {
            return PeerSchemasResponse {
                error_code: ErrorCode::InvalidRequest as i16,
                ..PeerSchemasResponse::default()
            };
        };
        commands.add(PartitionIndex(0), (), |token| Command::Call(token, Arc::new(request)));
        PeerSchemasResponse::default()
    }

    fn add_reply(
        _view: &View,
        response: &mut PeerSchemasResponse,
        (): (),
        outcome: Result<Response, ErrorCode>,
    ) {
        match outcome {
            Ok(Response { status, body, subjects }) => {
                response.status = i16::try_from(status).unwrap_or(500);
                response.body = body.into_bytes().into();
                response.subjects = subjects.into_iter().map(Into::into).collect();
            }
            Err(code) => response.error_code = code as i16,
        }
    }
}
