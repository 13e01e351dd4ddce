//! PeerHello (Ottla's own): the first request of every link. Both nodes identify themselves and their API versions.

use super::access::Access;
use super::{Api, Malformed, NODE, Need};
use crate::node::identity::{Address, Identity, MIXED_RELEASES};
use crate::node::refusals::Joiner;
use crate::node::request::{EncodedFrame, RawRequest};
use crate::owner::effects::Effects;
use crate::reactor::Reactor;
use crate::security::authorizer::{CLUSTER_NAME, Operation, ResourceType};
use crate::security::caller::{Caller, Principal};
use base::{BrokerId, Now, Uuid, hit, planted};
use cluster::config::{INTER_BROKER_LEVEL, Route};
use cluster::controller::OTTLA_VERSION;
use cluster::health::{ProbeSize, Report};
use wire::ErrorCode;
use wire::peer_hello::{PeerApi, PeerHelloRequest, PeerHelloResponse};

/// A longer cluster id of a refused node is cut off in findings.
const CLUSTER_NAME_CHARS_MAX: usize = 255;

pub(super) struct PeerHello;

impl Api for PeerHello {
    type Request = PeerHelloRequest;
    const NEEDS: &'static [Need] = NODE;
}

/// The APIs that this node serves to other nodes, with their versions. Nodes of two releases use the older one's
/// versions.
pub(crate) fn api_versions_for_nodes() -> Vec<PeerApi> {
    let range = |row: &super::Entry| PeerApi {
        api_key: row.key as i16,
        min_version: *row.served.start(),
        max_version: *row.served.end(),
        ..PeerApi::default()
    };
    super::TABLE.iter().chain(super::PEER_TABLE).map(range).collect()
}

pub(super) fn handle(
    reactor: &mut Reactor,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<PeerHello>(&raw)?;
    let node = reactor.view.node.clone();
    let own: Uuid = reactor.view.image.cluster_id;
    let is_other = !request.cluster_id.is_zero() && request.cluster_id != own && !planted!(E12);
    let (route, takes_quorum) =
        node.config.peers.accepted_on(&raw.caller.listener).unwrap_or((Route::Own, false));
    let is_probe = request.probe.is_some();
    let report = request.health_report.as_deref().and_then(Report::decode);
    let is_for_quorum = takes_quorum && (request.is_controller || node.config.roles.controller);
    let standing = standing(reactor, &raw.caller, route, is_for_quorum);
    let response = if let Err(message) = standing {
        node.audit.refused(&raw.caller, Operation::ClusterAction, ResourceType::Cluster, CLUSTER_NAME);
        refused(ErrorCode::ClusterAuthorizationFailed, message)
    } else if is_other {
        hit!(node_of_another_cluster_refused);
        let (id, theirs) = (node.config.node_id, request.cluster_id);
        let message = format!(
            "node {id} belongs to cluster {own}, not to {theirs}. These ids are drawn when a cluster forms, whatever CLUSTER_ID is. If a \
             controller has formed a new cluster after losing its disk, empty its data directory and name the other controllers in its \
             controller.quorum.bootstrap.servers. If there are none, stop all nodes, and run `ottla cluster recover DIR --dry-run` on a broker"
        );
        PeerHelloResponse { cluster_id: own, ..refused(ErrorCode::InconsistentClusterId, message) }
    } else if node.is_migrating && request.level == 0 {
        refused(ErrorCode::UnsupportedVersion, MIXED_RELEASES.to_owned())
    } else if route == Route::Broker
        && (!is_probe || report.is_some())
        && reactor.view.image.feature_level(OTTLA_VERSION) < INTER_BROKER_LEVEL
    {
        refused(
            ErrorCode::UnsupportedVersion,
            format!("it has not replayed ottla.version={INTER_BROKER_LEVEL} yet"),
        )
    } else {
        let identity = Identity {
            cluster_id: request.cluster_id,
            node: BrokerId(request.node_id),
            directory: request.directory_id,
            address: Address::of_quorum(&request.host, request.port),
            is_controller: request.is_controller,
            is_migrating: false,
            logins: None,
        };
        if !is_probe || report.is_some() {
            let replicator = (standing == Ok(Standing::Replicator))
                .then(|| raw.caller.replicator.as_ref().unwrap_or(&raw.caller).clone());
            reactor.peer_hello(raw.token.conn, identity, (takes_quorum && !is_probe, replicator), fx);
        }
        let sender = (standing == Ok(Standing::Node)).then_some(BrokerId(request.node_id));
        let accepted = PeerHelloResponse {
            cluster_id: own,
            node_id: node.config.node_id.0,
            directory_id: node.directory_id,
            level: cluster::LEVEL_17,
            ..PeerHelloResponse::default()
        };
        if let Some(report) = report {
            let size = if request.padding.is_some() { ProbeSize::Full } else { ProbeSize::Small };
            let (health_report, padding) = exchange(reactor, sender, report, now).into_fields(size);
            PeerHelloResponse { health_report, padding, ..accepted }
        } else {
            let cluster_name = (node.cluster_id != own.to_string()).then(|| node.cluster_id.clone().into());
            PeerHelloResponse { apis: api_versions_for_nodes(), cluster_name, ..accepted }
        }
    };
    if is_for_quorum && route == Route::Own {
        note_joiner(reactor, &request, &response, now);
    }
    let response = super::encode::<PeerHello>(&raw, response)?;
    reactor.complete(raw.token, EncodedFrame::bytes(response), fx);
    Ok(())
}

