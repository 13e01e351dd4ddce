//! Opening a data directory and making the owners of a node.

pub(crate) mod founding;

use crate::api;
use crate::directories::{Directories, DirectoryError, DiskToOpen};
use crate::gateway::Gateway;
use crate::groups::Groups;
use crate::metadata::{Metadata, Start};
use crate::node::identity::{Address, Identity};
use crate::node::shared::Shared;
use crate::node::view::{CheckStores, Node, View};
use crate::owner::Owner;
use crate::owner::effects::{Effects, Input, OwnerLoop};
use crate::raft_store::{RaftStore, StoreError};
use crate::reactor::Reactor;
use crate::replication::Replication;
use crate::schemas::Schemas;
use crate::security::audit::{AuditLog, AuditRecords, WithRecords};
use crate::security::authorizer::{self, Authorizer};
use crate::security::logins::NodeLogins;
use crate::storage::Storage;
use crate::transactions::Transactions;
use auth::sasl::{Kerberos, Tokens};
use auth::{Encryption, NodeSecret};
use base::{Now, Rng, Uuid};
use cluster::Endpoint;
use cluster::acl::AclSet;
use cluster::config::{NodeConfig, Overrides};
use founding::Founding;
use replica::Replica;
use seglog::dir::{JournalPlan, JournalSizes, LogDir, OpenDirError};
use seglog::disk::{Disk, DiskError};
use seglog::text::DirIdentity;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

/// What a node starts with.
#[derive(Clone, Debug)]
pub struct Boot {
    /// Its settings.
    pub config: NodeConfig,
    /// The settings of its file, environment and command line, by key.
    pub fixed: Overrides,
    /// Its data directory.
    pub disk: Arc<dyn Disk>,
    /// That directory's path, for people.
    pub directory: String,
    /// Its other log directories.
    pub more_disks: Vec<DiskToOpen>,
    /// The sizes of the journal of each.
    pub journal_sizes: JournalSizes,
    /// The sizes of the objects of tiered topics.
    pub tier_sizes: tier::Sizes,
    /// Names this boot of the machine.
    pub boot_id: String,
    /// The addresses that clients receive, by listener.
    pub endpoints: Vec<Endpoint>,
    /// How many reactors.
    pub reactors: u16,
    /// Randomness for everything that needs some.
    pub seed: u64,
    /// Secret random bytes, from which nonces and salts of logins are derived.
    pub secret: NodeSecret,
    /// Receives what was refused to clients and what they have changed.
    pub audit: Arc<dyn AuditLog>,
    /// Checks the tokens by which clients log in.
    pub tokens: Arc<dyn Tokens>,
    /// Checks the Kerberos tickets by which clients log in.
    pub kerberos: Arc<dyn Kerberos>,
    /// Tries the key stores that are set at run time.
    pub check_stores: CheckStores,
    /// Encrypts the secrets in the metadata.
    pub encryption: Arc<dyn Encryption>,
}

/// The owners of a node, to be driven.
pub struct Booted {
    /// What they share.
    pub shared: Arc<Shared>,
    /// The owners of connections.
    pub reactors: Vec<Reactor>,
    /// The owner of the metadata; to be started first.
    pub metadata: Metadata,
    /// All other owners.
    pub others: BTreeMap<Owner, Box<dyn OwnerLoop>>,
    /// Always the latest view.
    pub latest_view: Arc<Mutex<Arc<View>>>,
}

