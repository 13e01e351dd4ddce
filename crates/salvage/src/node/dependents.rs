//! Keeps SQL jobs, groups, transactions and the schema registry from computing wrong results after a repair of their topics.

use super::StoppedNode;
use broker::health::Finding;
use cluster::config::{PRODUCER_ID_FLOOR_KEY, SCHEMA_IDS_KEY, SchemaIds, SqlJob};
use cluster::{Image, OFFSETS_TOPIC, SCHEMAS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
use seglog::stopped::{Filling, Verified};
use server::ServerError;
use std::io::ErrorKind;
use wire::record::RecordFields;

const LOST_POSITIONS: &str = "Before any client starts, run `ottla backup restore BACKUP --offsets-only` if you have a backup. Then check with \
    `ottla group describe` that each of your groups has an offset in every partition, and set the others with \
    `ottla group reset GROUP TOPIC:PARTITION --to beginning`. Without an offset, a group can skip all records up to its next start";

impl StoppedNode {
    /// Lets `ottla doctor` report the loss of a partition with the positions of groups. Nothing else shows which groups it had.
    pub(super) fn record_lost_positions(&self, partition: &str) -> Result<(), ServerError> {
        let Some((topic @ (OFFSETS_TOPIC | SHARE_STATE_TOPIC), _)) = partition.rsplit_once('-') else {
            return Ok(());
        };
        let what = format!("A repair has given up records of {topic}, so groups may have lost their offsets");
        server::record_past_loss(self.path.clone(), topic, Finding::warning(what, LOST_POSITIONS))
            .map_err(ServerError)
    }

    /// Repairs a log in the directory `at`. The gaps in a job's state get a record that makes the job fail until it is rebuilt.
    pub(super) fn repair_log(
        &mut self,
        (log, at): (&Verified, usize),
        filling: Filling<'_>,
        image: &Image,
    ) -> Result<(), ServerError> {
        self.record_lost_positions(&log.name.to_string())?;
        if log.name.topic() == SCHEMAS_TOPIC {
            // The ids show only the loss of the newest schemas.
            let finding = Finding::warning(
                format!("A repair has left a gap in {SCHEMAS_TOPIC}, so schemas may be missing"),
                "Import them with their ids, from a backup or from their producers",
            );
            server::record_past_loss(self.path.clone(), SCHEMAS_TOPIC, finding).map_err(ServerError)?;
        }
        let Some(job) = job_of(image, &log.name.to_string()) else {
            return self.nth_mut(at).repair_with(log, filling).map_err(|error| self.failure(error));
        };
        // With its cache, the job would not read that record.
        let cache = self.path.join(server::JOB_STORES).join(&job.state_topic_id);
        match std::fs::remove_dir_all(&cache) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(ServerError(format!("{}: {error}", cache.display())));
            }
            Ok(()) | Err(_) => {}
        }
        let value = jobs::state_gap::value(&job.definition);
        let notice =
            RecordFields { key: Some(&jobs::state_gap::KEY), value: Some(&value), ..Default::default() };
        self.nth_mut(at)
            .repair_with(log, Filling { notice: Some(&notice), ..filling })
            .map_err(|error| self.failure(error))
    }
}

/// What else is lost with records of a partition.
pub(super) fn warning(image: &Image, partition: &str) -> Option<String> {
    if let Some(job) = job_of(image, partition) {
        return Some(format!(
            "the job {} loses state: after the start, run its statement with `ottla sql --rebuild`",
            job.name
        ));
    }
    match partition.rsplit_once('-')?.0 {
        SCHEMAS_TOPIC => Some(schema_warning(image)),
        topic @ (OFFSETS_TOPIC | SHARE_STATE_TOPIC) => {
            Some(format!("groups may have lost their offsets in {topic}. {LOST_POSITIONS}"))
        }
        TRANSACTIONS_TOPIC => Some(format!(
            "{TRANSACTIONS_TOPIC} may have lost producer epochs. After the start, run `ottla config set --brokers {PRODUCER_ID_FLOOR_KEY}={}` and `ottla txn list --hanging`",
            image.next_producer_id.0
        )),
        _ => None,
    }
}

fn schema_warning(image: &Image) -> String {
    let ids = match SchemaIds::of(image).0.is_empty() {
        true => format!(
            "The highest id is unknown: before clients register schemas, run `ottla config set --brokers {SCHEMA_IDS_KEY}=.:ID` with an ID above all that were used"
        ),
        false => "Their ids are not assigned again".to_owned(),
    };
    format!(
        "schemas may be lost, and records that use them cannot be decoded until they are imported with their ids. {ids}"
    )
}

fn job_of(image: &Image, partition: &str) -> Option<SqlJob> {
    SqlJob::of(image, partition.strip_prefix(&SqlJob::state_topic_name(""))?.strip_suffix("-0")?)
}
