//! Records as lines of a file. The page has a list of them, and says which it wants: what it shows may be shortened, and JSON on a
//! page is not what was written byte by byte.

use super::decode::{Record, walk};
use crate::http::events::{Closed, Events, Sink};
use crate::http::problem::Problem;
use crate::http::query::Query;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::schemas::{Content, Part, Schemas};
use cluster::Topic;
use cluster::acl::{Operation, ResourceType};
use formats::files::{FileFormat, FileRecord, RecordFile};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How many records a request may name.
const RECORDS_MAX: usize = 1_000;
/// How much is fetched at a time.
const FETCH_BYTES: i32 = 1 << 20;
/// How many bytes of lines may wait for the browser.
const LINES_BYTES_MAX: usize = 4 << 20;

/// Offsets by partition.
type Wanted = BTreeMap<i32, BTreeSet<i64>>;

/// `GET topics/T/export`.
pub(crate) async fn export<C: Cluster>(
    session: &Session<C>,
    (name, query): (&str, &Query),
) -> Result<Events, Problem> {
    let topic = session.topic(&session.cluster.image(), name)?;
    session.require(Operation::Read, ResourceType::Topic, name)?;
    let format = format(query.text("format").unwrap_or_default())?;
    let wanted = wanted(query.text("records").unwrap_or_default())?;
    let Ok(permit) = session.shared.searches.clone().try_acquire_owned() else {
        let text = "This broker runs as many searches as it may: stop another one, or try again";
        return Err(Problem::kafka(wire::ErrorCode::ThrottlingQuotaExceeded, Some(text)));
    };
    let session = session.clone();
    Ok(Events::new(permit, move |sink| send_all(session, topic, (format, wanted), sink)))
}

pub(super) fn format(name: &str) -> Result<FileFormat, Problem> {
    match name {
        "json" => Ok(FileFormat::JsonLines),
        "csv" => Ok(FileFormat::Csv),
        _ => Err(Problem::invalid("format: expected json or csv")),
    }
}

/// Reads `0:5,7;1:3`.
fn wanted(text: &str) -> Result<Wanted, Problem> {
    let partition = |part: &str| {
        let (partition, offsets) = part.split_once(':')?;
        let offsets: Option<BTreeSet<i64>> = offsets.split(',').map(|offset| offset.parse().ok()).collect();
        Some((partition.parse().ok()?, offsets?))
    };
    let wanted: Option<Wanted> = text.split(';').map(partition).collect();
    let wanted = wanted
        .ok_or_else(|| Problem::invalid("records: expected PARTITION:OFFSET,OFFSET;PARTITION:OFFSET"))?;
    if wanted.values().map(BTreeSet::len).sum::<usize>() > RECORDS_MAX {
        return Err(Problem::invalid(format!("records: at most {RECORDS_MAX} at a time")));
    }
    Ok(wanted)
}

async fn send_all<C: Cluster>(
    session: Session<C>,
    topic: Arc<Topic>,
    (format, wanted): (FileFormat, Wanted),
    sink: Sink,
) -> Result<(), Closed> {
    sink.send("head", &json!({ "line": RecordFile::head(format) })).await?;
    let mut schemas = Schemas::default();
    for (partition, mut offsets) in wanted {
        while let Some(first) = offsets.first().copied() {
            // The page counts what it does not get.
            let Ok(fetched) = session.fetch(&topic, (partition, first), FETCH_BYTES).await else { break };
            let (mut lines, mut end) = (Vec::new(), i64::MAX);
            loop {
                let mut bytes = 0;
                lines.clear();
                let walked = walk(&fetched.records, &fetched.aborted, (first, i64::MAX), |one| {
                    if offsets.contains(&one.offset) && bytes < LINES_BYTES_MAX {
                        let record = file_record((&topic.name, partition), one, &mut schemas);
                        let line = RecordFile::write(format, &record);
                        bytes += line.len();
                        lines.push((one.offset, line));
                    }
                });
                if schemas.is_complete() {
                    let full_at = lines.last().map(|(offset, _)| offset + 1);
                    end = full_at.filter(|_| bytes >= LINES_BYTES_MAX).or(walked.end).unwrap_or(end);
                    break;
                }
                session.find_schemas(&mut schemas).await;
            }
            for (offset, line) in lines {
                sink.send("record", &json!({ "p": partition, "o": offset, "line": line })).await?;
            }
            // Offsets before the end that had no record are gone.
            offsets = offsets.split_off(&end.max(first + 1));
        }
    }
    sink.send("done", &json!({})).await
}

fn file_record((topic, partition): (&str, i32), one: &Record<'_>, schemas: &mut Schemas) -> FileRecord {
    let mut content = |part, payload: Option<&[u8]>| {
        let Some(payload) = payload else { return (None, None) };
        if let Content::Json(value, schema) = schemas.decode((topic, part), payload, one.headers)
            && let Some(subject) = schema["subject"].as_str()
        {
            return (Some(value.into_bytes()), Some(subject.to_owned()));
        }
        (Some(payload.to_vec()), None)
    };
    let (key, key_schema) = content(Part::Key, one.key);
    let (value, value_schema) = content(Part::Value, one.value);
    // The hash of a schema belongs to the bytes that were decoded.
    let is_kept = |header: &wire::record::RecordHeader<'_>| {
        !(key_schema.is_some() && header.key == Part::Key.header()
            || value_schema.is_some() && header.key == Part::Value.header())
    };
    let headers =
        one.headers.filter(is_kept).map(|header| (header.key.to_vec(), header.value.map(<[u8]>::to_vec)));
    FileRecord {
        topic: Some(topic.to_owned()),
        partition: Some(partition),
        offset: Some(one.offset),
        timestamp: Some(one.timestamp),
        headers: headers.collect(),
        key,
        value,
        key_schema,
        value_schema,
    }
}
