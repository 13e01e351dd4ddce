//! One simulated node: the real owners over a simulated disk, with jobs that take time.

use crate::scenario::layout::Layout;
use crate::scenario::options::Options;
use crate::scenario::swarm::Swarm;
use base::{Instant, Now, Rng, Span, plant};
use broker::{Boot, Booted, Effects, Founding, Input, Job, JobDone, OpenedDirectory, Owner};
use cluster::Endpoint;
use cluster::config::{Layers, NodeConfig, Overrides};
use seglog::disk::{DiskErrorKind, HandleCache, MemDisk};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Where clients connect.
pub(crate) const CLIENTS: SimListener = SimListener { name: "PLAINTEXT", port: 9092 };
/// Where the other nodes of a cluster do.
pub(crate) const PEERS: SimListener = SimListener { name: "PEERS", port: 9093 };

/// Nodes that form the cluster; more than these join it.
pub(crate) const VOTERS: usize = 3;

/// The first seed with the less usual settings. The seeds of planted bugs are below it.
const SEEDS_FROM: u64 = 1_000;

/// Readers are sent to a replica in their own rack.
const RACK_AWARE: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// A listener that every broker has, or every node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SimListener {
    pub(crate) name: &'static str,
    pub(crate) port: u16,
}

/// A node's process.
pub(crate) enum Process {
    /// There is none.
    None,
    /// It looks for its cluster; and what it was started with.
    Founding(Box<Founding>, Box<Boot>),
    /// The owners of the node.
    Node(Box<Booted>),
}

/// A node, running or not, its disk, its clock, and what is about to become of it.
pub(crate) struct SimNode {
    /// Counts from zero; the node's id is one more.
    pub(crate) index: usize,
    pub(crate) disk: MemDisk,
    pub(crate) process: Process,
    /// Counts starts: what belongs to an earlier one is void.
    pub(crate) incarnation: u64,
    /// The node crashed, so its directory must not have the marker of a clean shutdown.
    pub(crate) crashed: bool,
    /// When each owner will be woken.
    pub(crate) wakes: BTreeMap<Owner, (u64, Instant)>,
    /// How often in a row each owner wanted to be woken at once.
    pub(crate) hurries: BTreeMap<Owner, u32>,
    /// It is down and its start is on the way.
    pub(crate) start_pending: bool,
    /// The last start ended in a crash.
    pub(crate) start_crashed: bool,
    /// Until then its jobs take much longer.
    pub(crate) slow_until: Instant,
    /// By how much its wall clock is wrong.
    pub(crate) wall_ahead: Span,
    pub(crate) wall_behind: Span,
    /// What each disk task takes in addition, until the node is healed.
    pub(crate) disk_delay: Span,
    /// No disk task runs until then.
    pub(crate) is_disk_hung: bool,
    /// Until then its process does nothing.
    pub(crate) paused_until: Instant,
    /// When the storage owner gets the last mail that it was sent.
    pub(crate) storage_busy_until: Instant,
    /// The machine is off: connections are not even refused.
    pub(crate) is_off: bool,
    /// A disk error was injected: the node may end itself, or refuse to start, until it is over.
    pub(crate) disk_faulted: bool,
    /// There was no room on the disk once.
    pub(crate) is_starved: bool,
    /// A bit of its metadata has flipped: it may refuse to start.
    pub(crate) is_rotten: bool,
    /// It has been a member of its cluster.
    pub(crate) has_served: bool,
    /// The operator keeps it down.
    pub(crate) is_held: bool,
    /// It has the metadata of a quorum that a recovery has replaced.
    pub(crate) is_outdated: bool,
    settings: Overrides,
    reactors: u16,
    /// Files that it keeps open.
    open_files: usize,
}

/// The first of the random streams that choose the file systems of the nodes.
const FILE_SYSTEM_STREAM: u64 = 0xF500;

/// How a start ended.
pub(crate) enum StartOutcome {
    /// The node runs; these effects of its start are to be carried out.
    Running(Box<Effects>),
    /// It crashed while starting.
    Crashed,
    /// It refused to start.
    Refused(String),
}

