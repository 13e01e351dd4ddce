//! Runs a node: open, serve, drain, end.

mod forming;

use crate::disk::{data_dir, space};
use crate::error::ServerError;
use crate::http::{self, HttpState, Phase};
use crate::net::advertised;
use crate::net::inbox::Arriving;
use crate::net::link_security::{self, LinkSecurity};
use crate::net::listen::{self, BoundListener, HttpSockets};
use crate::process::audit::AuditLines;
use crate::process::clock::{Clock, entropy};
use crate::process::descriptors::{self, Descriptors};
use crate::process::lifecycle::{End, Lifecycle, Signals};
use crate::process::logging::{self, Logging};
use crate::process::{free_memory, thread};
use crate::runtime::accept::{Acceptor, LimitsNow};
use crate::runtime::objects::Objects;
use crate::runtime::reactor::{self, Limits};
use crate::runtime::router::{self, Router, ToReactor};
use crate::runtime::{disk_tasks, links, owner};
use crate::security::issuers::Issuers;
use crate::security::key_file::KeyFile;
use crate::security::keytabs::Keytabs;
use crate::security::tls_files::{self, ListenerTls};
use crate::services::group_surveys::GroupSurveys;
use crate::services::mirrors;
use crate::services::peer_trust::Prober;
use crate::settings::{self, Checked, Sources, Validation};
use crate::sql;
use auth::{Encryption, NoEncryption, NodeSecret};
use base::Span;
use broker::loggers::NODE;
use broker::{Boot, Booted, Census, DiskToOpen, Founding, MetadataMail, OpenedDirectory, Owner, OwnerLoop};
use cluster::Endpoint;
use cluster::config::{ConnectionLimits, Layers, ListenerConfig, NodeConfig, Overrides};
use forming::Forming;
use rustix::process::{DumpableBehavior, set_dumpable_behavior};
use seglog::disk::{Disk, HandleCache, RealDisk};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;

/// How long the last flush may take after the drain has timed out.
const LAST_FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// How to run a node.
pub struct Options {
    /// Where its settings come from.
    pub settings: Sources,
    /// Whether it gets the defaults of [`crate::settings::dev`].
    pub has_dev_defaults: bool,
    /// Where it logs, and how much at first.
    pub logging: Logging,
    /// How long a drain may take.
    pub shutdown_timeout: Duration,
    /// Called once the node serves.
    pub announce: Box<dyn FnOnce(&Announced) + Send>,
    /// Returns the allocator's free memory to the system.
    pub trim: fn(),
}

/// Where a node can be reached.
#[derive(Clone, Debug)]
pub struct Announced {
    /// What Kafka clients connect to.
    pub kafka: String,
    /// Where health and metrics are.
    pub http: Option<SocketAddr>,
    /// The URL of the console, unless it is off.
    pub console: Option<String>,
    /// Where the schema registry is.
    pub schema_registry: Option<SocketAddr>,
    /// The cluster's id.
    pub cluster_id: String,
    /// The data directory.
    pub directory: String,
}

fn failed(error: impl fmt::Display) -> ServerError {
    ServerError(error.to_string())
}

