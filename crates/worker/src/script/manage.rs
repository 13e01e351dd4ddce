//! What statements do to jobs: creates the target of a new one, replaces, drops,  lists, and waits for them.

use super::catalog;
use super::goal::Goal;
use super::replacement::{self, Replacement};
use crate::cluster::{Cluster, FINALIZE};
use crate::definition::{definition, output};
use crate::format::Encoder;
use crate::parent::Parent;
use crate::stop::Stop;
use crate::{clock, connector, output};
use cdc::replication;
use client::{NewTopic, OffsetSpec};
use jobs::protocol::{Event, Request};
use jobs::{Action, AlterSqlJobRequest, State, Status, WarningKind};
use sql::{Connector, Definition, Error, IfExists, Job, Key, NewJob, REDACTED, Replication, Result, Secrets};
use std::collections::BTreeSet;
use std::time::Duration;

const POLL: Duration = Duration::from_millis(50);
/// How long a statement waits for its job to run, unless it waits for the input too.
const START_TIMEOUT: Duration = Duration::from_secs(10);
const RELEASE_TIMEOUT: Duration = Duration::from_secs(20);
const APPEND_ONLY: &str = "tables.append-only";
const PUBLICATION: &str = "source.publication";

pub(crate) struct Manager<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) parent: &'a Parent,
    pub(crate) request: &'a Request,
    /// Whether a statement waits for the present input of its job.
    pub(crate) waits: bool,
    /// Whether the job that a statement replaces starts over.
    pub(crate) rebuilds: bool,
}

/// The topics that a job reads.
fn inputs(job: &Job) -> BTreeSet<&str> {
    job.inputs().filter(|table| table.connector.is_topic()).map(|table| table.topic.as_str()).collect()
}

/// Why a statement cannot replace the job that has its name.
fn name_is_taken(job: &Job, jobs::Job { name, output, is_creator, .. }: &jobs::Job) -> Error {
    let other_name = "SET 'pipeline.name' to another name";
    Error::new(if job.creates_target {
        format!("the job {name} exists: use CREATE OR REPLACE TABLE, or {other_name}")
    } else if *is_creator {
        format!("the job {name} exists, and has created {output}: for a second job, {other_name}")
    } else {
        format!("the job {name} exists, and writes {output}: {other_name}, or run `ottla job delete {name}`")
    })
}

/// A null stands for the stored secret.
fn encoded(secrets: &Secrets) -> Option<client::Str> {
    let all = secrets
        .iter()
        .map(|(key, value)| (key.clone(), Some(value.as_str()).filter(|value| *value != REDACTED)));
    (!secrets.is_empty()).then(|| serde_json::Value::from_iter(all).to_string().into())
}

/// Without its revision and its definition.
pub(crate) fn request(name: &str, job: &Job, secrets: &Secrets) -> Result<AlterSqlJobRequest> {
    let (target, connector) = (&job.target, connector::of(&job.target));
    Encoder::of_keys(target).and(Encoder::of_values(target))?;
    Ok(AlterSqlJobRequest {
        name: name.into(),
        secrets: encoded(secrets),
        inputs: BTreeSet::from_iter(job.inputs().map(|table| &*table.topic))
            .into_iter()
            .map(Into::into)
            .collect(),
        output: output(target)?.into(),
        is_connector: connector.is_some(),
        declaration: (job.creates_target && connector.is_none()).then(|| target.declaration().into()),
        ..AlterSqlJobRequest::default()
    })
}