/// The name of a node's machine.
pub(crate) fn host(index: usize) -> String {
    format!("node-{}", index + 1)
}

/// The node with this host name.
pub(crate) fn index_of(host: &str) -> Option<usize> {
    host.strip_prefix("node-")?.parse::<usize>().ok()?.checked_sub(1)
}

impl SimNode {
    pub(crate) fn new(
        index: usize,
        (options, layout): (&Options, &Layout),
        swarm: &Swarm,
        rng: &Rng,
    ) -> Self {
        let disk = MemDisk::new();
        if rng.fork(FILE_SYSTEM_STREAM + index as u64).chance(1, 8) {
            disk.ignore_sync_fs();
        }
        Self {
            index,
            disk,
            process: Process::None,
            incarnation: 0,
            crashed: true,
            wakes: BTreeMap::new(),
            hurries: BTreeMap::new(),
            start_pending: true,
            start_crashed: false,
            slow_until: Instant::ZERO,
            wall_ahead: Span::ZERO,
            wall_behind: Span::ZERO,
            disk_delay: Span::ZERO,
            is_disk_hung: false,
            paused_until: Instant::ZERO,
            storage_busy_until: Instant::ZERO,
            is_off: false,
            disk_faulted: false,
            is_starved: false,
            is_rotten: false,
            has_served: false,
            is_held: false,
            is_outdated: false,
            settings: settings(index, layout, swarm, (options, rng)),
            reactors: options.reactors,
            open_files: swarm.open_files,
        }
    }

    /// Boots on the disk as it is.
    pub(crate) fn start(&mut self, now: Now, rng: &mut Rng) -> StartOutcome {
        self.incarnation += 1;
        let none = Overrides::new();
        let layers = Layers { broker: &none, cluster: &none, fixed: &self.settings };
        let config = match NodeConfig::resolve(&layers) {
            Ok(config) => config,
            Err(error) => return StartOutcome::Refused(error.0),
        };
        let endpoint = |listening: SimListener| Endpoint {
            listener: listening.name.into(),
            host: host(self.index),
            port: listening.port,
        };
        let listeners = config.listeners.all.iter().map(|listener| listener.name.as_str());
        let endpoints =
            listeners.map(|name| endpoint(if name == PEERS.name { PEERS } else { CLIENTS })).collect();
        let journal_size = rng.below(5);
        let boot = Boot {
            config,
            fixed: self.settings.clone(),
            disk: Arc::new(HandleCache::new(Arc::new(self.disk.clone()), self.open_files)),
            directory: "data".into(),
            more_disks: Vec::new(),
            journal_sizes: seglog::dir::JournalSizes::tiny(4 << (10 + journal_size)),
            tier_sizes: broker::tier::Sizes::TINY,
            boot_id: format!("boot-{}", self.incarnation),
            endpoints,
            reactors: self.reactors,
            seed: rng.next_u64(),
            secret: auth::NodeSecret::new([1; 32]),
            audit: Arc::new(broker::audit::NoAudit),
            tokens: Arc::new(auth::sasl::NoTokens),
            kerberos: Arc::new(auth::sasl::NoKerberos),
            check_stores: broker::NO_STORES,
            encryption: Arc::new(auth::NoEncryption),
        };
        self.open(boot, now)
    }

    /// Its directory has become a member's: the same process opens it anew.
    pub(crate) fn open_as_member(&mut self, now: Now) -> StartOutcome {
        let Process::Founding(_, boot) = std::mem::replace(&mut self.process, Process::None) else {
            return StartOutcome::Refused("it was a member before".into());
        };
        self.incarnation += 1;
        self.open(*boot, now)
    }

    fn open(&mut self, boot: Boot, now: Now) -> StartOutcome {
        let mut effects = Box::new(Effects::default());
        match broker::open(boot.clone(), now) {
            Ok(OpenedDirectory::Node(mut booted)) => {
                booted.metadata.start(now, &mut effects);
                self.process = Process::Node(booted);
                StartOutcome::Running(effects)
            }
            Ok(OpenedDirectory::Founding(mut founding)) => {
                founding.start(now, &mut effects);
                self.process = Process::Founding(founding, Box::new(boot));
                StartOutcome::Running(effects)
            }
            Err(_) if self.has_crashed() => StartOutcome::Crashed,
            Err(error) => StartOutcome::Refused(error.to_string()),
        }
    }

