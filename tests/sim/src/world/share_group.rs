//! A share group among the other clients. Its queue has to drain once the faults have ended.

use super::{Span, World};
use crate::clients::client::Client;
use crate::clients::share::{QueueClient, TOPIC};
use crate::history::queue::{Moment, Queue};
use base::Rng;

impl World {
    pub(super) fn add_share_group(&mut self) {
        let mut rng = Rng::new(self.options.seed).fork(10);
        self.history.queue = Queue::draw(&mut rng);
        // In a cluster, the dead letters need as many replicas as the faults of this run assume.
        self.history.queue.names_dead_letter_topic = self.nodes.len() > 1;
        let first = self.clients.keys().next_back().copied().unwrap_or(0) + 1;
        let workers = (first + 2..first + rng.between(5, 8)).map(QueueClient::worker);
        let all =
            [QueueClient::feeder(self.history.replicas()), QueueClient::auditor()].into_iter().chain(workers);
        for (name, client) in (first..).zip(all) {
            self.add_client(Client::of_queue(name, client));
        }
    }

    /// Tells the checker when and where a client is about to send or receive.
    pub(super) fn note_moment(&mut self, client: u64) {
        let Some(client) = self.clients.get(&client).filter(|client| client.is_of_queue()) else { return };
        let node = &self.nodes[client.route.at()];
        let epoch = node
            .booted()
            .and_then(|booted| Some(booted.view().image.topic(TOPIC)?.partitions[0].leader_epoch));
        let process = (node.index, node.incarnation);
        self.history.queue.now = Moment { at: self.now, wall: self.wall().wall, process, epoch };
    }

    pub(super) fn drain_queue(&mut self) -> Result<(), String> {
        self.history.queue.is_draining = true;
        let until = self.now + Span::from_secs(90);
        while self.history.queue.unfinished().next().is_some() {
            if self.now > until {
                let left: Vec<_> = self.history.queue.unfinished().collect();
                return Err(format!("the offsets {left:?} of the queue are lost, stuck or overtaken"));
            }
            self.step()?;
        }
        self.report.queued = self.history.queue.record_count();
        Ok(())
    }
}
