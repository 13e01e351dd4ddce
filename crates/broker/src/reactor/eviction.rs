//! Disconnects the clients of a broker that is cut off from its cluster, or still starting. A lost connection is the one signal
//! after which every client library refreshes its metadata and looks for its coordinators again.

use super::Reactor;
use crate::node::request::ConnId;
use crate::owner::effects::Effects;
use base::{PartitionIndex, planted};
use cluster::Topic;

impl Reactor {
    /// Whether another broker may lead a partition without this one's knowledge. A write would then time out,
    /// or with `acks=1` be acknowledged and lost.
    pub(super) fn may_have_lost(&self, topic: &Topic, index: i32) -> bool {
        self.shared.health.board.is_cut_off()
            && topic.partition(PartitionIndex(index)).is_some_and(|state| state.isr.len() > 1)
    }

    /// A broker without a controller listener accepts connections before it has current metadata, for the other nodes. A client
    /// would miss topics there, and its credentials and ACLs. Returns true if it was disconnected.
    pub(super) fn disconnect_if_early(&mut self, conn: ConnId, fx: &mut Effects) -> bool {
        let config = &self.view.node.config;
        let is_early = !self.was_registered
            && !planted!(I8)
            && config.roles.broker
            && self.connections.get(&conn).map(|it| it.caller()).is_some_and(|caller| {
                caller.node.is_none() && !config.listeners.is_controller_listener(&caller.listener)
            });
        if is_early {
            self.remove_connection(conn, fx);
            fx.close.push(conn);
        }
        is_early
    }

    pub(super) fn disconnect_clients(&mut self, fx: &mut Effects) {
        let clients =
            self.connections.iter().filter(|(_, it)| it.counted.is_some() && it.caller().node.is_none());
        for conn in clients.map(|(conn, _)| *conn).collect::<Vec<_>>() {
            self.remove_connection(conn, fx);
            fx.close.push(conn);
        }
    }
}
