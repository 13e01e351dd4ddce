//! `ottla job …`: the SQL jobs of a cluster. `ottla sql` creates and replaces them.

pub(crate) mod command;

use super::sql::{export, visible};
use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure};
use crate::output::{Output, note, say, table, time};
use clap::{Args, Subcommand};
use client::Admin;
use jobs::{Action, AlterSqlJobRequest, Operation, State, Status};
use std::collections::BTreeSet;
use std::time::Duration;

const POLL: Duration = Duration::from_millis(100);

/// `ottla job …`
#[derive(Debug, Subcommand)]
pub(crate) enum Job {
    /// List the jobs with their state and lag.
    List(List),
    /// Show the statements and the status of a job, and what it waits for.
    Describe(Describe),
    /// Stop a job. It keeps its state and its positions.
    Pause(Named),
    /// Start a job that is paused or has failed.
    Resume(Named),
    /// Delete a job and its state. Its output and its dead letters stay.
    Delete(Named),
    /// Print a script with which Apache Flink runs a job.
    Export(Export),
    /// Skip the row that blocks a job, which `ottla job describe` shows.
    Skip(Skip),
    /// Give up the records and rows that a job has left out, which ends their warnings. Their dead letters stay.
    Dismiss(Named),
    /// Compare the tables of a replication with its target and its topics, by content.
    Verify(Named),
    /// Copy tables of a replication again.
    Recopy(Recopy),
    /// End a replication, once its target can take the place of its source.
    ///
    /// Checks that writes to the source have stopped, compares rows and schemas, sets the sequences of the target, and deletes
    /// the job. If the schemas differ, it prints the statements to run in the target.
    Cutover(Cutover),
    /// Print the SQL with which a superuser protects a PostgreSQL source from failing updates.
    Guard,
    /// Stop dropping the replication slots in a job's former sources, such as a database that no longer exists.
    ForgetSources(Named),
}

/// `ottla job skip`
#[derive(Debug, Args)]
pub(crate) struct Skip {
    /// Skip all deferred rows of a jdbc target.
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    job: Named,
}

/// `ottla job recopy`
#[derive(Debug, Args)]
pub(crate) struct Recopy {
    #[command(flatten)]
    job: Named,
    /// Patterns such as 'public.orders' or 'sales.*', separated by commas.
    #[arg(help_heading = None::<&str>)]
    tables: String,
}

/// `ottla job cutover`
#[derive(Debug, Args)]
pub(crate) struct Cutover {
    /// Only check. The sequences and the job stay as they are.
    #[arg(long)]
    dry_run: bool,
    /// Accept that the target lacks views, functions and other objects that no replicated table uses directly.
    #[arg(long)]
    allow_missing: bool,
    #[command(flatten)]
    job: Named,
}

