//! The connections between the brokers of a world.

use super::World;
use crate::{ConnId, Input, LinkFailure, LinkId, Owner};
use bytes::Bytes;
use wire::{ApiKey, Reader, RequestHead};

impl World {
    pub(in crate::replication::tests) fn sever(&mut self, one: usize, other: usize) {
        self.severed.extend([(one, other), (other, one)]);
        self.drop_links(one, other);
        self.rest();
    }

    pub(in crate::replication::tests) fn heal(&mut self) {
        self.severed.clear();
        self.advance(1_000);
    }

    pub(super) fn drop_links(&mut self, one: usize, other: usize) {
        for (from, to) in [(one, other), (other, one)] {
            let gone: Vec<_> = self.brokers[from]
                .links
                .iter()
                .filter(|(_, (target, _))| *target == to)
                .map(|it| *it.0)
                .collect();
            for link in gone {
                self.end_link(from, link);
                let down = Input::LinkDown { link, reason: LinkFailure::Lost };
                self.brokers[from].queue.push_back((Owner::Replication, down));
            }
        }
    }

    pub(super) fn end_link(&mut self, from: usize, link: LinkId) {
        let Some((to, conn)) = self.brokers[from].links.remove(&link) else { return };
        self.brokers[to].callers.remove(&conn);
        self.brokers[to].queue.push_back((Owner::Reactor(0), Input::Closed { conn }));
    }

    pub(super) fn dial(&mut self, from: usize, dial: &crate::Dial) {
        let to: usize = dial.host.strip_prefix('n').unwrap().parse().unwrap();
        assert_eq!(dial.port, 9_000, "not the peers' listener");
        let link = dial.link;
        if self.severed.contains(&(from, to)) || !self.brokers[to].is_up {
            let down = Input::LinkDown { link, reason: LinkFailure::Lost };
            return self.brokers[from].queue.push_back((Owner::Replication, down));
        }
        let conn = self.connect_by(to, "PEERS");
        self.brokers[from].links.insert(link, (to, conn));
        self.brokers[to].callers.insert(conn, (from, link));
        self.brokers[from].queue.push_back((Owner::Replication, Input::LinkUp { link }));
    }

    pub(super) fn connect_by(&mut self, to: usize, listener: &str) -> ConnId {
        self.next_conn += 1;
        let conn = ConnId(self.next_conn);
        let input = Input::Connected {
            conn,
            peer: ([10, 0, 0, 7], 0).into(),
            listener: listener.into(),
            subject: None,
        };
        self.brokers[to].queue.push_back((Owner::Reactor(0), input));
        conn
    }

    pub(super) fn send_link(&mut self, from: usize, link: LinkId, frame: &Bytes) {
        let Some((to, conn)) = self.brokers[from].links.get(&link).copied() else { return };
        let frame = frame.slice(wire::frame::SIZE_BYTES..);
        let head = RequestHead::decode(&mut Reader::new(frame.clone())).unwrap();
        if self.keeps_reports == Some(from) && head.api_key == ApiKey::PeerProgress as i16 {
            return self.reports.push((to, conn, frame));
        }
        self.brokers[to].queue.push_back((Owner::Reactor(0), Input::Frame { conn, frame }));
    }
}
