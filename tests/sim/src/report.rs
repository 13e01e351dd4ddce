//! What happened in a run, for the table at the end.

use crate::history::transactions::Transactions;
use crate::history::transactions::checker::Outcome;
use std::collections::BTreeMap;

/// The kinds of fault; a campaign in which one never happened is red.
pub const FAULTS: &[&str] = &[
    "crash between calls",
    "crash inside a call",
    "crash inside a job",
    "crash while starting",
    "crash in recovery, again",
    "crash soon after a start",
    "clean shutdown",
    "connection broken",
    "disk full",
    "fsync error",
    "read error",
    "write without space",
    "out of open files",
    "out of memory",
    "slow disk",
    "bit flip",
    "wall clock jump",
    "process ended itself",
    "files of an earlier build",
    "late request",
];

/// The kinds of outages that exist in clusters only.
pub const OUTAGES: &[&str] = &[
    "crash of several nodes",
    "cut between two nodes",
    "one-way cut",
    "isolated node",
    "slow link",
    "pause",
    "controller killed",
    "rolling restart",
    "left in good order",
    "left in haste",
    "disk lost",
    "lost disk made good",
    "metadata rotten",
    "disk replaced",
    "damage repaired",
    "rot under a running node",
];

/// The marks that a campaign must reach.
pub const MARKS: &[&str] = &[
    "answer_waits_for_partitions",
    "append_without_space",
    "batch_compacted_away",
    "coordinator_append_failed",
    "damage_before_start_passed",
    "deleted_directory_moved",
    "deleted_partition_swept",
    "directory_fenced",
    "disk_without_open_files",
    "duplicate_batch_found",
    "end_repeated",
    "epochs_rebuilt",
    "fetch_out_of_range",
    "file_opened_again",
    "first_rebalance_extended",
    "flush_deferred",
    "flush_of_another_generation",
    "flusher_pauses",
    "handles_closed_on_shortage",
    "index_rebuilt",
    "journal_bypassed",
    "journal_drained_for_a_partition",
    "journal_filled",
    "journal_overtaken",
    "journal_replayed",
    "log_start_moved",
    "markers_written_again",
    "metadata_waits_for_space",
    "offset_looked_up_first",
    "offsets_of_deleted_topics",
    "partition_compacted",
    "partition_led_anew",
    "partition_opened_later",
    "partition_waits_for_space",
    "partitions_added_before",
    "producer_fenced",
    "rebalance_while_completing",
    "recovered_not_settled",
    "rejoin_answered_at_once",
    "retention_distrusts_clock",
    "round_flushed_file_system",
    "round_journaled",
    "segment_truncated",
    "segment_rolled",
    "session_expired",
    "session_of_waiting_member",
    "shard_lost",
    "shard_resigned",
    "static_member_replaced",
    "tail_truncated",
    "tails_flushed_with_file_system",
    "transaction_committed",
    "transaction_taken_over",
    "transaction_timed_out",
    "unflushed_file_closed",
    "command_waits",
];

/// The marks that a campaign of clusters must reach.
pub const CLUSTER_MARKS: &[&str] = &[
    "deletion_waits_for_followers",
    "duplicate_batch_found",
    "end_repeated",
    "fenced_broker_listed",
    "fetch_completed_empty",
    "fetch_queued",
    "fetched_records_refused",
    "follower_truncated",
    "tail_recovered",
    "follower_diverges",
    "follower_does_not_wait",
    "follower_out_of_range",
    "follower_read",
    "follower_refused",
    "follower_start_moved",
    "follower_starts_over",
    "ended_process_fenced",
    "handover_awaits_leader",
    "isr_change_without_reply",
    "isr_change_refused",
    "isr_changed",
    "leadership_lost",
    "log_started_over",
    "log_truncated",
    "marker_asked_for_again",
    "markers_written_again",
    "member_with_a_new_disk",
    "node_admitted",
    "controlled_shutdown_started",
    "partition_led_anew",
    "partitions_added_before",
    "preferred_leader_moved_to_even_out",
    "produce_timed_out",
    "producer_fenced",
    "controller_request_retried",
    "controller_request_resent",
    "quorum_leader_gone",
    "consumer_sent_to_its_rack",
    "repeated_response_dropped",
    "session_expired",
    "snapshot_installed",
    "new_leader_awaited",
    "transaction_committed",
    "transaction_taken_over",
    "transaction_timed_out",
    "unflushed_file_closed",
    "command_waits",
];

