//! Members of a consumer group that act at random, lose responses, crash and come back, while the coordinator crashes, too. No
//! partition is ever read by two of them, and when all is calm at last, each is read by one.

use crate::consumers::metadata;
use crate::world::World;
use base::{Instant, Rng, Span};
use ottla_coordinator::group::{
    Command, ConsumerHeartbeat, Epoch, GroupConfig, GroupId, GroupState, InstanceId, Label, MemberId,
    Partitions, Reply, TopicFilter, TopicName,
};

/// Runs one seed.
pub(crate) fn run(seed: u64, steps: usize) {
    let mut rng = Rng::new(seed);
    let mut model = Model {
        world: World::new(GroupConfig::default()),
        clients: (0..rng.between(1, 6)).map(|_| Client::default()).collect(),
        partitions: ["5", "3"].map(String::from),
        ids: 0,
        is_calm: false,
        rng,
    };
    model.load_topics();
    (0..steps).for_each(|_| model.act());
    model.settle();
}

struct Model {
    rng: Rng,
    world: World,
    clients: Vec<Client>,
    /// Of topics `t` and `u`.
    partitions: [String; 2],
    ids: usize,
    /// Members do not change their subscriptions any more.
    is_calm: bool,
}

/// A member as a client library drives it.
#[derive(Default)]
struct Client {
    /// None while the process is down.
    member: Option<MemberId>,
    instance: Option<InstanceId>,
    epoch: Epoch,
    /// The topics to which it subscribes.
    topics: &'static [&'static str],
    /// It did not receive the last response, so the next request leaves nothing out.
    has_missed: bool,
    /// The partitions that it reads.
    owned: Partitions,
    beat_at: Instant,
}

impl Model {
    fn load_topics(&mut self) {
        let topics = ["t", "u"].into_iter().zip(self.partitions.iter().map(String::as_str));
        self.world.step(Command::MetadataChanged(metadata(topics)));
    }

    fn act(&mut self) {
        let at = self.rng.index(self.clients.len());
        match self.rng.below(40) {
            0 => {
                self.world.crash();
                self.load_topics();
            }
            1 => {
                let topic = self.rng.index(2);
                self.partitions[topic] = self.rng.between(1, 9).to_string();
                self.load_topics();
            }
            // The process dies, and reads nothing any more.
            2 => {
                self.clients[at] = Client { instance: self.clients[at].instance.clone(), ..Client::default() }
            }
            3 => {
                let epoch = if self.clients[at].instance.is_some() { Epoch::AWAY } else { Epoch::LEAVING };
                self.leave(at, epoch);
            }
            4..10 => self.pass(),
            _ => {
                let is_lost = self.rng.chance(1, 8);
                self.beat(at, is_lost);
            }
        }
        self.check();
    }

    fn pass(&mut self) {
        self.world.pass(Span::from_millis(self.rng.below(5_000)));
        // A client that is alive does not let its session end.
        for at in 0..self.clients.len() {
            if self.world.now.mono.since(self.clients[at].beat_at) > Span::from_secs(30) {
                self.beat(at, false);
            }
        }
    }

    fn request(&mut self, at: usize, epoch: Epoch) -> ConsumerHeartbeat {
        let is_joining = epoch == Epoch::JOINING;
        let client = &mut self.clients[at];
        let has_new_topics = is_joining || (!self.is_calm && self.rng.chance(1, 20));
        if has_new_topics {
            client.topics = if self.rng.chance(1, 3) { &["t", "u"] } else { &["t"] };
        }
        let is_full = is_joining || client.has_missed;
        let topics = client.topics.iter().map(|name| TopicName::from(*name)).collect();
        ConsumerHeartbeat {
            group: GroupId::from("g"),
            member: client.member.clone().unwrap(),
            epoch,
            instance: client.instance.clone(),
            rack: None,
            client_id: Label::from("c"),
            client_host: Label::from("/h"),
            rebalance_timeout: is_full.then_some(Span::from_secs(300)),
            topics: (is_full || has_new_topics).then_some(topics),
            pattern: None,
            assignor: None,
            owned: Some(client.owned.clone()),
            visible: TopicFilter::ALL,
            classic: None,
        }
    }

    fn beat(&mut self, at: usize, is_lost: bool) {
        if self.clients[at].member.is_none() {
            self.ids += 1;
            self.clients[at].member = Some(MemberId::from(format!("m{}", self.ids).as_str()));
            if self.clients[at].instance.is_none() && self.rng.chance(1, 4) {
                self.clients[at].instance = Some(InstanceId::from(format!("i{at}").as_str()));
            }
        }
        let request = self.request(at, self.clients[at].epoch);
        let token = self.world.token();
        let reply = self.world.step(Command::ConsumerHeartbeat(token, request)).replies.pop();
        let client = &mut self.clients[at];
        (client.beat_at, client.has_missed) = (self.world.now.mono, is_lost);
        match reply {
            _ if is_lost => {}
            Some((_, Reply::ConsumerHeartbeat(Ok(beat)))) => {
                client.epoch = beat.epoch;
                client.owned = beat.assignment.unwrap_or(core::mem::take(&mut client.owned));
            }
            // Whatever the error is, the member gives up everything and joins again.
            Some((_, Reply::ConsumerHeartbeat(Err(_)))) => {
                client.epoch = Epoch::JOINING;
                client.owned = Partitions::default();
            }
            other => panic!("{other:?}"),
        }
    }

    fn leave(&mut self, at: usize, epoch: Epoch) {
        if self.clients[at].member.is_none() {
            return;
        }
        let request = self.request(at, epoch);
        self.clients[at] = Client { instance: request.instance.clone(), ..Client::default() };
        let token = self.world.token();
        self.world.step(Command::ConsumerHeartbeat(token, request));
    }

    /// No partition has two readers.
    fn check(&self) {
        let mut all = Partitions::default();
        for client in &self.clients {
            assert!(!client.owned.intersects(&all), "two members read {:?}", client.owned);
            client.owned.iter().for_each(|(topic, partition, ())| all.insert(topic, partition, ()));
        }
    }

    fn settle(&mut self) {
        self.is_calm = true;
        for _ in 0..50 {
            self.world.pass(Span::from_secs(2));
            (0..self.clients.len()).for_each(|at| self.beat(at, false));
            self.check();
        }
        let group =
            self.world.hard.group(&GroupId::from("g")).and_then(|group| group.consumer_group()).unwrap();
        assert_eq!(group.state(), GroupState::Stable);
        let read: usize = self.clients.iter().map(|client| client.owned.len()).sum();
        let topics = group.topics().map(|name| usize::from(name.as_str() == "u"));
        let expected: usize = topics.map(|topic| self.partitions[topic].parse::<usize>().unwrap()).sum();
        assert_eq!(read, expected, "partitions without a reader");
    }
}
