//! What is asked of one partition in the other cluster, besides its records.

use crate::offsets;
use bytes::Bytes;
use client::core::Target;
use client::{Admin, ErrorCode, OffsetSpec, TopicPartition, Transport};
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::time::Instant;
use wire::Records;
use wire::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use wire::record::BatchHeader;

/// The versions of Fetch that have record batches and name topics. Before version 7 no fetch session begins.
pub(crate) const FETCH_VERSIONS: RangeInclusive<i16> = 4..=12;
/// How long fetches are repeated for records that exist, and how long each waits from the second on.
const PATIENCE: Duration = Duration::from_secs(10);
const DOWNLOAD_WAIT_MS: i32 = 500;

/// The offsets of a partition's first record and after its last one.
pub(crate) async fn extent(source: &Admin, broker: i32, part: &TopicPartition) -> Result<(i64, i64), String> {
    let offset = async |spec| {
        let parts = std::iter::once((broker, part.topic.as_str(), part.partition));
        let found = offsets::of_leaders(source, parts, spec).await.into_values().next();
        found.ok_or_else(|| format!("source broker {broker} does not return the partition's offsets"))
    };
    Ok((offset(OffsetSpec::Earliest).await?, offset(OffsetSpec::Latest).await?))
}

/// The header of the first batch that ends after an offset.
pub(crate) async fn batch(
    source: &Admin<impl Transport>,
    broker: i32,
    part: &TopicPartition,
    offset: i64,
) -> Result<Option<BatchHeader>, String> {
    // Brokers return the first batch whole, however little is asked for.
    Ok(BatchHeader::decode(&records(source, broker, part, (offset, 1)).await?).ok())
}

/// The batches from an offset on, up to a number of bytes. The last one may be cut off.
pub(crate) async fn records(
    source: &Admin<impl Transport>,
    broker: i32,
    part: &TopicPartition,
    from: (i64, i32),
) -> Result<Bytes, String> {
    records_within(PATIENCE, source, broker, part, from).await
}

fn batches_of(data: &PartitionData) -> Bytes {
    match &data.records {
        Some(Records::Bytes(bytes)) => bytes.clone(),
        Some(Records::Elsewhere { .. }) | None => Bytes::new(),
    }
}

/// [`records`], with a limit for the time that a download from a tier or a quota may take. The result is empty only at the
/// end of the log.
pub(crate) async fn records_within(
    patience: Duration,
    source: &Admin<impl Transport>,
    broker: i32,
    part: &TopicPartition,
    (offset, max_bytes): (i64, i32),
) -> Result<Bytes, String> {
    let partition = FetchPartition {
        partition: part.partition,
        fetch_offset: offset,
        partition_max_bytes: max_bytes,
        ..FetchPartition::default()
    };
    let topic =
        FetchTopic { topic: part.topic.clone(), partitions: vec![partition], ..FetchTopic::default() };
    let mut request = FetchRequest { max_bytes, topics: vec![topic], ..FetchRequest::default() };
    let until = Instant::now() + patience;
    loop {
        let response = source.call(Target::Broker(broker), FETCH_VERSIONS, request.clone()).await;
        let mut response = response.map_err(|error| error.to_string())?;
        check(response.error_code)?;
        let obstacle = match response.responses.pop().and_then(|mut topic| topic.partitions.pop()) {
            Some(data) => {
                check(data.error_code)?;
                let batches = batches_of(&data);
                if !batches.is_empty() || offset >= data.high_watermark {
                    return Ok(batches);
                }
                (request.min_bytes, request.max_wait_ms) = (1, DOWNLOAD_WAIT_MS);
                "its tiered storage and its download quota"
            }
            None if response.throttle_time_ms > 0 => {
                request.max_bytes = (request.max_bytes / 4).max(1);
                request.topics[0].partitions[0].partition_max_bytes = request.max_bytes;
                let throttled = Duration::from_millis(response.throttle_time_ms.unsigned_abs().into());
                tokio::time::sleep(throttled.min(patience)).await;
                "the client's quota"
            }
            None => return Err(format!("broker {broker} does not know the partition")),
        };
        if Instant::now() > until {
            return Err(format!("broker {broker} returns no batch at offset {offset}. Check {obstacle}"));
        }
    }
}

fn check(code: i16) -> Result<(), String> {
    let code = ErrorCode::from_code(code);
    if code.is_none() { Ok(()) } else { Err(format!("the fetch returns {code}")) }
}