impl Manager<'_> {
    pub(crate) fn find(&self, name: Option<&str>) -> Result<Vec<jobs::Job>, Stop> {
        Ok(self.cluster.ask(async |admin| jobs::describe(admin, name).await)?)
    }

    fn alter(&self, action: Action, request: AlterSqlJobRequest) -> Result<(), Stop> {
        Ok(self.cluster.ask(async |admin| jobs::alter(admin, action, request).await)?)
    }

    fn require_changes(&self) -> Result<()> {
        if self.request.read_only {
            Err(Error::new("the console of this broker is read only"))
        } else {
            Ok(())
        }
    }

    pub(crate) fn notice(&self, text: String) -> Result<()> {
        self.parent.send(&Event::Notice(text)).and_then(|()| self.parent.flush())
    }

    pub(crate) fn list(&self) -> Result<Vec<Vec<String>>> {
        let row = |job: jobs::Job| {
            vec![job.name, job.status.state.name(), job.output, job.status.detail.unwrap_or_default()]
        };
        Ok(self.find(None)?.into_iter().map(row).collect())
    }

    /// Deletes the job that has created a table. False if there is none.
    pub(crate) fn drop_table(&self, table: &str) -> Result<bool> {
        let declared = self.cluster.ask(jobs::outputs).map_err(Stop::from)?;
        let is_creator = |job: &jobs::Job| job.is_creator && (job.output == table || job.name == table);
        let all = if declared.is_empty() { Vec::new() } else { self.find(None)? };
        let Some(job) = all.into_iter().find(is_creator) else { return Ok(false) };
        self.require_changes()?;
        if let Some(left) =
            self.cluster.ask(async |admin| jobs::delete(admin, &job.name).await).map_err(Stop::from)?
        {
            return Err(Error::new(left));
        }
        self.notice(format!("job {} deleted; the topic {} stays", job.name, job.output)).map(|()| true)
    }

    pub(crate) fn start(
        &self,
        NewJob { name, mut definition, secrets, if_exists, keeps_old_rows, .. }: NewJob,
    ) -> Result<()> {
        self.require_changes()?;
        let old = self.find(Some(&name))?.pop();
        catalog::note_untyped(self.cluster, self.parent, &mut definition)?;
        if let Some(old) = old.as_ref().filter(|_| !self.rebuilds)
            && let Ok(before) = self::definition(&old.definition)
        {
            replacement::keep_columns(&mut definition, &before);
        }
        let job = definition.plan(&secrets)?;
        let options = job.inputs().chain([&job.target]).flat_map(|table| &table.options);
        self.choose_format(&mut definition, options.map(|(key, value)| (&**key, &**value)))?;
        let request = AlterSqlJobRequest {
            revision: old.as_ref().map_or(-1, |old| old.revision),
            ..request(&name, &job, &secrets)?
        };
        self.check_kept_secrets(&secrets, &request, old.as_ref())?;
        if old.is_none() && self.rebuilds && !keeps_old_rows && !job.creates_target {
            replacement::check_first_build(self.cluster, &job)?;
        }
        let done = match &old {
            None => self.check_twins(&name, &definition, &request.output).map(|()| "created")?,
            Some(old) if if_exists == IfExists::Keep => {
                return self.keep(old);
            }
            Some(old) if old.is_replication() => {
                return Err(Error::new(format!(
                    "the job {name} is a replication: SET 'pipeline.name' to another name"
                )));
            }
            // INSERT INTO has no OR REPLACE, so it replaces the job that writes the same target.
            Some(old)
                if if_exists == IfExists::Replace
                    || self.request.rebuild
                    || (!job.creates_target && !old.is_creator && *old.output == *request.output) =>
            {
                let replacement =
                    Replacement { cluster: self.cluster, parent: self.parent, old, keeps_old_rows };
                if self.rebuilds {
                    replacement.rebuild(&job, &mut definition)?
                } else {
                    replacement.replace(&mut definition)?
                }
            }
            Some(old) => return Err(name_is_taken(&job, old)),
        };
        let topic =
            self.target_topic(&job, old.as_ref().is_some_and(|old| *old.output == *request.output))?;
        let request =
            AlterSqlJobRequest { definition: serde_json::json!(definition).to_string().into(), ..request };
        let (action, revision) =
            (if old.is_some() { Action::Replace } else { Action::Create }, request.revision);
        // The job comes first, because it is the more likely to be refused. It waits for its topic.
        self.alter(action, request)?;
        if let Some(Err(refused)) = topic.map(|topic| self.cluster.create(topic)) {
            let undone = old.is_none()
                && self
                    .alter(
                        Action::Delete,
                        AlterSqlJobRequest { name: name.as_str().into(), ..AlterSqlJobRequest::default() },
                    )
                    .is_ok();
            return Err(Error::new(format!(
                "{}{}",
                Error::from(refused),
                if undone { "" } else { ". The job waits for it" }
            )));
        }
        self.notice(format!("job {name} {done}"))?;
        self.wait(&name, &inputs(&job), revision)?;
        old.map_or(Ok(()), |old| self.await_release(&old))
    }

    /// A second job with the same statement and tables writes each row again. A numbered name was not the user's choice.
    fn check_twins(&self, name: &str, new: &Definition, output: &str) -> Result<()> {
        let is_twin = |other: &jobs::Job| {
            let is_same =
                |old: Definition| (&old.statement, &old.relations) == (&new.statement, &new.relations);
            other.output == output && definition(&other.definition).is_ok_and(is_same)
        };
        let Some(twin) = self.find(None)?.into_iter().find(is_twin) else { return Ok(()) };
        let text = format!(
            "the job {0} runs this statement already, so a second one writes each row again: put SET 'pipeline.name' = '{0}' before it, or delete that job",
            twin.name
        );
        let is_numbered = name
            .rsplit_once('-')
            .is_some_and(|(family, number)| number.parse::<u16>().is_ok() && !twin.name.starts_with(family));
        if is_numbered { Err(Error::new(text)) } else { self.parent.warn_once(text) }
    }

    /// For `IF NOT EXISTS`.
    fn keep(&self, jobs::Job { name, .. }: &jobs::Job) -> Result<()> {
        self.notice(format!("job {name} exists, and stays as it is"))?;
        if self.waits { self.await_input(name) } else { Ok(()) }
    }

    /// Waits until a job has committed its present input.
    pub(crate) fn await_input(&self, name: &str) -> Result<()> {
        let inputs = self.find(Some(name))?.pop().map(|job| job.inputs).unwrap_or_default();
        self.wait(
            name,
            &inputs.iter().map(String::as_str).filter(|input| !input.contains("://")).collect(),
            -1,
        )
    }

    /// Creates or replaces a replication. Its worker checks the databases, because only its node may reach them.
    pub(crate) fn replicate(
        &self,
        NewJob { name, mut definition, secrets, if_exists, .. }: NewJob,
        options: &Replication,
    ) -> Result<()> {
        self.require_changes()?;
        let urls = [&options.source].into_iter().chain(&options.target).map(|login| ("url", &*login.url));
        let others =
            [(APPEND_ONLY, !options.append_only.is_empty()), (PUBLICATION, options.publication.is_some())];
        let others = others.into_iter().filter(|(_, is_set)| *is_set).map(|(key, _)| (key, ""));
        self.choose_format(&mut definition, urls.chain(others))?;
        let (old, others): (Vec<_>, Vec<_>) = self.find(None)?.into_iter().partition(|job| job.name == name);
        let done = match old.first() {
            None => "created",
            Some(old) if if_exists == IfExists::Keep && !self.rebuilds => return self.keep(old),
            Some(old) if !old.is_replication() => {
                return Err(Error::new(format!(
                    "the job {name} runs a query: choose another name, or delete it"
                )));
            }
            Some(_) if self.rebuilds => "rebuilt",
            Some(_) if if_exists == IfExists::Replace => "replaced; it keeps its position",
            Some(_) => {
                return Err(Error::new(format!("the job {name} exists: use CREATE OR REPLACE REPLICATION")));
            }
        };
        if let Some(old) = old.first() {
            definition.generation = self::definition(&old.definition)?.generation + u32::from(self.rebuilds);
        }
        let topics = options.topic_prefix.as_ref().map(|prefix| format!("{prefix}.*"));
        if let Some(other) = others
            .iter()
            .find(|job| job.is_replication() && job.output.split(", ").next() == topics.as_deref())
        {
            return Err(Error::new(format!(
                "the job {} writes the topics with this 'topic.prefix': choose another",
                other.name
            )));
        }
        let target = options.target.as_ref().map(replication::server).transpose()?;
        let revision = old.first().map_or(-1, |old| old.revision);
        let request = AlterSqlJobRequest {
            name: name.as_str().into(),
            definition: serde_json::json!(definition).to_string().into(),
            secrets: encoded(&secrets),
            inputs: vec![replication::server(&options.source)?.to_string().into()],
            output: Vec::from_iter(topics.into_iter().chain(target.as_ref().map(ToString::to_string)))
                .join(", ")
                .into(),
            is_connector: true,
            revision,
            ..AlterSqlJobRequest::default()
        };
        self.check_kept_secrets(&secrets, &request, old.first())?;
        self.alter(if old.is_empty() { Action::Create } else { Action::Replace }, request)?;
        self.notice(format!("job {name} {done}"))?;
        self.wait(&name, &BTreeSet::new(), revision)?;
        old.first().map_or(Ok(()), |old| self.await_release(old))
    }

    fn require_level(&self, level: i16, what: &str) -> Result<()> {
        if self.cluster.level()? < level {
            return Err(Error::new(format!("{what} needs ottla.version {level}: {FINALIZE}")));
        }
        Ok(())
    }

    /// Writes the rows of a query without a table.
    pub(crate) fn insert(&self, job: Job) -> Result<()> {
        self.require_changes()?;
        self.target_topic(&job, false)?.map(|topic| self.cluster.create(topic)).transpose()?;
        let topic = job.target.topic.clone();
        let count = output::values::insert(job, self.cluster, self.parent)?;
        self.notice(format!("{count} {} written to {topic}", if count == 1 { "record" } else { "records" }))
    }

    /// A secret that is shown as [`REDACTED`] stays, unless it would be sent to another server.
    fn check_kept_secrets(
        &self,
        secrets: &Secrets,
        new: &AlterSqlJobRequest,
        old: Option<&jobs::Job>,
    ) -> Result<()> {
        let Some((key, _)) = secrets.iter().find(|(_, value)| *value == REDACTED) else { return Ok(()) };
        let is_same = |old: &jobs::Job| {
            let mut databases = new.inputs.iter().filter(|input| input.contains("://"));
            *old.output == *new.output && databases.all(|input| old.inputs.iter().any(|own| **own == **input))
        };
        if !old.is_some_and(is_same) {
            return Err(Error::new(format!(
                "'{key}' is {REDACTED}, which stands for a stored secret only if the statement replaces a job with the same addresses: enter its value"
            )));
        }
        self.require_level(jobs::REVISION_LEVEL, "keeping a stored secret")
    }

    /// Until its level is finalized, a job can fail over to the previous release, which has to read its definition.
    fn choose_format<'o>(
        &self,
        definition: &mut Definition,
        options: impl Iterator<Item = (&'o str, &'o str)>,
    ) -> Result<()> {
        let level = self.cluster.level()?;
        if level >= jobs::REVISION_LEVEL {
            return Ok(());
        }
        definition.format = Some(2);
        definition.untyped.clear();
        for (key, value) in options {
            let has = |parameter: &str| key == "url" && value.contains(parameter);
            let is_mode =
                |mode: &str| has(&format!("sslmode={mode}")) || (key.ends_with(".sslmode") && value == mode);
            let is_new = [sql::CA_FILE_OPTION, sql::DELIVERY_OPTION, APPEND_ONLY, PUBLICATION].contains(&key)
                || key.ends_with(".sslrootcert")
                || has("sslrootcert=")
                || is_mode("allow")
                || has("sslmode=prefer")
                || definition.relations.iter().any(|text| is_mode("prefer") && text.contains(key));
            if is_new {
                self.require_level(jobs::REVISION_LEVEL, &format!("this '{key}'"))?;
            } else if is_mode("require") || is_mode("verify-ca") {
                self.parent.warn_once(format!(
                    "this sslmode verifies in full, because the upgrade is not finalized: {FINALIZE}"
                ))?;
            }
        }
        Ok(())
    }

    /// Checks the topics of a job, and returns the one to create.
    fn target_topic(&self, job: &Job, is_written_already: bool) -> Result<Option<NewTopic>, Stop> {
        let (name, mut partitions) = (&job.target.topic, None);
        for topic in inputs(job) {
            let described = self
                .cluster
                .find(topic)?
                .ok_or_else(|| Stop::fail(format!("the topic {topic} does not exist")))?;
            partitions = i32::try_from(described.partitions.len())
                .ok()
                .filter(|_| !job.is_stateful() && inputs(job).len() == 1);
        }
        let is_upsert = job.target.connector == Connector::UpsertKafka;
        if !job.target.connector.is_topic() {
            return Ok(None);
        }
        if self.cluster.find(name)?.is_none() {
            if job.infers_target && !job.creates_target {
                return Err(Stop::fail(format!("the topic {name} does not exist: use CREATE TABLE … AS")));
            }
            let policy =
                ("cleanup.policy".to_owned(), if is_upsert { "compact" } else { "delete" }.to_owned());
            let retention = self
                .retention(job)?
                .filter(|_| !is_upsert)
                .map(|millis| ("retention.ms".to_owned(), millis.to_string()));
            let (configs, replication_factor) = (
                [policy].into_iter().chain(retention).collect(),
                self.cluster.replication_factor(inputs(job))?,
            );
            return Ok(Some(NewTopic { partitions, replication_factor, configs, ..NewTopic::named(name) }));
        }
        if job.creates_target
            && !is_written_already
            && self.cluster.offsets(name, OffsetSpec::Latest)?.values().any(|end| *end > 0)
        {
            return Err(Stop::fail(format!(
                "the topic {name} has records: delete it, or add to it with INSERT INTO"
            )));
        }
        match self.cluster.is_compacted(name)? {
            Some(false) if is_upsert && job.infers_target => {
                Err(Stop::fail(format!("the query updates rows, so the topic {name} has to be compacted")))
            }
            Some(true) if job.key == Key::None && job.is_stateful() && job.target.key_names().is_empty() => {
                Err(Stop::fail(format!("the topic {name} is compacted, so its table needs a PRIMARY KEY")))
            }
            Some(_) | None => Ok(None),
        }
    }

    /// The rows of a stateless job keep the timestamps of their records, so they need the longest retention of its inputs.
    fn retention(&self, job: &Job) -> Result<Option<i64>, Stop> {
        let mut all = Vec::new();
        for topic in inputs(job).into_iter().filter(|_| !job.is_stateful()) {
            let expires =
                self.cluster.config(topic, "cleanup.policy")?.is_none_or(|policy| policy.contains("delete"));
            all.extend(if expires {
                self.cluster.config(topic, "retention.ms")?.and_then(|millis| millis.parse().ok())
            } else {
                Some(-1)
            });
        }
        Ok(all.into_iter().max_by_key(|millis: &i64| millis.cast_unsigned()))
    }

    /// Waits until a revision after `before` runs, and on request until it has committed the present input.
    fn wait(&self, name: &str, inputs: &BTreeSet<&str>, before: i64) -> Result<()> {
        let (deadline, mut goal, mut warned) = (clock::now() + START_TIMEOUT, None, BTreeSet::new());
        loop {
            let job = self.find(Some(name))?.pop().filter(|job| job.revision > before);
            let output = job.as_ref().filter(|job| self.waits && !job.is_connector && !job.is_replication());
            let output = output.map(|job| job.output.clone());
            let (exists, status) = (job.is_some(), job.map(|job| job.status).unwrap_or_default());
            let finish = || {
                output.iter().try_for_each(|topic| {
                    crate::script::goal::await_markers(self.cluster, topic, self.parent)
                })?;
                self.report_rejected(name, &status)
            };
            let detail = status.detail.as_deref().unwrap_or("it has not reported yet");
            let is_late = clock::now() >= deadline;
            match status.state {
                State::Failed => return Err(Error::new(format!("the job {name} has failed: {detail}"))),
                State::Paused if self.waits => {
                    return Err(Error::new(format!("the job {name} is paused: ottla job resume {name}")));
                }
                State::Paused => {
                    return self
                        .parent
                        .warn_once(format!("the job {name} is paused: ottla job resume {name}"));
                }
                State::Finished => return finish(),
                State::Running if !self.waits => return Ok(()),
                State::Running => {
                    if goal.is_none() {
                        goal = Goal::now(self.cluster, inputs.clone(), &status)?;
                    }
                    if goal.as_mut().is_some_and(|goal| goal.is_reached(&status)) {
                        return finish();
                    }
                }
                State::Starting | State::Waiting | State::Unknown if is_late && !exists => {
                    return Err(Error::new(format!("the job {name} was deleted")));
                }
                State::Starting | State::Waiting | State::Unknown if is_late => {
                    // The counts in a detail change with each status.
                    if warned.insert(detail.replace(|c: char| c.is_ascii_digit(), "")) {
                        self.parent.warn_once(format!("the job {name} is not running yet: {detail}"))?;
                        self.parent.flush()?;
                    }
                    if !self.waits {
                        return Ok(());
                    }
                }
                State::Starting | State::Waiting | State::Unknown => {}
            }
            self.cluster.sleep(POLL);
        }
    }

    /// Fails unless the slots are dropped that a replaced job has had in sources which it no longer reads.
    fn await_release(&self, old: &jobs::Job) -> Result<()> {
        let deadline = clock::now() + RELEASE_TIMEOUT;
        while old.inputs.iter().any(|input| input.contains("://")) {
            let mut warnings = self.find(Some(&old.name))?.into_iter().flat_map(|job| job.status.warnings);
            let Some(left) = warnings.find(|warning| warning.kind == WarningKind::SlotLeft) else { break };
            if clock::now() >= deadline {
                return Err(Error::new(format!("the job {} is replaced, but {left}", old.name)));
            }
            self.cluster.sleep(POLL);
        }
        Ok(())
    }

    fn report_rejected(&self, name: &str, status: &Status) -> Result<()> {
        status
            .warnings
            .iter()
            .filter(|warning| warning.kind != WarningKind::SlotLeft)
            .try_for_each(|warning| self.parent.warn_once(format!("job {name}: {warning}")))?;
        let rejected = status.dead_letters.filter(|count| *count > 0);
        rejected.map_or(Ok(()), |count| {
            self.parent
                .warn_once(format!("the job {name} has rejected {count} records: ottla job describe {name}"))
        })
    }
}
