//! `ottla cluster logs`: the latest log lines of all brokers, merged by time.

use crate::connect::Connect;
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, note, show};
use clap::Args;
use client::ErrorCode;
use client::core::Target;
use std::time::{Duration, UNIX_EPOCH};
use wire::describe_log_lines::{DescribeLogLinesRequest, DescribedLogLine};

/// How long a broker may take: one that does not answer must not hide the others.
const ANSWER_MAX: Duration = Duration::from_secs(3);

/// `ottla cluster logs`
#[derive(Debug, Args)]
pub(crate) struct Logs {
    /// The minimum log level: error, warn, info, debug or trace.
    #[arg(long, value_name = "LEVEL")]
    level: Option<String>,
    /// Only the log of this broker.
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    /// Only lines that contain this text (case-insensitive) or come from a logger with this name.
    #[arg(long = "match", value_name = "TEXT")]
    text: Option<String>,
    /// The maximum number of lines.
    #[arg(short = 'n', long, default_value_t = 500, value_name = "COUNT")]
    lines: usize,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

impl Logs {
    pub(crate) async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        admin.connect().await?;
        let mut brokers = admin.describe_cluster().await?.brokers;
        brokers.retain(|broker| self.broker.is_none_or(|only| only == broker.id));
        if let (Some(id), []) = (self.broker, &*brokers) {
            return Err(Failure::not_found(format!("there is no broker {id}")));
        }
        let mut lines: Vec<(i32, DescribedLogLine)> = Vec::new();
        for broker in brokers {
            let request = DescribeLogLinesRequest {
                min_level: self.level.as_ref().map(|level| level.to_uppercase().into()),
                contains: self.text.as_deref().map(Into::into),
                max_lines: i32::try_from(self.lines).unwrap_or(i32::MAX),
                ..DescribeLogLinesRequest::default()
            };
            let asked = admin.call(Target::Broker(broker.id), 0..=0, request);
            let Ok(Ok(response)) = tokio::time::timeout(ANSWER_MAX, asked).await else {
                note(&format!(
                    "broker {} does not respond, or its version does not serve its log",
                    broker.id
                ));
                continue;
            };
            let code = ErrorCode::from_code(response.error_code);
            if code == ErrorCode::InvalidRequest {
                return Err(Failure::usage("the levels are error, warn, info, debug and trace"));
            }
            if !code.is_none() {
                return Err(Failure::failed(code.message()));
            }
            lines.extend(response.lines.into_iter().map(|line| (broker.id, line)));
        }
        lines.sort_by_key(|(id, line)| (line.timestamp, *id, line.number));
        let lines = &lines[lines.len().saturating_sub(self.lines)..];
        if lines.is_empty() && self.output == Output::Table {
            return Ok(());
        }
        show(
            self.output,
            || lines.iter().map(text).collect::<Vec<_>>().join("\n"),
            || lines.iter().map(json).collect(),
        )
    }
}

fn text((broker, line): &(i32, DescribedLogLine)) -> String {
    let at = UNIX_EPOCH + Duration::from_millis(line.timestamp.try_into().unwrap_or_default());
    let at = humantime::format_rfc3339_millis(at);
    format!("{at} {broker} {:<5} {}: {}", line.level.as_str(), line.logger.as_str(), line.text.as_str())
}

fn json((broker, line): &(i32, DescribedLogLine)) -> Json {
    Json::Object(vec![
        ("timestamp", line.timestamp.into()),
        ("broker", (*broker).into()),
        ("level", line.level.as_str().into()),
        ("logger", line.logger.as_str().into()),
        ("text", line.text.as_str().into()),
    ])
}