/// Runs a node until a signal ends it.
///
/// # Errors
/// When it cannot start, or must not go on.
pub fn run(options: Options) -> Result<(), ServerError> {
    let Options { settings, has_dev_defaults, logging, shutdown_timeout, announce, trim } = options;
    let Checked { settings, config } = checked(&settings, has_dev_defaults)?;
    let descriptors = Descriptors::of_process();
    let listening = listen::open(&config).map_err(ServerError)?;
    let endpoints = advertised::endpoints(&config, &listening);
    let link_security = link_security::of_routes(&config.peers, &listening).map_err(ServerError)?;
    let http = listen::open_http(&config.http, descriptors.http_connections()).map_err(ServerError)?;
    let http_addresses = http.addresses();
    let (end, end_box) = unbounded_channel();
    let issuers = Arc::new(Issuers::open(&config.sasl).map_err(ServerError)?);
    let key_file = config.secrets_key_file.as_deref().map(KeyFile::open).transpose().map_err(ServerError)?;
    let objects = Arc::new(Objects::open(&config.remote, &settings).map_err(ServerError)?);
    let process = Process {
        clock: Clock::new(),
        config,
        listening,
        link_security,
        issuers,
        key_file: key_file.map(Arc::new),
        objects,
        end,
        http: Arc::default(),
        descriptors,
    };
    let http_tls: Vec<_> = http.tls.iter().cloned().collect();
    process.serve_http(http).map_err(failed)?;
    let boot = process.boot(settings, endpoints)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
    let ended = runtime.block_on(async move {
        let mut lifecycle = Lifecycle { end: end_box, signals: Signals::catch().map_err(failed)? };
        let Some(booted) = process.open_directory(&boot, &mut lifecycle).await? else { return Ok(()) };
        booted.shared.loggers.start(logging.levels, Box::new(logging.filter), logging.recent);
        booted.shared.keep_disk_reserve();
        let node = Running::start(*booted, &process)?;
        let encrypted = process.listening.iter().filter_map(|listening| listening.tls.clone());
        let encrypted: Vec<_> = encrypted.chain(http_tls).collect();
        process.http.show(node.http_state(encrypted.clone(), process.end.clone()).map_err(failed)?);
        let mut accepting = JoinSet::new();
        node.watch_resources(encrypted.clone(), &mut accepting);
        accepting.spawn(free_memory::watch(trim));
        process.issuers.watch(&mut accepting);
        if let Some(key_file) = process.key_file.clone() {
            accepting.spawn(key_file.watch());
        }
        let acceptor = node.acceptor(process.descriptors);
        accepting.spawn(acceptor.watchdog(node.shared.clone()));
        let (early, late): (Vec<_>, Vec<_>) =
            process.listening.iter().partition(|listening| node.is_early(&process.config, listening));
        acceptor.accept_on(early, &mut accepting).map_err(failed)?;
        if !lifecycle.serving(&node.shared).await? {
            return Ok(());
        }
        node.refresh(&encrypted);
        acceptor.accept_on(late, &mut accepting).map_err(failed)?;
        accepting.spawn(Prober::start(node.router.clone(), node.view.clone(), node.shared.clone()).await);
        node.copy_from_others(process.end.clone()).map_err(failed)?;
        if let Some(node) = process.http.sql_node() {
            sql::start(node, process.end.clone()).map_err(failed)?;
        }
        process.http.enter(Phase::Ready);
        announce(&process.announcement(boot, &node, http_addresses));
        lifecycle.ended().await?;
        node.router.send(MetadataMail::ControlledShutdown);
        lifecycle.leadership_handed_over(&node.shared).await?;
        accepting.shutdown().await;
        process.close();
        node.drain_for(shutdown_timeout, &mut lifecycle.signals).await
    });
    // Requests to issuers may take seconds.
    runtime.shutdown_background();
    ended
}

/// Validates the settings, and logs those that do not take effect.
fn checked(sources: &Sources, has_dev_defaults: bool) -> Result<Checked, ServerError> {
    let Validation { warnings, outcome } = settings::validate(sources);
    for warning in warnings {
        tracing::warn!(target: NODE, "{warning}");
    }
    let mut checked = outcome.map_err(ServerError)?;
    protect_secrets(&checked.config)?;
    // The default key does not count as a secret above, so that profilers can attach to a development node.
    if has_dev_defaults {
        crate::settings::dev::add_defaults(&mut checked.settings, &mut checked.config);
    }
    Ok(checked)
}

/// A process with private keys or passwords leaves no core dump, and other processes of its user cannot read its memory or its
/// environment.
fn protect_secrets(config: &NodeConfig) -> Result<(), ServerError> {
    if config.has_secrets() {
        set_dumpable_behavior(DumpableBehavior::NotDumpable).map_err(failed)
    } else {
        Ok(())
    }
}

/// The advertised addresses, for the log.
fn client_address(config: &ListenerConfig, endpoints: &[Endpoint]) -> String {
    let for_clients = endpoints.iter().find(|endpoint| !config.is_controller_listener(&endpoint.listener));
    let shown = |endpoint: &Endpoint| format!("{}:{}", bracketed(&endpoint.host), endpoint.port);
    for_clients.or(endpoints.first()).map(shown).unwrap_or_default()
}

/// An IPv6 address needs brackets before a port.
fn bracketed(host: &str) -> String {
    if host.contains(':') { format!("[{host}]") } else { host.to_owned() }
}

fn absolute(path: &str) -> String {
    std::path::absolute(path).map_or_else(|_| path.to_owned(), |path| path.display().to_string())
}

/// The kernel's name for this boot: after an fsync error a directory stays closed until it changes.
fn boot_id() -> String {
    let id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    id.trim().to_owned()
}

fn reactor_count() -> u16 {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    u16::try_from(cores.clamp(1, 64)).unwrap_or(1)
}

