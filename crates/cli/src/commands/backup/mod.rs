//! `ottla backup …` and `ottla storage import`.

mod gc;
mod location;
pub(crate) mod tiers;

pub(crate) use gc::Gc;

use crate::arguments::decisions::Decisions;
use crate::clock::now;
use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, note, show, table, time};
use backup::{BackupError, Manifest, Part, Progress, Report, Selection, TopicReport};
use base::Timestamp;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use indicatif::{HumanBytes, ProgressBar, ProgressStyle};
use location::LocationArguments;
use salvage::import::{DeletedSegments, Source, Unverified};
use std::cell::Cell;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

/// How often progress is printed if standard error is not a terminal.
const PRINT_EVERY: Duration = Duration::from_secs(10);

/// `ottla backup …`
#[derive(Debug, Subcommand)]
pub(crate) enum Backup {
    /// Add a generation to the backup of a running cluster. Copies only the records that the backup lacks.
    Create(Create),
    /// List the generations of a backup.
    List(List),
    /// Check every file of a backup, and show its contents. Exits with 4 on damage.
    Verify(Verify),
    /// Restore a backup, or some of its topics, into a running cluster. Never replaces records.
    Restore(Restore),
}

/// The topics of a command.
#[derive(Debug, Args)]
struct Topics {
    /// Only these topics, separated by commas. May be repeated.
    #[arg(long = "topic", value_name = "TOPIC", value_delimiter = ',')]
    topics: Vec<String>,
    /// Leave out these topics, separated by commas. May be repeated.
    #[arg(long, value_name = "TOPIC", value_delimiter = ',', conflicts_with = "topics")]
    exclude: Vec<String>,
}

