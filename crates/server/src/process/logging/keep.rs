//! Keeps the latest log lines in memory, where clients with the right for it can read them.

use super::pace::{Pace, left_out};
use crate::process::clock::Clock;
use broker::loggers::LogLevel;
use broker::{RecentLine, RecentLog};
use std::fmt::{self, Write as _};
use std::sync::Arc;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

/// Adds each line within the bounds.
pub(super) struct Keep {
    recent: Arc<RecentLog>,
    clock: Clock,
    pace: Pace,
}

/// The message of a line, and its fields.
#[derive(Default)]
struct Text {
    message: String,
    fields: String,
}

impl Visit for Text {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // Writing into a String does not fail.
        let _written = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }
}

impl Keep {
    pub(super) fn new(recent: Arc<RecentLog>) -> Self {
        let clock = Clock::new();
        Self { recent, clock, pace: Pace::new(clock) }
    }
}

impl<S: Subscriber> Layer<S> for Keep {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let statement = event.metadata();
        let Some(missing) = self.pace.count(statement) else { return };
        let mut text = Text::default();
        event.record(&mut text);
        let line = |text| {
            let (at, level) = (self.clock.now().wall, level(*statement.level()));
            RecentLine { at, level, logger: statement.target(), text }
        };
        if missing > 0 {
            self.recent.add(line(left_out(missing)));
        }
        self.recent.add(line(text.message + &text.fields));
    }
}

const fn level(level: Level) -> LogLevel {
    match level {
        Level::ERROR => LogLevel::Error,
        Level::WARN => LogLevel::Warn,
        Level::INFO => LogLevel::Info,
        Level::DEBUG => LogLevel::Debug,
        Level::TRACE => LogLevel::Trace,
    }
}
