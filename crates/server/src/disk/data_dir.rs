//! Detects who created a data directory: Kafka, an earlier release, or another node.

use crate::error::ServerError;
use broker::health::Finding;
use cluster::config::{NodeConfig, Overrides, data_dirs};
use seglog::dir::{LogDir, find_kafka_file};
use seglog::disk::{DiskError, RealDisk};
use seglog::durable::write_small;
use std::path::Path;

/// An empty file in the directories that were created since nodes read Kafka's variables and Java's escapes.
const SETTINGS_MARK: &str = "ottla-settings";
/// A directory belongs to a cluster once it has this file.
const IDENTITY: &str = "meta.properties";

/// The error for a new node whose settings name no data directory.
pub(crate) const UNNAMED: &str = "log.dirs is not set, and Kafka's default is below /tmp, which the system clears. Name a directory on a \
    durable disk, such as log.dirs=/var/lib/ottla";

/// Kafka's default directory, if the settings name none.
pub(crate) fn unnamed(settings: &Overrides) -> Option<String> {
    let default = data_dirs(&Overrides::new()).into_iter().next();
    default.filter(|_| !names_data_dir(settings))
}

/// Whether settings choose a data directory.
#[must_use]
pub fn names_data_dir(settings: &Overrides) -> bool {
    ["log.dirs", "log.dir"].iter().any(|key| settings.get(*key).is_some_and(|value| !value.trim().is_empty()))
}

/// The finding of a node that is already stored in Kafka's default directory.
pub(crate) fn temporary(dir: &str) -> Finding {
    Finding::warning(
        format!("log.dirs is not set, so the data is in {dir}, which the system may clear"),
        "Stop the node, move the directory to a durable disk, and set log.dirs to it",
    )
}

/// True unless the directory belongs to a cluster.
pub(crate) fn is_new(path: &Path) -> bool {
    !path.join(IDENTITY).exists()
}

/// False if a directory, or the one that it would be created in, cannot be listed.
pub(crate) fn is_readable(path: &Path) -> bool {
    let existing = path.ancestors().find(|ancestor| ancestor.is_dir());
    existing
        .is_none_or(|dir| std::fs::read_dir(dir).is_ok_and(|mut entries| entries.all(|entry| entry.is_ok())))
}

/// True if a release that did not read Kafka's variables has created a node in this directory.
#[must_use]
pub fn is_from_earlier_release(path: &Path) -> bool {
    !is_new(path) && !path.join(SETTINGS_MARK).exists() && check_data_dir(path).is_ok()
}

/// Why the data directory is not that of the node in `config`. Other trouble with it shows when it is opened.
pub(crate) fn other_owner(config: &NodeConfig) -> Option<String> {
    let path = Path::new(&config.log.dir);
    check_data_dir(path).ok()?;
    let identity = LogDir::read_identity(&RealDisk::open_root(path).ok()?).ok()??;
    broker::check_identity(&identity, config).err().map(|error| error.to_string())
}

/// Opens a data directory, which is created if need be.
pub(crate) fn create(path: &Path) -> Result<RealDisk, DiskError> {
    let disk = RealDisk::create_root(path)?;
    if is_new(path) {
        write_small(&disk, SETTINGS_MARK, &[])?;
    }
    Ok(disk)
}

/// Checks, without changing anything, that a node may use or create a data directory.
///
/// # Errors
/// If the directory is Kafka's, or would be created in one: Kafka does not start with an unknown subdirectory.
pub fn check_data_dir(path: &Path) -> Result<(), ServerError> {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let Some(existing) = path.ancestors().find(|ancestor| ancestor.is_dir()) else { return Ok(()) };
    if existing != path && !existing.join(IDENTITY).exists() {
        return Ok(());
    }
    let shown = existing.display();
    match RealDisk::open_root(existing).and_then(|disk| find_kafka_file(&disk)) {
        Ok(None) => Ok(()),
        Ok(Some(file)) => Err(ServerError(format!(
            "{shown} is a data directory of Apache Kafka (it has {file}); nothing in it was changed. Give Ottla an empty \
             directory elsewhere (log.dirs or --data-dir; it needs no formatting), and copy the topics from the running \
             Kafka cluster with `ottla mirror link create`"
        ))),
        Err(error) => Err(unusable_directory(&shown.to_string(), &error)),
    }
}

pub(crate) fn unusable_directory(dir: &str, error: &DiskError) -> ServerError {
    ServerError(format!(
        "The data directory {dir} cannot be used: {error}. Choose another with --data-dir (log.dirs)"
    ))
}
