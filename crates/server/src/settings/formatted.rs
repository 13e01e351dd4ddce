//! What `kafka-storage format` leaves in the first data directory: the settings with which the node founds its cluster.
//!
//! The node still creates the directory's contents itself. Once it serves, the settings that only the founding needs are
//! removed, and with them the passwords of the initial users.

use super::{read_java_file, to_java_properties};
use cluster::config::{CLUSTER_ID_KEY, INITIAL_USERS_KEY, Overrides, data_dirs};
use seglog::dir::LogDir;
use seglog::disk::RealDisk;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::Path;

/// The key of the controllers that form a cluster.
pub const VOTERS_KEY: &str = "controller.quorum.voters";
/// The key of the nodes whose cluster a node joins.
pub const BOOTSTRAP_KEY: &str = "controller.quorum.bootstrap.servers";
const FILE: &str = "ottla-format.properties";

/// The cluster id of a directory that was formatted, or that a node has used.
///
/// # Errors
/// When the directory cannot be read.
pub fn cluster_id(dir: &Path) -> Result<Option<String>, String> {
    if !dir.exists() {
        return Ok(None);
    }
    let disk = RealDisk::open_root(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    let identity = LogDir::read_identity(&disk).map_err(|error| format!("{}: {error}", dir.display()))?;
    Ok(identity.map(|identity| identity.cluster_id).or(read(dir)?.remove(CLUSTER_ID_KEY)))
}

/// Stores the settings atomically. Only the directory's owner can read them.
///
/// # Errors
/// When the directory cannot be created or written.
pub fn write(dir: &Path, settings: &Overrides) -> Result<(), String> {
    let (path, temporary) = (dir.join(FILE), dir.join(format!("{FILE}.tmp")));
    let replace = || -> io::Result<()> {
        fs::create_dir_all(dir)?;
        let _absent = fs::remove_file(&temporary);
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(&temporary)?;
        // An init container may run as root, and the node as the volume's owner.
        let _is_not_root = fchown(&file, Some(fs::metadata(dir)?.uid()), None);
        file.write_all(to_java_properties(settings).as_bytes())?;
        file.sync_all()?;
        fs::rename(&temporary, &path)?;
        File::open(dir)?.sync_all()
    };
    replace().map_err(|error| format!("{} cannot be written: {error}", path.display()))
}

/// Removes the settings that a node in a cluster no longer needs.
///
/// # Errors
/// When the file cannot be replaced.
pub fn finish(dir: &Path) -> Result<(), String> {
    let (lasting, founding): (Overrides, Overrides) =
        read(dir)?.into_iter().partition(|(key, _)| key == CLUSTER_ID_KEY || key == VOTERS_KEY);
    if founding.is_empty() { Ok(()) } else { write(dir, &lasting) }
}

/// Adds the stored settings to a node's. As in Kafka, the directory decides the cluster id.
pub(super) fn apply(settings: &mut Overrides, warnings: &mut Vec<String>) -> Result<(), String> {
    let Some(dir) = data_dirs(settings).into_iter().next() else { return Ok(()) };
    for (key, stored) in read(dir.as_ref())? {
        let given = settings.remove(&key).filter(|given| !given.is_empty() && *given != stored);
        let value = match (key.as_str(), given) {
            (VOTERS_KEY, Some(given)) => given,
            (CLUSTER_ID_KEY | INITIAL_USERS_KEY, Some(_)) => {
                warnings.push(format!("{key} has no effect, because {dir} was formatted with another value"));
                stored
            }
            _ => stored,
        };
        settings.insert(key, value);
    }
    Ok(())
}

fn read(dir: &Path) -> Result<Overrides, String> {
    let path = dir.join(FILE);
    if path.exists() { read_java_file(&path).map_err(|error| error.0) } else { Ok(Overrides::new()) }
}