/// The state of the process, which exists before there is a node.
struct Process {
    clock: Clock,
    config: NodeConfig,
    listening: Vec<BoundListener>,
    link_security: LinkSecurity,
    issuers: Arc<Issuers>,
    /// The keys for secrets in the metadata.
    key_file: Option<Arc<KeyFile>>,
    objects: Arc<Objects>,
    end: UnboundedSender<End>,
    http: Arc<HttpState>,
    descriptors: Descriptors,
}

impl Process {
    fn announcement(
        &self,
        boot: Boot,
        node: &Running,
        (http_address, registry_address): (Option<SocketAddr>, Option<SocketAddr>),
    ) -> Announced {
        Announced {
            kafka: client_address(&self.config.listeners, &boot.endpoints),
            http: http_address.map(http::connectable),
            console: http_address.and_then(|address| self.http.console_url(address)),
            schema_registry: registry_address.map(http::connectable),
            cluster_id: node.cluster_id.clone(),
            directory: boot.directory,
        }
    }

    fn boot(&self, settings: Overrides, endpoints: Vec<Endpoint>) -> Result<Boot, ServerError> {
        let config = &self.config;
        let disk = data_dir::create(config.log.dir.as_ref());
        let disk = disk.map_err(|error| data_dir::unusable_directory(&config.log.dir, &error))?;
        let files = self.descriptors.files / config.log.dirs().count();
        let cached = |disk: RealDisk| Arc::new(HandleCache::new(Arc::new(disk), files)) as Arc<dyn Disk>;
        let open = |dir: &String| DiskToOpen {
            path: absolute(dir),
            disk: RealDisk::create_root(dir.as_ref()).map(cached),
        };
        Ok(Boot {
            config: config.clone(),
            fixed: settings,
            disk: cached(disk),
            more_disks: config.log.more_dirs.iter().map(open).collect(),
            directory: absolute(&config.log.dir),
            journal_sizes: seglog::dir::JournalSizes::NODE,
            tier_sizes: broker::tier::Sizes::NODE,
            boot_id: boot_id(),
            endpoints,
            reactors: reactor_count(),
            seed: u64::from_ne_bytes(entropy().map_err(failed)?),
            secret: NodeSecret::new(entropy().map_err(failed)?),
            audit: Arc::new(AuditLines),
            tokens: self.issuers.clone(),
            kerberos: Arc::new(Keytabs::open(&config.sasl).map_err(ServerError)?),
            check_stores: tls_files::check,
            encryption: self.encryption(),
        })
    }

    fn encryption(&self) -> Arc<dyn Encryption> {
        match &self.key_file {
            Some(key_file) => key_file.clone(),
            None => Arc::new(NoEncryption),
        }
    }

    fn serve_http(&self, sockets: HttpSockets) -> std::io::Result<()> {
        if sockets.is_empty() {
            return Ok(());
        }
        let http = self.http.clone();
        thread::start("http", self.end.clone(), move || {
            if let Err(error) = http::run(sockets, &http) {
                tracing::error!(target: NODE, %error, "the HTTP listeners have ended");
            }
        })
        .map(drop)
    }

    /// Opens the data directory. If it belongs to no cluster yet, the node first forms one with others or joins one;
    /// `None` if a signal came first.
    async fn open_directory(
        &self,
        boot: &Boot,
        lifecycle: &mut Lifecycle,
    ) -> Result<Option<Box<Booted>>, ServerError> {
        crate::disk::journals::replay_moved(self.config.log.dirs().map(AsRef::as_ref));
        loop {
            let founding = match broker::open(boot.clone(), self.clock.now()).map_err(failed)? {
                OpenedDirectory::Node(booted) => {
                    let temporary = data_dir::unnamed(&boot.fixed).map(|dir| data_dir::temporary(&dir));
                    booted.shared.health.set_part(broker::health::Check::Settings, "directory", temporary);
                    return Ok(Some(booted));
                }
                OpenedDirectory::Founding(founding) => founding,
            };
            self.http.enter(Phase::Founding);
            let mut forming = self.form(founding, &boot.fixed).map_err(failed)?;
            tokio::select! {
                () = forming.wait() => {}
                ended = lifecycle.ended() => return ended.map(|()| None),
            }
            self.http.enter(Phase::Starting);
        }
    }

