//! Writes log lines to standard error, as text or JSON, filtered by the loggers' levels. The latest ones stay in memory as well.

mod keep;
pub(crate) mod owners;
mod pace;

use broker::RecentLog;
use broker::loggers::{Levels, LogFilter, LogLevel};
use keep::Keep;
use pace::Paced;
use std::sync::Arc;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::{Layer, Registry, reload};

/// The form of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON object per line.
    Json,
}

/// A log that has started.
#[derive(Debug)]
pub struct Logging {
    pub(crate) levels: Levels,
    pub(crate) filter: Filter,
    pub(crate) recent: Arc<RecentLog>,
}

/// What lets lines through.
#[derive(Debug)]
pub(crate) struct Filter(reload::Handle<Targets, Registry>);

/// Starts logging.
#[must_use]
pub fn start(format: LogFormat, levels: Levels) -> Logging {
    let (filter, handle) = reload::Layer::new(targets(&levels));
    let lines = tracing_subscriber::fmt::layer().with_writer(Paced::new(format));
    // The process must not end because the reader of the log has ended.
    let lines = lines.log_internal_errors(false);
    let lines = match format {
        LogFormat::Text => lines.compact().boxed(),
        LogFormat::Json => lines.json().boxed(),
    };
    // A second start in one process keeps the first.
    let recent = Arc::<RecentLog>::default();
    let all = Registry::default().with(filter).with(lines).with(Keep::new(recent.clone()));
    drop(tracing::subscriber::set_global_default(all));
    Logging { levels, filter: Filter(handle), recent }
}

impl LogFilter for Filter {
    fn follow(&self, levels: &Levels) {
        // This fails only if another log was started first, which then stays.
        let _gone = self.0.reload(targets(levels));
    }
}

fn targets(levels: &Levels) -> Targets {
    let own = levels.own.iter().map(|(logger, level)| (logger.clone(), filter(*level)));
    // It logs each retry at INFO. The node reports a failing store itself.
    let store = if levels.root == LogLevel::Info { LogLevel::Warn } else { levels.root };
    Targets::new()
        .with_target("object_store", filter(store))
        .with_targets(own)
        .with_default(filter(levels.root))
}

const fn filter(level: LogLevel) -> LevelFilter {
    match level {
        LogLevel::Fatal => LevelFilter::OFF,
        LogLevel::Error => LevelFilter::ERROR,
        LogLevel::Warn => LevelFilter::WARN,
        LogLevel::Info => LevelFilter::INFO,
        LogLevel::Debug => LevelFilter::DEBUG,
        LogLevel::Trace => LevelFilter::TRACE,
    }
}

/// Logs which build of Ottla this node is.
pub fn log_version(version: &str) {
    tracing::info!(target: broker::loggers::NODE, "Ottla {version}");
}