    /// True when an operation has hit the point from which on everything fails.
    pub(crate) fn has_crashed(&self) -> bool {
        matches!(seglog::disk::Disk::space(&self.disk), Err(error) if error.kind == DiskErrorKind::Crashed)
    }

    /// Gives an input to an owner of the running node.
    pub(crate) fn handle(&mut self, owner: Owner, now: Now, input: Input) -> Option<Effects> {
        let mut effects = Effects::default();
        let booted = match &mut self.process {
            Process::None => return None,
            Process::Founding(founding, _) => {
                founding.handle(now, input, &mut effects);
                return Some(effects);
            }
            Process::Node(booted) => booted,
        };
        booted.handle(owner, now, input, &mut effects);
        Some(effects)
    }

    /// Runs a job of the running node.
    pub(crate) fn run(&self, job: Job) -> Option<JobDone> {
        let shared = self.booted()?.shared.clone();
        Some(job.run(&shared))
    }

    /// The reactor that gets a new connection.
    pub(crate) fn taker(&self, conn: u64) -> Owner {
        if let Process::Founding(..) = self.process {
            return Owner::Metadata;
        }
        Owner::Reactor(u16::try_from(conn % u64::from(self.reactors)).unwrap_or(0))
    }

    /// Simulates a power failure: the process ends, and unflushed data on the disk may be lost. After a failed flush, often only
    /// the process ends. The next one has another boot id nevertheless, as if no marker could be written.
    pub(crate) fn crash(&mut self, rng: &mut Rng, survive: u8) {
        // A node that crashes during startup may not have removed the marker of a clean shutdown yet.
        self.crashed |= self.booted().is_some();
        self.process = Process::None;
        self.disk.fail_from(None);
        let keeps_page_cache = self.disk.has_lost_writes() && rng.chance(1, 2);
        self.disk =
            if keeps_page_cache { self.disk.restart_clone() } else { self.disk.crash_clone(rng, survive) };
        self.disk.fail_from(None);
    }

    /// Replaces its disk by an empty one.
    pub(crate) fn lose_disk(&mut self) {
        self.disk = MemDisk::new();
        (self.crashed, self.disk_faulted, self.is_starved, self.is_rotten) = (true, false, false, false);
    }

    /// True if the running node found its directory closed properly.
    pub(crate) fn claims_to_be_clean(&self) -> bool {
        self.booted().is_some_and(|booted| booted.shared.was_clean())
    }

    /// True while its process accepts connections.
    pub(crate) const fn is_listening(&self) -> bool {
        !matches!(self.process, Process::None)
    }

    /// True once it is to be opened as a member of its cluster.
    pub(crate) const fn has_founded(&self) -> bool {
        matches!(&self.process, Process::Founding(founding, _) if founding.is_done())
    }

    /// Its owners, once it is part of a cluster.
    pub(crate) const fn booted(&self) -> Option<&Booted> {
        match &self.process {
            Process::None | Process::Founding(..) => None,
            Process::Node(booted) => Some(booted),
        }
    }

    pub(crate) fn is_serving(&self) -> bool {
        self.booted().is_some_and(|booted| booted.metadata.is_serving())
    }

    /// True while it decides for all.
    pub(crate) fn is_controller(&self) -> bool {
        self.booted().is_some_and(|booted| booted.shared.counters.is_controller())
    }

    /// True if a fault that was injected may be the reason why the process ends itself, or refuses to start.
    pub(crate) fn has_reason(&self, reason: &str) -> bool {
        // A running node waits for missing resources; a starting one reports them and is started again.
        let lacks = ["no space left", "too many open files", "out of memory"];
        let is_short = lacks.iter().any(|what| reason.contains(what)) && self.booted().is_none();
        self.disk_faulted || (self.is_starved && is_short)
    }

