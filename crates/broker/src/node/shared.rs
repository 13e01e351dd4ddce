//! What the owners of a node share besides partitions: the disks, the flushers, counters, producer ids.

use crate::directories::Directories;
use crate::limits::quotas::{QuotaClient, QuotaUse};
use crate::limits::throttles::Throttles;
use crate::monitoring::connected::Connected;
use crate::monitoring::counters::Counters;
use crate::monitoring::health::Health;
use crate::monitoring::latency::Latencies;
use crate::monitoring::loggers::Loggers;
use crate::monitoring::telemetry::Telemetry;
use crate::node::mirrors::MirrorLinks;
use crate::node::sql_jobs::JobStatuses;
use crate::node::view::View;
use crate::node::wall_clock::WallClock;
use crate::schema_check::known_schemas::KnownSchemas;
use crate::security::caller::Caller;
use crate::security::failed_logins::FailedLogins;
use crate::security::token_credentials::TokenCredentials;
use base::{Instant, ProducerId, Rng};
use cluster::QuotaKey;
use cluster::config::QuotaConfig;
use cluster::load::Load;
use cluster::traffic::Traffic;
use replica::DataDir;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, PoisonError};

/// Shared by all owners of one node.
#[derive(Debug)]
pub struct Shared {
    /// The log directories.
    pub directories: Directories,
    /// How full they are, for the controller.
    pub(crate) load: Mutex<Option<Load>>,
    /// The same for the traffic of its leaders.
    pub(crate) traffic: Mutex<Option<Traffic>>,
    /// Whether the last survey has found a directory without space for records.
    pub(crate) is_disk_full: AtomicBool,
    pub(crate) data_dir: DataDir,
    /// `None` only in tests of single owners.
    pub(crate) raft_store: Option<Arc<crate::raft_store::RaftStore>>,
    pub(crate) producer_ids: ProducerIds,
    /// The limit of the producers that its replicas track.
    pub producer_limit: crate::limits::producer_limit::ProducerLimit,
    /// What it has refused at its limits.
    pub limits: Arc<crate::limits::LimitUse>,
    /// The levels of its log lines.
    pub loggers: Loggers,
    latencies: Mutex<Vec<Arc<Latencies>>>,
    /// How fast throttled replicas are copied.
    pub throttles: Throttles,
    /// What clients have used of their quotas.
    pub quotas: QuotaUse,
    /// The credentials of delegation tokens.
    pub(crate) token_credentials: TokenCredentials,
    /// The clients that are connected.
    pub connected: Connected,
    /// Why links to other brokers were refused.
    pub refusals: Arc<super::refusals::Refusals>,
    /// Whether the quorum has another member, voter or not.
    pub(crate) has_other_members: AtomicBool,
    /// The clients whose logins have failed.
    pub failed_logins: FailedLogins,
    /// What the node has done so far.
    pub counters: Counters,
    /// Schemas that records have named lately.
    pub(crate) schemas: KnownSchemas,
    /// How far partitions are copied from other clusters.
    pub mirrors: MirrorLinks,
    /// What the SQL jobs on this node do.
    pub sql_jobs: JobStatuses,
    /// The metrics that clients have pushed.
    pub telemetry: Telemetry,
    /// What is wrong with the node.
    pub health: Health,
    /// The time by which data expires.
    pub(crate) clock: WallClock,
    /// What readers have downloaded from the store, and wait for.
    pub(crate) downloads: Arc<replica::Downloads>,
    /// What the node waits for, until it serves.
    pub waits_for: Mutex<String>,
    /// Whether a controlled shutdown waits for followers. That wait has a time limit of its own.
    pub awaits_followers: AtomicBool,
}

impl Shared {
    /// True after a failed flush.
    #[must_use]
    pub fn is_fenced(&self) -> bool {
        self.data_dir.log_dir().fenced().is_some()
    }

    pub(crate) fn new(directories: Directories, quotas: &QuotaConfig, rng: Rng) -> Self {
        Self {
            data_dir: DataDir::new(directories.first().clone(), directories.online().skip(1).cloned()),
            directories,
            load: Mutex::default(),
            traffic: Mutex::default(),
            is_disk_full: false.into(),
            raft_store: None,
            producer_ids: ProducerIds::default(),
            producer_limit: Default::default(),
            limits: Arc::default(),
            loggers: Loggers::default(),
            latencies: Mutex::default(),
            throttles: Throttles::default(),
            quotas: QuotaUse::new(quotas),
            token_credentials: TokenCredentials::default(),
            connected: Connected::default(),
            refusals: Arc::default(),
            has_other_members: AtomicBool::new(false),
            failed_logins: FailedLogins::default(),
            counters: Counters::default(),
            schemas: KnownSchemas::default(),
            mirrors: MirrorLinks::default(),
            sql_jobs: JobStatuses::default(),
            telemetry: Telemetry::new(rng),
            health: Health::default(),
            clock: WallClock::default(),
            downloads: Arc::new(tier::Cache::new(0).into()),
            waits_for: Mutex::default(),
            awaits_followers: false.into(),
        }
    }

    /// How full the disks were when that was last measured.
    pub(crate) fn load(&self) -> Option<Load> {
        self.load.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn traffic(&self) -> Option<Traffic> {
        self.traffic.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// From now on, records leave a part of the file system free. Each call refills the part that a file holds.
    pub fn keep_disk_reserve(&self) {
        for dir in self.directories.online() {
            dir.keep_reserve();
            dir.hold_space();
        }
    }

    /// True if the data directory was closed properly by the last process.
    #[must_use]
    pub fn was_clean(&self) -> bool {
        self.data_dir.log_dir().was_clean()
    }

    /// How long requests took, by reactor.
    #[must_use]
    pub fn latencies(&self) -> Vec<Arc<Latencies>> {
        self.latencies.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Adds the histograms of a new reactor.
    pub(crate) fn latencies_of_reactor(&self) -> Arc<Latencies> {
        let latencies = Arc::<Latencies>::default();
        self.latencies.lock().unwrap_or_else(PoisonError::into_inner).push(latencies.clone());
        latencies
    }

    /// The most bytes that a consumer gets with one fetch. Larger responses would be over its quota.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the value is clamped")]
    pub(crate) fn fetch_bytes_max(&self, view: &View, caller: &Caller, now: Instant) -> u32 {
        let of = (&view.image.quotas, QuotaKey::ConsumerByteRate);
        let max = QuotaClient::of(caller).filter(|_| of.0.has(of.1));
        let max = max.and_then(|client| self.quotas.left(of, client, now));
        max.map_or(u32::MAX, |bytes| bytes.clamp(1.0, f64::from(u32::MAX)) as u32)
    }
}

/// A block of producer ids that the controller handed to this node.
#[derive(Debug, Default)]
pub(crate) struct ProducerIds {
    block: Mutex<(i64, i64)>,
}

impl ProducerIds {
    /// The next id, until the block is used up.
    pub(crate) fn next(&self) -> Option<ProducerId> {
        let mut block = self.block.lock().unwrap_or_else(PoisonError::into_inner);
        let (next, end) = *block;
        (next < end).then(|| {
            block.0 += 1;
            ProducerId(next)
        })
    }

    /// True if the block is used up.
    pub(crate) fn is_empty(&self) -> bool {
        let (next, end) = *self.block.lock().unwrap_or_else(PoisonError::into_inner);
        next >= end
    }

    /// Takes a new block. What was left of the old one is never used: ids may have gaps.
    pub(crate) fn refill(&self, first: ProducerId, count: i64) {
        *self.block.lock().unwrap_or_else(PoisonError::into_inner) = (first.0, first.0 + count);
    }
}
