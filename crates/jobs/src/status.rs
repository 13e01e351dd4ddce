//! What a job is doing.

use serde::{Deserialize, Serialize};

use crate::command::Receipt;
use crate::upstream::{Frontier, Upstream, Writer};

/// The state of a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// Its worker starts, or restores its state.
    #[default]
    Starting,
    /// It processes what arrives.
    Running,
    /// Something that it needs is unavailable. It continues by itself.
    Waiting,
    /// A user has paused it.
    Paused,
    /// It has processed all of its bounded input.
    Finished,
    /// It has stopped after an error, until it is resumed or replaced.
    Failed,
    /// Its node does not respond.
    #[serde(other)]
    Unknown,
}

/// The next offset that a job reads in a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The offset.
    pub offset: i64,
}

/// A replication slot from which a job reads the changes of a PostgreSQL table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Slot {
    /// Its name in PostgreSQL.
    pub name: String,
    /// The WAL that PostgreSQL retains for it.
    pub retained_bytes: Option<u64>,
    /// When the job last asked for the end of the WAL, in milliseconds since 1970.
    pub checked_ms: Option<i64>,
    /// The results of all changes before this time are written.
    pub complete_ms: Option<i64>,
}

/// The status of a job as of its last commit. `None` is unknown. Nodes of two releases exchange it, so fields are only added.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Status {
    /// Its state.
    pub state: State,
    /// What it waits for, or why it has failed.
    pub detail: Option<String>,
    /// The revision of the job that this describes.
    pub revision: i64,
    /// The offsets between its positions and the ends of its inputs, plus the rows that wait for its connector.
    pub lag: Option<i64>,
    /// Whether it, and each job or mirror before it, has lately been at the end of its input.
    pub is_current: bool,
    /// Its watermark, in milliseconds since 1970.
    pub watermark_ms: Option<i64>,
    /// The size of its local store.
    pub state_bytes: Option<u64>,
    /// The private memory of its worker.
    pub memory_bytes: Option<u64>,
    /// The records that it has read.
    pub records_in: Option<u64>,
    /// The rows and deletions that it has written.
    pub rows_out: Option<u64>,
    /// The records and rows that it has rejected.
    pub dead_letters: Option<u64>,
    /// How often its worker was restarted on this node.
    pub restarts: u64,
    /// All results of the records before these are written. Empty if unknown.
    pub positions: Vec<Position>,
    /// One for each table that it reads from PostgreSQL.
    pub slots: Vec<Slot>,
    /// What it has left out, or is holding back.
    pub warnings: Vec<Warning>,
    /// The offsets at which it began. Empty if unknown.
    pub starts: Vec<Position>,
    /// How complete its output is.
    pub frontier: Option<Frontier>,
    /// How often it has caught up with the running jobs that write its inputs, if it waits for their watermarks.
    pub upstream_rounds: Option<u64>,
    /// A row that its target does not accept at this time.
    pub blocked: Option<Blocked>,
    /// The rows that it keeps for a redrive.
    pub rejected_rows: Option<u64>,
    /// The offset in its dead-letter topic at which the next redrive begins.
    pub redriven_to: Option<i64>,
    /// The id of the command that this revision has.
    pub command: Option<String>,
    /// The outcome of the latest command.
    pub receipt: Option<Receipt>,
}

/// A row for which a job waits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blocked {
    /// Identifies it for `ottla job skip`.
    pub id: String,
    /// The start of its text.
    pub row: String,
}

impl Blocked {
    /// Shortens the row, so that it fits into a status.
    #[must_use]
    pub fn new(id: String, row: &str) -> Self {
        Self { id, row: row[..row.floor_char_boundary(1_000)].to_owned() }
    }
}

/// Why the result of a job may be incomplete or wrong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Warning {
    /// Its class.
    pub kind: WarningKind,
    /// What has happened.
    pub cause: String,
    /// What to do about it.
    pub remedy: String,
}

