//! The commands that a job's worker carries out.

use crate::commands::sql::visible;
use crate::connect::Connect;
use crate::failure::{Done, Failure};
use crate::output::{note, say};
use jobs::{Action, AlterSqlJobRequest, Command, Job, Operation, State};
use std::time::{Duration, UNIX_EPOCH};
use tokio::time::{Instant, sleep};

const POLL: Duration = Duration::from_millis(100);
/// A job may need this long to restart and to reconnect.
const PATIENCE: Duration = Duration::from_secs(30);

/// Waits for as long as the job makes progress, and fails unless all of the command was done.
pub(crate) async fn run(connect: &Connect, job: &Job, operation: Operation) -> Done {
    let (admin, name) = (connect.admin()?, &job.name);
    if job.status.state == State::Paused {
        return Err(Failure::failed(format!("job {name} is paused: ottla job resume {name}")));
    }
    let id = crate::clock::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos().to_string();
    let is_cutover = matches!(operation, Operation::Cutover { .. });
    let definition = serde_json::json!(Command { id: id.clone(), operation }).to_string().into();
    jobs::alter(
        &admin,
        Action::Command,
        AlterSqlJobRequest { name: name.as_str().into(), definition, ..AlterSqlJobRequest::default() },
    )
    .await?;
    let (mut active_at, mut state) = (Instant::now(), State::Running);
    loop {
        sleep(POLL).await;
        let Job { status, revision, .. } = jobs::describe_one(&admin, name).await?;
        if let Some(receipt) = status.receipt.filter(|receipt| receipt.id == id) {
            if receipt.script.is_empty() && !is_cutover {
                say(&visible(&receipt.summary))?;
            } else {
                // The output is a script, so the summary is a comment. The body of a function may have tabs.
                let line = |line: &str| Vec::from_iter(line.split('\t').map(visible)).join("\t");
                let lines = Vec::from_iter(receipt.script.lines().map(line));
                say(format!("-- {}\n{}", visible(&receipt.summary), lines.join("\n")).trim_end())?;
            }
            let Some((last, others)) = receipt.problems.split_last() else { return Ok(()) };
            others.iter().for_each(|problem| note(&format!("error: {}", visible(problem))));
            return Err(Failure::failed(visible(last)));
        }
        if status.revision > job.revision && status.command.as_ref() != Some(&id) {
            return Err(Failure::failed(format!(
                "job {name} has changed meanwhile, which withdraws the command"
            )));
        }
        if std::mem::replace(&mut state, status.state) != state && state == State::Waiting {
            note(&format!(
                "job {name} is waiting: {}",
                visible(status.detail.as_deref().unwrap_or_default())
            ));
        }
        let has_failed = status.state == State::Failed && revision > job.revision;
        if matches!(status.state, State::Running | State::Starting) {
            active_at = Instant::now();
        } else if has_failed || active_at.elapsed() > connect.patience().max(PATIENCE) {
            let detail = visible(&status.detail.unwrap_or_default());
            let outcome = if is_cutover {
                // Any change of the job withdraws its command, which must not set sequences later.
                let request =
                    AlterSqlJobRequest { name: name.as_str().into(), ..AlterSqlJobRequest::default() };
                jobs::alter(&admin, Action::Resume, request).await?;
                "withdrawn"
            } else {
                "stored but not done"
            };
            return Err(Failure::failed(format!(
                "the command is {outcome}, because job {name} is {}: {detail}",
                status.state.name()
            )));
        }
    }
}
