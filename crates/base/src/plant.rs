//! Planted bugs: each data-loss rule can be broken on purpose, at run time, in the simulator's build only.
//!
//! A rule `B6` is guarded where it lives: `if planted!(B6) { wrong } else { right }`. The simulator arms one
//! bug for the node that it is stepping; release builds compile the question to `false`.

/// Where a bug can be met.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Takes {
    /// A node alone meets it.
    Node,
    /// It takes several.
    Cluster,
}

/// Says once of each bug what it is.
macro_rules! bugs {
    ($($rule:ident $takes:ident $what:literal,)*) => {
        /// Bugs that can be planted; the names are the rule ids in `tests/sim/planted.md`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum Bug {
            $(#[doc = $what] $rule,)*
        }

        impl Bug {
            /// All of them.
            pub const ALL: &[Self] = &[$(Self::$rule,)*];

            /// What is done wrong.
            #[must_use]
            pub const fn what(self) -> &'static str {
                match self {
                    $(Self::$rule => $what,)*
                }
            }

            /// Where it can be met.
            #[must_use]
            pub const fn takes(self) -> Takes {
                match self {
                    $(Self::$rule => Takes::$takes,)*
                }
            }
        }
    };
}

bugs! {
    A1 Cluster "Let the high watermark decide where a new follower truncates its log.",
    A2 Cluster "Compare end offsets alone if the leader does not have the follower's last epoch.",
    A3 Cluster "Report flushed offsets before the leader has confirmed the log.",
    A4 Cluster "Accept the response to an earlier epoch's fetch.",
    A5 Cluster "Take the leader's high watermark from a response that reports a diverging log.",
    A6 Cluster "Count a fetch from a diverging log as progress.",
    A7 Cluster "Let a replica join the ISR before it has reached the start of the epoch.",
    A8 Cluster "Count only the confirmed in-sync replicas while a change of the ISR is pending.",
    A9 Cluster "Let a fenced broker, or one that is shutting down, join the ISR again.",
    A10 Cluster "Let a broker join the ISR because of fetches of its earlier epoch.",
    A11 Cluster "Advance the high watermark with too few in-sync replicas.",
    A12 Cluster "Do not detect an unclean shutdown of a broker.",
    A13 Node "Acknowledge before the flush.",
    A14 Cluster "Decide as the controller before an entry of its own term is committed.",
    A15 Cluster "Truncate a log without lowering its flushed offset and its high watermark.",
    A18 Node "Move the log end after a side write only.",
    A20 Cluster "Read beyond the high watermark that was checked.",
    A22 Cluster "Apply a follower's former log start to the records that replace its truncated ones.",
    A23 Cluster "Truncate a compacted log after an unclean election instead of copying it again.",
    A24 Cluster "Delete the former files of a damaged replica after its unclean election.",
    A25 Cluster "Let a returning follower keep a log whose divergence is hidden by deleted records.",
    A26 Cluster "Let a returning follower keep records that a repair of its leader has given up.",
    A27 Cluster "Lead after a crash without the records that only other replicas have kept.",
    A28 Cluster "Let a lone replica of three commit records unless `min.insync.replicas` is set.",
    A29 Cluster "Replace a healthy leader without waiting for its confirmation.",
    A30 Cluster "Shut down without waiting for the followers.",
    A31 Cluster "Acknowledge writes with `acks=1` during a handover.",
    B1 Node "Continue after a failed fsync.",
    B3 Node "Forget to fsync the directory after a create or rename.",
    B4 Node "Rename a checkpoint that was not flushed.",
    B5 Node "Keep the clean-shutdown marker while loading.",
    B6 Node "Serve the recovered tail before it is flushed.",
    B7 Node "Trust an index over the log.",
    B9 Node "Truncate at damage below the flush point.",
    B10 Node "Return ENOSPC but keep the partial bytes.",
    B12 Node "Reply to a Raft message before persisting.",
    B14 Node "Apply half of a multi-record change.",
    B15 Node "Move the log start offset after the deletion.",
    B20 Node "Cut a damaged end off a log in a repair, so that its offsets are used again.",
    B21 Node "Acknowledge records before their block of the journal is flushed.",
    B22 Node "Reuse the journal before its segments are flushed.",
    B23 Cluster "Keep the entries of a truncated log in the journal.",
    B24 Node "Remove a replayed journal before its segments are flushed.",
    B25 Node "Keep the entries of a compacted segment in the journal.",
    B26 Node "Trust a new handle to report a failed write of a closed one.",
    B27 Node "Trust the page cache for the tail of a log after a restart.",
    B28 Node "Flush with syncfs where it does not cover every file.",
    B29 Node "Trust the page cache for the flush points after a restart.",
    B30 Node "Take a missing transaction index for the absence of aborts.",
    B31 Node "Open the copy of a divergent replica in place of a log.",
    B32 Node "Repair a log with the records of a divergent copy.",
    B33 Node "Leave missing segments unnoticed until the scrubber reaches them.",
    B34 Node "Skip a log at shutdown because an earlier flush is in flight.",
    B35 Node "Let two threads flush one file at once.",
    B36 Node "Journal the tail of a log whose earlier bytes are not durable.",
    B37 Node "Add entries to the journal while it is being drained.",
    B40 Node "Repair a log without restoring the transaction markers among its losses.",
    B41 Node "Serve a batch that another reader has found corrupt.",
    B42 Node "Take a raised base offset for a gap from compaction.",
    B43 Node "Trust the leader epoch in a batch header.",
    B44 Node "Serve the last batches of a quiet partition without reading their headers.",
    B45 Node "Use a batch after a gap although nothing confirms its base offset.",
    B46 Node "Accept any base offset that fits into a gap from compaction.",
    B47 Node "Send a consumer the later batches of a read without checking their headers.",
    B48 Node "Keep an unflushed batch after a gap that the gap index lacks.",
    B49 Node "Send batches without checking their CRCs.",
    B50 Node "Expire records with old timestamps that have just arrived.",
    B51 Node "Expire records by their timestamps if a crash has lost their arrival time.",
    C1 Node "Let a transaction begin in a partition without its coordinator.",
    C2 Node "Let a late request end a later transaction.",
    C3 Node "Accept a late marker of an earlier transaction.",
    C4 Cluster "Begin a transaction before the last one has all of its markers.",
    C7 Node "Keep in memory what a coordinator could not write to its log.",
    C9 Node "Let a transaction begin before it is in the log of its coordinator.",
    C10 Node "Show records of an open transaction to read_committed consumers.",
    C11 Node "Forget the producer window on restart.",
    C12 Node "Skip the duplicate check.",
    C13 Node "Leave the transaction of a fenced producer open.",
    C16 Cluster "Treat a partition that the coordinator does not know yet as deleted.",
    C17 Cluster "Report a retried batch as a duplicate before it is committed.",
    C18 Node "Append a batch after the disk has refused its predecessor.",
    C19 Node "Expire or evict a producer with an open transaction.",
    C20 Node "Commit an abort marker of a replicated topic before it is flushed.",
    C21 Cluster "Continue a transaction whose marker an unclean election may have lost.",
    C22 Node "Let a later claim of an Idempotency-Key replace the first one.",
    C30 Node "Send commit markers while a backup reads the end offsets.",
    C31 Node "Let a backup read the end offsets while a commit has only some of its markers.",
    D1 Node "Acknowledge a commit before its record is durable.",
    D2 Node "Expire offsets of a group that is in use.",
    D3 Node "Let live state and replay disagree.",
    D4 Node "Assign a partition that another member still has.",
    D5 Node "Serve a group before it is loaded.",
    D6 Node "Delete or reconfigure a topic with offsets, schemas or a job's state like any other.",
    E1 Node "Continue after a metadata change could not be applied.",
    E2 Node "Truncate the metadata log past the snapshot.",
    E3 Cluster "Remain the controller without contact to a majority.",
    E5 Cluster "Use the files of a deleted topic for the next one with its name.",
    E6 Node "Remove the other ACLs for the same user and resource with one of them.",
    E7 Cluster "Treat a node with an empty disk as the one that had another disk.",
    E8 Cluster "Unfence a broker that does not have its own registration yet.",
    E9 Cluster "Accept requests of an earlier broker epoch.",
    E10 Cluster "Lose an applied membership in a crash. The `raft` crate leaves this to its caller.",
    E11 Cluster "Recreate a damaged replica while it counts as complete.",
    E12 Cluster "Accept a node of another cluster that has the same CLUSTER_ID.",
    E13 Cluster "Move replication to the inter-broker listener before all brokers have authenticated there.",
    E14 Cluster "Register a broker whose release is below the finalized level.",
    E15 Cluster "Keep the id of the quorum in a forced recovery.",
    E16 Node "Continue the producer ids without a margin after a recovery or repair.",
    E17 Cluster "Continue the leader epochs without a margin after a recovery or repair.",
    E18 Cluster "Let an out-of-sync replica lead after a recovery, although an in-sync one survives.",
    E19 Cluster "Keep lost replicas in a recovery, although the others are fewer than `min.insync.replicas`.",
    E20 Cluster "Let a node with newer metadata join a recovered cluster without a warning.",
    E21 Node "Leave out the partitions whose creation is lost when the metadata are repaired.",
    E22 Cluster "Leave fenced brokers out of the default replication factor.",
    E23 Cluster "Apply the default of three replicas to the topics of earlier releases.",
    E24 Cluster "Continue with the producer ids of a controller that was restored from a snapshot.",
    E25 Cluster "Forget in a restart which metadata a broker has applied.",
    E26 Cluster "Repeat the terms of a lone controller that was restored from a snapshot.",
    E30 Node "Serve anonymous clients on the controller listener, although clients must authenticate.",
    E31 Cluster "Let an anonymous node join a single node whose clients must authenticate.",
    E32 Node "Keep the connections of a deleted user.",
    E33 Node "Keep the delegation tokens of a deleted user.",
    E34 Node "Let an anonymous listener on loopback open the other listeners.",
    F1 Node "Let clients write to a mirror topic.",
    F2 Node "Resume mirroring without comparing the last local record with the source cluster's.",
    F3 Node "Keep the source cluster's producer state after a promotion.",
    F4 Cluster "Truncate a log again after records were mirrored past the truncation point.",
    F5 Cluster "Mirror only the settings that are set on the source topic, and never remove one.",
    F6 Cluster "Move mirrored group offsets only forward.",
    F7 Cluster "Truncate a compacted partition in a failback instead of copying it again.",
    F8 Cluster "Promote a mirror topic without copying the group offsets once more.",
    F9 Cluster "Ignore the log start offset of a mirror topic's source.",
    F10 Node "Let a link with outdated metadata change the settings of a promoted topic.",
    F11 Cluster "Mirror an ACL that allows without the source's prefixed and wildcard ACLs that deny.",
    F12 Cluster "Keep a mirrored ACL that the source has removed.",
    G1 Node "Write a job's local store before its transaction has committed.",
    G2 Node "Replay a job's state topic before the previous worker is fenced.",
    G3 Node "Start a job without the watermarks of its checkpoint.",
    G4 Node "Count an unreachable partition as idle.",
    G5 Node "Take a lost state for that of a new job.",
    G6 Node "Confirm a position to a job's source before it is committed.",
    G7 Node "Send rows to a connector before they are committed.",
    G8 Node "Use a new connection to a connector without checking for a successor.",
    G9 Node "Let a job's watermark pass that of the job that writes its input.",
    G10 Node "Adopt an upstream watermark before the rows below it are read.",
    G11 Node "Count a partition as idle while producers may still retry its lost leader.",
    G12 Node "Give a job's state to operators with another layout.",
    G13 Node "Write a new format of job state before its level is finalized.",
    G14 Node "Let the order of reading decide between two partitions with one primary key.",
    G15 Node "Store a version that joined rows have missed, without reporting it.",
    G16 Node "Let the first partition of a burst advance the watermark past the idle ones.",
    G17 Node "Apply a change that the snapshot of its table includes.",
    G18 Node "Apply a change again that a destination has committed.",
    G19 Node "Commit a copied table before the others have reached its snapshot.",
    G20 Node "Confirm an LSN that only one destination has committed.",
    G21 Node "Keep the rows of a table whose values DDL has rewritten.",
    G22 Node "Redrive a row after a newer one with its key.",
    G23 Node "Let the backlog of one producer make that of another late after a stall.",
    G24 Node "Advance the watermark while producers still retry an unresponsive leader.",
    G25 Node "Count an input as idle that has only not begun yet.",
    G26 Node "Count a partition as idle whose records wait above its high watermark.",
    G27 Node "Retract a row of a temporal join with another version than it got.",
    G28 Node "Write the versions of one primary key to different partitions.",
    G31 Node "Leave partitions idle if the first of a burst has looked busy before its records.",
    G32 Node "Take an old row for unknown that has no match and may have placeholders.",
    G33 Node "Match an old row that may have placeholders by its declared columns alone.",
    G34 Node "Leave a change event unreported whose old row is in no partition.",
    G36 Node "Apply a keyless change event again that has the log position of an earlier one.",
    G38 Node "Apply the keyless rows of a snapshot that follows a change.",
    G40 Node "Let a job continue although compaction may have removed a tombstone that it has not read.",
    H1 Node "Confirm a share group's acknowledgements before they are committed.",
    H2 Cluster "Store the share state that an earlier leader of the partition sends.",
    H3 Cluster "Confirm the renewal of a record lock without extending it.",
    H4 Node "Deliver the next record of a key before the acknowledgement of the previous one is committed.",
    H5 Cluster "Let a delayed write of the share state overwrite a later one.",
    H6 Node "Count the records that were locked at a failover as finished.",
    H7 Node "Drop the records that a share group without settings gives up.",
    H8 Node "Use up the deliveries of a record without a back-off.",
    H9 Node "Let the ACLs that match a dead-letter topic's name reveal the records of its source.",
    H10 Node "Keep the dead letters of a deleted topic for the readers of the next one with its name.",
    I1 Cluster "Leave a degraded broker its leaderships and its place in the ISRs.",
    I2 Cluster "Add a follower to the ISR again although it has stopped fetching.",
    I3 Cluster "Let a leader that its followers cannot reach acknowledge alone.",
    I4 Cluster "Demote a slow broker although the others are as slow.",
    I5 Cluster "Shrink an ISR below two replicas or its minimum because of slowness.",
    I6 Cluster "Reinstate a degraded broker as soon as its symptom is gone.",
    I7 Cluster "Expire records by a clock that the majority has not confirmed.",
    I8 Cluster "Keep the clients of a broker that is cut off from the metadata.",
    I9 Cluster "Keep a corrupt replica from which a coordinator cannot load.",
    I10 Cluster "Hold the heartbeats of the quorum back during a slow write.",
    I11 Cluster "Let an election time out while its votes are being written.",
    I12 Cluster "Remove a lagging follower that the ISR needs, although its disk is only slow.",
    I13 Node "Store a compressed batch without validating its records.",
    I14 Node "Let a request overtake an earlier one of its connection.",
    I15 Cluster "Assign the ids of lost schemas again.",
    I16 Cluster "Accept a client as a broker because no ACL denies it.",
    I17 Node "Leave the flush points of a round to a later one.",
    I18 Cluster "Wait for the markers of a former leader until the request times out.",
    I19 Node "Skip the deleted records of a queue without a finding.",
    I20 Cluster "Leave a broker with a full disk its leaderships.",
    I21 Cluster "Let the count balancer undo a leader move by traffic.",
    I22 Cluster "Move leaders by traffic for any gain, however small.",
    I23 Node "Begin the end of a transaction beside its earlier requests on one connection.",
    T1 Node "Count records that are both local and uploaded twice for `retention.bytes`.",
    T2 Node "Report the local start of a tiered partition as its log start.",
    T3 Cluster "Upload from the start of a segment instead of the tier end.",
    T4 Node "Delete objects before the manifest without them is committed.",
    T5 Cluster "Use the name of an object again under a new leader.",
    T6 Cluster "Forget the garbage that a former leader has left in the store.",
    T7 Node "Keep the metadata of a tier after its purge.",
    T8 Node "Leave out of an object the aborted transactions whose markers follow it.",
    T9 Node "Stop a reader at a gap between two objects.",
    T10 Node "Discard a download that has outlived the fetch that began it.",
    T11 Node "Download for only one partition at a time.",
    T12 Cluster "Delete local segments without finding their copies in the node's own store.",
    T13 Node "Respond with OFFSET_OUT_OF_RANGE when the store fails.",
    T14 Cluster "Trust the manifest that recovered metadata name.",
    T15 Cluster "Let a leader whose log ends below the tier end accept writes.",
    T16 Node "Compact the local segments of a tiered partition.",
    T17 Node "Continue a tier whose store is ahead of the metadata.",
    T18 Node "Purge the tier of a deleted topic before its delay is over.",
    T19 Node "Commit uploads while a failback chooses its cuts.",
    T20 Node "Lower the tier end for a failback without truncating the manifest.",
    T21 Node "Cut a tier in a failback after the first records of a transaction whose marker is removed.",
    T22 Node "Lead without the lost markers of transactions that span the tier end.",
    T23 Node "Delete local segments without reading their objects back.",
    T24 Node "Commit a manifest or a replacement of an object without reading it back.",
    T25 Node "Replace a lost object by one with other batches.",
    T26 Node "Keep a follower out of the ISR until it has deleted records beyond the high watermark.",
    T27 Node "Delete the files of a former replica without reading their objects back.",
    T28 Node "Accept an object that the store returns under another one's name.",
    T29 Node "Delete an orphan whose records the committed objects lack.",
    T31 Node "Rebuild a manifest with objects that compaction has replaced.",
    T32 Node "Scrub an object by its size alone.",
    T33 Node "Rebuild a manifest with an object whose successor follows another leader epoch.",
    T36 Node "Purge a tier that has objects of a later term than the metadata know.",
    T45 Node "Purge a deleted topic after a cold start without a confirmation.",
    T46 Node "Rebuild a manifest from the objects of two writers with one term.",
    T49 Node "Keep tiering although the store has a later term than the metadata.",
    T51 Node "Purge a deleted topic after a jump in time without a confirmation.",
    T61 Node "Delete every data object that the committed manifest does not reach.",
    T63 Node "Upload records without their arrival time.",
}

