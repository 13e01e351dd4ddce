//! `ottla storage …`: the data directory of a stopped node, and tiered storage.

use super::backup::tiers;
use crate::arguments::decisions::Decisions;
use crate::connect::block_on;
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, note, say, show};
use clap::{Args, Subcommand};
use indicatif::{ProgressBar, ProgressStyle};
use salvage::node::{self, Examination, Progress, Step, StoppedNode, TierAccess, TierStore};
use server::ServerError;
use std::path::PathBuf;

/// `ottla storage …`
#[derive(Debug, Subcommand)]
pub(crate) enum Storage {
    /// Check the CRC of every batch, the ends of the logs, and the metadata, or every object of tiered storage. Exits with 4 on damage.
    Verify(Verify),
    /// List the batches of a partition, or the entries of the metadata log.
    Dump(Dump),
    /// Set damaged bytes aside, so that all other records can be read again. Prints the offsets that are lost.
    Repair(Repair),
    /// Copy the partitions of stopped brokers, Ottla's or Apache Kafka's, or tiered topics from their store, into a running cluster. Changes none of their files.
    Import(Box<crate::commands::backup::Import>),
    /// List the orphaned objects of tiered storage, which no topic uses, and delete them with --apply.
    Gc(crate::commands::backup::Gc),
}

/// The argument of those that only read directories.
#[derive(Debug, Args)]
struct Directory {
    /// The data directory, or several, separated by commas (log.dirs).
    #[arg(value_name = "DIR")]
    path: PathBuf,
}