impl Booted {
    /// The latest view.
    #[must_use]
    pub fn view(&self) -> Arc<View> {
        self.latest_view.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Passes an input to its owner. For shells that drive all owners from one thread.
    pub fn handle(&mut self, owner: Owner, now: Now, input: Input, fx: &mut Effects) {
        if let Owner::Reactor(id) = owner {
            self.reactors[usize::from(id)].handle(now, input, fx);
        } else if owner == Owner::Metadata {
            self.metadata.handle(now, input, fx);
        } else {
            self.others.get_mut(&owner).expect("boot makes every owner").handle(now, input, fx);
        }
    }
}

/// The error for an authorizer that would deny every request.
const LOCKED_OUT: &str = "with authorizer.class.name and without ACLs, nobody could do anything in this cluster: \
    set super.users=User:NAME, or allow.everyone.if.no.acl.found=true. \
    The user of clients that do not log in is User:ANONYMOUS.";

/// Why a data directory cannot be used.
#[derive(Debug)]
pub enum BootError {
    /// The directory cannot be opened.
    Directory(OpenDirError),
    /// The log directories do not belong together.
    Directories(DirectoryError),
    /// It belongs to another node.
    OtherNode {
        /// The node that the directory belongs to.
        found: i32,
        /// The id of this node.
        own: i32,
    },
    /// It belongs to another cluster than the settings name.
    OtherCluster {
        /// The id in the directory.
        found: String,
        /// The id in the settings.
        wanted: String,
    },
    /// The metadata cannot be read.
    Metadata(StoreError),
    /// The metadata contradicts itself.
    Quorum(quorum::QuorumError),
    /// The disk failed.
    Disk(DiskError),
    /// The directory has agreed to form a cluster with other nodes, and the settings now say that the node is alone.
    Promised {
        /// The cluster.
        cluster_id: Uuid,
    },
    /// It belongs to a cluster that it is not a member of: that of another program, most likely.
    Foreign {
        /// The cluster.
        cluster_id: String,
    },
    /// The settings contradict each other.
    Settings(&'static str),
}

impl fmt::Display for BootError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(error) => write!(f, "the data directory cannot be opened: {error}"),
            Self::Directories(error) => error.fmt(f),
            Self::OtherNode { found, own } => write!(
                f,
                "the data directory belongs to node {found} and this is node {own}: set node.id={found}, or use another directory"
            ),
            Self::OtherCluster { found, wanted } => write!(
                f,
                "the data directory belongs to cluster {found}, and the settings name {wanted}: change or remove CLUSTER_ID (ottla.cluster.id), or use another directory"
            ),
            Self::Metadata(StoreError::Split(reason)) => f.write_str(reason),
            Self::Metadata(error) => write!(
                f,
                "the metadata cannot be read: {error}. `ottla storage verify DIR` names the damaged file and the remedy"
            ),
            Self::Quorum(error) => write!(f, "the metadata log contradicts itself: {error}"),
            Self::Disk(error) => write!(f, "the data directory failed: {error}"),
            Self::Promised { cluster_id } => write!(
                f,
                "the data directory was about to form cluster {cluster_id} with other nodes: name them in controller.quorum.voters as before"
            ),
            Self::Foreign { cluster_id } => write!(
                f,
                "the data directory belongs to cluster {cluster_id} and cannot become part of another: start it alone (without controller.quorum.voters and controller.quorum.bootstrap.servers) and let the others join it, or use an empty directory"
            ),
            Self::Settings(text) => f.write_str(text),
        }
    }
}

impl std::error::Error for BootError {}

/// An opened data directory.
pub enum OpenedDirectory {
    /// The directory belongs to no cluster yet, and the node is to join one or to form one with others. Run it until
    /// [`Founding::is_done`], drop it, and open the directory again.
    Founding(Box<Founding>),
    /// The directory of a cluster member.
    Node(Box<Booted>),
}

impl Boot {
    fn open_first(&self) -> Result<Arc<LogDir>, BootError> {
        DiskToOpen::check_order((&self.directory, &*self.disk), &self.more_disks)
            .map_err(BootError::Directories)?;
        LogDir::open(self.disk.clone(), &self.boot_id).map_err(BootError::Directory)
    }

    /// Where other nodes reach this one.
    pub(crate) fn peer_address(&self) -> Result<Address, BootError> {
        let listener = self.config.listeners.for_peers().map(|listener| &listener.name);
        let endpoint = self.endpoints.iter().find(|endpoint| Some(&endpoint.listener) == listener);
        let endpoint = endpoint.or(self.endpoints.first());
        let missing = BootError::Settings("listeners: a node needs a listener for other nodes");
        endpoint.map(|at| Address::of_quorum(&at.host, at.port)).ok_or(missing)
    }
}

/// Opens the data directory. Waits for the device.
///
/// # Errors
/// Any [`BootError`]; nothing was overwritten.
pub fn open(boot: Boot, now: Now) -> Result<OpenedDirectory, BootError> {
    let dir = boot.open_first()?;
    match Founding::open(&boot, &dir, now)? {
        Some(founding) => Ok(OpenedDirectory::Founding(Box::new(founding))),
        None => {
            let authorizer = authorizer::chosen(&boot.config);
            start(boot, dir, now, authorizer).map(|booted| OpenedDirectory::Node(Box::new(booted)))
        }
    }
}

/// Opens the data directory of a member, or of a node that begins a cluster of its own, and makes the owners. Waits for
/// the device.
///
/// # Errors
/// Any [`BootError`]; nothing was overwritten.
pub fn boot(boot: Boot, now: Now) -> Result<Booted, BootError> {
    let authorizer = authorizer::chosen(&boot.config);
    boot_with(boot, now, authorizer)
}

/// The same with an authorizer of its own.
pub(crate) fn boot_with(boot: Boot, now: Now, authorizer: Arc<dyn Authorizer>) -> Result<Booted, BootError> {
    let dir = boot.open_first()?;
    start(boot, dir, now, authorizer)
}

