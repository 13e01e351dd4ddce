//! Reads offsets at a moment when no transaction is committed in only some of its partitions.
//!
//! The coordinators of an Ottla cluster hold back commit markers on request, for a few seconds at most. What was read counts only
//! if none of them has written such a marker or changed meanwhile.

use crate::error::{BackupError, Outcome};
use crate::run::{Run, check, each};
use base::Span;
use client::core::Target;
use client::{AdminError, CallError, ErrorCode, Transport as _};
use std::collections::BTreeSet;
use wire::pause_commits::{PauseCommitsRequest, PauseCommitsResponse};

/// The values of `PauseMs`.
const PAUSE: i32 = 10_000;
const RESUME: i32 = 0;
const DESCRIBE: i32 = -1;
/// How long the commits from before a pause may take.
const SETTLE_WAIT: Span = Span::from_secs(1);
const LOOK_EVERY: Span = Span::from_millis(5);
/// The time for a failover, between two attempts. Producers commit meanwhile.
const RETRY_AFTER: Span = Span::from_secs(2);

/// What a cluster offers for a backup of whole transactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Coordinators {
    /// It has never had a transaction.
    Unused,
    /// These brokers lead the partitions of `__transaction_state`. A partition without a leader counts as -1.
    At(BTreeSet<i32>),
    /// It cannot pause commits, for this reason.
    Unsupported(&'static str),
}

impl Coordinators {
    pub(super) async fn find(run: &Run<'_>) -> Outcome<Self> {
        let describe = async || Ok(call(run, Target::Any, DESCRIBE).await?);
        match run.retried("the transaction coordinators cannot be found", describe).await {
            Ok(response) if response.partitions.is_empty() => Ok(Self::Unused),
            Ok(response) => Ok(Self::At(response.partitions.iter().map(|it| it.leader_id).collect())),
            Err(BackupError::Admin(AdminError::Call(CallError::UnsupportedVersion { .. }))) => {
                Ok(Self::Unsupported("the cluster is not Ottla, or of an earlier release"))
            }
            Err(BackupError::Admin(error)) if error.code() == ErrorCode::ClusterAuthorizationFailed => {
                Ok(Self::Unsupported("the user lacks DescribeConfigs on the cluster"))
            }
            Err(error) => Err(error),
        }
    }
}

/// Runs `read` during a pause. The inner error says why its result may divide a transaction, and comes after a delay.
pub(super) async fn paused<T>(
    run: &Run<'_>,
    brokers: &BTreeSet<i32>,
    read: impl AsyncFnOnce() -> Outcome<T>,
) -> Outcome<Result<T, String>> {
    let outcome = attempt(run, brokers, read).await?;
    if outcome.is_err() {
        run.admin.transport().sleep(RETRY_AFTER).await;
        run.admin.transport().refresh();
    }
    Ok(outcome)
}

async fn attempt<T>(
    run: &Run<'_>,
    brokers: &BTreeSet<i32>,
    read: impl AsyncFnOnce() -> Outcome<T>,
) -> Outcome<Result<T, String>> {
    if brokers.contains(&-1) {
        return Ok(Err("a partition of __transaction_state has no leader".to_owned()));
    }
    // A broker that is down must not make the others pause.
    if let Err(cause) = call_all(run, brokers, DESCRIBE).await? {
        return Ok(Err(cause));
    }
    let settled = settle(run, brokers).await?;
    let value = if settled.is_ok() { Some(read().await) } else { None };
    let resumed = call_all(run, brokers, RESUME).await?;
    let value = value.transpose()?;
    Ok(settled.and_then(|before| {
        let is_unchanged = before.iter().zip(&resumed?).all(|(before, after)| is_same(before, after));
        value.filter(|_| is_unchanged).ok_or_else(|| {
            "a coordinator has changed, or the offsets were not read within the pause of ten seconds"
                .to_owned()
        })
    }))
}

/// Pauses the coordinators, and returns their responses once all partitions are settled.
async fn settle(
    run: &Run<'_>,
    brokers: &BTreeSet<i32>,
) -> Outcome<Result<Vec<PauseCommitsResponse>, String>> {
    let transport = run.admin.transport();
    let (until, mut responses) = (transport.now() + SETTLE_WAIT, call_all(run, brokers, PAUSE).await?);
    while responses.as_ref().is_ok_and(|responses| !is_settled(responses)) {
        if transport.now() >= until {
            return Ok(Err("a coordinator is loading, or cannot complete a commit".to_owned()));
        }
        transport.sleep(LOOK_EVERY).await;
        responses = call_all(run, brokers, DESCRIBE).await?;
    }
    Ok(responses)
}

/// Whether each partition is settled in the latest epoch that any broker has for it.
fn is_settled(responses: &[PauseCommitsResponse]) -> bool {
    let count = responses.iter().map(|response| response.partitions.len()).max().unwrap_or(0);
    let is_settled = |index: usize| {
        let views = responses.iter().filter_map(|response| response.partitions.get(index));
        views.max_by_key(|it| (it.leader_epoch, it.is_settled)).is_some_and(|latest| latest.is_settled)
    };
    count > 0 && (0..count).all(is_settled)
}

fn is_same(before: &PauseCommitsResponse, after: &PauseCommitsResponse) -> bool {
    let epochs = |it: &PauseCommitsResponse| Vec::from_iter(it.partitions.iter().map(|it| it.leader_epoch));
    before.sequence == after.sequence && epochs(before) == epochs(after)
}

/// Calls each broker, also if another one fails.
async fn call_all(
    run: &Run<'_>,
    brokers: &BTreeSet<i32>,
    pause_ms: i32,
) -> Outcome<Result<Vec<PauseCommitsResponse>, String>> {
    let responses = each(brokers, async |id| {
        Ok(call(run, Target::Broker(*id), pause_ms).await.map_err(|error| format!("broker {id}: {error}")))
    });
    Ok(responses.await?.into_iter().collect())
}

async fn call(run: &Run<'_>, target: Target, pause_ms: i32) -> Result<PauseCommitsResponse, AdminError> {
    let request = PauseCommitsRequest { pause_ms, ..PauseCommitsRequest::default() };
    let response = run.admin.call(target, 0..=0, request).await?;
    check(response.error_code, "the transaction coordinators", None).map(|()| response)
}
