//! Writes the records of a file. The browser sends it in pieces, which end where a record does, first all of them to be checked.
//! Nothing of a piece is written if one of its lines is no record.

use super::batches::{Attempt, WrongLines, add, write};
use super::export::format;
use super::produce::partition_of;
use crate::http::problem::Problem;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::schemas::Found;
use base::PartitionIndex;
use cluster::acl::{Operation, ResourceType};
use formats::files::{FileRecord, RecordFile};
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap};

/// `POST topics/T/import`.
pub(crate) async fn import<C: Cluster>(
    session: &Session<C>,
    (name, body): (&str, &Value),
) -> Result<Value, Problem> {
    let image = session.cluster.image();
    let topic = session.topic(&image, name)?;
    session.require(Operation::Write, ResourceType::Topic, name)?;
    let format = format(body["format"].as_str().unwrap_or_default())?;
    let file = RecordFile::open(format, body["head"].as_str().unwrap_or_default());
    let keeps = |what: &str| body["keep"].as_array().is_some_and(|all| all.iter().any(|one| one == what));
    let mut file =
        file.map_err(|why| Problem::invalid(format!("Header: {why}")))?.with_timestamps(keeps("timestamps"));
    let text = body["text"].as_str().ok_or_else(|| Problem::invalid("text: expected lines of the file"))?;
    let mut wrong = WrongLines::default();
    let records = read(&mut file, text, body["line"].as_u64().unwrap_or(1), &mut wrong);
    let records = encode(session, records, &mut wrong).await;
    let (now, bytes_max) =
        (session.cluster.now().wall.0, session.cluster.topic_config(&image, name).max_message_bytes);
    let mut batches = BTreeMap::new();
    let mut count = 0;
    for (line, mut record) in records {
        record.timestamp = record.timestamp.or(Some(now));
        let kept = record.partition.filter(|_| keeps("partitions"));
        match kept.or_else(|| partition_of(topic.partitions.len(), record.key.as_deref(), now)) {
            Some(index) if topic.partition(PartitionIndex(index)).is_some() => {
                add(batches.entry(index).or_default(), (line, &record), bytes_max as usize, None);
                count += 1;
            }
            index => wrong.add(line, format!("{name} has no partition {}", index.unwrap_or_default())),
        }
    }
    if body["dry_run"] == true || wrong.count > 0 {
        return Ok(respond(&wrong, &file, if body["dry_run"] == true { count } else { 0 }));
    }
    write(session, &topic, batches, Attempt::Plain, &mut wrong).await;
    Ok(respond(&wrong, &file, count - wrong.count))
}

fn respond(lines: &WrongLines, file: &RecordFile, records: u64) -> Value {
    let remarks: Vec<_> =
        file.remarks().counts().map(|(says, count)| json!({ "says": says, "count": count })).collect();
    let wrong = lines.first.iter().map(|(line, why)| json!({ "line": line, "says": why }));
    json!({ "records": records, "wrong": wrong.collect::<Vec<_>>(), "wrong_lines": lines.count, "remarks": remarks })
}

/// The records of a text with the numbers of their lines.
fn read(
    file: &mut RecordFile,
    text: &str,
    first_line: u64,
    wrong: &mut WrongLines,
) -> Vec<(u64, FileRecord)> {
    let (mut records, mut line, mut rest) = (Vec::new(), first_line, text);
    while !rest.is_empty() {
        let (mut end, mut lines, mut goes_on) = (0, 0, true);
        while goes_on && end < rest.len() {
            let next = rest[end..].find('\n').map_or(rest.len(), |at| end + at + 1);
            goes_on = file.goes_on(lines > 0, &rest.as_bytes()[end..next]);
            (end, lines) = (next, lines + 1);
        }
        match file.read(&rest[..end]) {
            Ok(record) => records.extend(record.map(|record| (line, record))),
            Err(why) => wrong.add(line, why),
        }
        (line, rest) = (line + lines, &rest[end..]);
    }
    records
}

/// Encodes what has a schema with the latest one of its subject.
async fn encode<C: Cluster>(
    session: &Session<C>,
    records: Vec<(u64, FileRecord)>,
    wrong: &mut WrongLines,
) -> Vec<(u64, FileRecord)> {
    let mut schemas: HashMap<String, Found> = HashMap::new();
    let mut encoded = Vec::with_capacity(records.len());
    for (line, mut record) in records {
        let mut failed = None;
        let parts = [(&record.key_schema, &mut record.key), (&record.value_schema, &mut record.value)];
        for (subject, content) in parts {
            let Some((subject, bytes)) = subject.as_ref().zip(content.as_mut()) else { continue };
            if !schemas.contains_key(subject) {
                schemas.insert(subject.clone(), session.find_schema(&json!(subject)).await);
            }
            let payload = schemas[subject].clone().and_then(|schema| schema.encode(bytes));
            match payload {
                Ok(payload) => *bytes = payload,
                Err(why) => {
                    failed = Some(format!("it cannot be encoded with the schema of {subject}: {why}"))
                }
            }
        }
        match failed {
            None => encoded.push((line, record)),
            Some(why) => wrong.add(line, why),
        }
    }
    encoded
}
