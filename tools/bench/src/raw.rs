//! Kafka's protocol without a client library: one request at a time on one connection.

use crate::Done;
use bytes::Bytes;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::{Message as _, Reader, Records, Request, Str, decode_response_head, encode_request};

/// Timeout of a request.
pub const TIMEOUT: Duration = Duration::from_secs(120);
const PRODUCE_VERSION: i16 = 9;

pub fn connect(address: &str) -> Done<TcpStream> {
    let stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    Ok(stream)
}

pub fn call<R: Request>(stream: &mut TcpStream, version: i16, request: &R) -> Done<R::Response> {
    let encoded = encode_request(1, None, version, request).map_err(|error| error.to_string())?;
    stream.write_all(&encoded.bytes)?;
    let mut size = [0; 4];
    stream.read_exact(&mut size)?;
    let mut frame = vec![0; usize::try_from(i32::from_be_bytes(size))?];
    stream.read_exact(&mut frame)?;
    let mut reader = Reader::new(Bytes::from(frame));
    decode_response_head(&mut reader, R::KEY, version)?;
    Ok(R::Response::decode(&mut reader, version)?)
}

/// Appends a batch to the first partition of a topic, with acks=1.
pub fn append(stream: &mut TcpStream, topic: &str, batch: Vec<u8>) -> Done {
    let partition =
        PartitionProduceData { records: Some(Records::Bytes(batch.into())), ..Default::default() };
    let topic =
        TopicProduceData { name: Str::from(topic), partition_data: vec![partition], ..Default::default() };
    let request =
        ProduceRequest { acks: 1, timeout_ms: 30_000, topic_data: vec![topic], ..Default::default() };
    let reply = call(stream, PRODUCE_VERSION, &request)?;
    succeeded(
        "Produce",
        reply.responses.iter().flat_map(|topic| &topic.partition_responses).map(|p| p.error_code),
    )
}

/// Fails with the first error code of a response.
pub fn succeeded(api: &str, codes: impl IntoIterator<Item = i16>) -> Done {
    match codes.into_iter().find(|code| *code != 0) {
        Some(code) => Err(format!("{api} failed with error code {code}").into()),
        None => Ok(()),
    }
}

/// The time for a record's timestamp.
pub fn now_millis() -> Done<i64> {
    Ok(std::time::UNIX_EPOCH.elapsed()?.as_millis().try_into()?)
}
