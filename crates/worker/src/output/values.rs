//! `INSERT INTO … VALUES`: a query without a table is no job. The statement writes its rows itself.

use super::rows::Output;
use super::topic::TopicTarget;
use crate::clock;
use crate::cluster::Cluster;
use crate::format::Schemas;
use crate::parent::Parent;
use crate::pipeline::Pipeline;
use crate::pipeline::inputs::Storage;
use crate::record::RECORD_BYTES_MAX;
use crate::stop::Stop;
use client::{Producer, ProducerSettings};
use dataflow::{END, START};
use sql::{Job, OnError};

/// Returns the number of records. None is sent unless all rows can be computed and encoded.
pub(crate) fn insert(job: Job, cluster: &Cluster, parent: &Parent) -> Result<usize, Stop> {
    let (topic, mut output, schemas) = (
        TopicTarget::open(&job, &[], cluster)?,
        Output::new(&job, OnError::DeadLetter, Vec::new(), parent)?,
        Schemas::new(parent),
    );
    let mut pipeline =
        Pipeline::new(job.query.dataflow, job.query.sources, &schemas, Storage::Topics, START)?;
    pipeline.push_single_rows(&mut output)?;
    while !pipeline.flush(END, &mut output)? {}
    let rows = output.take_rows();
    if let Some(cause) = output
        .dead_letters
        .pop()
        .map(|letter| letter.cause)
        .or_else(|| rows.iter().find_map(|row| topic.refusal(row)))
    {
        return Err(Stop::fail(format!("nothing was written, because of one row: {cause}")));
    }
    let settings = ProducerSettings {
        cluster: cluster.settings.clone(),
        batch_bytes: topic.message_bytes_max / 2,
        request_bytes_max: RECORD_BYTES_MAX,
        ..ProducerSettings::new(Vec::new())
    };
    let (count, now, mut errors) = (rows.len(), clock::now_millis(), Vec::new());
    cluster.runtime.block_on(async {
        let (producer, mut deliveries) = (Producer::new(settings), Vec::new());
        for row in rows {
            match producer.send(topic.record(row, now)).await {
                Ok(delivery) => deliveries.push(delivery),
                Err(error) => errors.push(error.to_string()),
            }
        }
        for delivery in deliveries {
            errors.extend(delivery.await.err().map(|error| error.to_string()));
        }
    });
    errors.first().map_or(Ok(count), |error| {
        Err(Stop::fail(format!(
            "{} of {count} rows were not acknowledged by {}: {error}",
            errors.len(),
            topic.name
        )))
    })
}