#[cfg(feature = "sim")]
mod armed {
    use super::Bug;
    use core::cell::Cell;
    extern crate std;

    std::thread_local! {
        static ARMED: Cell<Option<Bug>> = const { Cell::new(None) };
    }

    /// Arms `bug` (or none) for the code that runs next on this thread.
    pub fn arm(bug: Option<Bug>) {
        ARMED.set(bug);
    }

    /// Arms the bug with this name, or none if no bug has it.
    pub fn arm_by_name(name: &str) {
        arm(Bug::ALL.iter().copied().find(|bug| std::format!("{bug:?}") == name));
    }

    /// Runs a test with a planted bug.
    ///
    /// # Panics
    /// If the test passes.
    pub fn assert_caught(bug: Bug, test: fn()) {
        arm(Some(bug));
        let is_caught = std::panic::catch_unwind(test).is_err();
        arm(None);
        assert!(is_caught, "{bug:?} is not caught");
    }

    /// True while `bug` is armed on this thread.
    #[must_use]
    pub fn is_planted(bug: Bug) -> bool {
        ARMED.get() == Some(bug)
    }
}

#[cfg(feature = "sim")]
pub use armed::{arm, arm_by_name, assert_caught, is_planted};

/// Does nothing: this build carries no planted bugs.
#[cfg(not(feature = "sim"))]
pub const fn arm_by_name(_name: &str) {}

/// Always false: this build carries no planted bugs.
#[cfg(not(feature = "sim"))]
#[inline(always)]
#[must_use]
pub const fn is_planted(_bug: Bug) -> bool {
    false
}

/// True when the named bug is planted: `if planted!(B6) { … }`.
#[macro_export]
macro_rules! planted {
    ($bug:ident) => {
        $crate::plant::is_planted($crate::plant::Bug::$bug)
    };
}
