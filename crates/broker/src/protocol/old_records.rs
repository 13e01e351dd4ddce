//! Produce 0–2 and Fetch 0–3, which carry the record formats v0 and v1. Records are not converted, so every partition of
//! such a request gets `UNSUPPORTED_VERSION`. Clients report an error code, but retry a closed connection without end.
//!
//! The response does not depend on the topics, so it needs no rights.

use super::fetch::Fetch;
use super::produce::{Produce, refused};
use super::{Malformed, Row, decode, encode};
use crate::node::request::RawRequest;
use bytes::Bytes;
use wire::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};
use wire::produce::{ProduceRequest, ProduceResponse, TopicProduceResponse};
use wire::{ApiKey, ErrorCode, Records};

/// For the log: the responses of these versions have no error message.
pub(crate) const OLD_RECORDS_REMEDY: &str = "the record formats v0 and v1 are not supported. Upgrade the client, or set \
    its Kafka version to 0.11.0 or later (sarama: Config.Version, kafka-python: api_version, librdkafka: \
    api.version.request=true)";

const REFUSAL: ErrorCode = ErrorCode::UnsupportedVersion;

/// True for the versions that carry the old formats.
pub(crate) fn has_old_records(row: &Row, version: i16) -> bool {
    matches!(row.key, ApiKey::Produce | ApiKey::Fetch) && (0..*row.served.start()).contains(&version)
}

/// The response to such a request. A producer with `acks=0` reads none.
pub(crate) fn refuse_old_records(row: &Row, raw: &RawRequest) -> Result<Option<Bytes>, Malformed> {
    if row.key == ApiKey::Fetch {
        return encode::<Fetch>(raw, fetch_refusal(decode::<Fetch>(raw)?)).map(Some);
    }
    let request = decode::<Produce>(raw)?;
    (request.acks != 0).then(|| encode::<Produce>(raw, produce_refusal(request))).transpose()
}

fn fetch_refusal(request: FetchRequest) -> FetchResponse {
    let partition = |part: &FetchPartition| PartitionData {
        partition_index: part.partition,
        error_code: REFUSAL.code(),
        high_watermark: -1,
        records: Some(Records::Bytes(Bytes::new())),
        ..PartitionData::default()
    };
    let topics = request.topics.into_iter().map(|topic| FetchableTopicResponse {
        partitions: topic.partitions.iter().map(partition).collect(),
        topic: topic.topic,
        ..FetchableTopicResponse::default()
    });
    FetchResponse { responses: topics.collect(), ..FetchResponse::default() }
}

fn produce_refusal(request: ProduceRequest) -> ProduceResponse {
    let topics = request.topic_data.into_iter().map(|topic| TopicProduceResponse {
        partition_responses: topic.partition_data.iter().map(|part| refused(part.index, REFUSAL)).collect(),
        name: topic.name,
        ..TopicProduceResponse::default()
    });
    ProduceResponse { responses: topics.collect(), ..ProduceResponse::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_node::TestNode;

    #[test]
    fn the_log_names_the_remedy_once_for_a_connection() {
        let mut node = TestNode::new();
        let conn = node.connect();
        for version in 0..4 {
            let sent = node.send_on(conn, version, &FetchRequest::default());
            assert!(node.reply::<FetchRequest>(sent).is_some());
        }
        assert_eq!(node.log.iter().filter(|line| line.contains(OLD_RECORDS_REMEDY)).count(), 1);
    }
}
