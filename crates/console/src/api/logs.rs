//! The latest lines of all brokers' logs, merged by time.

use crate::http::problem::Problem;
use crate::http::query::Query;
use crate::node::Cluster;
use crate::session::Session;
use crate::state::Missing;
use crate::tasks;
use base::BrokerId;
use broker::{GatewayError, Target};
use cluster::acl::{CLUSTER_NAME, Operation, ResourceType};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use wire::describe_log_lines::{DescribeLogLinesRequest, DescribeLogLinesResponse};

/// How many lines a page gets without a wish, and at most.
const LINES: usize = 500;
const LINES_MAX: usize = 5_000;

/// What a broker answers.
type Answer = (BrokerId, Result<DescribeLogLinesResponse, GatewayError>);

/// `GET logs`.
pub(crate) async fn list<C: Cluster>(session: &Session<C>, query: &Query) -> Result<Value, Problem> {
    session.require(Operation::DescribeConfigs, ResourceType::Cluster, CLUSTER_NAME)?;
    let only = query.number::<i32>("broker")?;
    let limit = query.number("limit")?.unwrap_or(LINES).clamp(1, LINES_MAX);
    let request = DescribeLogLinesRequest {
        min_level: query.text("level").map(|level| level.to_uppercase().into()),
        contains: query.text("q").map(Into::into),
        max_lines: i32::try_from(limit).unwrap_or(i32::MAX),
        ..Default::default()
    };
    let image = session.cluster.image();
    let (mut missing, mut older, mut rows) = (Missing::new(), BTreeSet::new(), Vec::new());
    let mut asked: Vec<tasks::Boxed<'_, Answer>> = Vec::new();
    for broker in image.brokers().filter(|broker| only.is_none_or(|only| only == broker.id.0)) {
        if broker.fenced {
            missing.insert(broker.id.0);
            continue;
        }
        let (id, request) = (broker.id, request.clone());
        let answer = async move { (id, session.read(Target::Broker(id), request).await) };
        asked.push(Box::pin(answer));
    }
    for (id, answer) in tasks::all(asked).await {
        match answer {
            Ok(response) => rows.extend(lines(id.0, response)?),
            Err(GatewayError::Unsupported(_)) => drop(older.insert(id.0)),
            Err(GatewayError::Unavailable(_) | GatewayError::Malformed(_)) => drop(missing.insert(id.0)),
        }
    }
    rows.sort_unstable_by(|(a, _), (b, _)| b.cmp(a));
    rows.truncate(limit);
    let rows: Vec<Value> = rows.into_iter().map(|(_, row)| row).collect();
    let brokers: Vec<i32> = image.brokers().map(|broker| broker.id.0).collect();
    Ok(json!({ "rows": rows, "brokers": brokers, "older": older, "missing": missing }))
}

/// The time of a line, its broker, and its number there, which orders lines of the same time.
type LinePosition = (i64, i32, i64);

/// The lines of a broker.
fn lines(id: i32, response: DescribeLogLinesResponse) -> Result<Vec<(LinePosition, Value)>, Problem> {
    Problem::check(response.error_code, None)?;
    let line = |line: wire::describe_log_lines::DescribedLogLine| {
        let row = json!({
            "at": line.timestamp,
            "broker": id,
            "number": line.number,
            "level": line.level.as_str(),
            "logger": line.logger.as_str(),
            "text": line.text.as_str(),
        });
        ((line.timestamp, id, line.number), row)
    };
    Ok(response.lines.into_iter().map(line).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Method::Get;
    use crate::tests::{Fake, OPEN, ask, get};
    use wire::describe_log_lines::DescribedLogLine;

    fn fake(error_code: i16) -> Fake {
        let line = |number, timestamp| DescribedLogLine {
            number,
            timestamp,
            text: "x".into(),
            ..Default::default()
        };
        let lines = vec![line(7, 100), line(8, 100), line(9, 200)];
        let fake = Fake::new();
        fake.prepare::<DescribeLogLinesRequest>(&DescribeLogLinesResponse {
            error_code,
            lines,
            ..Default::default()
        });
        fake
    }

    #[test]
    fn lines_of_all_brokers_are_merged() {
        let fake = fake(0);
        let page = get(&fake.console(OPEN), "logs?level=warn&q=disk&limit=5");
        let place = |row: &Value| (row["broker"].as_i64().unwrap(), row["number"].as_i64().unwrap());
        let rows: Vec<(i64, i64)> = page["rows"].as_array().unwrap().iter().map(place).collect();
        assert_eq!(rows, [(2, 9), (1, 9), (2, 8), (2, 7), (1, 8)]);
        let sent = fake.sent();
        assert!(sent.len() == 2 && sent[0].contains("WARN") && sent[0].contains("disk"), "{sent:?}");
        assert_eq!(get(&fake.console(OPEN), "logs?broker=2")["rows"].as_array().unwrap().len(), 3);
    }

    #[test]
    fn brokers_without_an_answer_are_named() {
        let page = get(&Fake::new().console(OPEN), "logs");
        assert_eq!((&page["missing"], &page["rows"]), (&json!([1, 2]), &json!([])));
        let console = fake(42).console(OPEN);
        assert_eq!(ask(&console, Get, "logs?level=loud", &Value::Null).0, 400);
    }
}
