//! Sets the committed offsets of a group: first as a plan that lists each partition, then exactly as planned.

use super::{Committed, one};
use crate::load::{EARLIEST, LATEST, Offsets};
use crate::node::Cluster;
use crate::plan;
use crate::problem::Problem;
use crate::session::{Missing, Session};
use base::Span;
use broker::Target;
use cluster::config::ResourceKind;
use cluster::{Image, Topic};
use serde_json::{Value, json};
use std::sync::Arc;
use wire::ErrorCode;
use wire::offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic};

/// The setting of a group that lets offsets be set while it has members.
const LIVE: &str = "ottla.offset.reset.live";
const LIVE_TRIES: usize = 50;
const LIVE_AGAIN_AFTER: Span = Span::from_millis(100);

/// The new offset of a partition.
struct Change {
    topic: Arc<Topic>,
    partition: i32,
    now: i64,
    then: i64,
    end: i64,
}

/// `POST groups/G/reset`.
pub(crate) async fn reset<C: Cluster>(
    session: &Session<C>,
    (name, body): (&str, &Value),
) -> Result<Value, Problem> {
    let image = session.cluster.image();
    let Some(text) = body["plan"].as_str() else {
        return make_plan(session, (name, body), &image).await;
    };
    let planned = plan::read(text)?;
    let offsets = session.latest_offsets(name, &image).await?;
    let committed = |change: &Value| {
        let (topic, partition) = (change[0].as_str()?, i32::try_from(change[1].as_i64()?).ok()?);
        offsets.iter().find(|at| &*at.topic == topic && at.partition == partition)
    };
    let changes = planned["changes"].as_array().ok_or_else(|| Problem::invalid("The plan has no offsets"))?;
    let is_same = |change: &Value| committed(change).map(|at| at.offset) == change[2].as_i64();
    if planned["group"] != name || !changes.iter().all(is_same) {
        return Err(Problem::plan_changed(make_plan(session, (name, &planned["request"]), &image).await?));
    }
    let code = commit(session, (name, changes), &image).await?;
    if code == ErrorCode::UnknownMemberId {
        // The group has members, which would commit over the new offsets.
        commit_live(session, (name, changes), &image).await?;
    } else {
        Problem::check(code.code(), None)?;
    }
    session.shared.figures.outdate(session.user());
    Ok(json!({ "done": true }))
}

/// What a reset would do.
async fn make_plan<C: Cluster>(
    session: &Session<C>,
    (name, request): (&str, &Value),
    image: &Image,
) -> Result<Value, Problem> {
    let (group, _) = one::row(session, name).await?;
    let is_wanted = |at: &&Committed| match request["partitions"].as_object() {
        Some(some) => some
            .get(&*at.topic)
            .is_some_and(|own| own.as_array().is_some_and(|own| own.contains(&json!(at.partition)))),
        None => true,
    };
    let offsets = session.latest_offsets(name, image).await?;
    let wanted: Vec<&Committed> = offsets.iter().filter(is_wanted).collect();
    let changes = changes(session, (&wanted, &request["to"]), image).await?;
    let times = changes.iter().filter(|change| change.then < change.end);
    let times = times.map(|change| (change.topic.id, change.partition, change.then));
    let times = session.written_at(image, times.collect()).await;
    let rows = changes.iter().map(|change| {
        json!({
            "topic": &*change.topic.name,
            "partition": change.partition,
            "now": change.now,
            "then": change.then,
            "written_at": times.get(&(change.topic.id, change.partition, change.then)),
        })
    });
    let rows: Vec<Value> = rows.collect();
    let short = |change: &Change| json!([&*change.topic.name, change.partition, change.now, change.then]);
    let short: Vec<Value> = changes.iter().map(short).collect();
    let kept = json!({ "to": request["to"], "partitions": request["partitions"] });
    let text = plan::write(&json!({ "group": name, "request": kept, "changes": short }));
    let (_, members) = one::members(session, &group, image).await?;
    Ok(json!({ "plan": text, "rows": rows, "members": members.len(), "rejoins": true }))
}

