//! What a call asks the node to do: jobs to run, events to pass on, lines to log.

use crate::Replica;
use crate::jobs::Job;
use crate::wait::{Notice, Waiter};
use std::sync::Arc;

/// What follows from a call, in order. The node carries it out.
#[derive(Debug, Default)]
#[must_use = "dropped effects are lost writes and lost replies"]
pub struct Effects {
    /// To run on a job thread. The result has to be passed to [`crate::DataDir::finish`].
    pub jobs: Vec<Job>,
    /// For other parts of the node.
    pub events: Vec<Event>,
    /// For the node's log.
    pub log: Vec<LogLine>,
    /// The process must end: it could not keep its guarantees.
    pub fatal: Option<String>,
}

/// Something that other parts of the node have to react to.
#[derive(Debug)]
pub enum Event {
    /// A request or reader need not wait any longer.
    Notify(Waiter, Notice),
    /// Followers whose leaders have to be informed of a flush or a deletion, and leaders whose in-sync replicas may have to
    /// change.
    Progress(Vec<Arc<Replica>>),
    /// A batch of this replica is damaged: it has to be replaced by another replica's.
    Damaged(Arc<Replica>),
    /// A crash or an unclean election may have cost a partition acknowledged records.
    RecordsLost(Box<Loss>),
    /// [`crate::DataDir::run_due`] has to be called, because there is a new deadline.
    NewDeadline,
}

/// Records that a partition no longer serves.
#[derive(Debug)]
pub struct Loss {
    /// The partition.
    pub name: seglog::PartitionName,
    /// Which records, and what has happened to them.
    pub cause: String,
    /// What the operator can do.
    pub remedy: &'static str,
}

/// A line for the log. Never one per request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    /// How severe it is.
    pub level: Level,
    /// A sentence.
    pub text: String,
}

/// The severity of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Something failed, and the operator has to act.
    Error,
    /// Something unusual.
    Warn,
    /// A change that operators follow.
    Info,
}

impl Effects {
    /// Adds a log line.
    pub(crate) fn log(&mut self, level: Level, text: impl Into<String>) {
        self.log.push(LogLine { level, text: text.into() });
    }

    /// Notifies waiters.
    pub(crate) fn notify(&mut self, notices: Vec<(Waiter, Notice)>) {
        self.events.extend(notices.into_iter().map(|(waiter, notice)| Event::Notify(waiter, notice)));
    }
}
