//! Snapshots between nodes: a member that is too far behind for the log fetches the file in pieces.
//!
//! The fetch has a link of its own. Responses leave a connection in order, and the link to the controller may have a request
//! that waits for a commit, which in turn may wait for this member to catch up.

use super::Metadata;
use super::peers::Side;
use crate::owner::effects::{Effects, Level};
use crate::peer::LinkEvent;
use crate::raft_store::StoreError;
use base::{BrokerId, Instant, Now, Span, hit};
use bytes::{Bytes, BytesMut};
use quorum::{SnapshotOffer, SnapshotPoint};
use wire::peer_snapshot::{PeerSnapshotRequest, PeerSnapshotResponse};
use wire::{Message as _, Reader};

/// Bytes of a piece.
const PIECE_BYTES: i32 = 1 << 20;
/// How long a piece may take. After that, the fetch starts again with the next offer.
const PIECE_TIMEOUT: Span = Span::from_secs(10);
/// A larger one is not fetched.
const SNAPSHOT_BYTES_MAX: u64 = 256 << 20;

/// A snapshot that is being fetched.
#[derive(Debug)]
pub(super) struct Fetching {
    point: SnapshotPoint,
    from: BrokerId,
    file: BytesMut,
    /// The deadline for the link to be up, or for the request in flight.
    until: Instant,
}

impl Metadata {
    /// A piece of the latest snapshot's file, with the file's size; `None` if it is not that of `point`.
    pub(crate) fn piece(
        &self,
        point: (u64, u64),
        position: u64,
        bytes_max: usize,
    ) -> Result<Option<(u64, Bytes)>, StoreError> {
        self.store.piece(point, position, bytes_max)
    }

    /// Starts to fetch the offered snapshot.
    pub(super) fn begin_fetch(
        &mut self,
        now: Now,
        SnapshotOffer { from, point }: SnapshotOffer,
        fx: &mut Effects,
    ) {
        let nodes = &self.peers.nodes;
        let Some((from, address)) = nodes.node(from).and_then(|node| Some((node, nodes.address(node)?)))
        else {
            // It will be offered again.
            return self.quorum.fetched(false);
        };
        self.peers.side_links.ensure(Side::Snapshot(from), address, fx);
        self.fetching =
            Some(Fetching { point, from, file: BytesMut::new(), until: now.mono + PIECE_TIMEOUT });
    }

    /// Handles an event of the link that the snapshot is fetched over. It has at most one request in flight.
    pub(super) fn fetch_event(&mut self, now: Now, node: BrokerId, event: LinkEvent<Side>, fx: &mut Effects) {
        let Some(fetching) = self.fetching.take_if(|fetching| fetching.from == node) else { return };
        match event {
            LinkEvent::Up { peer, .. } if peer.node == node => self.ask_piece(now, fetching, fx),
            LinkEvent::Up { .. } | LinkEvent::Down { .. } => {
                hit!(snapshot_fetch_failed);
                self.end_fetch(node, false, fx);
            }
            LinkEvent::Response { body, .. } => self.take_piece(now, fetching, body, fx),
        }
    }

    fn ask_piece(&mut self, now: Now, fetching: Fetching, fx: &mut Effects) {
        let number = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        let request = PeerSnapshotRequest {
            index: number(fetching.point.index),
            term: number(fetching.point.term),
            position: number(fetching.file.len() as u64),
            max_bytes: PIECE_BYTES,
            ..PeerSnapshotRequest::default()
        };
        match self.peers.side_links.send_request(Side::Snapshot(fetching.from), &request, fx) {
            Some(_) => self.fetching = Some(Fetching { until: now.mono + PIECE_TIMEOUT, ..fetching }),
            None => self.end_fetch(fetching.from, false, fx),
        }
    }

    fn take_piece(&mut self, now: Now, mut fetching: Fetching, mut body: Reader, fx: &mut Effects) {
        let from = fetching.from;
        let piece = PeerSnapshotResponse::decode(&mut body, 0).ok().filter(|piece| piece.error_code == 0);
        let Some(piece) = piece else {
            hit!(snapshot_fetch_refused);
            return self.end_fetch(from, false, fx);
        };
        fetching.file.extend_from_slice(&piece.chunk);
        let size = u64::try_from(piece.size).unwrap_or(0);
        if size > SNAPSHOT_BYTES_MAX {
            let text = format!(
                "The metadata's snapshot has {size} bytes: more than {SNAPSHOT_BYTES_MAX} are not fetched"
            );
            fx.log(Level::Error, text);
            return self.end_fetch(from, false, fx);
        }
        if (fetching.file.len() as u64) < size && !piece.chunk.is_empty() {
            return self.ask_piece(now, fetching, fx);
        }
        let well = self.store.take_file(&fetching.point, fetching.file.freeze());
        if !well {
            fx.log(
                Level::Warn,
                format!("A snapshot of the metadata from node {from} was damaged on its way"),
            );
        }
        self.end_fetch(from, well, fx);
    }

    /// Cancels the fetch if the node does not respond in time.
    pub(super) fn expire_fetch(&mut self, now: Now, fx: &mut Effects) {
        let Some(Fetching { from, until, .. }) = &self.fetching else { return };
        let (from, until) = (*from, *until);
        if until <= now.mono {
            self.fetch_failed_from(from, fx);
        } else {
            fx.wake(until);
        }
    }

    /// Cancels the fetch if it is from this node, whose link is lost.
    pub(super) fn fetch_failed_from(&mut self, node: BrokerId, fx: &mut Effects) {
        if self.fetching.take_if(|fetching| fetching.from == node).is_some() {
            hit!(snapshot_fetch_failed);
            self.end_fetch(node, false, fx);
        }
    }

    fn end_fetch(&mut self, from: BrokerId, well: bool, fx: &mut Effects) {
        self.peers.side_links.close(Side::Snapshot(from), fx);
        self.quorum.fetched(well);
    }
}