/// `ottla backup create`
#[derive(Debug, Args)]
pub(crate) struct Create {
    #[command(flatten)]
    location: LocationArguments,
    #[command(flatten)]
    topics: Topics,
    /// Leave out these parts, separated by commas.
    #[arg(long, value_name = "PART", value_delimiter = ',', value_parser = parts())]
    skip: Vec<Part>,
    /// Copy all records again, instead of sharing files with earlier generations.
    #[arg(long)]
    full: bool,
    /// Afterwards remove all but this number of generations with the same --topic, --exclude and --skip. Default: keep all.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    keep: Option<u32>,
    /// Print what would be backed up, and write nothing.
    #[arg(long)]
    dry_run: bool,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla backup list`
#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    location: LocationArguments,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// `ottla backup verify`
#[derive(Debug, Args)]
pub(crate) struct Verify {
    #[command(flatten)]
    location: LocationArguments,
    /// Check and show only this generation. Default: check all, and show the latest.
    #[arg(long, value_name = "N")]
    generation: Option<u32>,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// `ottla backup restore`
#[derive(Debug, Args)]
pub(crate) struct Restore {
    #[command(flatten)]
    location: LocationArguments,
    /// The generation to restore. Default: the latest.
    #[arg(long, value_name = "N")]
    generation: Option<u32>,
    /// Leave out these parts, separated by commas.
    #[arg(long, value_name = "PART", value_delimiter = ',', value_parser = parts())]
    skip: Vec<Part>,
    /// Only these partitions of the topic of --topic, which have to be empty. The others keep their records, and are read-only meanwhile.
    #[arg(long = "partition", value_name = "N", value_delimiter = ',', requires = "topics")]
    partitions: Vec<i32>,
    /// Restore no records, and give groups the committed offsets that they have lost. Offsets that they still have stay.
    #[arg(long, conflicts_with_all = ["partitions", "skip", "new_name", "replication_factor", "configs", "apply_retention"])]
    offsets_only: bool,
    #[command(flatten)]
    target: Target,
}

/// `ottla storage import`
#[derive(Debug, Args)]
pub(crate) struct Import {
    /// Data directories of stopped brokers (Ottla or Apache Kafka), directories of partitions, and at most one URL of tiered storage.
    #[arg(value_name = "DIR|URL", required = true)]
    paths: Vec<PathBuf>,
    /// Ask the instance metadata service for the credentials of a bucket, if the environment has none.
    #[arg(long)]
    instance_credentials: bool,
    /// Go on if offsets are missing between or after the segment files, if objects are damaged, or if a partition is missing.
    #[arg(long)]
    accept_gaps: bool,
    /// Also import the segments that retention or DeleteRecords has deleted (*.log.deleted). Their topics get unlimited retention.
    #[arg(long)]
    include_deleted: bool,
    /// Leave those segments out.
    #[arg(long, conflicts_with = "include_deleted")]
    skip_deleted: bool,
    /// Also import records that an election may have discarded, or that may have been deleted.
    #[arg(long)]
    include_unverified: bool,
    /// Leave those records out.
    #[arg(long, overrides_with = "include_unverified")]
    skip_unverified: bool,
    /// Take the settings, the number of partitions and the log start offsets from the tiered topic in this cluster.
    #[arg(long, requires = "new_name")]
    like_original: bool,
    /// Import orphaned objects instead of the topic, beginning with this one. `ottla storage gc` prints the whole command.
    #[arg(long, value_name = "OBJECT", requires = "new_name", conflicts_with_all = ["like_original", "skip_unverified"])]
    orphans: Option<String>,
    #[command(flatten)]
    decisions: Decisions,
    #[command(flatten)]
    target: Target,
}

/// What a restore and an import have in common.
#[derive(Debug, Args)]
struct Target {
    #[command(flatten)]
    topics: Topics,
    /// Another name for the topic of --topic.
    #[arg(long = "as", value_name = "NAME", requires = "topics")]
    new_name: Option<String>,
    /// The replication factor of all topics. Default: their own, as far as there are brokers.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// A setting for all topics, which replaces their own. May be repeated.
    #[arg(long = "config", value_name = "KEY=VALUE", value_parser = setting)]
    configs: Vec<(String, String)>,
    /// Keep retention.ms and retention.bytes even if the restored records exceed them. Default: such a topic gets unlimited retention.
    #[arg(long)]
    apply_retention: bool,
    /// Check the files and the cluster, print what would be written, and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// Shows progress on standard error: as a bar on a terminal, and otherwise as a line now and then.
struct Meter {
    bar: ProgressBar,
    printed_at: Cell<Duration>,
}

impl Backup {
    pub(crate) fn run(self) -> Done {
        match self {
            Self::Create(create) => block_on(create.run()),
            Self::List(list) => block_on(list.run()),
            Self::Verify(verify) => block_on(verify.run()),
            Self::Restore(restore) => block_on(restore.run()),
        }
    }
}

async fn open(location: backup::Location) -> Result<backup::Backup, BackupError> {
    let backup = backup::Backup::open(location).await?;
    if let Some(warning) = backup.doubt_about_index().await {
        note(&format!("warning: {warning}"));
    }
    Ok(backup)
}

impl Create {
    async fn run(self) -> Done {
        let how = backup::Create {
            selection: self.topics.selection(&self.skip),
            is_full: self.full,
            keep: self.keep,
            is_dry_run: self.dry_run,
        };
        let (location, meter) = (self.location.resolve()?, Meter::new());
        let report =
            backup::create(self.connect.settings()?, location, &how, timestamp(), &|step| meter.show(step))
                .await?;
        drop(meter);
        let outcome = if self.dry_run { "would be added; nothing was written" } else { "is complete" };
        print(&report, self.output, &format!("generation {} {outcome}", report.generation))?;
        require_complete(&report)
    }
}

impl List {
    async fn run(self) -> Done {
        let backup = open(self.location.resolve()?).await?;
        let (mut rows, mut damage) = (Vec::new(), None);
        for generation in backup.generations() {
            match backup.manifest(Some(generation)).await {
                Ok(manifest) => {
                    let topics = manifest.report().topics;
                    rows.push((
                        generation,
                        manifest.started_ms,
                        topics.len(),
                        topics.iter().map(|topic| topic.bytes).sum::<u64>(),
                    ));
                }
                Err(error) => damage = Some(error),
            }
        }
        let text = || {
            let rows = rows.iter().map(|(number, started, topics, bytes)| {
                vec![number.to_string(), time(*started), topics.to_string(), HumanBytes(*bytes).to_string()]
            });
            table(&["generation", "started", "topics", "size"], rows)
        };
        let one = |(number, started, topics, bytes): &(u32, i64, usize, u64)| {
            Json::Object(vec![
                ("generation", i64::from(*number).into()),
                ("started_ms", (*started).into()),
                ("topics", (*topics).into()),
                ("bytes", (*bytes).into()),
            ])
        };
        show(self.output, text, || rows.iter().map(one).collect())?;
        if damage.is_some() {
            backup.require_kept(&backup.generations()).await?;
        }
        damage.map_or(Ok(()), |error| Err(unhealthy(error)))
    }
}

impl Verify {
    async fn run(self) -> Done {
        let backup = open(self.location.resolve()?).await.map_err(unhealthy)?;
        let mut report = backup.manifest(self.generation).await.map_err(unhealthy)?.report();
        let (generations, meter) =
            (self.generation.map_or_else(|| backup.generations(), |one| vec![one]), Meter::new());
        report.failures = backup.verify(&generations, &|step| meter.show(step)).await?;
        drop(meter);
        let summary = format!(
            "generation {}; generations checked: {}; damage: {}",
            report.generation,
            generations.len(),
            report.failures.len()
        );
        print(&report, self.output, &summary)?;
        if report.failures.is_empty() {
            return Ok(());
        }
        let path = self.location.path.to_string_lossy();
        Err(Failure::unhealthy(format!(
            "{path} is damaged; `ottla backup create {} --full`, with your usual options, adds a generation that needs none of its files. `--generation` verifies that alone, and `--keep` removes the damaged ones",
            salvage::node::shell_word(&path)
        )))
    }
}

impl Restore {
    async fn run(self) -> Done {
        if !self.partitions.is_empty() && self.target.topics.topics.len() != 1 {
            return Err(Failure::usage("--partition needs exactly one --topic"));
        }
        let how = backup::Restore {
            partitions: self.partitions.into_iter().collect(),
            is_offsets_only: self.offsets_only,
            ..self.target.how(&self.skip)?
        };
        let backup = open(self.location.resolve()?).await?;
        let manifest = backup.manifest(self.generation).await?;
        backup.require_topics(&manifest, &how.selection.topics).await?;
        if self.generation.is_none() && how.selection.topics.is_empty() {
            backup.require_whole_cluster(&manifest).await?;
        }
        let report = self.target.write(&manifest, &how).await;
        if report.is_err()
            && let Err(removed @ BackupError::NotFound(_)) = backup.require_kept(&[manifest.generation]).await
        {
            return Err(removed.into());
        }
        let part = if self.offsets_only { "the offsets in " } else { "" };
        self.target.print(
            &report?,
            &format!("{part}generation {} of {}", manifest.generation, time(manifest.started_ms)),
            "restored",
        )
    }
}

impl Import {
    pub(crate) fn run(self) -> Done {
        let (how, meter) = (self.target.how(&[])?, Meter::new());
        let (urls, paths): (Vec<_>, Vec<_>) =
            self.paths.into_iter().partition(|path| location::scheme(path).is_some());
        tiers::refuse_stores(&paths)?;
        if self.like_original && urls.is_empty() {
            return Err(Failure::usage("--like-original needs the URL of the topic's tier"));
        }
        if self.orphans.is_some() && (urls.is_empty() || !paths.is_empty()) {
            return Err(Failure::usage("--orphans needs the URL of a tier, and no directory"));
        }
        let describe =
            async { Ok(backup::describe_originals(self.target.connect.settings()?, &how.selection).await?) };
        let import = salvage::import::Import {
            originals: self.like_original.then(|| block_on(describe)).transpose()?,
            unverified: match (self.include_unverified || self.orphans.is_some(), self.skip_unverified) {
                (true, _) => Unverified::Include,
                (false, true) => Unverified::Skip,
                (false, false) => Unverified::Refuse,
            },
            orphans: self.orphans,
            paths,
            decisions: self.decisions.checked()?,
            renames: how.new_name.is_some(),
            configs: how.configs.clone(),
            selection: how.selection.clone(),
            accepts_gaps: self.accept_gaps,
            deleted: match (self.include_deleted, self.skip_deleted) {
                (true, _) => DeletedSegments::Include,
                (false, true) => DeletedSegments::Skip,
                (false, false) => DeletedSegments::Refuse,
            },
        };
        let source = match tiers::store_among(&urls, self.instance_credentials)? {
            Some(store) => block_on(tiers::source(store, &import, &meter))?,
            None => Source::read(&import, &|step| meter.show(step))?,
        };
        drop(meter);
        // The source has only the selected topics.
        let how = backup::Restore { selection: Selection::default(), ..how };
        let mut report = block_on(self.target.write(&source.manifest, &how))?;
        report.counts.clear();
        report.notes.extend(source.notes.iter().cloned());
        self.target.print(&report, "the topics", "imported")
    }
}

impl Topics {
    fn selection(&self, skipped: &[Part]) -> Selection {
        let set = |names: &[String]| names.iter().map(|name| name.trim().to_owned()).collect();
        Selection {
            topics: set(&self.topics),
            excluded: set(&self.exclude),
            skipped: skipped.iter().copied().collect(),
        }
    }
}

impl Target {
    fn how(&self, skipped: &[Part]) -> Done<backup::Restore> {
        if self.new_name.is_some() && self.topics.topics.len() != 1 {
            return Err(Failure::usage("--as renames one topic: give exactly one --topic"));
        }
        Ok(backup::Restore {
            selection: self.topics.selection(skipped),
            new_name: self.new_name.clone(),
            replication_factor: self.replication_factor,
            configs: self.configs.iter().cloned().collect(),
            applies_retention: self.apply_retention,
            is_dry_run: self.dry_run,
            ..backup::Restore::default()
        })
    }

    async fn write(&self, manifest: &Manifest, how: &backup::Restore) -> Done<Report> {
        let meter = Meter::new();
        Ok(backup::restore(self.connect.settings()?, manifest, how, timestamp(), &|step| meter.show(step))
            .await?)
    }

    fn print(&self, report: &Report, subject: &str, verb: &str) -> Done {
        let summary = match (self.dry_run, report.failures.is_empty()) {
            (true, _) => format!("{subject} would be {verb}; nothing was changed"),
            (false, true) => format!("{verb} {subject}"),
            (false, false) => format!("{verb} {subject} in part"),
        };
        print(report, self.output, &summary)?;
        require_complete(report)
    }
}

impl Meter {
    fn new() -> Self {
        Self { bar: ProgressBar::no_length(), printed_at: Cell::new(Duration::ZERO) }
    }

    fn show(&self, progress: Progress) {
        match progress {
            Progress::Stage(stage, total) => {
                let template = if total.is_some() {
                    "{msg} {wide_bar} {bytes} of {total_bytes}"
                } else {
                    "{msg}: {bytes}"
                };
                ProgressStyle::with_template(template)
                    .into_iter()
                    .for_each(|style| self.bar.set_style(style));
                total.map_or_else(|| self.bar.unset_length(), |total| self.bar.set_length(total));
                self.bar.set_position(0);
                self.bar.set_message(stage);
            }
            Progress::Bytes(bytes) => self.bar.inc(bytes),
        }
        if self.bar.is_hidden() && self.bar.elapsed() >= self.printed_at.get() + PRINT_EVERY {
            self.printed_at.set(self.bar.elapsed());
            let total =
                self.bar.length().map(|total| format!(" of {}", HumanBytes(total))).unwrap_or_default();
            note(&format!("{}: {}{total}", self.bar.message(), HumanBytes(self.bar.position())));
        }
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

impl From<BackupError> for Failure {
    fn from(error: BackupError) -> Self {
        match error {
            BackupError::NotFound(text) => Self::not_found(text),
            BackupError::Refused(text) | BackupError::Damaged(text) => Self::failed(text),
            BackupError::Unready(text) => Self::unhealthy(text),
            BackupError::Admin(error) => error.into(),
        }
    }
}

/// For the commands that look for damage, finding it is not a failure of their own.
fn unhealthy(error: BackupError) -> Failure {
    if let BackupError::Damaged(text) = error { Failure::unhealthy(text) } else { error.into() }
}

fn parts() -> impl TypedValueParser<Value = Part> {
    let named = |name: String| Part::ALL.into_iter().find(|part| part.name() == name).ok_or("unknown part");
    PossibleValuesParser::new(Part::ALL.map(Part::name)).try_map(named)
}

fn setting(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    if key.trim().starts_with("ottla.mirror.") {
        return Err("links set this key".to_owned());
    }
    cluster::config::check_topic(key.trim(), value).map_err(|error| error.0)?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

fn timestamp() -> Timestamp {
    let since = now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Timestamp(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

fn print(report: &Report, output: Output, summary: &str) -> Done {
    let text = || {
        let row = |topic: &TopicReport| {
            let sizes = [topic.bytes, topic.copied_bytes].map(|bytes| HumanBytes(bytes).to_string());
            [topic.name.clone(), topic.partitions.to_string(), topic.offsets.to_string()]
                .into_iter()
                .chain(sizes)
                .collect()
        };
        let topics =
            || table(&["topic", "partitions", "offsets", "size", "copied"], report.topics.iter().map(row));
        let mut lines = Vec::from_iter((!report.topics.is_empty()).then(topics));
        let counts: Vec<_> = report
            .counts
            .iter()
            .filter(|(_, count)| *count > 0)
            .map(|(what, count)| format!("{what}: {count}"))
            .collect();
        lines.extend((!counts.is_empty()).then(|| counts.join(", ")));
        lines.extend(report.notes.iter().map(|text| format!("note: {text}")));
        lines.extend(report.failures.iter().map(|text| format!("error: {text}")));
        lines.push(summary.to_owned());
        lines.join("\n")
    };
    let topic = |topic: &TopicReport| {
        Json::Object(vec![
            ("name", topic.name.as_str().into()),
            ("partitions", topic.partitions.into()),
            ("offsets", topic.offsets.into()),
            ("bytes", topic.bytes.into()),
            ("copied_bytes", topic.copied_bytes.into()),
        ])
    };
    let json = || {
        Json::Object(vec![
            ("generation", (report.generation > 0).then_some(i64::from(report.generation)).into()),
            ("topics", report.topics.iter().map(topic).collect()),
            (
                "counts",
                Json::Object(report.counts.iter().map(|(what, count)| (*what, (*count).into())).collect()),
            ),
            ("notes", report.notes.iter().map(String::as_str).collect()),
            ("errors", report.failures.iter().map(String::as_str).collect()),
        ])
    };
    show(output, text, json)
}

fn require_complete(report: &Report) -> Done {
    match report.failures.len() {
        0 => Ok(()),
        count => Err(Failure::failed(format!("not all of it was done; errors: {count}"))),
    }
}
