//! A node for tests: all owners over a disk in memory, driven to rest after every input.
//!
//! Jobs run at once unless the test holds them back. Time stands still unless the test moves it.

use crate::boot::boot_with;
use crate::security::authorizer::{AllowAll, Authorizer};
use crate::test_keys::TestKeys;
use crate::{Boot, Booted, ConnId, Effects, Fragment, Input, Job, Owner};
use base::{Now, Span, Timestamp, Uuid};
use bytes::Bytes;
use cluster::Endpoint;
use cluster::config::{Layers, NodeConfig, Overrides};
use seglog::disk::MemDisk;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use wire::create_topics::{CreatableTopic, CreateTopicsRequest};
use wire::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use wire::find_coordinator::FindCoordinatorRequest;
use wire::metadata::MetadataRequest;
use wire::sasl_authenticate::SaslAuthenticateRequest;
use wire::sasl_handshake::SaslHandshakeRequest;
use wire::{Message as _, Reader, Request};

/// Which jobs a test holds back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hold {
    Nothing,
    Flushes,
    Inventories,
    Loads,
    Prefetches,
    Removals,
    Validations,
}

pub(crate) struct TestNode {
    pub(crate) disk: MemDisk,
    pub(crate) keys: Arc<TestKeys>,
    booted: Booted,
    pub(crate) now: Now,
    queue: VecDeque<(Owner, Input)>,
    pub(crate) hold: Hold,
    pub(crate) held: Vec<(Owner, Job)>,
    pub(crate) replies: BTreeMap<ConnId, VecDeque<Bytes>>,
    pub(crate) closed: Vec<ConnId>,
    pub(crate) log: Vec<String>,
    /// How many snapshots of the metadata were begun.
    pub(crate) snapshots: usize,
    next_connection: u64,
}

/// A request that is under way.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sent {
    pub(crate) conn: ConnId,
    pub(crate) version: i16,
}

