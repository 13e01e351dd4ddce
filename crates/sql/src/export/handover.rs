//! Decides where Flink begins and where it writes, so that consumers see what a job that never moved would give.
//!
//! Flink cannot load a job's state. A replay rebuilds it, and repeats the job's results: in the job's topic they would be
//! duplicates, or totals that start over. So Flink writes there only if it can leave out exactly what the job has written.

use crate::encoding::Format;
use crate::plan::{Job, Key};
use crate::table::{Connector, Start};
use arrow::datatypes::DataType;
use dataflow::Zone;
use std::collections::BTreeMap;

pub(super) type Offsets = BTreeMap<i32, i64>;

/// What the script needs besides the definition.
#[derive(Default)]
pub struct Export<'a> {
    /// The name of the job.
    pub name: &'a str,
    /// The bootstrap servers.
    pub servers: &'a str,
    /// The URL of the schema registry.
    pub registry: &'a str,
    /// The job has written all windows that this closes, and no others.
    pub watermark: Option<i64>,
    /// Whether it is exported even if Flink could give other rows.
    pub allows_differences: bool,
    /// Its inputs and its target.
    pub topics: BTreeMap<String, TopicFacts>,
}

/// The offsets of a topic, and what a sample of its records has shown.
#[derive(Clone, Default)]
pub struct TopicFacts {
    /// The log start offsets.
    pub log_starts: Offsets,
    /// Where the job began. Empty if unknown.
    pub starts: Offsets,
    /// Where it would continue. Empty if unknown.
    pub positions: Offsets,
    /// That of the values, if they are JSON or have a schema.
    pub format: Option<Format>,
    /// Whether timestamps have a `T`.
    pub has_iso_times: bool,
    /// Whether change events are wrapped with their schemas.
    pub has_wrapped_events: bool,
    /// Whether an update or a deletion has no `before`.
    pub lacks_before: bool,
    /// A column that the job decodes by that schema.
    pub encoded_column: Option<String>,
    /// Whether the job reads Avro by a schema with aliases, or with defaults other than NULL.
    pub has_defaults: bool,
    /// Whether a key is not a JSON object with the primary key.
    pub has_opaque_keys: bool,
    /// A column of the primary key that is NULL in some row.
    pub null_key: Option<String>,
    /// Whether a record has two headers with one name.
    pub repeats_headers: bool,
    /// Whether a key is in another partition than Kafka's default partitioner chooses.
    pub has_misplaced_keys: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Handover {
    /// Flink continues at the job's positions.
    Continue,
    /// It replays, and leaves out the windows whose end, in a column, is at most a time.
    LaterWindows(usize, i64),
    /// It replays into the job's connector, whose rows have keys.
    Overwrite,
    /// It replays into a new topic, for a reason.
    NewTopic(&'static str),
}

impl Export<'_> {
    pub(super) fn facts(&self, topic: &str) -> TopicFacts {
        self.topics.get(topic).cloned().unwrap_or_default()
    }

    pub(super) fn new_topic(&self) -> String {
        format!("{}-flink", self.name)
    }

    pub(super) fn handover(&self, job: &Job) -> Handover {
        let (target, is_whole) = (&job.target, self.gaps(job).is_empty());
        let has_positions = job.inputs().all(|table| !self.facts(&table.topic).positions.is_empty());
        let is_plain = |of: &DataType| {
            of.is_integer() || [DataType::Utf8, DataType::Boolean, DataType::Date32].contains(of)
        };
        let respells = !target.key_fields().iter().all(|field| is_plain(field.data_type()))
            || [Format::Csv, Format::Avro].contains(&target.record_key.encoding.format);
        let is_topic = target.connector.is_topic();
        match job.window_end.zip(self.watermark).filter(|_| is_whole && job.zone == Zone::UTC) {
            _ if is_topic && self.facts(&target.topic).has_misplaced_keys && !target.writes_one_partition => {
                Handover::NewTopic("Flink would write some keys to other partitions")
            }
            _ if is_topic && respells => Handover::NewTopic("Flink would encode the keys differently"),
            _ if target.value.format == Format::Avro && !target.key.is_empty() => {
                Handover::NewTopic("Flink's schema would be incompatible")
            }
            _ if !job.is_stateful() && !job.query.is_updating && has_positions => Handover::Continue,
            Some((column, watermark)) => Handover::LaterWindows(column, watermark.saturating_add(1)),
            None if !is_topic && job.key != Key::None && is_whole => Handover::Overwrite,
            None => {
                Handover::NewTopic("Flink rebuilds the state by a replay, which repeats the job's results")
            }
        }
    }

    /// How a replay differs from what the job has read.
    pub(super) fn gaps(&self, job: &Job) -> Vec<String> {
        let mut gaps = Vec::new();
        for table in job.inputs() {
            let (TopicFacts { log_starts, starts, .. }, topic) = (self.facts(&table.topic), &table.topic);
            if table.start != Start::Earliest
                && (starts.is_empty() || table.connector == Connector::UpsertKafka)
            {
                gaps.push(format!(
                    "Flink cannot begin {topic} where the job did, and also reads the earlier records"
                ));
            }
            for (partition, log_start) in log_starts {
                let first = starts.get(&partition).copied().unwrap_or(0);
                gaps.extend((first < log_start).then(|| {
                    format!(
                        "offsets {first} to {} of {topic}-{partition} are gone, so Flink's results lack them",
                        log_start - 1
                    )
                }));
            }
        }
        gaps.dedup();
        gaps
    }

    pub(super) fn steps(&self, job: &Job, handover: &Handover) -> Vec<String> {
        let (name, topic, old) = (self.name, self.new_topic(), &job.target.topic);
        let (run, delete) = ("run the script in Flink".to_owned(), format!("ottla job delete {name}"));
        let partitions = self.facts(old).log_starts.len().max(1);
        let policy =
            if job.key == Key::None || job.target.envelope().is_some() { "delete" } else { "compact" };
        match handover {
            Handover::Continue | Handover::LaterWindows(..) => {
                vec![format!("{run}: it continues {old} without duplicates"), delete]
            }
            Handover::Overwrite => vec![
                format!("{run}: until it has caught up, it overwrites rows with their earlier versions"),
                delete,
            ],
            Handover::NewTopic(reason) => vec![
                format!(
                    "ottla topic create {topic} --partitions {partitions} --config cleanup.policy={policy}"
                ),
                format!("{run}: it writes the whole result to {topic}, because {reason}"),
                format!(
                    "when it has caught up, rebuild the consumers of {old} from the start of {topic}; the job can run until then"
                ),
                delete,
            ],
        }
    }
}
