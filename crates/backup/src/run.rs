//! What the operations share: their selection, their report, and how they wait and work in parallel.

use crate::error::{BackupError, Outcome};
use base::{Instant, Span};
use client::{Admin, AdminError, ClusterSettings, ErrorCode, Transport as _};
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::collections::BTreeSet;
use wire::Str;

/// The pause before a request is repeated.
const PAUSE: Span = Span::from_millis(100);

/// A part of a cluster besides its topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Part {
    /// The committed offsets of groups.
    Offsets,
    /// The dynamic settings of brokers, groups and client metrics.
    Settings,
    /// The keys of SCRAM users, and the secrets of links and jobs.
    Credentials,
    /// ACLs and roles.
    Acls,
    /// Client quotas.
    Quotas,
    /// Mirror links.
    Links,
    /// SQL jobs and their state topics.
    Jobs,
}

/// What an operation covers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// Only these topics, their dead letters and their committed offsets. If it is empty, the whole cluster.
    pub topics: BTreeSet<String>,
    /// Topics that are left out.
    pub excluded: BTreeSet<String>,
    /// Other parts that are left out.
    pub skipped: BTreeSet<Part>,
}

/// How far an operation is.
#[derive(Clone, Copy, Debug)]
pub enum Progress {
    /// It begins a stage, with this number of bytes if that is known.
    Stage(&'static str, Option<u64>),
    /// It has handled so many more bytes.
    Bytes(u64),
}

/// What an operation has done, or would do.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The generation of the backup; 0 for an import.
    pub generation: u32,
    /// The topics.
    pub topics: Vec<TopicReport>,
    /// How many groups, users, ACLs and so on there are.
    pub counts: Vec<(&'static str, usize)>,
    /// What is left out or changed by design.
    pub notes: Vec<String>,
    /// What should have been done, and was not.
    pub failures: Vec<String>,
}

/// A topic in a [`Report`].
#[derive(Clone, Debug)]
pub struct TopicReport {
    /// Its name.
    pub name: String,
    /// The number of its partitions.
    pub partitions: usize,
    /// The sum of their offset ranges.
    pub offsets: i64,
    /// The bytes of its batches.
    pub bytes: u64,
    /// The bytes that this run has copied.
    pub copied_bytes: u64,
}

/// An operation on a cluster while it runs.
pub(crate) struct Run<'a> {
    pub(crate) admin: Admin,
    pub(crate) settings: ClusterSettings,
    pub(crate) progress: &'a dyn Fn(Progress),
    pub(crate) report: RefCell<Report>,
}

/// The time that is left to repeat a request.
pub(crate) struct Patience<'a> {
    admin: &'a Admin,
    until: Instant,
}

impl Part {
    /// All of them.
    pub const ALL: [Self; 7] =
        [Self::Offsets, Self::Settings, Self::Credentials, Self::Acls, Self::Quotas, Self::Links, Self::Jobs];

    /// As the command line names it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Offsets => "offsets",
            Self::Settings => "settings",
            Self::Credentials => "credentials",
            Self::Acls => "acls",
            Self::Quotas => "quotas",
            Self::Links => "links",
            Self::Jobs => "jobs",
        }
    }
}

impl Selection {
    pub(crate) fn has(&self, part: Part) -> bool {
        !self.skipped.contains(&part) && (self.topics.is_empty() || part == Part::Offsets)
    }

    /// The dead letters of a topic go with it.
    pub fn has_topic(&self, name: &str) -> bool {
        let source = cluster::dead_letters::source_of(name);
        let is_in =
            |names: &BTreeSet<String>| names.contains(name) || source.is_some_and(|it| names.contains(it));
        let is_named = if self.topics.is_empty() {
            self.has(Part::Jobs) || !is_job_state(name)
        } else {
            is_in(&self.topics)
        };
        is_named && !is_in(&self.excluded)
    }