fn start(
    boot: Boot,
    dir: Arc<LogDir>,
    now: Now,
    authorizer: Arc<dyn Authorizer>,
) -> Result<Booted, BootError> {
    if !crate::raft_store::is_member(&dir).map_err(BootError::Metadata)? {
        check_forming(&boot.config)?;
        if dir.identity().is_none() {
            DiskToOpen::check_unused(&boot.directory, &boot.more_disks).map_err(BootError::Directories)?;
        }
    }
    let mut rng = Rng::new(boot.seed);
    let (cluster_name, (cluster_id, directory_id)) = identify(&dir, &boot.config, &mut rng)?;
    let own = DirIdentity { cluster_id: cluster_name.clone(), node_id: boot.config.node_id.0, directory_id };
    let first = (boot.directory.clone(), dir.clone(), own);
    let directories = Directories::open(first, &boot.more_disks, &boot.boot_id, rng.fork(8));
    let directories = directories.map_err(BootError::Directories)?;
    let stored = RaftStore::open(&dir, (cluster_id, directory_id), boot.seed, now);
    let stored = stored.map_err(BootError::Metadata)?;
    let peer_address = boot.peer_address()?;
    let is_migrating = stored.needs_migration();
    let node =
        Arc::new(Node { is_migrating, ..node_of(boot.clone(), (cluster_name, directory_id), authorizer) });
    let identity = Identity {
        cluster_id: stored.image.cluster_id,
        node: node.config.node_id,
        directory: directory_id,
        address: peer_address,
        is_controller: node.config.roles.controller,
        is_migrating,
        logins: Some(node.logins.clone()),
    };
    let mut shared = Shared::new(directories, &node.config.quotas, rng.fork(7));
    shared.raft_store = Some(stored.store.clone());
    shared.downloads = Arc::new(tier::Cache::new(node.config.remote.cache_bytes).into());
    let shared = Arc::new(shared);
    shared.throttles.measure(&node.config.replication);
    let image = stored.image.clone();
    let start = Start {
        node,
        shared: shared.clone(),
        apis: (api::ROWS, api::metadata_handler),
        stored,
        image,
        endpoints: boot.endpoints,
        identity: identity.clone(),
        reactors: boot.reactors,
        rng: rng.fork(1),
    };
    let metadata = Metadata::new(start).map_err(BootError::Quorum)?;
    let view = metadata.view();
    let mut others = followers_of(view, &shared, &identity, &rng);
    // Reactors get a view last, so that the requests that it releases reach owners that have it too.
    let readers = others.keys().copied().chain((0..boot.reactors).map(Owner::Reactor)).collect();
    let journal = JournalPlan { sizes: boot.journal_sizes, stamp: boot.secret.number(b"journal") };
    let storage =
        Storage::new(view.clone(), shared.clone(), readers, (journal, boot.tier_sizes), rng.fork(9), now);
    let latest_view = storage.latest_view();
    let reactor = |id| Reactor::new(id, view.clone(), shared.clone(), (api::ROWS, api::reactor_handler));
    let reactors = (0..boot.reactors).map(reactor).collect();
    let gateway = Gateway::new(
        latest_view.clone(),
        shared.refusals.clone(),
        api::ROWS,
        boot.reactors,
        identity.clone(),
        rng.fork(6),
    );
    others.insert(Owner::Gateway, Box::new(gateway));
    others.insert(Owner::Storage, Box::new(storage));
    Ok(Booted { shared, reactors, metadata, others, latest_view })
}

/// The owners that follow the views, apart from the reactors.
fn followers_of(
    view: &Arc<View>,
    shared: &Arc<Shared>,
    identity: &Identity,
    rng: &Rng,
) -> BTreeMap<Owner, Box<dyn OwnerLoop>> {
    let handlers = (api::groups_handler as _, api::share_handler as _, api::transaction_of as _);
    let groups = Groups::new(view.clone(), shared.clone(), handlers, identity.clone(), rng.fork(2));
    let replication = Replication::new(view.clone(), shared.clone(), identity.clone(), rng.fork(3));
    let handlers = (api::transaction_handler as _, api::markers_handler as _);
    let transactions =
        Transactions::new(view.clone(), shared.clone(), handlers, identity.clone(), rng.fork(4));
    let schemas =
        Schemas::new(view.clone(), shared.clone(), api::schemas_handler, identity.clone(), rng.fork(5));
    BTreeMap::from([
        (Owner::Groups, Box::new(groups) as Box<dyn OwnerLoop>),
        (Owner::Replication, Box::new(replication)),
        (Owner::Transactions, Box::new(transactions)),
        (Owner::Schemas, Box::new(schemas)),
    ])
}

