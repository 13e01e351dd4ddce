//! Where a backup is, and what directories and buckets have in common.

use crate::directory::{self, entries, name_of};
use crate::error::Outcome;
use crate::layout;
use crate::sealed::{seal, unseal};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::path::PathBuf;
use store::Store;

/// Where a backup is.
#[derive(Clone, Debug)]
pub enum Location {
    /// A local or mounted directory.
    Directory(PathBuf),
    /// A prefix in an object store.
    Bucket(Store),
}

impl Location {
    pub(crate) const fn store(&self) -> Option<&Store> {
        match self {
            Self::Directory(_) => None,
            Self::Bucket(store) => Some(store),
        }
    }

    /// The path of a file, or the name of an object.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        match self {
            Self::Directory(root) => root.join(name),
            Self::Bucket(_) => name.into(),
        }
    }

    /// A file as messages name it.
    pub(crate) fn shown(&self, name: &str) -> String {
        self.store().map_or_else(|| self.path(name).display().to_string(), |store| format!("{store}/{name}"))
    }

    /// What a user chooses for a new backup.
    pub(crate) const fn kind(&self) -> &'static str {
        if self.store().is_some() { "prefix" } else { "directory" }
    }

    /// Enough of its names to tell whether it is empty, and those of all manifests if it is a backup.
    pub(crate) async fn names(&self) -> Outcome<Vec<String>> {
        match self {
            Self::Directory(root) => Ok(entries(root)?.iter().map(|path| name_of(path).to_owned()).collect()),
            Self::Bucket(store) => {
                let is_own = |name: &str| layout::parse(name).is_some() || directory::is_harmless(name);
                Ok(store.list(is_own).await?.into_keys().collect())
            }
        }
    }

    /// The checksum and the content of the index or a manifest. `None` if it does not exist.
    pub(crate) async fn read<T: DeserializeOwned>(&self, name: &str) -> Outcome<Option<(u32, T)>> {
        let bytes = match self {
            Self::Directory(root) => directory::read(&root.join(name))?.map(Into::into),
            Self::Bucket(store) => store.get(name).await?.map(|(bytes, _)| bytes),
        };
        bytes.map(|bytes| unseal(&bytes, &self.shown(name))).transpose()
    }

    /// Replaces such a file durably, and returns its checksum. `run` is that of the index.
    pub(crate) async fn write(&self, name: &str, content: &impl Serialize, run: u32) -> Outcome<u32> {
        let (crc, bytes) = seal(content, run)?;
        match self {
            Self::Directory(root) => directory::write(&root.join(name), &bytes)?,
            Self::Bucket(store) => store.put(name, vec![bytes]).await?,
        }
        Ok(crc)
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(root) => root.display().fmt(f),
            Self::Bucket(store) => store.fmt(f),
        }
    }
}
