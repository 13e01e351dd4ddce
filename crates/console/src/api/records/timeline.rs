//! How many records of a topic were written when, from the oldest one on, by the time indexes of its partitions.

use crate::http::problem::Problem;
use crate::http::query::Query;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::Missing;
use crate::state::load::{EARLIEST, LATEST, Offsets};
use crate::tasks;
use cluster::Topic;
use serde_json::{Value, json};
use std::sync::Arc;

/// How many intervals there are without a wish, and at most.
const POINTS: usize = 180;
const POINTS_MAX: usize = 400;
/// How many offsets a page may look up. Topics with many partitions get fewer intervals.
const LOOK_UPS_MAX: usize = 5_000;
/// How many times are looked up at once.
const AT_ONCE: usize = 16;

/// `GET topics/T/timeline`.
pub(crate) async fn timeline<C: Cluster>(
    session: &Session<C>,
    (name, query): (&str, &Query),
) -> Result<Value, Problem> {
    let image = session.cluster.image();
    let topic = session.topic(&image, name)?;
    let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    let partitions: Vec<(Arc<Topic>, i32)> = (0..count).map(|index| (topic.clone(), index)).collect();
    let mut missing = Missing::new();
    let starts = session.offsets_at(&partitions, EARLIEST, &mut missing).await;
    let ends = session.offsets_at(&partitions, LATEST, &mut missing).await;
    let filled = starts.iter().filter(|(key, start)| ends.get(*key).is_some_and(|end| end > *start));
    let oldest = filled.map(|((id, partition), start)| (*id, *partition, *start)).collect();
    let to = session.cluster.now().wall.0;
    let from = session.written_at(&image, oldest).await.into_values().min().unwrap_or(to).min(to);
    let points = query.number("points")?.unwrap_or(POINTS);
    let points = points.min(LOOK_UPS_MAX / partitions.len().max(1)).clamp(2, POINTS_MAX);
    let steps = i64::try_from(points).unwrap_or(1);
    let times: Vec<i64> = (1..steps).map(|step| from + (to - from) / steps * step).collect();
    let mut offsets = vec![starts];
    for some in times.chunks(AT_ONCE) {
        let look_up = |time: &i64| {
            let (time, partitions) = (*time, &partitions);
            let found = async move { session.offsets_at(partitions, time, &mut Missing::new()).await };
            Box::pin(found) as tasks::Boxed<'_, _>
        };
        offsets.extend(tasks::all(some.iter().map(look_up).collect()).await);
    }
    offsets.push(ends.clone());
    let records: Vec<i64> = offsets.windows(2).map(|pair| written(&pair[0], &pair[1], &ends)).collect();
    Ok(json!({ "from": from, "to": to, "records": records, "missing": missing }))
}

/// The records between two times. Where there is no later record, the offset is -1 and means the end.
fn written(from: &Offsets, to: &Offsets, ends: &Offsets) -> i64 {
    let of = |(key, end): (&(base::TopicId, i32), &i64)| {
        let offset = |at: &Offsets| at.get(key).copied().filter(|offset| *offset >= 0).unwrap_or(*end);
        (offset(to) - offset(from)).max(0)
    };
    ends.iter().map(of).sum()
}