    /// Ends all faults of this machine.
    pub(crate) fn heal(&mut self) {
        self.disk.set_capacity(None);
        self.disk.set_open_files_max(None);
        self.disk.fail_from(None);
        self.disk.clear_faults();
        (self.wall_ahead, self.wall_behind) = (Span::ZERO, Span::ZERO);
        (self.disk_delay, self.is_disk_hung) = (Span::ZERO, false);
    }

    /// Changes a line of its file, for the next start.
    pub(crate) fn set(&mut self, key: &str, value: &str) {
        self.settings.insert(key.to_owned(), value.to_owned());
    }

    pub(crate) fn use_default_timeouts(&mut self) {
        for key in ["broker.session.timeout.ms", "broker.heartbeat.interval.ms", "replica.lag.time.max.ms"] {
            self.settings.remove(key);
        }
    }
}

/// The node's configuration file. Random settings are the same for all nodes.
fn settings(index: usize, layout: &Layout, swarm: &Swarm, (options, rng): (&Options, &Rng)) -> Overrides {
    let rng = &mut rng.fork(1);
    let set = |key: &str, value: String| (key.to_owned(), value);
    let mut settings = Overrides::from([
        set("log.dirs", "data".into()),
        set("offsets.topic.num.partitions", rng.between(1, 4).to_string()),
        set("group.initial.rebalance.delay.ms", rng.between(0, 50).to_string()),
        set("group.min.session.timeout.ms", "100".into()),
        set("offsets.retention.minutes", "1".into()),
        set("offsets.retention.check.interval.ms", "5000".into()),
        set("log.segment.bytes", (1 << 20).to_string()),
        set("ottla.scrub.bytes.per.second", "0".into()),
        set("log.segment.delete.delay.ms", "0".into()),
        // A clock that jumps by an hour must not take everything along.
        set("log.retention.minutes", "30".into()),
        set("log.roll.ms", rng.between(50, swarm.roll_ms_max).to_string()),
        set("log.index.interval.bytes", swarm.index_interval.to_string()),
        set("log.retention.check.interval.ms", rng.between(50, 2_000).to_string()),
        set("log.cleaner.backoff.ms", rng.between(50, 2_000).to_string()),
        set("log.cleaner.min.cleanable.ratio", format!("0.{}", rng.between(1, 9))),
        set("ottla.metadata.snapshot.entries", rng.between(2, 60).to_string()),
    ]);
    settings.extend([
        set("transaction.state.log.num.partitions", rng.fork(1).between(1, 3).to_string()),
        set("transaction.state.log.min.isr", "1".into()),
    ]);
    if options.has_queue {
        settings.extend([
            set("share.coordinator.state.topic.num.partitions", "2".into()),
            set("share.coordinator.state.topic.min.isr", "1".into()),
        ]);
    }
    if options.has_tier {
        settings.extend(tier_settings(&mut rng.fork(5)));
    }
    settings.extend(crate::scenario::authorizer::settings(options.seed));
    if options.seed >= SEEDS_FROM && options.seed.is_multiple_of(3) {
        settings.extend([
            set("ottla.scrub.bytes.per.second", rng.fork(2).between(20_000, 2_000_000).to_string()),
            set("ottla.scrub.interval.ms", rng.fork(3).between(1_000, 10_000).to_string()),
            set("log.segment.delete.delay.ms", rng.fork(4).between(0, 3_000).to_string()),
        ]);
    }
    if options.nodes > 1 {
        settings.extend(cluster_settings(index, layout, swarm, (options, rng)));
        connect_as_in_kafka(&mut settings, index, options.seed);
    }
    settings
}

