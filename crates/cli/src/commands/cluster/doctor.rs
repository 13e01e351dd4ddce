//! `ottla doctor`: everything that is wrong with a cluster, each with a remedy.

use super::upgrade::Levels;
use crate::commands::sql::visible;
use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, note, show};
use admin::health::{self, Finding, Report, Severity, some_of};
use admin::probes;
use admin::survey::Survey;
use clap::Args;
use client::{Admin, ClusterDescription};
use cluster::config::RESTORE_LINK;
use cluster::tier::{CheckAge, Coverage};
use indicatif::HumanDuration;
use std::time::Duration;

/// `ottla doctor`
#[derive(Debug, Args)]
pub(crate) struct Doctor {
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// The time limit of a check that may wait for a node that is known to be faulty.
const DEGRADED_TIMEOUT: Duration = Duration::from_secs(5);

/// How often, and at which interval, it asks again while a new leader checks its tiered objects.
const SWEEP_RETRIES: (u32, Duration) = (20, Duration::from_millis(250));

type Checked = Result<Vec<Finding>, String>;

impl Doctor {
    pub(crate) fn run(self) -> Done {
        let (mut findings, coverage) = block_on(async {
            let mut survey = Survey::take(self.connect.settings()?).await?;
            for _ in 0..SWEEP_RETRIES.0 {
                if !survey.awaits_sweep() {
                    break;
                }
                tokio::time::sleep(SWEEP_RETRIES.1).await;
                survey = Survey::take(self.connect.settings()?).await?;
            }
            Ok((examine(&survey).await, survey.tier_coverage))
        })?;
        let has_tier_fault = findings
            .iter()
            .any(|it| ["tier", "retained"].contains(&&*it.check) && it.severity == Severity::Fault);
        let coverage = coverage.filter(|_| !has_tier_fault);
        if coverage.is_some_and(|coverage| coverage.sweep == CheckAge::Unknown) {
            let what = "The brokers have not finished checking their objects in tiered storage, so losses may not be reported yet";
            findings.push(Severity::Unknown.finding("tier", what, "Run `ottla doctor` again in a minute"));
        }
        findings.sort();
        let text = || match findings.is_empty() {
            true => "no findings".to_owned(),
            false => findings.iter().map(text).collect::<Vec<_>>().join("\n"),
        };
        show(self.output, text, || findings.iter().map(json).collect())?;

        if let Some(coverage) = coverage {
            note(&tier_coverage(coverage));
        }
        match findings.first().map(|worst| worst.severity) {
            Some(Severity::Fault) => Err(Failure::unhealthy("the cluster has faults")),
            Some(Severity::Unknown) => Err(Failure::failed("some checks could not be made")),
            Some(Severity::Warning) | None => Ok(()),
        }
    }
}

/// The absence of findings says only this much about the objects in a store.
fn tier_coverage(Coverage { sweep, scrub }: Coverage) -> String {
    let listed = match sweep {
        CheckAge::Known(age) => format!("had all of its objects {} s ago", age.as_millis().div_ceil(1_000)),
        CheckAge::Unknown => "has partitions whose objects have not been found yet".to_owned(),
    };
    let read = match scrub {
        CheckAge::Known(age) => {
            format!(
                "The oldest check of their content was {} ago",
                HumanDuration(Duration::from_millis(age.as_millis()))
            )
        }
        CheckAge::Unknown => "Not all of their content has been checked".to_owned(),
    };
    format!("note: tiered storage {listed}. {read}; `ottla storage verify URL` checks it now")
}

async fn examine(survey: &Survey) -> Vec<Finding> {
    let Survey { admin, cluster, topics, reports, .. } = survey;
    let (mut findings, is_lost) = (survey.findings().await, survey.is_quorum_lost());
    let responding = reports.iter().filter(|(_, report)| !matches!(report, Report::Silent(_)));
    // A broker that is cut off sends the probes away like any other client.
    let is_cut_off = |id: i32| findings.iter().any(|it| it.broker == Some(id) && it.check == "isolation");
    let responding: Vec<i32> = responding.map(|(id, _)| *id).filter(|id| !is_cut_off(*id)).collect();
    let probed = async { probes::probe(admin, &responding).await.map_err(|error| error.to_string()) };
    let quorum = async {
        if is_lost {
            return Ok(Vec::new());
        }
        let quorum = admin.describe_quorum().await.map_err(|error| error.to_string())?;
        Ok(Vec::from_iter(health::of_quorum(&quorum)))
    };
    let is_degraded = findings.iter().any(|finding| finding.severity == Severity::Fault);
    let checked = tokio::join!(
        probed,
        limited(probes::below_min_isr(admin, topics), is_degraded),
        limited(quorum, is_degraded),
        limited(transactions(admin), is_degraded),
        limited(mirrors(admin), is_degraded),
        limited(jobs(admin), is_degraded),
        limited(upgrade(admin, cluster), is_degraded)
    );
    for (check, checked) in ["leaders", "replicas", "quorum", "transactions", "mirrors", "jobs", "upgrade"]
        .into_iter()
        .zip(<[Checked; 7]>::from(checked))
    {
        let unknown = |cause| {
            vec![Severity::Unknown.finding(
                check,
                format!("Not checked: {cause}"),
                "Run this again when the cause is gone",
            )]
        };
        findings.extend(checked.unwrap_or_else(unknown));
    }
    findings
}

async fn limited(check: impl Future<Output = Checked>, is_degraded: bool) -> Checked {
    if !is_degraded {
        return check.await;
    }
    let timed_out =
        |_| Err("a partition is offline, or a broker or the controller does not respond".to_owned());
    tokio::time::timeout(DEGRADED_TIMEOUT, check).await.unwrap_or_else(timed_out)
}

async fn transactions(admin: &Admin) -> Checked {
    let hanging = crate::commands::txn::hanging(admin).await.map_err(|error| error.to_string())?;
    let mut names: Vec<_> = hanging.iter().map(|one| format!("{}-{}", one.topic, one.partition)).collect();
    names.sort_unstable();
    names.dedup();
    let what = format!("Hanging transactions block consumers with read_committed: {}", some_of(&names));
    let remedy = "An unclean election, a repair or a restore can lose a commit marker, so first commit those that their producers have committed: \
        `ottla txn list --hanging`, then `ottla txn commit --hanging TOPIC --producer ID`. Take the outcome from the application, or from the \
        transaction's records in other partitions: the coordinator only knows a producer's latest transaction. Abort the others with `ottla txn abort --hanging TOPIC`, which cannot be undone";
    let finding = Severity::Fault.finding("transactions", what, remedy);
    Ok(Vec::from_iter((!names.is_empty()).then_some(finding)))
}

async fn mirrors(admin: &Admin) -> Checked {
    let status = mirror::admin::status(admin).await.map_err(|error| error.to_string())?;
    let restored = Vec::from_iter(status.topics_of(RESTORE_LINK));
    let unfinished = (!restored.is_empty()).then(|| {
        Severity::Warning.finding(
            "mirrors",
            format!(
                "Topics are read-only until their restore or import has finished: {}",
                some_of(&restored)
            ),
            "If the command has ended, run it again",
        )
    });
    let finding = |(name, link): (&String, &mirror::admin::LinkState)| {
        let (severity, state) = match link.word() {
            "failed" => (Severity::Fault, "has failed"),
            "partly" => (Severity::Fault, "does not mirror all of its topics"),
            "paused" => (Severity::Warning, "is paused"),
            "connecting" => (Severity::Warning, "is not connected"),
            _ => return None,
        };
        Some(severity.finding(
            "mirrors",
            format!("The link {name} {state}"),
            format!("See `ottla mirror link describe {name}`"),
        ))
    };
    Ok(status.links.iter().filter_map(finding).chain(unfinished).collect())
}

async fn jobs(admin: &Admin) -> Checked {
    let finding = |jobs::Job { name, status, .. }| {
        let (severity, state) = match status.state {
            jobs::State::Failed => (Severity::Fault, "has failed"),
            jobs::State::Waiting => (Severity::Warning, "waits"),
            jobs::State::Unknown => (Severity::Unknown, "has an unknown state"),
            jobs::State::Starting | jobs::State::Running | jobs::State::Paused | jobs::State::Finished => {
                return None;
            }
        };
        let what = format!("The job {name} {state}: {}", status.detail.unwrap_or_default());
        Some(severity.finding("jobs", what, format!("See `ottla job describe {name}`")))
    };
    let all = jobs::describe(admin, None).await.map_err(|error| error.to_string())?;
    let warnings = all.iter().flat_map(|job| {
        job.status.warnings.iter().map(|jobs::Warning { cause, remedy, .. }| {
            let what = format!("The job {}: {cause}", job.name);
            Severity::Warning.finding(
                "jobs",
                crate::commands::sql::visible(&what),
                crate::commands::sql::visible(remedy),
            )
        })
    });
    Ok(all
        .iter()
        .cloned()
        .filter_map(finding)
        .chain(warnings)
        .chain(all.iter().filter_map(retained_wal))
        .collect())
}

/// A job that is not connected to PostgreSQL cannot measure what its slots retain.
fn retained_wal(jobs::Job { name, status, .. }: &jobs::Job) -> Option<Finding> {
    const RETAINED_BYTES_MAX: u64 = 1 << 30;
    let slot = status.slots.iter().max_by_key(|slot| slot.retained_bytes)?;
    let is_stopped = matches!(status.state, jobs::State::Paused | jobs::State::Failed | jobs::State::Waiting);
    let amount =
        slot.retained_bytes.map_or_else(|| "all new".to_owned(), |bytes| format!("{} MiB of", bytes >> 20));
    let what = format!(
        "PostgreSQL retains {amount} WAL for the slot {} of the job {name}, which is {}",
        slot.name,
        status.state.name()
    );
    let remedy = "Get the job to catch up, or delete it, before the source's disk fills. max_slot_wal_keep_size limits the WAL";
    (is_stopped || slot.retained_bytes > Some(RETAINED_BYTES_MAX))
        .then(|| Severity::Warning.finding("jobs", what, remedy))
}

async fn upgrade(admin: &Admin, cluster: &ClusterDescription) -> Checked {
    let levels = Levels::read(admin, cluster, super::DISKS_MAX).await;
    let is_finalized = levels.is_finalized().ok_or("no broker reports its feature levels")?;
    let what = format!("The upgrade is not finalized: {}", levels.unfinalized().join(", "));
    Ok(Vec::from_iter(
        (!is_finalized).then(|| Severity::Warning.finding("upgrade", what, "See `ottla cluster upgrade`")),
    ))
}

pub(super) fn text(Finding { severity, check, broker, what, remedy }: &Finding) -> String {
    let broker = broker.map(|id| format!(", broker {id}")).unwrap_or_default();
    format!(
        "{} ({check}{broker}): {}.\n  {}.",
        severity.name(),
        visible(what.trim_end_matches('.')),
        visible(remedy)
    )
}

pub(super) fn json(Finding { severity, check, broker, what, remedy }: &Finding) -> Json {
    Json::Object(vec![
        ("severity", severity.name().into()),
        ("check", check.as_str().into()),
        ("broker", (*broker).into()),
        ("what", what.as_str().into()),
        ("remedy", remedy.as_str().into()),
    ])
}