fn node_of(boot: Boot, (cluster_id, directory_id): (String, Uuid), authorizer: Arc<dyn Authorizer>) -> Node {
    let audit: Arc<dyn AuditLog> = match boot.config.has_audit_topic {
        true => Arc::new(WithRecords { log: boot.audit, records: AuditRecords::new(boot.config.node_id) }),
        false => boot.audit,
    };
    Node {
        logins: Arc::new(NodeLogins::new(&boot.config, boot.secret.clone())),
        config: boot.config,
        fixed: boot.fixed,
        cluster_id,
        directory_id,
        is_migrating: false,
        directory: boot.directory,
        authorizer,
        secret: boot.secret,
        audit,
        tokens: boot.tokens,
        kerberos: boot.kerberos,
        check_stores: boot.check_stores,
        encryption: boot.encryption,
    }
}

/// Refuses to form a cluster whose authorizer would deny every request, including those that create ACLs.
///
/// # Errors
/// Says what to set.
pub fn check_forming(config: &NodeConfig) -> Result<(), BootError> {
    match &config.authorizer {
        Some(policy) if policy.locks_everybody_out(&AclSet::default()) => {
            Err(BootError::Settings(LOCKED_OUT))
        }
        Some(_) | None => Ok(()),
    }
}

/// Checks that a data directory is that of the node and the cluster in the settings.
///
/// # Errors
/// Says whose it is.
pub fn check_identity(identity: &DirIdentity, config: &NodeConfig) -> Result<(), BootError> {
    if identity.node_id != config.node_id.0 {
        return Err(BootError::OtherNode { found: identity.node_id, own: config.node_id.0 });
    }
    match config.cluster_id.clone().filter(|wanted| *wanted != identity.cluster_id) {
        Some(wanted) => Err(BootError::OtherCluster { found: identity.cluster_id.clone(), wanted }),
        None => Ok(()),
    }
}

/// The directory's identity: its own, or a new one for an empty directory. That is the cluster's id for clients, the id of the
/// quorum if the node has to form one, and the directory's id.
///
/// The quorum never gets an id from the settings. A node that has lost its disk would otherwise pass for the cluster that it was in.
fn identify(dir: &LogDir, config: &NodeConfig, rng: &mut Rng) -> Result<(String, (Uuid, Uuid)), BootError> {
    let (own, wanted) = (config.node_id.0, config.cluster_id.clone());
    if let Some(identity) = dir.identity() {
        check_identity(identity, config)?;
        let found = identity.cluster_id.clone();
        let quorum = match wanted {
            Some(_) => rng.uuid(),
            None => found.parse().unwrap_or_else(|_| rng.uuid()),
        };
        return Ok((found, (quorum, identity.directory_id)));
    }
    let (quorum, directory_id) = (rng.uuid(), rng.uuid());
    let identity =
        DirIdentity { cluster_id: wanted.unwrap_or_else(|| quorum.to_string()), node_id: own, directory_id };
    dir.write_identity(&identity).map_err(BootError::Disk)?;
    Ok((identity.cluster_id, (quorum, directory_id)))
}

/// Flushes all partitions and marks the directory as closed, so that the next start has nothing to recover. Waits for
/// the device. Returns the lines for the log; an error means that records may be lost.
pub fn close(shared: &Shared, latest_view: &Mutex<Arc<View>>) -> Vec<replica::LogLine> {
    flush_all(shared, latest_view, true)
}

/// The same while requests are still in progress, so the shutdown does not count as clean.
pub fn close_undrained(shared: &Shared, latest_view: &Mutex<Arc<View>>) -> Vec<replica::LogLine> {
    flush_all(shared, latest_view, false)
}

fn flush_all(shared: &Shared, latest_view: &Mutex<Arc<View>>, is_drained: bool) -> Vec<replica::LogLine> {
    let view = latest_view.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let replicas: Vec<Arc<Replica>> = view.replicas.values().cloned().collect();
    let epoch = view.image.broker(view.node.config.node_id).map_or(-1, |broker| broker.epoch);
    // Without the first, a deletion is replayed; without the second, a move has to be requested again.
    let _unsaved = (shared.directories.save_trash(), shared.directories.save_catalog());
    let damage = shared.raft_store.as_ref().and_then(|store| store.take_inventory());
    let mut lines = shared.data_dir.flush_all(&replicas, is_drained.then_some(epoch));
    lines.extend(damage.map(|text| replica::LogLine { level: replica::Level::Error, text }));
    lines
}