    fn form(&self, founding: Box<Founding>, fixed: &Overrides) -> std::io::Result<Forming> {
        let peers =
            self.peers().ok_or_else(|| std::io::Error::other("there is no listener for other nodes"))?;
        let fixed = fixed.clone();
        let limits_now = Box::new(move |_| {
            let none = Overrides::new();
            let limits = ConnectionLimits::resolve(&Layers { broker: &none, cluster: &none, fixed: &fixed })?;
            Ok((limits, Duration::ZERO))
        });
        let accepted = (limits_now as LimitsNow, self.descriptors.connections);
        Forming::start(
            founding,
            (peers, self.link_security.clone()),
            (self.limits(), accepted),
            self.clock,
            self.end.clone(),
        )
    }

    /// The listener by which other nodes reach this one.
    fn peers(&self) -> Option<&BoundListener> {
        let name = self.config.listeners.for_peers()?.name.as_str();
        self.listening.iter().find(|listening| &*listening.name == name)
    }

    fn limits(&self) -> Limits {
        let config = &self.config.network;
        Limits {
            frame_bytes_max: config.request_bytes_max as usize,
            arriving: Arriving::new(config.queued_bytes_max),
            idle_max: config.connections_idle_max.map(Span::as_nanos).map(Duration::from_nanos),
        }
    }

    /// Stops accepting connections.
    fn close(self) {
        self.http.enter(Phase::Draining);
        drop(self.listening);
    }

    /// The largest response of another node: the limit of a request plus that of a fetch.
    fn answer_bytes_max(&self) -> usize {
        self.config.network.request_bytes_max as usize + self.config.fetch.bytes_max as usize
    }
}

/// A node whose threads run.
struct Running {
    router: Router,
    cluster_id: String,
    shared: Arc<broker::Shared>,
    view: Arc<Mutex<Arc<broker::View>>>,
    clock: Clock,
}

impl Running {
    /// Keeps the findings about files, the disk and certificates current, and reloads the certificates.
    fn watch_resources(&self, encrypted: Vec<Arc<ListenerTls>>, tasks: &mut JoinSet<()>) {
        tasks.spawn(descriptors::watch(self.shared.clone()));
        tasks.spawn(crate::disk::saved_journals::watch(self.shared.clone()));
        let directory = self.shared.directories.all()[0].path.to_string().into();
        tasks.spawn(crate::disk::past_losses::watch(self.shared.clone(), directory, self.clock));
        tasks.spawn(space::watch(self.shared.clone()));
        tasks.spawn(tls_files::watch(encrypted, self.view.clone(), self.shared.clone(), self.clock));
    }

    fn start(booted: Booted, process: &Process) -> Result<Self, ServerError> {
        let Booted { shared, reactors, metadata, others, latest_view } = booted;
        let (clock, end) = (process.clock, process.end.clone());
        let (senders, boxes): (Vec<_>, Vec<_>) =
            reactors.iter().map(|_| unbounded_channel::<ToReactor>()).unzip();
        let (mut router, mut mailboxes) = router::new(senders, end.clone());
        router.objects = process.objects.clone();
        disk_tasks::run(mailboxes.jobs, &shared, &router, clock).map_err(failed)?;
        let links = (process.answer_bytes_max(), process.link_security.clone());
        let node = Some((latest_view.clone(), shared.refusals.clone()));
        links::start(mailboxes.links, router.owners.clone(), links, node, end.clone()).map_err(failed)?;
        let limits = process.limits();
        for (core, mailbox) in reactors.into_iter().zip(boxes) {
            let (own, limits) = (router.clone(), limits.clone());
            let name = format!("reactor-{}", core.id());
            thread::start(&name, end.clone(), move || {
                if let Err(error) = reactor::run(core, mailbox, own.clone(), clock, limits) {
                    own.fatal(format!("a reactor could not start: {error}"));
                }
            })
            .map_err(failed)?;
        }
        let cluster_id = metadata.view().node.cluster_id.clone();
        let metadata: Box<dyn OwnerLoop> = Box::new(metadata);
        for (id, owner) in others.into_iter().chain([(Owner::Metadata, metadata)]) {
            let inbox = mailboxes.owners.remove(&id).expect("every owner has a mailbox");
            let own = router.clone();
            let work = move || owner::run((id, owner), &inbox, clock, &own);
            thread::start(id.name(), end.clone(), work).map_err(failed)?;
        }
        Ok(Self { router, cluster_id, shared, view: latest_view, clock })
    }

    /// Lets listeners use the stores that the metadata names, before the first client connects.
    fn refresh(&self, listeners: &[Arc<ListenerTls>]) {
        let view = self.view.lock().unwrap_or_else(PoisonError::into_inner).clone();
        listeners.iter().for_each(|listener| listener.refresh(&view));
    }

