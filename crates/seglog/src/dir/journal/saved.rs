//! Journals that could not be replayed in full. They are saved under another name, until the operator deletes them.

use crate::disk::{Disk, DiskError};
use crate::durable::read_small;
use crate::names::JOURNAL;
use std::fmt;
use wire::record::crc32c;

/// Why a journal cannot be replayed in full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JournalFault {
    /// Durable blocks cannot be read.
    Damaged,
    /// It has entries for a partition whose directory is missing.
    Orphaned,
}

impl JournalFault {
    /// The names of the saved journals in a log directory, each with the cause.
    ///
    /// # Errors
    /// As the disk.
    pub fn saved(disk: &dyn Disk) -> Result<Vec<(String, Self)>, DiskError> {
        let of = |name: &str| {
            let (stem, extension) = name.rsplit_once('.')?;
            let mut all = [Self::Damaged, Self::Orphaned].into_iter();
            all.find(|fault| stem.starts_with(JOURNAL) && fault.extension() == extension)
        };
        let files = disk.list("")?.into_iter().filter(|entry| !entry.is_dir);
        Ok(files.filter_map(|file| of(&file.name).map(|fault| (file.name, fault))).collect())
    }

    /// Renames the journal, which needs no space. The checksum in the name keeps it from replacing another one.
    pub(super) fn save(self, disk: &dyn Disk) -> Result<(), DiskError> {
        let Some(content) = read_small(disk, JOURNAL)? else { return Ok(()) };
        disk.rename(JOURNAL, &format!("{JOURNAL}.{:08x}.{}", crc32c(&content), self.extension()))
    }

    const fn extension(self) -> &'static str {
        match self {
            Self::Damaged => "damaged",
            Self::Orphaned => "orphaned",
        }
    }
}

impl fmt::Display for JournalFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Damaged => {
                "blocks of the journal are damaged. After a power failure, their records are lost from this node, also at the end of partitions that are not reported as damaged"
            }
            Self::Orphaned => {
                "the journal has records of a partition whose directory is missing. After a power failure, that directory may lack them"
            }
        })
    }
}
