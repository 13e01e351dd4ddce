//! The counters of a node for the metrics page: requests, bytes, failures and the loads of coordinators.

use base::Span;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use wire::produce::ProduceResponse;
use wire::{ApiKey, ErrorCode};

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

    /// A consumer gets so many bytes of records, and these codes for its partitions.
    pub(crate) fn fetched(&self, bytes: u64, mut codes: impl Iterator<Item = i16>) {
        self.bytes_out.fetch_add(bytes, Ordering::Relaxed);
        if codes.any(is_failure) {
            self.failed_fetches.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(crate) fn answered_produce(&self, response: &ProduceResponse) {
        if response
            .responses
            .iter()
            .flat_map(|topic| &topic.partition_responses)
            .any(|it| is_failure(it.error_code))
        {
            self.failed_produces.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// A change of the leader is routine.
fn is_failure(code: i16) -> bool {
    let routine = [
        ErrorCode::None,
        ErrorCode::NotLeaderOrFollower,
        ErrorCode::FencedLeaderEpoch,
        ErrorCode::UnknownLeaderEpoch,
    ];
    routine.iter().all(|it| it.code() != code)
}