    /// What it leaves out, in words.
    pub(crate) fn omissions(&self) -> Vec<String> {
        let mut all = Vec::new();
        if !self.topics.is_empty() {
            all.push(format!(
                "everything but the topics {} and their committed offsets",
                listed(&self.topics)
            ));
        }
        if !self.excluded.is_empty() {
            all.push(format!("the topics {}", listed(&self.excluded)));
        }
        all.extend(self.skipped.iter().map(|part| format!("all {}", part.name())));
        all
    }
}

impl<'a> Run<'a> {
    pub(crate) async fn connect(settings: ClusterSettings, progress: &'a dyn Fn(Progress)) -> Outcome<Self> {
        let admin = Admin::new(settings.clone());
        admin.connect().await?;
        Ok(Self { admin, settings, progress, report: RefCell::default() })
    }

    pub(crate) fn note(&self, text: String) {
        self.report.borrow_mut().notes.push(text);
    }

    pub(crate) fn fail(&self, text: String) {
        self.report.borrow_mut().failures.push(text);
    }

    /// Repeats requests to brokers that may have failed, with new metadata.
    pub(crate) async fn retried<T>(
        &self,
        failure: &str,
        mut work: impl AsyncFnMut() -> Outcome<T>,
    ) -> Outcome<T> {
        let mut patience = None;
        loop {
            match work().await {
                Err(BackupError::Admin(AdminError::Call(error))) if error.is_retriable() => {
                    patience
                        .get_or_insert_with(|| self.patience())
                        .wait(|| format!("{failure}: {error}"))
                        .await?
                }
                outcome => return outcome,
            }
        }
    }

    /// Long enough for a request that gets no response, and for the election after it.
    pub(crate) fn patience(&self) -> Patience<'_> {
        Patience {
            admin: &self.admin,
            until: self.admin.transport().now() + self.settings.request_timeout * 2,
        }
    }
}

impl Patience<'_> {
    /// Pauses before another attempt. Fails with the cause of the last one once the time is over.
    pub(crate) async fn wait(&self, cause: impl FnOnce() -> String) -> Outcome {
        let transport = self.admin.transport();
        if transport.now() >= self.until {
            let remedy = "Check the cluster with `ottla doctor`, and run the command again: it continues where it has stopped";
            return Err(BackupError::Unready(format!("{}. {remedy}", cause().trim_end_matches('.'))));
        }
        transport.refresh();
        transport.sleep(PAUSE).await;
        Ok(())
    }
}

/// Whether a topic holds the state of a SQL job.
pub fn is_job_state(topic: &str) -> bool {
    topic.starts_with(&cluster::config::SqlJob::state_topic_name(""))
}

/// The items, separated by commas.
pub fn listed<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

/// The error in a response, if it has one.
pub(crate) fn check(code: i16, subject: &str, message: Option<&Str>) -> Result<(), AdminError> {
    let code = ErrorCode::from_code(code);
    if code.is_none() {
        return Ok(());
    }
    Err(AdminError::Refused { code, subject: subject.to_owned(), message: message.map(ToString::to_string) })
}

/// Works on eight items at a time, which bounds the memory and the open files. Returns the results in the order of the items.
pub async fn each<I, T>(
    items: impl IntoIterator<Item = I>,
    work: impl AsyncFn(I) -> Outcome<T>,
) -> Outcome<Vec<T>> {
    let (queue, done) = (RefCell::new(items.into_iter().enumerate()), RefCell::new(Vec::new()));
    let next = || queue.borrow_mut().next();
    let lane = || {
        Box::pin(async {
            while let Some((place, item)) = next() {
                let result = work(item).await?;
                done.borrow_mut().push((place, result));
            }
            Ok::<_, BackupError>(())
        })
    };
    tokio::try_join!(lane(), lane(), lane(), lane(), lane(), lane(), lane(), lane())?;
    let mut done = done.into_inner();
    done.sort_by_key(|(place, _)| *place);
    Ok(done.into_iter().map(|(_, result)| result).collect())
}

/// Starts work that waits for the disk, on another thread.
pub fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Outcome<T> + Send + 'static,
) -> impl Future<Output = Outcome<T>> {
    let task = tokio::task::spawn_blocking(work);
    async { task.await.map_err(|error| BackupError::Refused(error.to_string()))? }
}
