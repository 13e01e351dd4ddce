//! Reports lost records and schemas for a day, also after a restart or after their coordinator has moved.

use crate::process::clock::Clock;
use base::Timestamp;
use broker::health::{Check, Finding, shell_word};
use broker::{LOSS_REPORTED_FOR, Shared};
use seglog::disk::RealDisk;
use seglog::durable::write_small;
use serde::{Deserialize, Serialize};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::task::spawn_blocking;

/// In the first log directory. Earlier releases ignore it.
const FILE: &str = "losses.json";
const LOOK_EVERY: Duration = Duration::from_secs(1);
const LOSSES_MAX: usize = 100;
/// Times are rounded, so that a lasting fault does not rewrite the file with each survey.
const PRECISION_MILLIS: i64 = 600_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Loss {
    check: String,
    /// Checks count from the start of the process, so they replace no loss of an earlier one.
    #[serde(skip)]
    subject: String,
    what: String,
    remedy: String,
    seen_ms: i64,
}

#[derive(Debug)]
struct Ledger {
    directory: PathBuf,
    new: Vec<((Check, String), Option<Finding>)>,
    losses: Vec<Loss>,
    saved: Vec<Loss>,
    /// Why the file could not be read or written.
    failure: Option<String>,
}

/// When the node stops, it waits for a write in progress and saves the latest losses.
struct Watcher {
    shared: Arc<Shared>,
    clock: Clock,
    ledger: Arc<Mutex<Ledger>>,
}

/// The disk may hang, so the file is accessed on another thread while the node runs.
pub(crate) async fn watch(shared: Arc<Shared>, directory: PathBuf, clock: Clock) {
    let Ok(ledger) = spawn_blocking(|| Ledger::open(directory)).await else { return };
    let watcher = Watcher { shared, clock, ledger: Arc::new(Mutex::new(ledger)) };
    loop {
        for check in [Check::Damage, Check::Groups] {
            watcher.shared.health.set_part(check, FILE, lock(&watcher.ledger).findings(check));
        }
        tokio::time::sleep(LOOK_EVERY).await;
        if watcher.collect() || !lock(&watcher.ledger).is_empty() {
            let ledger = watcher.ledger.clone();
            let _cancelled = spawn_blocking(move || lock(&ledger).update(clock.now().wall)).await;
        }
    }
}

/// Adds a loss to the file of a stopped node.
pub fn record(directory: PathBuf, subject: &str, finding: Finding) -> Result<(), String> {
    let mut ledger = Ledger::open(directory);
    ledger.new.push(((Check::Damage, subject.to_owned()), Some(finding)));
    ledger.update(Clock::wall());
    ledger.failure.map_or(Ok(()), Err)
}

fn lock(ledger: &Mutex<Ledger>) -> MutexGuard<'_, Ledger> {
    ledger.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Watcher {
    /// Returns whether there are new losses.
    fn collect(&self) -> bool {
        let mut ledger = lock(&self.ledger);
        ledger.new.extend(self.shared.health.take_losses());
        !ledger.new.is_empty()
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        if self.collect() {
            lock(&self.ledger).update(self.clock.now().wall);
        }
    }
}

impl Ledger {
    fn open(directory: PathBuf) -> Self {
        let (losses, failure) = match read(&directory.join(FILE)) {
            Ok(losses) => (losses, None),
            Err(error) => (
                Vec::new(),
                Some(format!("Earlier losses are unknown, because {FILE} cannot be read: {error}")),
            ),
        };
        Self { directory, new: Vec::new(), saved: losses.clone(), losses, failure }
    }

    const fn is_empty(&self) -> bool {
        self.losses.is_empty() && self.failure.is_none()
    }