async fn changes<C: Cluster>(
    session: &Session<C>,
    (wanted, to): (&[&Committed], &Value),
    image: &Image,
) -> Result<Vec<Change>, Problem> {
    let known = |at: &&Committed| Some((image.topic(&at.topic)?.clone(), at.partition));
    let partitions: Vec<(Arc<Topic>, i32)> = wanted.iter().filter_map(known).collect();
    let mut missing = Missing::new();
    let from = session.offsets_at(&partitions, EARLIEST, &mut missing).await;
    let end = session.offsets_at(&partitions, LATEST, &mut missing).await;
    let at_time = match to["time"].as_i64() {
        Some(time) => session.offsets_at(&partitions, time, &mut missing).await,
        None => Offsets::new(),
    };
    if let Some(broker) = missing.first() {
        let text = format!("Broker {broker} does not respond, and its partitions would be left out");
        return Err(Problem::kafka(ErrorCode::RequestTimedOut, Some(&text)));
    }
    let mut changes = Vec::new();
    for at in wanted {
        let Some(topic) = image.topic(&at.topic).cloned() else { continue };
        let partition = at.partition;
        let key = (topic.id, partition);
        let (Some(from), Some(end)) = (from.get(&key).copied(), end.get(&key).copied()) else { continue };
        let then = if to["time"].is_i64() {
            // There is no later record.
            at_time.get(&key).copied().filter(|offset| *offset >= 0).unwrap_or(end)
        } else if let Some(shift) = to["shift"].as_i64() {
            at.offset.saturating_add(shift)
        } else if to["earliest"] == true {
            from
        } else if to["latest"] == true {
            end
        } else if to["offsets"].is_object() {
            let of_topic = &to["offsets"][&*topic.name];
            let offset = of_topic[partition.to_string()].as_i64();
            offset.or_else(|| of_topic.get(usize::try_from(partition).ok()?)?.as_i64()).unwrap_or(at.offset)
        } else {
            return Err(Problem::invalid("to: expected time, shift, earliest, latest or offsets"));
        };
        let then = then.clamp(from, end.max(from));
        changes.push(Change { topic, partition, now: at.offset, then, end });
    }
    Ok(changes)
}

/// Sets the offsets of a group with members. They give up the partitions, get them again, and continue there.
async fn commit_live<C: Cluster>(
    session: &Session<C>,
    (name, changes): (&str, &[Value]),
    image: &Image,
) -> Result<(), Problem> {
    set_live(session, name, true).await?;
    let mut code = ErrorCode::UnknownMemberId;
    for _ in 0..LIVE_TRIES {
        code = commit(session, (name, changes), image).await?;
        if code != ErrorCode::UnknownMemberId {
            break;
        }
        // The coordinator gets the setting a moment later.
        session.cluster.sleep(LIVE_AGAIN_AFTER).await;
    }
    set_live(session, name, false).await?;
    if code == ErrorCode::UnknownMemberId {
        let says = "The members assign partitions in a way that only they understand, as Kafka Streams does";
        return Err(Problem::kafka(code, Some(says)).advice("Stop the members first"));
    }
    if code == ErrorCode::UnstableOffsetCommit {
        let says = "A member has an open transaction with offsets";
        return Err(Problem::kafka(code, Some(says)).advice("Try again"));
    }
    Problem::check(code.code(), None)
}

/// Allows new offsets while the group has members, or no longer allows them.
async fn set_live<C: Cluster>(session: &Session<C>, name: &str, is_allowed: bool) -> Result<(), Problem> {
    session.set((ResourceKind::Group, name), &[(LIVE, is_allowed.then_some("true"))]).await
}

/// Commits the offsets of a plan, and returns the first error.
async fn commit<C: Cluster>(
    session: &Session<C>,
    (name, changes): (&str, &[Value]),
    image: &Image,
) -> Result<ErrorCode, Problem> {
    let mut topics: Vec<OffsetCommitRequestTopic> = Vec::new();
    for change in changes {
        let (Some(topic), Some(partition), Some(offset)) =
            (change[0].as_str(), change[1].as_i64(), change[3].as_i64())
        else {
            return Err(Problem::invalid("The plan cannot be read"));
        };
        let partition = OffsetCommitRequestPartition {
            partition_index: i32::try_from(partition).unwrap_or(-1),
            committed_offset: offset,
            ..Default::default()
        };
        match topics.last_mut().filter(|last| *last.name == *topic) {
            Some(last) => last.partitions.push(partition),
            None => {
                let topic_id = image.topic(topic).map(|topic| topic.id.0).unwrap_or_default();
                let partitions = vec![partition];
                topics.push(OffsetCommitRequestTopic {
                    name: topic.into(),
                    topic_id,
                    partitions,
                    ..Default::default()
                });
            }
        }
    }
    let request = OffsetCommitRequest { group_id: name.into(), topics, ..Default::default() };
    let response = session.change(Target::Group(name.to_owned()), request).await?;
    let mut codes = response.topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error_code);
    Ok(codes.find(|code| *code != 0).map_or(ErrorCode::None, ErrorCode::from_code))
}
