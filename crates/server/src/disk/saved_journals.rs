//! Reports the journals that a start could not replay in full, until the operator has deleted them.

use broker::Shared;
use broker::health::{Check, Finding, shell_word};
use broker::loggers::NODE;
use seglog::dir::JournalFault;
use seglog::disk::RealDisk;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Journals are saved only during a start, so the directories are listed once.
pub(crate) async fn watch(shared: Arc<Shared>) {
    let mut saved: Vec<_> =
        shared.directories.all().iter().flat_map(|it| saved_in(Path::new(&it.path))).collect();
    saved.iter().for_each(|(_, finding)| tracing::warn!(target: NODE, "{finding}"));
    while !saved.is_empty() {
        saved.retain(|(file, _)| !matches!(file.try_exists(), Ok(false)));
        shared.health.set_part(Check::Damage, "journals", saved.iter().map(|(_, finding)| finding.clone()));
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// A directory that cannot be listed is offline, which is a finding of its own.
fn saved_in(dir: &Path) -> impl Iterator<Item = (PathBuf, Finding)> {
    let saved = RealDisk::open_root(dir).and_then(|disk| JournalFault::saved(&disk));
    saved.unwrap_or_default().into_iter().map(move |(name, fault)| {
        let file = dir.join(name);
        let what = format!("{} was saved, because {fault}", file.display());
        let remedy = format!(
            "Check whether the latest records of this node's partitions are missing, and produce them again. Then end this finding with `rm {}`",
            shell_word(&file.to_string_lossy())
        );
        (file, Finding::fault(what, remedy))
    })
}