/// `ottla job list`
#[derive(Debug, Args)]
pub(crate) struct List {
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla job describe`
#[derive(Debug, Args)]
pub(crate) struct Describe {
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    job: Named,
}

/// `ottla job export`
#[derive(Debug, Args)]
pub(crate) struct Export {
    /// Also export a job for which Flink could give other rows, with a warning that says when.
    #[arg(long)]
    allow_differences: bool,
    #[command(flatten)]
    job: Named,
    #[command(flatten)]
    registry: crate::commands::schema::At,
}

/// The arguments of a command for one job.
#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The name of the job.
    name: String,
    #[command(flatten)]
    connect: Connect,
}

impl Job {
    pub(crate) fn run(self) -> Done {
        block_on(async {
            match self {
                Self::List(list) => list.run().await,
                Self::Describe(describe) => describe.run().await,
                Self::Pause(job) => job.alter(Action::Pause).await,
                Self::Resume(job) => job.alter(Action::Resume).await,
                Self::Delete(job) => job.delete().await,
                Self::ForgetSources(job) => job.forget_sources().await,
                Self::Skip(skip) => skip.run().await,
                Self::Dismiss(Named { name, connect }) => {
                    let job = jobs::describe_one(&connect.admin()?, &name).await?;
                    command::run(&connect, &job, Operation::Dismiss).await
                }
                Self::Verify(job) => job.ask_replication(Operation::Verify).await,
                Self::Recopy(Recopy { job, tables }) => job.ask_replication(Operation::Recopy(tables)).await,
                Self::Cutover(cutover) => cutover.run().await,
                Self::Guard => say(include_str!("../../../../../examples/cdc/guard.sql").trim_end()),
                Self::Export(Export { allow_differences, job, registry }) => {
                    export(&job.name, allow_differences, &job.connect, &registry).await
                }
            }
        })
    }
}

fn known(figure: Option<impl ToString>) -> String {
    figure.map_or_else(|| "-".to_owned(), |figure| figure.to_string())
}

impl List {
    async fn run(self) -> Done {
        let all = jobs::describe(&self.connect.admin()?, None).await?;
        if self.output == Output::Json {
            return say(&serde_json::Value::from_iter(all.iter().map(jobs::Job::to_json)).to_string());
        }
        let row = |jobs::Job { name, node, output, status, .. }: &jobs::Job| {
            let kinds: BTreeSet<_> = status.warnings.iter().map(|warning| warning.kind.name()).collect();
            let warned =
                (!kinds.is_empty()).then(|| format!("warning: {}", Vec::from_iter(kinds).join(", ")));
            let detail = visible(&Vec::from_iter(warned.into_iter().chain(status.detail.clone())).join("; "));
            vec![
                name.clone(),
                status.state.name(),
                known(*node),
                known(status.lag),
                known(status.dead_letters),
                visible(output),
                detail,
            ]
        };
        say(table(
            &["JOB", "STATE", "NODE", "LAG", "DEAD LETTERS", "OUTPUT", "DETAIL"],
            all.iter().map(row),
        )
        .trim_end())?;
        for job in &all {
            for warning in &job.status.warnings {
                note(&visible(&format!("warning: job {}: {warning}", job.name)));
            }
        }
        Ok(())
    }
}

impl Describe {
    async fn run(self) -> Done {
        let job = jobs::describe_one(&self.job.connect.admin()?, &self.job.name).await?;
        if self.output == Output::Json {
            return say(&job.to_json().to_string());
        }
        let Status {
            state,
            detail,
            lag,
            watermark_ms,
            state_bytes,
            memory_bytes,
            records_in,
            rows_out,
            dead_letters,
            restarts,
            ..
        } = &job.status;
        let letters = dead_letters.map(|count| {
            if count > 0 {
                format!("{count} (ottla consume {})", jobs::dead_letter_topic(&job.name))
            } else {
                count.to_string()
            }
        });
        let rows = [
            (
                "state",
                detail.as_ref().map_or_else(|| state.name(), |detail| format!("{}: {detail}", state.name())),
            ),
            ("owner", job.owner.clone()),
            ("node", known(job.node)),
            ("inputs", job.inputs.join(", ")),
            ("output", job.output.clone()),
            ("lag", known(*lag)),
            ("watermark", known(watermark_ms.map(time))),
            ("records in", known(*records_in)),
            ("rows out", known(*rows_out)),
            ("dead letters", known(letters)),
            ("state bytes", known(*state_bytes)),
            ("memory bytes", known(*memory_bytes)),
            ("restarts", restarts.to_string()),
        ];
        let slots = job.status.slots.iter().map(|slot| {
            let bytes = slot.retained_bytes.map_or_else(String::new, |bytes| format!(" {bytes} bytes of"));
            ("slot", format!("{}, which retains{bytes} WAL", slot.name))
        });
        let warnings = job.status.warnings.iter().map(|warning| ("warning", warning.to_string()));
        let behind = job.status.lag_millis().map(|millis| ("lag seconds", (millis / 1_000).to_string()));
        let blocked = job
            .status
            .blocked
            .as_ref()
            .map(|it| ("blocked by", format!("{} (ottla job skip {})", it.row, job.name)));
        let mut rows = rows.into_iter().chain(slots).chain(behind).chain(blocked).chain(warnings);
        rows.try_for_each(|(name, value)| say(&format!("{name:<13} {}", visible(&value))))?;
        say("")?;
        job.sql().lines().try_for_each(|line| say(&visible(&line.replace('\t', "    "))))
    }
}

impl Skip {
    async fn run(self) -> Done {
        let Named { name, connect } = &self.job;
        let job = jobs::describe_one(&connect.admin()?, name).await?;
        let Some(blocked) = &job.status.blocked else {
            return Err(Failure::failed(format!(
                "no row blocks job {name}: see `ottla job describe {name}`"
            )));
        };
        if self.all && job.is_replication() {
            return Err(Failure::usage(
                "a replication defers no rows: skip one change, or use `ottla job recopy`",
            ));
        }
        say(&visible(&format!("skipping {}", blocked.row)))?;
        command::run(
            connect,
            &job,
            if self.all { Operation::SkipDeferred } else { Operation::Skip(blocked.id.clone()) },
        )
        .await
    }
}

impl Cutover {
    async fn run(self) -> Done {
        self.job
            .ask_replication(Operation::Cutover {
                is_dry_run: self.dry_run,
                allows_missing: self.allow_missing,
            })
            .await?;
        if self.dry_run { Ok(()) } else { self.job.delete().await }
    }
}

impl Named {
    async fn ask_replication(&self, operation: Operation) -> Done {
        let job = jobs::describe_one(&self.connect.admin()?, &self.name).await?;
        if !job.is_replication() {
            return Err(Failure::failed(format!(
                "job {} runs a query: this command needs one of CREATE REPLICATION",
                self.name
            )));
        }
        command::run(&self.connect, &job, operation).await
    }

    async fn delete(self) -> Done {
        match jobs::delete(&self.connect.admin()?, &self.name).await? {
            Some(left) => Err(Failure::failed(visible(&left))),
            None => say(&format!("job {} deleted", self.name)),
        }
    }

    async fn forget_sources(self) -> Done {
        let request = AlterSqlJobRequest {
            name: self.name.as_str().into(),
            revision: 0,
            ..AlterSqlJobRequest::default()
        };
        jobs::alter(&self.connect.admin()?, Action::ForgetFormer, request).await?;
        say(&format!(
            "job {} has forgotten its former sources; a slot that remains there retains WAL",
            self.name
        ))
    }

    async fn alter(self, action: Action) -> Done {
        let (admin, name) = (self.connect.admin()?, &self.name);
        // A user with Alter on the cluster may be denied Describe.
        let before = jobs::describe(&admin, Some(name)).await?.pop();
        jobs::alter(
            &admin,
            action,
            AlterSqlJobRequest { name: name.as_str().into(), ..AlterSqlJobRequest::default() },
        )
        .await?;
        match before {
            Some(before) => self.await_effect(&admin, action, before.revision).await,
            None => say(&format!("job {name} changed")),
        }
    }

    async fn await_effect(&self, admin: &Admin, action: Action, before: i64) -> Done {
        let (name, deadline) = (&self.name, tokio::time::Instant::now() + self.connect.patience());
        loop {
            let status = jobs::describe_one(admin, name).await?.status;
            let state = status.detail.as_ref().map_or_else(
                || status.state.name(),
                |detail| format!("{}: {}", status.state.name(), visible(detail)),
            );
            match (action, status.state) {
                (_, State::Failed) if status.revision > before || status.revision == 0 => {
                    return Err(Failure::failed(format!("job {name} has {state}")));
                }
                (Action::Pause, State::Paused) | (Action::Resume, State::Running | State::Finished)
                    if status.revision > before =>
                {
                    return say(&format!("job {name} {state}"));
                }
                _ if tokio::time::Instant::now() >= deadline => {
                    return Err(Failure::unhealthy(format!(
                        "the change is stored, but job {name} is still {state}"
                    )));
                }
                _ => tokio::time::sleep(POLL).await,
            }
        }
    }
}