/// The class of a [`Warning`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WarningKind {
    /// Records or rows were rejected.
    DeadLetters,
    /// Records arrived after the watermark.
    LateRecords,
    /// Records have values that the result lacks.
    DroppedFields,
    /// Records no longer match the columns.
    SchemaChange,
    /// A partition or another job holds the watermark back, or an open transaction stops an input.
    WatermarkHeld,
    /// An earlier release may have left a wrong result.
    NeedsRebuild,
    /// A table, or some of its changes, are not replicated.
    NotReplicated,
    /// The commits of a PostgreSQL source may wait for the job.
    SlowsSource,
    /// Updates in a PostgreSQL source can fail if a published table loses its replica identity.
    UnguardedSource,
    /// A former source still has a replication slot of the job.
    SlotLeft,
    /// Its worker has crashed, and has not caught up since.
    Crashed,
    /// One of a later release.
    #[serde(other)]
    Other,
}

impl WarningKind {
    /// Those of this release.
    pub const ALL: [Self; 11] = [
        Self::DeadLetters,
        Self::LateRecords,
        Self::DroppedFields,
        Self::SchemaChange,
        Self::WatermarkHeld,
        Self::NeedsRebuild,
        Self::NotReplicated,
        Self::SlowsSource,
        Self::UnguardedSource,
        Self::SlotLeft,
        Self::Crashed,
    ];

    /// Whether the rows that a job has written may be wrong or incomplete, which only a rebuild corrects.
    #[must_use]
    pub const fn may_need_rebuild(self) -> bool {
        match self {
            Self::DeadLetters
            | Self::LateRecords
            | Self::DroppedFields
            | Self::SchemaChange
            | Self::NeedsRebuild => true,
            Self::WatermarkHeld
            | Self::NotReplicated
            | Self::SlowsSource
            | Self::UnguardedSource
            | Self::SlotLeft
            | Self::Crashed
            | Self::Other => false,
        }
    }

    /// Its name in JSON and in metrics.
    #[must_use]
    pub fn name(self) -> String {
        serde_json::json!(self).as_str().unwrap_or_default().to_owned()
    }
}

impl std::fmt::Display for Warning {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}. {}", self.cause, self.remedy)
    }
}

impl Upstream {
    /// Adds a job that writes an input.
    pub fn add(&mut self, job: &str, topic: &str, status: Status) {
        let is_finished = status.state == State::Finished;
        self.behind.extend((!status.is_current && !is_finished).then(|| topic.to_owned()));
        let frontier = match status.frontier {
            Some(frontier) if !is_finished => frontier,
            None if !status.is_current && !is_finished => Frontier::default(),
            Some(_) | None => Frontier::at(i64::MAX),
        };
        let is_up = is_finished || status.state == State::Running;
        self.writers.push(Writer { job: job.to_owned(), topic: topic.to_owned(), is_up, frontier });
    }
}

impl State {
    /// Its name in tables and JSON.
    #[must_use]
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

impl Status {
    /// The revision of a deleted job whose replication slots are being dropped.
    pub const DELETED: i64 = -1;

    /// The same figures, of a job that is not processing.
    #[must_use]
    pub fn stopped(self, state: State, detail: Option<String>) -> Self {
        let slots = self.slots.into_iter().map(|slot| Slot { retained_bytes: None, ..slot }).collect();
        Self { state, detail, lag: None, is_current: false, memory_bytes: None, slots, blocked: None, ..self }
    }

    /// How far its results are behind PostgreSQL, while it is connected to that.
    #[must_use]
    pub fn lag_millis(&self) -> Option<u64> {
        let lag = |slot: &Slot| {
            slot.retained_bytes.and(Some((slot.checked_ms? - slot.complete_ms?).max(0).cast_unsigned()))
        };
        self.slots.iter().map(lag).collect::<Option<Vec<_>>>()?.into_iter().max()
    }

    /// As a broker holds it.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    /// The inverse of [`Status::to_json`].
    #[must_use]
    pub fn from_json(json: &str) -> Option<Self> {
        serde_json::from_str(json).ok()
    }
}
