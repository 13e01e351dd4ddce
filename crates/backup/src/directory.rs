//! A backup in a directory: its lock, and the calls of the file system.

use crate::error::{BackupError, Outcome, at};
use crate::layout::{GENERATION, INDEX, TOPICS, UNFINISHED};
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

const LOCK: &str = "lock";

/// Keeps runs out while the file is open. A copy of the directory may lack the file.
pub(crate) fn lock_shared(path: &Path) -> Outcome<Option<File>> {
    let file = File::open(path.join(LOCK)).ok();
    file.iter().try_for_each(|file| locked(path, file.try_lock_shared()))?;
    Ok(file)
}

/// Creates the directory if need be, and keeps all other commands out while the file is open.
pub(crate) fn lock(path: &Path) -> Outcome<File> {
    create_directory(path)?;
    // A mount point may belong to another user. Everything in it is private all the same.
    let _not_the_owner = fs::set_permissions(path, fs::Permissions::from_mode(0o700));
    let lock = private().create(true).truncate(false).open(path.join(LOCK)).map_err(at(path))?;
    locked(path, lock.try_lock()).map(|()| lock)
}

/// Whether a directory with this entry can become a backup. A first run that is killed early may leave the lock and a temporary index.
pub(crate) fn is_harmless(name: &str) -> bool {
    [LOCK, "lost+found"].contains(&name) || name.starts_with(INDEX)
}

/// Removes the manifests and the segment files that are not among some paths.
pub(crate) fn remove_unused(root: &Path, used: &BTreeSet<PathBuf>) -> Outcome {
    let partitions = entries(&root.join(TOPICS))?;
    let mut own = entries(root)?;
    own.retain(|path| name_of(path).starts_with(GENERATION) || name_of(path).starts_with(UNFINISHED));
    for partition in partitions.iter().filter(|path| path.is_dir()) {
        own.extend(entries(partition)?.into_iter().filter(|path| name_of(path).ends_with(".log")));
    }
    own.iter()
        .filter(|path| !used.contains(*path))
        .try_for_each(|path| fs::remove_file(path).map_err(at(path)))?;
    for partition in partitions {
        let _has_files = fs::remove_dir(partition);
    }
    Ok(())
}

/// Creates a directory and its missing parents durably, for their owner only.
pub(crate) fn create_directory(path: &Path) -> Outcome {
    let missing: Vec<&Path> =
        path.ancestors().take_while(|path| !path.as_os_str().is_empty() && !path.exists()).collect();
    DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(at(path))?;
    missing.into_iter().try_for_each(sync_parent)
}

fn locked(path: &Path, attempt: Result<(), TryLockError>) -> Outcome {
    attempt.map_err(|error| match error {
        TryLockError::WouldBlock => BackupError::Refused(format!(
            "{} is in use by another `ottla backup` command: wait until that has ended",
            path.display()
        )),
        TryLockError::Error(error) => at(&path.join(LOCK))(error),
    })
}

/// The paths in a directory, in order. A missing one has none.
pub fn entries(directory: &Path) -> Outcome<Vec<PathBuf>> {
    let listed = fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = match listed {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        other => other.map_err(at(directory))?,
    };
    paths.sort();
    Ok(paths)
}

/// The last component of a path. Empty unless it is UTF-8.
pub fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// Replaces a file durably.
pub(crate) fn write(path: &Path, content: &[u8]) -> Outcome {
    let temporary = path.with_extension("tmp");
    let write = || {
        let mut file = private().create(true).truncate(true).open(&temporary)?;
        file.write_all(content)?;
        file.sync_all()?;
        fs::rename(&temporary, path)
    };
    write().map_err(at(path))?;
    sync_parent(path)
}

/// `None` if the file does not exist.
pub(crate) fn read(path: &Path) -> Outcome<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::IsADirectory
            ) =>
        {
            Ok(None)
        }
        other => other.map(Some).map_err(at(path)),
    }
}

/// Opens files for writing that only their owner can read.
pub(crate) fn private() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).mode(0o600);
    options
}

/// Makes the name of a file durable.
pub(crate) fn sync_parent(path: &Path) -> Outcome {
    let parent = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty())
        .map_or(PathBuf::from("."), Path::to_owned);
    File::open(&parent).and_then(|directory| directory.sync_all()).map_err(at(&parent))
}