/// Held by `every_script_holds_on_the_machine`.
pub(crate) const NO_CLIENT: &str = "no simulated client asks for it; a script does";
const ALL_IN_MEMORY: &str = "the page cache is never dropped under the node; a unit test does it";
const UNTHROTTLED: &str = "nobody throttles copies; the tests of replicas that follow each other do";
const SELDOM: &str = "a few seeds in a thousand reach it, too few to demand it of each campaign";
const BOUND: &str = "a bound that is far above what a run reaches; a unit test reaches it";
const QUORUM: &str =
    "whole quorums run in `crates/quorum/tests/members`, which demands it, or its unit tests do";
const WRITTEN_BY_KAFKA: &str = "takes a log that a real broker wrote; a unit test has one";
const ANOTHER_CLUSTER: &str =
    "takes a node of another cluster, or another disk, or a client that poses as a node";
const ONE_RELEASE: &str = "all simulated nodes are of one release; a unit test speaks to an older one";
const FIVE: &str = "takes more nodes than the voters: a run of five has them";
const MEMBERSHIP: &str = "no run changes the members of its cluster; tests of the membership do";
const COMPACTION: &str = "unique keys leave nothing of this kind; the compaction's own tests do";
const CLASSIC: &str =
    "simulated members use the classic protocol; scripts and the model test of the coordinator do";
const DISASTER: &str = "the runs with a lost quorum in `tests/disasters.rs` demand it";
const TIERED: &str = "takes tiered topics; their runs in `tests/disasters.rs` demand it";
const NO_RESET: &str = "no operator resets the offsets of simulated groups; scripts of the coordinator do";