/// Records reach the store and leave the disk within a run.
fn tier_settings(rng: &mut Rng) -> Overrides {
    let settings = [
        ("ottla.remote.storage.url", "file:///tier".into()),
        ("ottla.remote.upload.interval.ms", rng.between(100, 5_000).to_string()),
        ("remote.log.manager.task.interval.ms", rng.between(20, 1_000).to_string()),
        ("log.local.retention.ms", rng.between(1, 700).to_string()),
        ("log.segment.delete.delay.ms", rng.between(0, 2_000).to_string()),
        ("ottla.remote.sweep.interval.ms", rng.between(1_000, 10_000).to_string()),
        ("ottla.remote.scrub.interval.ms", "5000".into()),
    ];
    settings.map(|(key, value)| (key.to_owned(), value)).into()
}

/// The additional settings of a node in a cluster.
fn cluster_settings(
    index: usize,
    layout: &Layout,
    swarm: &Swarm,
    (options, rng): (&Options, &mut Rng),
) -> Overrides {
    let set = |key: &str, value: String| (key.to_owned(), value);
    let listener = |at: SimListener| format!("{}://{}:{}", at.name, host(index), at.port);
    let voter = |index: usize| format!("{}@{}:{}", index + 1, host(index), PEERS.port);
    let voters: Vec<_> = (0..options.nodes.min(VOTERS)).map(voter).collect();
    let both = format!("{},{}", listener(CLIENTS), listener(PEERS));
    // Short enough for a run to see many sessions end.
    let session = rng.between(400, 6_000);
    let mut settings = Overrides::from([
        set("node.id", (index + 1).to_string()),
        set("listeners", if layout.is_broker(index) { both } else { listener(PEERS) }),
        set("controller.listener.names", PEERS.name.into()),
        set("offsets.topic.replication.factor", layout.replicas(options.replicas).to_string()),
        set("transaction.state.log.replication.factor", layout.replicas(options.replicas).to_string()),
        set("broker.session.timeout.ms", session.to_string()),
        set("broker.heartbeat.interval.ms", (session / rng.between(3, 6)).to_string()),
        set("replica.lag.time.max.ms", rng.between(300, 5_000).to_string()),
    ]);
    if swarm.loses_disks() {
        // Internal topics have the same replication as the others.
        settings.insert("transaction.state.log.min.isr".into(), "2".into());
        if options.may_inherit() || layout.replicas(options.replicas) < 3 {
            settings.insert("min.insync.replicas".into(), "2".into());
        }
    }
    if let Some(rack) = layout.rack_of(index) {
        settings.extend([set("broker.rack", rack), set("replica.selector.class", RACK_AWARE.into())]);
    }
    if !layout.is_broker(index) {
        settings.extend([set("process.roles", "controller".into())]);
    }
    if index < VOTERS {
        settings.extend([set("controller.quorum.voters", voters.join(","))]);
    } else {
        // The other nodes join through any node that responds.
        let servers: Vec<_> = (0..VOTERS).map(|index| format!("{}:{}", host(index), PEERS.port)).collect();
        settings.extend([
            set("process.roles", "broker".into()),
            set("controller.quorum.bootstrap.servers", servers.join(",")),
        ]);
    }
    settings
}

/// In some runs, nodes that are only brokers have no listener for the quorum, and either replication has its own listener or nodes
/// log in to controllers.
fn connect_as_in_kafka(settings: &mut Overrides, index: usize, seed: u64) {
    const ACCOUNT: &str = "PlainLoginModule required username=node password=secret user_node=secret;";
    let added: &[(&str, &str)] = match seed % 4 {
        _ if seed < SEEDS_FROM => return,
        2 => &[("inter.broker.listener.name", CLIENTS.name)],
        3 => &[
            ("listener.security.protocol.map", "PEERS:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT"),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("sasl.mechanism.controller.protocol", "PLAIN"),
            ("listener.name.peers.plain.sasl.jaas.config", ACCOUNT),
        ],
        _ => return,
    };
    settings.extend(added.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
    settings.entry("super.users".to_owned()).or_default().push_str(";User:node");
    if index >= VOTERS {
        settings
            .insert("listeners".to_owned(), format!("{}://{}:{}", CLIENTS.name, host(index), CLIENTS.port));
    }
}

/// Arms a planted bug for this thread, if there is one.
pub(crate) fn arm(bug: Option<plant::Bug>) {
    plant::arm(bug);
}