fn settings() -> Overrides {
    [
        ("log.dirs", "data"),
        ("offsets.topic.num.partitions", "4"),
        ("group.initial.rebalance.delay.ms", "0"),
        ("offsets.retention.minutes", "60"),
        ("log.segment.delete.delay.ms", "0"),
        // `alice` and `bob` can log in to a listener of its own.
        ("listeners", "PLAINTEXT://127.0.0.1:9092,LOGIN://127.0.0.1:9094,SSL://127.0.0.1:9095"),
        ("ssl.keystore.location", "node.pem"),
        ("ssl.principal.mapping.rules", "RULE:^CN=([a-z]+)$/$1/"),
        ("listener.security.protocol.map", "LOGIN:SASL_PLAINTEXT"),
        ("listener.name.login.sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
        (
            "listener.name.login.plain.sasl.jaas.config",
            "PlainLoginModule required user_alice=secret user_bob=secret;",
        ),
        ("delegation.token.secret.key", "key"),
    ]
    .map(|(key, value)| (key.to_owned(), value.to_owned()))
    .into()
}

impl TestNode {
    /// A node on an empty disk, with the offsets topic and a topic `t` of three partitions.
    pub(crate) fn new() -> Self {
        Self::guarded_by(Arc::new(AllowAll))
    }

    /// The same with an authorizer of its own.
    pub(crate) fn guarded_by(authorizer: Arc<dyn Authorizer>) -> Self {
        let now = Now { wall: Timestamp(1_000_000_000), ..Now::default() };
        let mut node = Self::start(MemDisk::new(), now, Hold::Nothing, authorizer);
        node.create("t", 3);
        node.call(0, &FindCoordinatorRequest { key: "g".into(), ..Default::default() });
        node
    }

    /// A node on a disk that may be another one's.
    fn holding(disk: MemDisk, now: Now, hold: Hold) -> Self {
        Self::start(disk, now, hold, Arc::new(AllowAll))
    }

    fn start(disk: MemDisk, now: Now, hold: Hold, authorizer: Arc<dyn Authorizer>) -> Self {
        let (none, fixed) = (Overrides::new(), settings());
        let layers = Layers { broker: &none, cluster: &none, fixed: &fixed };
        let keys = Arc::<TestKeys>::default();
        let boot_now = Boot {
            config: NodeConfig::resolve(&layers).unwrap(),
            fixed,
            disk: Arc::new(disk.clone()),
            directory: "data".into(),
            more_disks: Vec::new(),
            journal_sizes: seglog::dir::JournalSizes::tiny(16 << 10),
            tier_sizes: tier::Sizes::TINY,
            boot_id: format!("boot-{}", disk.operations()),
            endpoints: vec![Endpoint { listener: "PLAINTEXT".into(), host: "node".into(), port: 9092 }],
            reactors: 1,
            seed: 7,
            secret: auth::NodeSecret::new([7; 32]),
            audit: Arc::new(crate::security::audit::NoAudit),
            tokens: Arc::new(auth::sasl::NoTokens),
            kerberos: Arc::new(auth::sasl::NoKerberos),
            check_stores: crate::test_keys::check_stores,
            encryption: keys.clone(),
        };
        let booted = boot_with(boot_now, now, authorizer).unwrap();
        let mut node = Self {
            disk,
            keys,
            booted,
            now,
            queue: VecDeque::new(),
            hold,
            held: Vec::new(),
            replies: BTreeMap::new(),
            closed: Vec::new(),
            log: Vec::new(),
            snapshots: 0,
            next_connection: 0,
        };
        let mut fx = Effects::default();
        node.booted.metadata.start(now, &mut fx);
        node.carry_out(Owner::Metadata, fx);
        node.rest();
        assert!(node.booted.metadata.is_serving());
        node
    }

    /// The power goes, with all that was not flushed, and comes back.
    pub(crate) fn crash(&mut self) {
        let disk = self.disk.crash_clone(&mut base::Rng::new(3), 0);
        *self = Self::holding(disk, self.now, Hold::Nothing);
    }

    /// The process ends and starts again; the page cache is still there.
    pub(crate) fn restart(&mut self, hold: Hold) {
        let disk = self.disk.crash_clone(&mut base::Rng::new(3), 100);
        *self = Self::holding(disk, self.now, hold);
    }

    fn carry_out(&mut self, owner: Owner, fx: Effects) {
        assert_eq!(fx.fatal, None);
        for job in fx.jobs {
            let is_held = match self.hold {
                Hold::Nothing => false,
                Hold::Flushes => matches!(job, Job::Partition(replica::Job::Flush(_))),
                Hold::Inventories => {
                    matches!(&job, Job::Upkeep(upkeep) if matches!(**upkeep, crate::job::Upkeep::Inventory(_)))
                }
                Hold::Loads => matches!(job, Job::LoadShard(_)),
                Hold::Prefetches => matches!(job, Job::Prefetch(_)),
                Hold::Removals => matches!(job, Job::Remove(_)),
                Hold::Validations => matches!(job, Job::Validate(_)),
            };
            self.snapshots += usize::from(matches!(job, Job::SnapshotMetadata { .. }));
            if is_held {
                self.held.push((owner, job));
            } else {
                let done = job.run(&self.booted.shared);
                self.queue.push_back((owner, Input::JobDone(done)));
            }
        }
        self.queue.extend(fx.mail.into_iter().map(|(to, mail)| (to, Input::Mail(mail))));
        for (conn, reply) in fx.responses {
            let mut frame = Vec::new();
            for fragment in reply.fragments {
                match fragment {
                    Fragment::Bytes(bytes) => frame.extend_from_slice(&bytes),
                    Fragment::File { file, position, length } => {
                        let start = frame.len();
                        frame.resize(start + length as usize, 0);
                        assert_eq!(file.read_at(&mut frame[start..], position), Ok(length as usize));
                    }
                }
            }
            let frame = Bytes::from(frame).slice(wire::frame::SIZE_BYTES..);
            self.replies.entry(conn).or_default().push_back(frame);
        }
        self.closed.extend(fx.close);
        self.log.extend(fx.log.into_iter().map(|line| line.text));
    }

    fn rest(&mut self) {
        while let Some((owner, input)) = self.queue.pop_front() {
            let mut fx = Effects::default();
            self.booted.handle(owner, self.now, input, &mut fx);
            self.carry_out(owner, fx);
        }
    }

    /// Lets the jobs run that were held back.
    pub(crate) fn release(&mut self) {
        self.hold = Hold::Nothing;
        for (owner, job) in core::mem::take(&mut self.held) {
            let done = job.run(&self.booted.shared);
            self.queue.push_back((owner, Input::JobDone(done)));
        }
        self.rest();
    }

    /// Runs the jobs that were held back, and drops their results.
    pub(crate) fn run_held(&mut self) {
        assert!(!self.held.is_empty());
        self.held.drain(..).for_each(|(_, job)| drop(job.run(&self.booted.shared)));
    }

    /// The last flush of a shutdown.
    pub(crate) fn shut_down(&self) {
        assert!(crate::close(&self.booted.shared, &self.booted.latest_view).is_empty());
    }

    /// Both clocks go on, second by second.
    pub(crate) fn advance(&mut self, seconds: u64) {
        (0..seconds).for_each(|_| self.pass(Span::from_secs(1)));
    }

    /// Both clocks go on by one step.
    pub(crate) fn pass(&mut self, step: Span) {
        self.now = Now { mono: self.now.mono + step, wall: self.now.wall.plus(step) };
        self.queue.extend(Owner::others().chain([Owner::Reactor(0)]).map(|owner| (owner, Input::Tick)));
        self.rest();
    }

    /// Sends a request on a connection of its own.
    pub(crate) fn send<R: Request>(&mut self, version: i16, request: &R) -> Sent {
        let conn = self.connect();
        self.send_on(conn, version, request)
    }

    pub(crate) fn connect(&mut self) -> ConnId {
        self.connect_by("PLAINTEXT")
    }

    pub(crate) fn connect_by(&mut self, listener: &str) -> ConnId {
        self.connect_as(listener, None)
    }

    /// Connects with a certificate of this name.
    pub(crate) fn connect_as(&mut self, listener: &str, subject: Option<&str>) -> ConnId {
        self.next_connection += 1;
        let conn = ConnId(self.next_connection);
        let (peer, subject) = (([10, 0, 0, 7], 50_000).into(), subject.map(str::to_owned));
        let connected = Input::Connected { conn, peer, listener: listener.into(), subject };
        self.queue.push_back((Owner::Reactor(0), connected));
        conn
    }

    /// Connects and logs in.
    pub(crate) fn log_in(&mut self, user: &str) -> ConnId {
        let conn = self.connect_by("LOGIN");
        let sent = self.send_on(conn, 1, &SaslHandshakeRequest { mechanism: "PLAIN".into() });
        assert_eq!(self.reply::<SaslHandshakeRequest>(sent).unwrap().error_code, 0);
        let auth_bytes = format!("\0{user}\0secret").into_bytes().into();
        let sent = self.send_on(conn, 2, &SaslAuthenticateRequest { auth_bytes, ..Default::default() });
        assert_eq!(self.reply::<SaslAuthenticateRequest>(sent).unwrap().error_code, 0);
        conn
    }

    pub(crate) fn close(&mut self, conn: ConnId) {
        self.queue.push_back((Owner::Reactor(0), Input::Closed { conn }));
        self.rest();
    }

    /// Sends a request on a connection that there is.
    pub(crate) fn send_on<R: Request>(&mut self, conn: ConnId, version: i16, request: &R) -> Sent {
        let encoded = wire::encode_request(1, Some(&"client".into()), version, request).unwrap();
        self.send_frame(conn, encoded.bytes.slice(wire::frame::SIZE_BYTES..));
        Sent { conn, version }
    }

    /// Sends a frame, given without its size.
    pub(crate) fn send_frame(&mut self, conn: ConnId, frame: Bytes) {
        self.queue.push_back((Owner::Reactor(0), Input::Frame { conn, frame }));
        self.rest();
    }

    pub(crate) fn shared(&self) -> &crate::Shared {
        &self.booted.shared
    }

    pub(crate) fn id(&self) -> base::BrokerId {
        self.booted.metadata.view().node.config.node_id
    }

    pub(crate) fn reactor(&mut self) -> &mut crate::Reactor {
        &mut self.booted.reactors[0]
    }

    /// The reply to a request, once it is there.
    pub(crate) fn reply<R: Request>(&mut self, sent: Sent) -> Option<R::Response> {
        let frame = self.replies.get_mut(&sent.conn)?.pop_front()?;
        let mut reader = Reader::new(frame);
        wire::decode_response_head(&mut reader, R::KEY, sent.version).unwrap();
        let response = R::Response::decode(&mut reader, sent.version).unwrap();
        assert_eq!(reader.remaining(), 0, "bytes after a {} response", R::KEY.name());
        Some(response)
    }

    /// Sends a request that is answered without anything else happening.
    pub(crate) fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        let sent = self.send(version, request);
        self.reply::<R>(sent).unwrap_or_else(|| panic!("no reply to {} v{version}", R::KEY.name()))
    }

    /// The same in the newest version.
    pub(crate) fn latest<R: Request>(&mut self, request: &R) -> R::Response {
        self.call(*R::VERSIONS.end(), request)
    }

    pub(crate) fn create(&mut self, name: &str, partitions: i32) {
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions: partitions,
            replication_factor: 1,
            ..Default::default()
        };
        let created = self.call(2, &CreateTopicsRequest { topics: vec![topic], ..Default::default() });
        assert_eq!(created.topics[0].error_code, 0);
    }

    pub(crate) fn delete(&mut self, name: &str) {
        if cluster::is_internal(name) {
            assert_eq!(self.latest(&lift_protection(name)).responses[0].error_code, 0);
        }
        let topic = DeleteTopicState { name: Some(name.into()), ..Default::default() };
        let deleted = self.latest(&DeleteTopicsRequest { topics: vec![topic], ..Default::default() });
        assert_eq!(deleted.responses[0].error_code, 0);
    }

    pub(crate) fn topic_id(&mut self, name: &str) -> Uuid {
        let metadata = self.latest(&MetadataRequest { topics: None, ..Default::default() });
        let is_it = |topic: &&wire::metadata::MetadataResponseTopic| topic.name.as_deref() == Some(name);
        metadata.topics.iter().find(is_it).unwrap().topic_id
    }

    /// A partition of the offsets topic.
    pub(crate) fn shard(&self, group: &str) -> Arc<replica::Replica> {
        let view = self.booted.view();
        let (index, _) = view.group_partition(group).unwrap();
        let topic = view.image.topic(cluster::OFFSETS_TOPIC).unwrap().id;
        view.replica(topic, index).unwrap().clone()
    }
}

/// The request that allows the deletion of a topic with Ottla's own state.
pub(crate) fn lift_protection(
    topic: &str,
) -> wire::incremental_alter_configs::IncrementalAlterConfigsRequest {
    use wire::incremental_alter_configs::{
        AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
    };
    let configs = vec![AlterableConfig {
        name: "ottla.state.protection.enable".into(),
        value: Some("false".into()),
        ..Default::default()
    }];
    let resources = vec![AlterConfigsResource {
        resource_type: 2,
        resource_name: topic.into(),
        configs,
        ..Default::default()
    }];
    IncrementalAlterConfigsRequest { resources, ..Default::default() }
}
