//! Connections, requests and responses of the clients.

use super::network::{Direction, Piece};
use super::queue::Event;
use super::{Span, World};
use crate::clients::client::Client;
use crate::clients::frames::describe;
use crate::history::History;
use broker::{ConnId, EncodedFrame, Fragment};
use bytes::{Bytes, BytesMut};
use seglog::disk::DiskErrorKind;

impl World {
    /// Connects a client to the node that it has chosen, if the node serves clients.
    pub(super) fn connect(&mut self, name: u64) {
        let Some(client) = self.clients.get_mut(&name) else { return };
        let at = client.route.at();
        let is_open = !self.net.is_cut(super::network::Endpoint::Clients, super::network::Endpoint::Node(at));
        if !self.nodes[at].is_serving() || !is_open {
            client.route.try_another(&mut self.schedule);
            return;
        }
        client.connected = true;
        let conn = self.open_for_client(name, at);
        self.connections.insert(name, conn);
    }

    pub(super) fn client_of(&self, conn: ConnId) -> Option<u64> {
        self.connections.iter().find(|(_, own)| **own == conn).map(|(name, _)| *name)
    }

    pub(super) fn send_reply(&mut self, conn: ConnId, reply: &EncodedFrame) -> Result<(), String> {
        if reply.is_empty() {
            return Ok(());
        }
        let mut frame = BytesMut::new();
        for fragment in &reply.fragments {
            match fragment {
                Fragment::Bytes(bytes) => frame.extend_from_slice(bytes),
                Fragment::File { file, position, length } => {
                    let mut buffer = vec![0; *length as usize];
                    let read = match file.read_at(&mut buffer, *position) {
                        Ok(read) => read,
                        Err(error)
                            if matches!(error.kind, DiskErrorKind::Io(_) | DiskErrorKind::Lacks(_)) =>
                        {
                            // What began and cannot be ended ends the connection.
                            self.break_off(conn);
                            return Ok(());
                        }
                        Err(error) => return Err(error.to_string()),
                    };
                    if read < buffer.len() {
                        return Err("a reply promises bytes that its file does not have".into());
                    }
                    self.check_sent_batches(&buffer)?;
                    frame.extend_from_slice(&buffer);
                }
            }
        }
        self.trace.add(&frame);
        let frame = super::network::frame_in(&frame.freeze())?;
        self.send(conn, Direction::Out, Piece::Frame(frame));
        Ok(())
    }

    pub(super) fn reply(&mut self, name: u64, frame: Bytes) -> Result<(), String> {
        self.note_moment(name);
        let Some(client) = self.clients.get_mut(&name) else { return Ok(()) };
        self.trace.event(self.now.as_nanos(), "reply", || {
            let start = frame.iter().take(100).copied().collect::<Vec<_>>();
            format!("client {name}: {} bytes {}", frame.len(), start.escape_ascii())
        });
        client.reply(frame, &mut self.history)?;
        self.report.replies += 1;
        if client.route.is_elsewhere() {
            self.hang_up(name);
        }
        self.populate();
        let client = self.clients.get(&name);
        // A client without a node to ask retries less often.
        let slowness = match client {
            Some(client) if client.is_transactor() => 1 + 2 * u64::from(self.is_cluster()),
            Some(client) if client.is_looking() => 10,
            Some(client) if client.is_of_queue() => 4,
            Some(_) | None => u64::from(self.slowness),
        };
        let delay = self.some_micros(50, 20_000 * slowness);
        self.schedule_client(name, delay);
        Ok(())
    }

    pub(super) fn client_acts(&mut self, name: u64) -> Result<(), String> {
        self.note_moment(name);
        let wall = self.wall().wall;
        let Some(client) = self.clients.get_mut(&name) else { return Ok(()) };
        if client.acts_at.take_if(|at| *at == self.now).is_none()
            || client.is_waiting()
            || (self.history.is_of_cluster() && is_over(client, &self.history))
        {
            return Ok(());
        }
        let is_transactor = client.is_transactor();
        if !client.connected {
            self.connect(name);
            // A client that searches for a working node among many retries slowly.
            let is_hurried = !self.is_cluster() || (is_transactor && self.connections.contains_key(&name));
            let delay = self.some_micros(1_000, if is_hurried { 50_000 } else { 300_000 });
            self.schedule_client(name, delay);
            return Ok(());
        }
        if let Some(frame) = client.next_request(&mut self.rng, wall, &mut self.history) {
            let (correlation, at) = (client.correlation(), client.route.at() + 1);
            self.sent += u32::from(!client.is_looking() && !is_transactor && !client.is_of_queue());
            self.trace.event(self.now.as_nanos(), "ask", || {
                format!("client {name} of n{at}: {}", describe(&frame))
            });
            self.trace.add(&frame);
            let Some(conn) = self.connections.get(&name).copied() else { return Ok(()) };
            if is_transactor && self.sends_late(name, conn, &frame) {
                return Ok(());
            }
            self.send(conn, Direction::In, Piece::Frame(frame));
            if self.is_cluster() {
                let patience = self.some_micros(500_000, 8_000_000);
                self.at(patience, Event::Impatient(name, correlation));
            }
        } else if client.route.is_elsewhere() {
            self.hang_up(name);
        } else if let Some(rest) = client.take_rest() {
            self.schedule_client(name, rest);
        }
        Ok(())
    }

    /// After a timeout, a client tries another node.
    pub(super) fn time_out_client(&mut self, name: u64, correlation: i32) {
        let Some(client) = self.clients.get_mut(&name) else { return };
        if client.is_waiting() && client.correlation() == correlation {
            client.route.try_another(&mut self.schedule);
            self.hang_up(name);
        }
    }

    /// A client's process has ended. The node notices it before data that is still on the way.
    pub(super) fn hang_up(&mut self, name: u64) {
        if let Some(conn) = self.connections.get(&name).copied() {
            self.hang_up_client(conn);
        }
        self.disconnect(name);
    }

    pub(super) fn disconnect(&mut self, name: u64) {
        self.connections.remove(&name);
        if let Some(client) = self.clients.get_mut(&name) {
            client.disconnected(&mut self.history);
            let delay = self.some_micros(1_000, 20_000);
            self.schedule_client(name, delay);
        }
    }

    /// Lets a client act after a while, unless it will before that.
    pub(super) fn schedule_client(&mut self, name: u64, delay: Span) {
        let at = self.now + delay;
        let Some(client) = self.clients.get_mut(&name) else { return };
        if client.acts_at.is_none_or(|earlier| earlier > at) {
            client.acts_at = Some(at);
            self.at(delay, Event::Client(name));
        }
    }
}

/// True for a client of a topic that was deleted.
fn is_over(client: &Client, history: &History) -> bool {
    client.partition().is_some_and(|(topic, _)| history.era(topic) > 0)
}
