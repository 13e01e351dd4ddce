//! The loggers of this node, for DescribeConfigs and IncrementalAlterConfigs.

use super::ViewContext;
use crate::monitoring::loggers::{LogLevel, ROOT_LOGGER};
use cluster::controller::{ConfigChange, ConfigOp, Outcome, Refusal};
use std::collections::BTreeMap;
use wire::ErrorCode;
use wire::describe_configs::DescribeConfigsResourceResult;

/// Kafka's source of log levels: DYNAMIC_BROKER_LOGGER_CONFIG.
const SOURCE: i8 = 6;

/// Every logger with its level.
pub(super) fn describe(cx: &ViewContext<'_>, node: &str) -> Outcome<Vec<DescribeConfigsResourceResult>> {
    check_node(cx, node)?;
    let described = |(logger, level): (String, LogLevel)| DescribeConfigsResourceResult {
        name: logger.into(),
        value: Some(level.name().into()),
        config_source: SOURCE,
        ..DescribeConfigsResourceResult::default()
    };
    Ok(cx.loggers.all().into_iter().map(described).collect())
}

/// Sets levels, all or none.
pub(super) fn alter(
    cx: &ViewContext<'_>,
    node: &str,
    changes: &[ConfigChange],
    validate_only: bool,
) -> Outcome<()> {
    if let Some(key) = super::repeated(changes.iter().map(|change| &change.key)).first() {
        return refuse(ErrorCode::InvalidRequest, format!("Error due to duplicate config keys: {key}"));
    }
    check_node(cx, node)?;
    let known = cx.loggers.all();
    let checked: Vec<_> = changes.iter().map(|change| check(&known, change)).collect::<Outcome<_>>()?;
    if !validate_only {
        // First, because the change may switch the audit log off.
        let changes =
            checked.iter().map(|(logger, _)| (format!("level of logger {logger}"), ErrorCode::None));
        cx.view.audit(cx.caller, wire::ApiKey::IncrementalAlterConfigs, changes);
        cx.loggers.set(&checked);
    }
    Ok(())
}

fn check<'c>(
    known: &BTreeMap<String, LogLevel>,
    change: &'c ConfigChange,
) -> Outcome<(&'c str, Option<LogLevel>)> {
    let logger = change.key.as_str();
    if matches!(change.op, ConfigOp::Append(_) | ConfigOp::Subtract(_)) {
        return refuse(ErrorCode::InvalidRequest, "A logger has one level, not a list of them.".into());
    }
    if !known.contains_key(logger) {
        return refuse(ErrorCode::InvalidConfig, format!("Logger {logger} does not exist!"));
    }
    match &change.op {
        ConfigOp::Set(level) => match LogLevel::named(level) {
            Some(level) => Ok((logger, Some(level))),
            None => {
                let message =
                    format!("Cannot set the log level of {logger} to {level}: there is no such level.");
                refuse(ErrorCode::InvalidConfig, message)
            }
        },
        ConfigOp::Delete if logger == ROOT_LOGGER => {
            refuse(ErrorCode::InvalidRequest, "The root logger always has a level.".into())
        }
        ConfigOp::Delete | ConfigOp::Append(_) | ConfigOp::Subtract(_) => Ok((logger, None)),
    }
}

/// A node only has its own levels.
fn check_node(cx: &ViewContext<'_>, name: &str) -> Outcome<()> {
    let own = cx.view.node.config.node_id;
    match name.parse::<i32>() {
        Ok(id) if id == own.0 => Ok(()),
        Ok(id) => {
            let message = format!("Unexpected broker id, expected {own}, but received {id}");
            refuse(ErrorCode::InvalidRequest, message)
        }
        Err(_) => {
            refuse(ErrorCode::InvalidRequest, format!("Broker id must be an integer, but it is: {name:?}"))
        }
    }
}

fn refuse<T>(code: ErrorCode, message: String) -> Outcome<T> {
    Err(Refusal { code, message })
}
