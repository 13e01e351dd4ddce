//! DescribeLogLines (20010, Ottla's own): the latest lines of this broker's log. They may name clients and their resources, so that
//! they need the right for the settings of brokers.

use super::{Api, Handled, Need, OnView, Operation, ResourceType, ViewContext};
use crate::monitoring::loggers::LogLevel;
use crate::monitoring::recent_log::RecentLine;
use wire::ErrorCode;
use wire::describe_log_lines::{DescribeLogLinesRequest, DescribeLogLinesResponse, DescribedLogLine};

pub(super) struct DescribeLogLines;

impl Api for DescribeLogLines {
    type Request = DescribeLogLinesRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::DescribeConfigs, ResourceType::Cluster)];
}

impl OnView for DescribeLogLines {
    fn handle(cx: &ViewContext<'_>, request: DescribeLogLinesRequest) -> Handled<DescribeLogLinesResponse> {
        let failed = |code: ErrorCode| {
            let error_code = code.code();
            Handled::Response(DescribeLogLinesResponse { error_code, ..DescribeLogLinesResponse::default() })
        };
        if let Err(code) = cx.access::<Self>().cluster() {
            return failed(code);
        }
        let level = request.min_level.as_ref().map_or(Some(LogLevel::Trace), |name| LogLevel::named(name));
        let Some(level) = level else { return failed(ErrorCode::InvalidRequest) };
        let text = request.contains.as_deref().unwrap_or_default();
        let lines_max = usize::try_from(request.max_lines).unwrap_or(0);
        let lines = cx.loggers.recent().map(|log| log.find(level, text, lines_max)).unwrap_or_default();
        let lines = lines.into_iter().map(described).collect();
        Handled::Response(DescribeLogLinesResponse { lines, ..DescribeLogLinesResponse::default() })
    }
}

fn described((number, line): (i64, RecentLine)) -> DescribedLogLine {
    DescribedLogLine {
        number,
        timestamp: line.at.0,
        level: line.level.name().into(),
        logger: line.logger.into(),
        text: line.text.into(),
        ..DescribedLogLine::default()
    }
}
