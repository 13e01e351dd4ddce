//! Whether a drained broker still needs its disks: until it has read the objects of its former replicas back, it
//! may have the last intact copy of tiered records.

use crate::health::{Finding, Report, ask};
use client::core::Target;
use client::{Admin, AdminError};
use cluster::health::Check;

/// What a broker says of its former replicas.
#[derive(Clone, Debug)]
pub enum Retained {
    /// It keeps none.
    Nothing,
    /// The worst of its findings about them.
    Files(Finding),
    /// Why it cannot tell.
    Unknown(String),
}

/// False if all serving brokers say that they have no records in tiered storage. `except` leads no partition.
///
/// # Errors
/// When no broker responds.
pub async fn may_have_uploads(admin: &Admin, except: i32) -> Result<bool, AdminError> {
    for broker in admin.describe_cluster().await?.brokers.iter().filter(|it| it.id != except && !it.is_fenced)
    {
        let described = ask(admin, broker.id, Target::Broker(broker.id)).await;
        let has_answered = described.is_unsupported || matches!(described.report, Report::Findings(_));
        if described.tier_coverage.is_some() || !has_answered {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Asks a broker to which the metadata assign no replica.
pub async fn retained_on(admin: &Admin, broker: i32) -> Retained {
    // It applies the end of a reassignment after the controller, and reports the files only from then on.
    let unapplied = match admin.describe_log_dirs_of(broker).await {
        Ok(directories) => (directories.iter().flat_map(|directory| &directory.partitions).next())
            .map(|it| format!("It has not given up {}-{} yet", it.topic, it.partition)),
        Err(error) => Some(format!("Its log directories cannot be listed: {error}")),
    };
    let described = ask(admin, broker, Target::Broker(broker)).await;
    match described.report {
        _ if described.is_unsupported => Retained::Nothing,
        Report::Silent(finding) | Report::Withheld(finding) => Retained::Unknown(finding.what),
        Report::Findings(findings) => {
            let worst = findings.into_iter().filter(|finding| finding.check == Check::Retained.name()).min();
            worst.map(Retained::Files).or(unapplied.map(Retained::Unknown)).unwrap_or(Retained::Nothing)
        }
    }
}