    fn copy_from_others(&self, end: UnboundedSender<End>) -> std::io::Result<()> {
        mirrors::start(self.router.clone(), self.shared.clone(), (self.view.clone(), self.clock), end)
    }

    fn http_state(
        &self,
        encrypted: Vec<Arc<ListenerTls>>,
        end: UnboundedSender<End>,
    ) -> std::io::Result<http::State> {
        let view = (self.view.clone(), self.clock);
        Ok(http::State {
            groups: GroupSurveys::start(self.router.clone(), self.shared.clone(), view, end)?,
            shared: self.shared.clone(),
            router: self.router.clone(),
            view: self.view.clone(),
            clock: self.clock,
            window: Arc::default(),
            topic_bytes: Arc::default(),
            passwords: Arc::default(),
            encrypted,
        })
    }

    fn acceptor(&self, descriptors: Descriptors) -> Arc<Acceptor> {
        let (view, shared, clock) = (self.view.clone(), self.shared.clone(), self.clock);
        let limits = Box::new(move |ip: IpAddr| {
            let view = view.lock().unwrap_or_else(PoisonError::into_inner).clone();
            let excess = shared.quotas.connect(&view.image.quotas, ip, clock.now().mono);
            Ok((view.connection_limits()?, Duration::from_nanos(excess.as_nanos())))
        });
        let (reactors, usage) = (self.router.owners.reactors.clone(), self.shared.limits.clone());
        Acceptor::new(reactors, (limits, descriptors.connections), usage, self.clock)
    }

    /// Whether a listener is served before the node is ready for clients: other nodes are needed to become so.
    fn is_early(&self, config: &NodeConfig, listening: &BoundListener) -> bool {
        let is_for_peers =
            config.peers.accepted_on(&listening.name).is_some_and(|(_, takes_quorum)| takes_quorum);
        let census = Census::take(&self.view.lock().unwrap_or_else(PoisonError::into_inner));
        let has_peers = config.quorum.has_peers() || census.active_brokers + census.fenced_brokers > 1;
        listening.for_nodes || (is_for_peers && has_peers)
    }

    /// Answers the last requests, until a timeout or a signal.
    async fn drain_for(&self, drain: Duration, signals: &mut Signals) -> Result<(), ServerError> {
        tracing::info!(target: NODE, "draining: no new connections, requests under way are answered");
        let closing = async {
            match tokio::time::timeout(drain, self.drain()).await {
                Ok(()) => self.last_flush(broker::close).await,
                Err(_) => {
                    tracing::warn!(target: NODE, "the shutdown timeout is over: ending with requests under way");
                    // They may be waiting for a hung disk.
                    tokio::time::timeout(LAST_FLUSH_TIMEOUT, self.last_flush(broker::close_undrained))
                        .await
                        .ok()?
                }
            }
        };
        let lines = tokio::select! {
            lines = closing => lines.ok_or("the last flush has not completed"),
            () = signals.next() => Err("a second signal has ended the node before its last flush"),
        };
        let lines =
            lines.map_err(|cause| ServerError(format!("{cause}. The next start recovers the logs")))?;
        logging::owners::log(broker::Owner::Storage, &lines);
        let failure = lines.into_iter().rfind(|line| line.level == broker::Level::Error);
        failure.map_or(Ok(()), |line| Err(ServerError(format!("{}. Run `ottla storage verify`", line.text))))
    }

    async fn last_flush(
        &self,
        close: impl FnOnce(&broker::Shared, &Mutex<Arc<broker::View>>) -> Vec<broker::LogLine> + Send + 'static,
    ) -> Option<Vec<broker::LogLine>> {
        let (shared, view, (done, lines)) =
            (self.shared.clone(), self.view.clone(), tokio::sync::oneshot::channel());
        // The runtime would wait for one of its own threads.
        std::thread::Builder::new()
            .name("last-flush".into())
            .spawn(move || done.send(close(&shared, &view)))
            .ok()?;
        lines.await.ok()
    }

    async fn drain(&self) {
        let (done, mut all_done) = tokio::sync::mpsc::channel(1);
        for reactor in &self.router.owners.reactors {
            // A reactor that has ended has nothing to drain.
            let _gone = reactor.send(ToReactor::Drain(done.clone()));
        }
        drop(done);
        // Every reactor drops its sender when it is done.
        let _closed = all_done.recv().await;
    }
}