/// All other marks, with the reason why runs with one node need not reach them. Runs with clusters must reach some of
/// them.
pub const NOT_DEMANDED: &[(&str, &str)] = &[
    ("aborted_transactions_rebuilt", SELDOM),
    ("follower_sent_to_tier", TIERED),
    ("tier_committed", TIERED),
    ("tier_continued", TIERED),
    ("tier_holds_leader", TIERED),
    ("tier_local_dropped", TIERED),
    ("tier_manifest_rebuilt", TIERED),
    ("tier_orphan_in_tier", TIERED),
    ("tier_object_put_back", TIERED),
    ("tier_read", TIERED),
    ("tier_scrubbed", TIERED),
    ("tier_upload_failed", TIERED),
    ("tier_uploaded_again", TIERED),
    ("api_versions_downgraded", NO_CLIENT),
    ("assignment_too_large", BOUND),
    ("broker_registers_again", SELDOM),
    ("batch_emptied", COMPACTION),
    ("batch_recompressed", NO_CLIENT),
    ("commit_too_large", BOUND),
    ("compaction_dropped", SELDOM),
    ("compaction_met_damage", SELDOM),
    ("connection_refused", NO_CLIENT),
    ("controller_forgotten", MEMBERSHIP),
    ("controller_reads_before_it_fences", SELDOM),
    ("truncation_failed", SELDOM),
    ("corrupt_batch_withheld", SELDOM),
    ("damage_before_start", SELDOM),
    ("damage_found_by_a_reader", SELDOM),
    ("damage_reported", SELDOM),
    ("damage_without_another_copy", SELDOM),
    ("damaged_replica_replaced", SELDOM),
    ("decision_spans_entries", BOUND),
    ("deletion_failed", SELDOM),
    ("deletion_timed_out", SELDOM),
    ("empty_group_removed", SELDOM),
    ("end_not_known_yet", SELDOM),
    ("expiry_continued", BOUND),
    ("fetch_not_answered", SELDOM),
    ("fetch_prefetched", ALL_IN_MEMORY),
    ("fetch_session_epoch_refused", NO_CLIENT),
    ("fetch_session_evicted", NO_CLIENT),
    ("flush_round_postponed", SELDOM),
    ("follower_begins_with_the_batch", SELDOM),
    ("follower_throttled", UNTHROTTLED),
    ("follower_with_a_stale_epoch", SELDOM),
    ("follower_session_refused", SELDOM),
    ("foreign_group_record_skipped", WRITTEN_BY_KAFKA),
    ("founder_finds_a_cluster", SELDOM),
    ("hello_with_a_used_id", ANOTHER_CLUSTER),
    ("group_full", NO_CLIENT),
    ("index_dropped", SELDOM),
    ("job_of_deleted_partition", SELDOM),
    ("late_response_dropped", SELDOM),
    ("late_load_dropped", SELDOM),
    ("late_member_removed", SELDOM),
    ("late_report_dropped", SELDOM),
    ("leader_hands_over_to_lose_its_vote", MEMBERSHIP),
    ("leader_throttled", UNTHROTTLED),
    ("leader_is_no_member_yet", SELDOM),
    ("link_without_hello_response", SELDOM),
    ("link_response_unexpected", ANOTHER_CLUSTER),
    ("link_hello_timed_out", SELDOM),
    ("link_api_not_supported", ONE_RELEASE),
    ("link_refused", ANOTHER_CLUSTER),
    ("loaded_group_too_large", BOUND),
    ("log_before_a_fetched_snapshot", SELDOM),
    ("member_asks_for_its_vote", MEMBERSHIP),
    ("member_forgotten", MEMBERSHIP),
    ("moved_partition_swept", SELDOM),
    ("deleted_partition_kept", SELDOM),
    ("no_member_rejoined", SELDOM),
    ("null_key_refused", NO_CLIENT),
    ("offset_from_replaced_coordinator", SELDOM),
    ("offsets_verified_again", SELDOM),
    ("own_snapshot_outdated", SELDOM),
    ("partition_moved_away", MEMBERSHIP),
    ("partition_waits_for_its_name", SELDOM),
    ("partition_gone_when_open", SELDOM),
    ("discard_tried_again", SELDOM),
    ("partition_reopened", SELDOM),
    ("other_node_at_address", ANOTHER_CLUSTER),
    ("pending_member_expired", SELDOM),
    ("produce_timed_out", NO_CLIENT),
    ("producers_forgotten", SELDOM),
    ("controller_request_timed_out", SELDOM),
    ("quorum_candidate_without_snapshot", QUORUM),
    ("quorum_garbled_message", QUORUM),
    ("quorum_joint_left", QUORUM),
    ("quorum_late_rejection", QUORUM),
    ("quorum_leader_left", QUORUM),
    ("quorum_leaver_hands_over", QUORUM),
    ("quorum_refused_message", QUORUM),
    ("quorum_snapshot_of_an_earlier_leader", QUORUM),
    ("replica_moved_to_even_out", FIVE),
    ("progress_of_an_unknown_node", ANOTHER_CLUSTER),
    ("retention_deleted", SELDOM),
    ("schema_call_interrupted", SELDOM),
    ("bootstrap_server_identified", FIVE),
    ("shard_settles", SELDOM),
    ("snapshot_dropped", SELDOM),
    ("snapshot_fetch_failed", SELDOM),
    ("snapshot_fetch_refused", SELDOM),
    ("snapshot_without_space", SELDOM),
    ("static_member_removed_by_name", NO_CLIENT),
    ("node_of_another_cluster_refused", ANOTHER_CLUSTER),
    ("swap_completed_on_open", SELDOM),
    ("sync_timeout", SELDOM),
    ("closed_segment_truncated", SELDOM),
    ("timestamp_in_the_future", NO_CLIENT),
    ("unfinished_decision_aborted", BOUND),
    ("unknown_directory_moved", "takes a crash right after a snapshot; a test of three brokers demands it"),
    ("unknown_follower", SELDOM),
    ("wall_clock_distrusted", SELDOM),
    ("wrong_node_reached", ANOTHER_CLUSTER),
    ("classic_group_upgraded", CLASSIC),
    ("classic_member_has_to_join_consumers", CLASSIC),
    ("classic_member_joined_consumers", CLASSIC),
    ("consumer_group_downgraded", CLASSIC),
    ("consumer_group_full", CLASSIC),
    ("consumer_record_too_large", CLASSIC),
    ("consumer_session_ended", CLASSIC),
    ("pattern_selects_others", CLASSIC),
    ("static_consumer_away", CLASSIC),
    ("static_consumer_replaced", CLASSIC),
    ("stray_set_aside", SELDOM),
    ("coordinator_not_answering", SELDOM),
    ("marker_asked_for_again", SELDOM),
    ("marker_of_deleted_partition", SELDOM),
    ("markers_not_answered", SELDOM),
    ("transaction_begins_out_of_order", SELDOM),
    ("transaction_ended_before_its_first_record", SELDOM),
    ("completed_before", SELDOM),
    ("empty_transaction_aborted", SELDOM),
    ("init_by_another_producer", SELDOM),
    ("init_repeated", SELDOM),
    ("producer_id_rotated", BOUND),
    ("transaction_too_large", BOUND),
    ("transactional_id_expired", BOUND),
    ("offsets_reset_under_members", NO_RESET),
    ("reset_partition_withheld", NO_RESET),
    (
        "committed_records_truncated",
        "takes a loss of committed records; `crates/cli/tests/lost_quorum.rs` causes one",
    ),
    ("replaced_member_ends", DISASTER),
];

