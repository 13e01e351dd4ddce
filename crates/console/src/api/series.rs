//! The time series of the last hour, as far as the user may see them.

use crate::http::problem::Problem;
use crate::http::query::Query;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::history::{KEPT_FOR, Samples, merge};
use base::BrokerId;
use cluster::acl::{CLUSTER_NAME, Operation, ResourceType};
use serde_json::{Value, json};
use std::collections::VecDeque;

/// How many values a series has without a wish, and at most; and how many series there are at most.
const POINTS: usize = 120;
const POINTS_MAX: usize = 1_000;
const SERIES_MAX: usize = 1_000;

/// `GET series`.
pub(crate) fn list<C: Cluster>(session: &Session<C>, query: &Query) -> Result<Value, Problem> {
    let now = session.cluster.now().wall.0;
    let to = query.number("to")?.unwrap_or(now).min(now);
    let hour = i64::try_from(KEPT_FOR.as_millis()).unwrap_or(i64::MAX);
    let from = query.number("from")?.unwrap_or(to - hour).clamp(to - hour, to - 1);
    let points = query.number("points")?.unwrap_or(POINTS).clamp(2, POINTS_MAX);
    let state = session.shared.history.lock();
    let mut found = Vec::new();
    // The names are encoded for themselves, because they may have commas.
    for of in query.list("of") {
        for name in query.list("name") {
            if found.len() >= SERIES_MAX {
                return Err(Problem::invalid(format!("There may be {SERIES_MAX} series in a request")));
            }
            if let Some(values) = values(session, &state, (&of, &name)) {
                let values = state.spread(&values, (from, to), points);
                found.push(json!({ "of": of, "name": name, "values": values }));
            }
        }
    }
    Ok(json!({ "from": from, "to": to, "series": found }))
}

/// The values of a series. `None` if there is none, or the user may not see it.
fn values<C: Cluster>(
    session: &Session<C>,
    state: &Samples,
    (of, name): (&str, &str),
) -> Option<VecDeque<f32>> {
    let image = session.cluster.image();
    let (kind, what) = of.split_once(':').unwrap_or((of, ""));
    match (kind, name) {
        ("topic", "in") if session.may(Operation::Describe, ResourceType::Topic, what) => {
            Some(state.topics.get(&image.topic(what)?.id)?.written.clone())
        }
        ("group", "lag") if session.may(Operation::Describe, ResourceType::Group, what) => {
            state.lags.get(what).cloned()
        }
        ("broker", "in") if session.may(Operation::Describe, ResourceType::Cluster, CLUSTER_NAME) => {
            state.brokers.get(&BrokerId(what.parse().ok()?)).cloned()
        }
        ("cluster", "in") => {
            let topics = session.topics(&image);
            let topics = topics.iter().filter_map(|topic| state.topics.get(&topic.id));
            Some(merge(topics.map(|track| &track.written), state.times.len(), |a, b| a + b))
        }
        ("cluster", "lag") => {
            let groups = session.shared.figures.any()?.groups;
            let groups: Vec<&str> =
                groups.all.iter().filter(|group| !group.is_empty()).map(|group| group.id.as_str()).collect();
            let allowed =
                session.cluster.allows(&session.caller, Operation::Describe, ResourceType::Group, &groups);
            let groups = groups.iter().zip(allowed).filter(|(_, is_allowed)| *is_allowed);
            let lags = groups.filter_map(|(group, _)| state.lags.get(*group));
            Some(merge(lags, state.times.len(), f32::max))
        }
        _ => None,
    }
}