/// `ottla storage verify`
#[derive(Debug, Args)]
pub(crate) struct Verify {
    /// The data directory, several separated by commas (log.dirs), or the URL of tiered storage (ottla.remote.storage.url).
    #[arg(value_name = "DIR|URL")]
    path: PathBuf,
    /// Ask the instance metadata service for the credentials of a bucket, if the environment has none.
    #[arg(long)]
    instance_credentials: bool,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// `ottla storage dump`
#[derive(Debug, Args)]
pub(crate) struct Dump {
    #[command(flatten)]
    directory: Directory,
    /// The directory of a partition, such as orders-0 or __cluster_metadata-0.
    #[arg(value_name = "TOPIC-N")]
    partition: String,
    /// Leave out the batches before this offset.
    #[arg(long, value_name = "OFFSET", default_value_t = 0)]
    from: i64,
}

/// `ottla storage repair`
#[derive(Debug, Args)]
pub(crate) struct Repair {
    #[command(flatten)]
    directory: Directory,
    /// Print what would be lost, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Also repair this partition, although it has other replicas: they are lost for good. May be repeated. `all` lets every partition
    /// begin empty whose only replica was on a lost disk.
    #[arg(long, value_name = "TOPIC-N|all")]
    last_replica: Vec<String>,
    /// Take damaged or missing batches from this copy of a partition's directory. May be repeated, for other partitions.
    #[arg(long, value_name = "COPY")]
    from: Vec<PathBuf>,
    #[command(flatten)]
    decisions: Decisions,
    /// Read the outcomes of uploaded transactions from this store (ottla.remote.storage.url). The repair says when it needs them.
    #[arg(long, value_name = "URL")]
    tier: Option<PathBuf>,
    /// Repair a partition that needs --tier without it, because the store is lost.
    #[arg(long, conflicts_with = "tier")]
    without_tier: bool,
    /// Ask the instance metadata service for the credentials of that bucket, if the environment has none.
    #[arg(long, requires = "tier")]
    instance_credentials: bool,
}

const ALL_DIRECTORIES: &str = "give all of log.dirs, separated by commas";

impl Storage {
    pub(crate) fn run(self) -> Done {
        match self {
            Self::Verify(verify) => verify.run(),
            Self::Dump(dump) => dump.run(),
            Self::Repair(repair) => repair.run(),
            Self::Import(import) => import.run(),
            Self::Gc(gc) => gc.run(),
        }
    }
}

impl From<ServerError> for Failure {
    fn from(error: ServerError) -> Self {
        Self::failed(error.to_string())
    }
}

impl Directory {
    fn lacks(&self, partition: &str) -> Failure {
        Failure::not_found(format!(
            "{} has no partition {partition}. If the node has several directories, {ALL_DIRECTORIES}",
            self.path.display()
        ))
    }
}

pub(crate) fn examine(node: &StoppedNode) -> Done<Examination> {
    let bar = ProgressBar::new_spinner();
    ProgressStyle::with_template("{bytes} read, {msg}").into_iter().for_each(|style| bar.set_style(style));
    let found = node.examine(|progress| match progress {
        Progress::Partition(number, count) => bar.set_message(format!("partition {number} of {count}")),
        Progress::Read(bytes) => bar.inc(bytes),
    });
    bar.finish_and_clear();
    Ok(found?)
}

impl Verify {
    fn run(self) -> Done {
        if let Some(store) = tiers::store_among(std::slice::from_ref(&self.path), self.instance_credentials)?
        {
            return block_on(tiers::verify(store, self.output));
        }
        let found = examine(&StoppedNode::open(&self.path)?)?;
        let (damage, partitions, bytes) = (found.damage(), found.partitions(), found.bytes());
        let text = || {
            let lines: Vec<_> = damage.iter().map(|(place, what)| format!("{place}: {what}\n")).collect();
            format!(
                "{}{partitions} partitions and the metadata checked, {bytes} bytes; damage: {}",
                lines.concat(),
                damage.len()
            )
        };
        let one = |(place, what): &(String, String)| {
            Json::Object(vec![("path", place.as_str().into()), ("what", what.as_str().into())])
        };
        let json = || {
            Json::Object(vec![
                ("partitions", partitions.into()),
                ("bytes", bytes.into()),
                ("damage", damage.iter().map(one).collect()),
            ])
        };
        show(self.output, text, json)?;
        if damage.is_empty() {
            return Ok(());
        }
        let path = self.path.to_string_lossy();
        if damage.len() == found.partitions_elsewhere() {
            return Err(Failure::unhealthy(format!(
                "{path} lacks partitions of this node: {ALL_DIRECTORIES}"
            )));
        }
        Err(Failure::unhealthy(format!(
            "{path} is damaged; `ottla storage repair {} --dry-run` shows what can be done",
            node::shell_word(&path)
        )))
    }
}

impl Dump {
    fn run(self) -> Done {
        let (name, mut printed) = (self.partition.trim_end_matches('/').to_owned(), Ok(()));
        let node = StoppedNode::open(&self.directory.path)?;
        if !node.partitions()?.contains(&name) {
            return Err(self.directory.lacks(&name));
        }
        let is_whole = node.dump(&name, self.from, |text| {
            printed = std::mem::replace(&mut printed, Ok(())).and_then(|()| say(&text));
        })?;
        printed.and(if is_whole { Ok(()) } else { Err(Failure::unhealthy(format!("{name} is damaged"))) })
    }
}

impl Repair {
    fn run(self) -> Done {
        let decisions = self.decisions.checked()?;
        let store = tiers::store_among(self.tier.as_slice(), self.instance_credentials)?;
        if self.tier.is_some() && store.is_none() {
            return Err(Failure::usage(
                "--tier takes a URL, such as s3://BUCKET/PREFIX or file:///DIRECTORY",
            ));
        }
        let store = store.map(TierStore::new).transpose()?;
        let without = if self.without_tier { TierAccess::Waived } else { TierAccess::None };
        let mut node = StoppedNode::open(&self.directory.path)?;
        let (found, mut repaired, mut left) = (examine(&node)?, 0, 0);
        let (all, mut last_replicas): (Vec<_>, Vec<_>) =
            self.last_replica.into_iter().partition(|name| name == "all");
        if let Some(name) = last_replicas.iter().find(|name| !found.has(name)) {
            return Err(self.directory.lacks(name));
        }
        let mut lost = found.lost_with_their_disk();
        lost.retain(|name| !last_replicas.contains(name));
        if !all.is_empty() {
            last_replicas.append(&mut lost);
        }
        let how = node::Repair {
            is_dry_run: self.dry_run,
            last_replicas: &last_replicas,
            copies: &self.from,
            decisions: &decisions,
            tier: store.as_ref().map_or(without, TierAccess::Store),
        };
        node.repair(found, how, |step| {
            let (count, text) = match step {
                Step::Repairs(text) => (&mut repaired, text),
                Step::Leaves(text) => (&mut left, text),
                Step::Warning(text) => return note(&format!("warning: {text}")),
            };
            *count += 1;
            // A closed stdout must not interrupt the repair. Printing the summary reports it.
            let _unread = say(&text);
        })?;
        say(&if self.dry_run {
            format!("logs to repair: {repaired}; nothing was changed")
        } else {
            format!("logs repaired: {repaired}")
        })?;
        match (left, lost.len()) {
            (0, _) => Ok(()),
            (_, 0) => Err(Failure::unhealthy("some damage is left")),
            (_, lost) => Err(Failure::unhealthy(format!(
                "some damage is left. If a disk is lost for good, --last-replica all gives up the partitions that only it had: {lost}"
            ))),
        }
    }
}
