//! Keeps a node out of the data directories of Apache Kafka.

use crate::ServerError;
use seglog::dir::find_kafka_file;
use seglog::disk::RealDisk;
use std::path::Path;

/// Checks, without changing anything, that a node may use or create a data directory.
///
/// # Errors
/// If the directory is Kafka's, or would be created in one: Kafka does not start with an unknown subdirectory.
pub fn check_data_dir(path: &Path) -> Result<(), ServerError> {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let Some(existing) = path.ancestors().find(|ancestor| ancestor.is_dir()) else { return Ok(()) };
    if existing != path && !existing.join("meta.properties").exists() {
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
        Err(error) => Err(crate::run::unusable_directory(&shown.to_string(), &error)),
    }
}