    /// A failed write is repeated by the next call.
    fn update(&mut self, now: Timestamp) {
        if matches!(self.directory.join(FILE).try_exists(), Ok(false)) {
            self.failure = None;
            let dismissed = std::mem::take(&mut self.saved);
            self.losses.retain(|loss| !dismissed.contains(loss));
        }
        self.losses.retain(|loss| now.since(Timestamp(loss.seen_ms)) < LOSS_REPORTED_FOR);
        let seen_ms = now.0 - now.0 % PRECISION_MILLIS;
        for ((check, subject), finding) in self.new.drain(..).take(LOSSES_MAX) {
            let check = check.name();
            self.losses.retain(|old| old.check != check || old.subject != subject);
            let Some(Finding { what, remedy, .. }) = finding else { continue };
            self.losses.retain(|old| old.check != check || old.what != what);
            self.losses.push(Loss { check, subject, what, remedy, seen_ms });
        }
        self.losses.drain(..self.losses.len().saturating_sub(LOSSES_MAX));
        if self.losses != self.saved
            && let Ok(json) = serde_json::to_vec(&self.losses)
        {
            let written =
                RealDisk::open_root(&self.directory).and_then(|disk| write_small(&disk, FILE, &json));
            self.failure = written.err().map(|error| {
                format!("A restart would forget recent losses, because {FILE} cannot be written: {error}")
            });
            if self.failure.is_none() {
                self.saved.clone_from(&self.losses);
            }
        }
    }

    fn findings(&self, check: Check) -> Vec<Finding> {
        let dismiss = || format!("`rm {}`", shell_word(&self.directory.join(FILE).display().to_string()));
        let finding = |Loss { what, remedy, .. }: &Loss| {
            Finding::warning(what, format!("{remedy}. This warning ends after a day, or with {}", dismiss()))
        };
        let failure = self.failure.iter().filter(|_| check == Check::Damage);
        let failure =
            failure.map(|what| Finding::warning(what, format!("Check the disk, and run {}", dismiss())));
        // An unknown check, as of a later release, counts as damage.
        let is_own = |loss: &&Loss| (loss.check == Check::Groups.name()) == (check == Check::Groups);
        self.losses.iter().filter(is_own).map(finding).chain(failure).collect()
    }
}

fn read(file: &Path) -> std::io::Result<Vec<Loss>> {
    match std::fs::read_to_string(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        text => Ok(serde_json::from_str(text?.trim_start_matches('\u{feff}'))?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(ledger: &mut Ledger, hours: i64, new: Option<&str>) -> Vec<String> {
        let new = new.map(|what| ((Check::Groups, "g".to_owned()), Some(Finding::fault(what, ""))));
        ledger.new.extend(new);
        ledger.update(Timestamp(hours * 3_600_000));
        ledger.findings(Check::Groups).into_iter().map(|finding| finding.what).collect()
    }

    #[test]
    fn a_loss_outlasts_restarts_until_it_expires_or_is_dismissed() {
        let directory = tempfile::tempdir().unwrap();
        let (file, open) = (directory.path().join(FILE), || Ledger::open(directory.path().into()));
        std::fs::write(&file, "[{").unwrap();
        let mut ledger = open();
        assert!(ledger.findings(Check::Damage)[0].what.contains("cannot be read"));
        let obstacle = file.with_extension("json.tmp");
        std::fs::create_dir(&obstacle).unwrap();
        after(&mut ledger, 0, Some("0 to 4"));
        assert!(ledger.findings(Check::Damage)[0].what.contains("cannot be written"));
        std::fs::remove_dir(obstacle).unwrap();
        assert_eq!(after(&mut ledger, 1, Some("0 to 9")), ["0 to 9"]);
        assert!(ledger.findings(Check::Damage).is_empty());
        assert_eq!(after(&mut open(), 24, Some("20 to 29")), ["0 to 9", "20 to 29"]);
        let mut ledger = open();
        assert_eq!(after(&mut ledger, 25, None), ["20 to 29"]);
        std::fs::remove_file(file).unwrap();
        assert_eq!(after(&mut ledger, 26, Some("40 to 49")), ["40 to 49"]);
    }
}
