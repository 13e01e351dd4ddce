//! What the owners of a node share besides partitions: the disks, the flushers, counters, producer ids.

use crate::node::caller::Caller;
use crate::node::connected::Connected;
use crate::node::directories::Directories;
use crate::node::effects::Effects;
use crate::node::failed_logins::FailedLogins;
use crate::node::health::Health;
use crate::node::job::JobDone;
use crate::node::known_schemas::KnownSchemas;
use crate::node::latency::Latencies;
use crate::node::loggers::Loggers;
use crate::node::mirrors::MirrorLinks;
use crate::node::quotas::{QuotaClient, QuotaUse};
use crate::node::sql_jobs::JobStatuses;
use crate::node::telemetry::Telemetry;
use crate::node::throttles::Throttles;
use crate::node::token_credentials::TokenCredentials;
use crate::node::view::View;
use crate::node::wall_clock::WallClock;
use base::{Instant, Now, ProducerId, Rng, Span};
use cluster::QuotaKey;
use cluster::config::QuotaConfig;
use cluster::load::Load;
use cluster::traffic::Traffic;
use replica::{Appended, DataDir, Replica};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use wire::ApiKey;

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
    pub(crate) raft_store: Option<Arc<super::raft_store::RaftStore>>,
    pub(crate) producer_ids: ProducerIds,
    /// The limit of the producers that its replicas track.
    pub producer_limit: super::producer_limit::ProducerLimit,
    /// What it has refused at its limits.
    pub limits: Arc<super::limits::LimitUse>,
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
    /// Going on with a directory that has failed a flush would acknowledge what is not there (B1).
    pub(crate) fn end_if_fenced(&self, fx: &mut Effects) {
        if let Some(cause) = self.data_dir.log_dir().fenced() {
            fx.fatal = Some(format!("the data directory is fenced: {cause}"));
        }
    }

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

    /// Handles the result of a job that any owner can start. Any thread may do that.
    pub fn job_done(&self, now: Now, done: JobDone, fx: &mut Effects) {
        crate::node::job::finish(self, now, done, fx);
    }

    /// The most bytes that a consumer gets with one fetch. Larger responses would be over its quota.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the value is clamped")]
    pub(crate) fn fetch_bytes_max(&self, view: &View, caller: &Caller, now: Instant) -> u32 {
        let of = (&view.image.quotas, QuotaKey::ConsumerByteRate);
        let max = QuotaClient::of(caller).filter(|_| of.0.has(of.1));
        let max = max.and_then(|client| self.quotas.left(of, client, now));
        max.map_or(u32::MAX, |bytes| bytes.clamp(1.0, f64::from(u32::MAX)) as u32)
    }

    /// Does what follows an append, once the partition's lock is free.
    pub(crate) fn appended(
        &self,
        replica: &Arc<Replica>,
        appended: &mut Appended,
        now: Now,
        fx: &mut Effects,
    ) {
        self.counters.produced(appended.bytes, appended.records);
        replica.meter.note_written(appended.bytes, now.mono);
        fx.with_replica(|fx| self.data_dir.appended(replica, appended, now, fx));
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

/// Counts for the metrics page; they are only ever added to.
#[derive(Debug)]
pub struct Counters {
    requests: [AtomicU64; API_KEYS],
    /// Bytes of records appended.
    pub bytes_in: AtomicU64,
    /// Records appended.
    pub messages_in: AtomicU64,
    /// Bytes of records handed to consumers.
    pub bytes_out: AtomicU64,
    /// Produce requests in which a partition failed.
    pub failed_produces: AtomicU64,
    /// Fetch requests in which a partition failed.
    pub failed_fetches: AtomicU64,
    /// Logins that had to wait, or were not checked, because earlier ones have failed.
    pub delayed_logins: AtomicU64,
    /// Bytes of data objects written to the store.
    pub uploaded_bytes: AtomicU64,
    /// Bytes requested from it for consumers.
    pub downloaded_bytes: AtomicU64,
    /// Bytes of data objects that were read back from it intact.
    pub read_back_bytes: AtomicU64,
    /// Bytes that the scrubber of tiered storage has downloaded.
    pub remote_scrubbed_bytes: AtomicU64,
    /// Objects that it had lost, and that were uploaded again.
    pub reuploaded_objects: AtomicU64,
    /// Requests to it that have failed.
    pub failed_store_requests: AtomicU64,
    /// Bytes that the scrubber has checked.
    pub scrubbed_bytes: AtomicU64,
    /// When its last complete pass began, in milliseconds since 1970; 0 if there was none.
    pub scrubbed_since: AtomicU64,
    /// Loads of the group coordinator's partitions.
    pub group_loads: LoadTimes,
    /// Loads of the transaction coordinator's partitions.
    pub transaction_loads: LoadTimes,
    /// Loads of the schema registry.
    pub schema_loads: LoadTimes,
    /// Loads of the share coordinator's partitions.
    pub share_loads: LoadTimes,
    /// The records of share groups.
    pub share: super::share_counters::ShareCounters,
    controller: AtomicBool,
}

/// How long a coordinator took to load its partitions, since the start.
#[derive(Debug, Default)]
pub struct LoadTimes {
    /// Partitions loaded.
    pub count: AtomicU64,
    /// Milliseconds for all of them.
    pub millis: AtomicU64,
    /// Milliseconds for the slowest.
    pub millis_max: AtomicU64,
}

impl LoadTimes {
    /// Counts a partition that was loaded.
    pub(crate) fn add(&self, took: Span) {
        self.count.fetch_add(1, Ordering::Relaxed);
        self.millis.fetch_add(took.as_millis(), Ordering::Relaxed);
        self.millis_max.fetch_max(took.as_millis(), Ordering::Relaxed);
    }
}

/// Kafka's API keys are small and dense, and so are our own from the first one on.
const KAFKA_KEYS: usize = 96;
const OWN_KEYS_FROM: usize = 20_000;
const API_KEYS: usize = KAFKA_KEYS + 32;

fn place_of(key: ApiKey) -> Option<usize> {
    let code = usize::try_from(key.code()).ok()?;
    Some(code.checked_sub(OWN_KEYS_FROM).map_or(code, |own| KAFKA_KEYS + own))
}

impl Default for Counters {
    fn default() -> Self {
        Self {
            requests: [const { AtomicU64::new(0) }; API_KEYS],
            bytes_in: AtomicU64::new(0),
            messages_in: AtomicU64::new(0),
            bytes_out: AtomicU64::new(0),
            failed_produces: AtomicU64::new(0),
            failed_fetches: AtomicU64::new(0),
            delayed_logins: AtomicU64::new(0),
            uploaded_bytes: AtomicU64::new(0),
            downloaded_bytes: AtomicU64::new(0),
            read_back_bytes: AtomicU64::new(0),
            remote_scrubbed_bytes: AtomicU64::new(0),
            reuploaded_objects: AtomicU64::new(0),
            failed_store_requests: AtomicU64::new(0),
            scrubbed_bytes: AtomicU64::new(0),
            scrubbed_since: AtomicU64::new(0),
            group_loads: LoadTimes::default(),
            transaction_loads: LoadTimes::default(),
            schema_loads: LoadTimes::default(),
            share_loads: LoadTimes::default(),
            share: Default::default(),
            controller: AtomicBool::new(false),
        }
    }
}

impl Counters {
    /// Counts a request.
    pub(crate) fn request(&self, key: ApiKey) {
        if let Some(count) = place_of(key).and_then(|at| self.requests.get(at)) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Counts an append.
    pub(crate) fn produced(&self, bytes: u64, records: u64) {
        self.bytes_in.fetch_add(bytes, Ordering::Relaxed);
        self.messages_in.fetch_add(records, Ordering::Relaxed);
    }

    /// Notes whether this node leads the metadata quorum.
    pub(crate) fn set_controller(&self, leads: bool) {
        self.controller.store(leads, Ordering::Relaxed);
    }

    /// True while this node is the active controller.
    #[must_use]
    pub fn is_controller(&self) -> bool {
        self.controller.load(Ordering::Relaxed)
    }

    /// The number of requests of an API.
    #[must_use]
    pub fn requests(&self, key: ApiKey) -> u64 {
        let count = place_of(key).and_then(|at| self.requests.get(at));
        count.map_or(0, |count| count.load(Ordering::Relaxed))
    }
}