/// Keeps the reason why a node does not join, whichever end has refused.
fn note_joiner(reactor: &Reactor, request: &PeerHelloRequest, response: &PeerHelloResponse, now: Now) {
    let mismatch = || {
        let theirs = String::from_utf8_lossy(request.expected_cluster.as_ref()?);
        let theirs: String = theirs.chars().take(CLUSTER_NAME_CHARS_MAX).collect();
        let own = &reactor.view.node.cluster_id;
        Some(format!("its CLUSTER_ID (ottla.cluster.id) is {theirs:?}, and that of this cluster is {own}"))
    };
    if let Some(why) = response.error_message.as_deref().map(str::to_owned).or_else(mismatch) {
        reactor.shared.refusals.note_joiner(Joiner::Node(BrokerId(request.node_id)), &why, now.mono);
    }
}

/// What an accepted peer may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    /// Everything.
    Node,
    /// Only replicate partitions.
    Replicator,
}

/// A member of the quorum can change all metadata, so it has to be a node.
fn standing(
    reactor: &Reactor,
    caller: &Caller,
    route: Route,
    is_for_quorum: bool,
) -> Result<Standing, String> {
    let (view, config) = (&*reactor.view, &reactor.view.node.config);
    if caller.principal == Principal::ANONYMOUS
        && let Some(why) = view.refuses_anonymous_nodes(&reactor.shared)
    {
        return Err(why);
    }
    let is_allowed =
        caller.replicator.is_none() && Access::of::<PeerHello>(view, caller).silent().cluster().is_ok();
    let as_node = match is_allowed {
        true => config.node_identities(route).check_user(&caller.principal.name),
        false => Err(format!("{} is not allowed {}", caller.principal, NODE[0])),
    };
    if as_node.is_ok() || is_for_quorum || caller.principal.has_token {
        return as_node.map(|()| Standing::Node);
    }
    config.check_replicator(route, &view.image.acls, &caller.subject()).map(|()| Standing::Replicator)
}

fn refused(code: ErrorCode, message: String) -> PeerHelloResponse {
    PeerHelloResponse {
        error_code: code.code(),
        error_message: Some(message.into()),
        ..PeerHelloResponse::default()
    }
}

/// Keeps the health report of a probe, and returns this node's own. Reports can demote brokers, so that of a
/// mere replicator is dropped: it arrives with the response to this node's own probe.
fn exchange(reactor: &Reactor, sender: Option<BrokerId>, report: Report, now: Now) -> Report {
    let board = &reactor.shared.health.board;
    if let Some(sender) = sender {
        board.received(sender, now.mono, report);
    }
    board.report(now.wall)
}