/// How many transactions ended in each way, as far as their producers know.
#[derive(Clone, Copy, Debug, Default)]
pub struct Ends {
    /// Committed.
    pub committed: usize,
    /// Aborted, or never ended by their producer.
    pub aborted: usize,
    /// One or the other.
    pub unknown: usize,
}

impl Ends {
    pub(crate) fn of(transactions: &Transactions) -> Self {
        let count = |outcome| transactions.count(outcome);
        let (committed, aborted) = (count(Outcome::Committed), count(Outcome::Aborted));
        Self { committed, aborted, unknown: count(Outcome::Unknown) }
    }
}

/// Counts of one run, or of many.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Faults by kind.
    pub faults: BTreeMap<&'static str, u64>,
    /// Marks by name.
    pub marks: BTreeMap<&'static str, u64>,
    /// Faults that were drawn in one run, as they are numbered.
    pub faults_drawn: u32,
    /// Times the node started.
    pub starts: u64,
    /// Times it crashed.
    pub crashes: u64,
    /// Replies that clients got.
    pub replies: u64,
    /// Values acknowledged.
    pub acked: usize,
    /// Offset commits acknowledged.
    pub committed: usize,
    /// Assignments that group members got.
    pub assigned: usize,
    /// Transactions.
    pub transactions: Ends,
    /// Milliseconds that passed in the simulated world.
    pub millis: u64,
    /// Records found at the end.
    pub read: usize,
    /// Records that a share group has finished.
    pub queued: usize,
    /// Acknowledged records of `replicated` topics that power failures took: allowed, and expected.
    pub lost_volatile: usize,
}

impl Report {
    pub(crate) fn count(&mut self, fault: &'static str) {
        *self.faults.entry(fault).or_default() += 1;
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        for (name, count) in &other.faults {
            *self.faults.entry(name).or_default() += count;
        }
        for (name, count) in &other.marks {
            *self.marks.entry(name).or_default() += count;
        }
        self.starts += other.starts;
        self.crashes += other.crashes;
        self.replies += other.replies;
        self.acked += other.acked;
        self.read += other.read;
        self.queued += other.queued;
        self.millis += other.millis;
        self.committed += other.committed;
        self.assigned += other.assigned;
        self.transactions.committed += other.transactions.committed;
        self.transactions.aborted += other.transactions.aborted;
        self.transactions.unknown += other.transactions.unknown;
        self.lost_volatile += other.lost_volatile;
    }
}
