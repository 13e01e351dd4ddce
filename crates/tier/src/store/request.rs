//! Object store requests. The I/O thread encodes them and verifies the responses, which keeps that work off the storage owner.

use crate::format::catalog::Catalog;
use crate::format::checkpoint::Checkpoint;
use crate::format::digest::Digest;
use crate::format::fingerprint::Fingerprint;
use crate::format::manifest::{Entry, Manifest, sealed, unsealed};
use crate::format::names::{CATALOG, CHECKPOINT, MANIFESTS, MARKER, TierPartition, tier_folder};
use crate::format::object::{Block, Downloaded, Footer, Object, part};
use crate::format::replay::{Replay, Replayed};
use crate::format::scan::Scan;
use crate::store::failure::{Failure, FailureKind};
use base::EndOffset;
use bytes::Bytes;
use cluster::tier::{ManifestName, ObjectName};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

const MANIFEST_MAGIC: [u8; 4] = *b"OTTM";
const CATALOG_MAGIC: [u8; 4] = *b"OTTC";
const PAGE_MAGIC: [u8; 4] = *b"OTTP";
const CHECKPOINT_MAGIC: [u8; 4] = *b"OTTS";
const FLAG_TEXT: &str = "A broker could not read the data object of this name.\n";
const MARKER_TEXT: &str = "Ottla's tiered storage, format 1. Without this object the brokers stop tiering.\n";
/// The objects of one [`Task::ReadBack`], which are downloaded in parallel.
const READ_BACK_OBJECTS_MAX: usize = 8;
const READ_BACK_BYTES_MAX: u64 = 50 << 20;

/// What a machine wants from the store.
#[derive(Clone, Debug)]
pub enum Task {
    /// Check that this is the cluster's store.
    ReadMarker,
    /// Make it that.
    WriteMarker,
    /// Get the catalog.
    ReadCatalog,
    /// Put it.
    WriteCatalog(Arc<Catalog>),
    /// Get the scrubber's checkpoint.
    ReadCheckpoint,
    /// Put it.
    WriteCheckpoint(Checkpoint),
    /// Make a data object a suspect.
    WriteFlag(ObjectName),
    /// Get a manifest.
    ReadManifest(ManifestName),
    /// Get the entries of a page.
    ReadPage(Entry),
    /// Get the index of a data object.
    ReadFooter(Entry),
    /// Get adjacent blocks of it.
    ReadBlocks(Entry, Vec<Block>),
    /// Get all of it.
    ReadObject(Entry),
    /// Derive its entry from these last bytes.
    FindFooter(ObjectName, Range<u64>),
    /// Derive the state at its end.
    Replay(Box<Replay>),
    /// Compute the digest of these offsets in it.
    Digest(Entry, Range<EndOffset>),
    /// Check that data objects exist with their sizes.
    CheckSizes(Vec<Entry>),
    /// Check all of their bytes.
    ReadBack(Vec<Entry>),
    /// Put a manifest.
    WriteManifest(ManifestName, Arc<Manifest>),
    /// Put a page.
    WritePage(ObjectName, Arc<Vec<Entry>>),
    /// Put a data object.
    WriteObject(ObjectName, Object),
    /// Get the sizes of those objects that exist, by their paths. It needs no listing.
    Measure(Vec<String>),
    /// List the manifests of the partition.
    ListManifests,
    /// List all of its objects.
    ListPartition,
    /// List those of its tier.
    ListTier,
    /// List the folders of its tier. The metadata have those with these names.
    ListPartitions(BTreeSet<String>),
    /// The same for the folders of the cluster.
    ListTiers(BTreeSet<String>),
    /// Delete objects by their paths.
    Delete(Vec<String>),
}

/// A task for a partition.
#[derive(Clone, Debug)]
pub struct Request {
    /// The folder of the cluster.
    pub cluster: Arc<str>,
    /// The partition.
    pub place: TierPartition,
    /// The task.
    pub task: Task,
}

/// A request as a store sees it, with paths below the store's prefix.
#[derive(Clone, Debug)]
pub enum Operation {
    /// Writes an object.
    Put(String, Vec<Bytes>),
    /// Reads an object, or a range of it.
    Get(String, Option<Range<u64>>),
    /// Passes the content of each object to its scan.
    Scan(Vec<(String, Scan)>),
    /// Returns the sizes of those objects that exist.
    Sizes(Vec<String>),
    /// Returns the sizes of all objects below a folder.
    List(String),
    /// Returns the paths of the folders in a folder, with a size of zero. Empty folders are left out, except perhaps those with
    /// the given names: each check takes a request.
    Folders(String, BTreeSet<String>),
    /// Deletes objects. A missing one is no error.
    Delete(Vec<String>),
}

/// The response of a store.
#[derive(Clone, Debug)]
pub enum Response {
    /// To a write or a deletion.
    Done,
    /// To a read. `None` if there is no such object.
    Content(Option<Bytes>),
    /// The scans in their order. `None` for an object that does not exist.
    Scanned(Vec<Option<Scan>>),
    /// Sizes by path.
    Sizes(BTreeMap<String, u64>),
}

/// The checked result of a task.
#[derive(Clone, Debug)]
pub enum Answer {
    /// It has no content.
    Done,
    /// The catalog.
    Catalog(Catalog),
    /// The scrubber's checkpoint.
    Checkpoint(Checkpoint),
    /// A manifest.
    Manifest(Arc<Manifest>),
    /// The entries of a page.
    Page(Arc<Vec<Entry>>),
    /// The index of a data object.
    Footer(Arc<Footer>),
    /// The batches of each block. One that is corrupt does not affect the others.
    Blocks(Vec<Result<Bytes, Failure>>),
    /// A whole data object.
    Object(Downloaded),
    /// What its footer tells.
    Entry(Entry),
    /// Its whole entry, and the state at its end.
    Replayed(Box<Replayed>),
    /// The digest of a range in it.
    Digest(Range<EndOffset>, Digest),
    /// Sizes by path below the cluster's folder.
    Listing(BTreeMap<String, u64>),
}

impl Answer {
    /// Takes the result of [`Task::ReadCatalog`]. A missing or corrupt catalog proves nothing.
    pub(crate) fn or_empty_catalog(result: Result<Self, Failure>) -> Result<Self, Failure> {
        result.or_else(|it| if it.is_loss() { Ok(Self::Catalog(Catalog::default())) } else { Err(it) })
    }
}

impl Task {
    /// The tasks that read these objects back.
    pub(crate) fn read_backs(entries: &[Entry]) -> impl Iterator<Item = Self> {
        let largest = entries.iter().map(Entry::size).max().unwrap_or(0);
        let count = usize::try_from(READ_BACK_BYTES_MAX / largest.max(1)).unwrap_or(usize::MAX);
        entries.chunks(count.clamp(1, READ_BACK_OBJECTS_MAX)).map(|some| Self::ReadBack(some.to_vec()))
    }

    /// The size of the data objects that it uploads or reads back.
    #[must_use]
    pub fn data_bytes(&self) -> u64 {
        if let Self::WriteObject(_, object) = self {
            return object.entry().size();
        }
        if let Self::Digest(entry, _) = self {
            return entry.size();
        }
        if let Self::Replay(replay) = self {
            return replay.entry.size();
        }
        if let Self::ReadBack(entries) = self { entries.iter().map(Entry::size).sum() } else { 0 }
    }

    /// The offsets that a read is about.
    pub(crate) fn offsets(&self) -> Option<Range<EndOffset>> {
        if let Self::ReadBlocks(_, blocks) = self {
            return Some(blocks.first()?.first..blocks.last()?.end);
        }
        let (Self::ReadPage(entry)
        | Self::ReadFooter(entry)
        | Self::ReadObject(entry)
        | Self::Digest(entry, _)) = self
        else {
            return None;
        };
        Some(entry.first..entry.end)
    }
}

/// The bytes of adjacent blocks.
fn span(blocks: &[Block]) -> Option<Range<u64>> {
    Some(blocks.first()?.position..blocks.last()?.range().end)
}

impl Request {
    /// The path of the object or folder below that of the cluster.
    fn path(&self) -> String {
        let place = self.place;
        match &self.task {
            Task::ReadMarker | Task::WriteMarker => MARKER.into(),
            Task::ReadCatalog | Task::WriteCatalog(_) => CATALOG.into(),
            Task::ReadCheckpoint | Task::WriteCheckpoint(_) => format!("{}/{CHECKPOINT}", place.folder()),
            Task::WriteFlag(name) => place.flag(*name),
            Task::ReadManifest(name) | Task::WriteManifest(name, _) => place.manifest(*name),
            Task::ReadPage(Entry { name, .. }) | Task::WritePage(name, _) => place.page(*name),
            Task::ReadFooter(entry)
            | Task::ReadBlocks(entry, _)
            | Task::ReadObject(entry)
            | Task::Digest(entry, _) => place.data(entry.name),
            Task::WriteObject(name, _) | Task::FindFooter(name, _) => place.data(*name),
            Task::Replay(replay) => place.data(replay.entry.name),
            Task::ListManifests => format!("{}/{MANIFESTS}", place.folder()),
            Task::ListPartition
            | Task::CheckSizes(_)
            | Task::ReadBack(_)
            | Task::Measure(_)
            | Task::Delete(_) => place.folder(),
            Task::ListTier | Task::ListPartitions(_) | Task::ListTiers(_) => tier_folder(place.tier),
        }
    }

    /// What is sent to the store.
    #[must_use]
    pub fn operation(&self) -> Operation {
        let full = |path: &String| format!("{}/{path}", self.cluster);
        let path = full(&self.path());
        match &self.task {
            Task::ReadMarker
            | Task::ReadCatalog
            | Task::ReadCheckpoint
            | Task::ReadManifest(_)
            | Task::ReadPage(_)
            | Task::ReadObject(_)
            | Task::Digest(..)
            | Task::Replay(_) => Operation::Get(path, None),
            Task::FindFooter(_, range) => Operation::Get(path, Some(range.clone())),
            Task::ReadFooter(entry) => Operation::Get(path, Some(entry.bytes..entry.size())),
            Task::ReadBlocks(_, blocks) => Operation::Get(path, span(blocks)),
            Task::CheckSizes(entries) => {
                Operation::Sizes(entries.iter().map(|it| full(&self.place.data(it.name))).collect())
            }
            Task::ReadBack(entries) => Operation::Scan(
                entries.iter().map(|it| (full(&self.place.data(it.name)), Scan::new(*it))).collect(),
            ),
            Task::Measure(paths) => Operation::Sizes(paths.iter().map(full).collect()),
            Task::WriteMarker => Operation::Put(path, vec![MARKER_TEXT.into()]),
            Task::WriteCatalog(catalog) => Operation::Put(path, vec![sealed(CATALOG_MAGIC, &**catalog)]),
            Task::WriteCheckpoint(checkpoint) => {
                Operation::Put(path, vec![sealed(CHECKPOINT_MAGIC, checkpoint)])
            }
            Task::WriteFlag(_) => Operation::Put(path, vec![FLAG_TEXT.into()]),
            Task::WriteManifest(_, manifest) => {
                Operation::Put(path, vec![sealed(MANIFEST_MAGIC, &**manifest)])
            }
            Task::WritePage(_, entries) => Operation::Put(path, vec![sealed(PAGE_MAGIC, &**entries)]),
            Task::WriteObject(_, object) => Operation::Put(path, object.parts()),
            Task::ListManifests | Task::ListPartition | Task::ListTier => Operation::List(path),
            Task::ListPartitions(known) => Operation::Folders(path, known.clone()),
            Task::ListTiers(known) => Operation::Folders(self.cluster.to_string(), known.clone()),
            Task::Delete(paths) => Operation::Delete(paths.iter().map(full).collect()),
        }
    }

    /// Checks and decodes what the store has returned.
    ///
    /// # Errors
    /// If the store has failed, or an object is missing or corrupt.
    pub fn finish(&self, outcome: Result<Response, String>) -> Result<Answer, Failure> {
        let failure = |kind| match matches!(self.task, Task::ReadMarker) {
            true => Failure::new(FailureKind::NoMarker, MARKER),
            false => Failure { kind, detail: self.path(), offsets: self.task.offsets() },
        };
        match outcome.map_err(|error| Failure::new(FailureKind::Store, error))? {
            Response::Done => Ok(Answer::Done),
            Response::Content(None) => Err(failure(FailureKind::Missing)),
            Response::Content(Some(content)) => {
                self.decode(content).ok_or_else(|| failure(FailureKind::Damaged))
            }
            Response::Scanned(scans) => {
                let Task::ReadBack(entries) = &self.task else { return Err(failure(FailureKind::Damaged)) };
                let lost =
                    entries.iter().zip(scans).find(|(_, scan)| !scan.as_ref().is_some_and(Scan::is_intact));
                lost.map_or(Ok(Answer::Done), |(entry, scan)| {
                    Err(Failure::of_object(self.place, entry, scan.is_some()))
                })
            }
            Response::Sizes(sizes) => {
                let own = |(path, size): (String, u64)| {
                    Some((path.strip_prefix(&*self.cluster)?.strip_prefix('/')?.to_owned(), size))
                };
                let sizes: BTreeMap<String, u64> = sizes.into_iter().filter_map(own).collect();
                let Task::CheckSizes(entries) = &self.task else { return Ok(Answer::Listing(sizes)) };
                let wrong = |entry: &Entry| {
                    Failure::of_size(self.place, entry, sizes.get(&self.place.data(entry.name)).copied())
                };
                entries.iter().find_map(wrong).map_or(Ok(Answer::Done), Err)
            }
        }
    }

    fn decode(&self, content: Bytes) -> Option<Answer> {
        match &self.task {
            // An operator marks a replaced store with an empty one.
            Task::ReadMarker => (content == MARKER_TEXT || content.is_empty()).then_some(Answer::Done),
            Task::ReadCatalog => unsealed(CATALOG_MAGIC, &content).map(Answer::Catalog),
            Task::ReadCheckpoint => unsealed(CHECKPOINT_MAGIC, &content).map(Answer::Checkpoint),
            Task::ReadManifest(name) => {
                let manifest: Manifest = unsealed(MANIFEST_MAGIC, &content)?;
                (manifest.name == Some(*name)).then(|| Answer::Manifest(Arc::new(manifest)))
            }
            Task::ReadPage(page) => {
                let entries: Vec<Entry> = unsealed(PAGE_MAGIC, &content)?;
                (entries.last()?.end == page.end && Fingerprint::of_page(&entries).matches(page.name))
                    .then(|| Answer::Page(Arc::new(entries)))
            }
            Task::ReadFooter(entry) => {
                Footer::decode(&content, entry).map(|footer| Answer::Footer(Arc::new(footer)))
            }
            Task::ReadBlocks(_, blocks) => {
                let start = span(blocks)?.start;
                let checked = |block: &Block| {
                    let own = part(&content, block.position - start..block.range().end - start);
                    own.filter(|own| block.matches(own)).map(|own| content.slice_ref(own)).ok_or_else(|| {
                        Failure {
                            offsets: Some(block.first..block.end),
                            ..Failure::new(FailureKind::Damaged, self.path())
                        }
                    })
                };
                Some(Answer::Blocks(blocks.iter().map(checked).collect()))
            }
            Task::ReadObject(entry) => Downloaded::decode(&content, entry).map(Answer::Object),
            Task::FindFooter(name, range) => {
                Entry::of_suffix(*name, &content, range.start).map(Answer::Entry)
            }
            Task::Replay(replay) => replay
                .run(&Downloaded::decode(&content, &replay.entry)?.batches)
                .map(Box::new)
                .map(Answer::Replayed),
            Task::Digest(entry, offsets) => {
                let digest = Digest::of(&Downloaded::decode(&content, entry)?.batches, offsets);
                Some(Answer::Digest(offsets.clone(), digest))
            }
            Task::Measure(_)
            | Task::WriteMarker
            | Task::WriteCatalog(_)
            | Task::WriteCheckpoint(_)
            | Task::WriteFlag(_)
            | Task::CheckSizes(_)
            | Task::ReadBack(_)
            | Task::WriteManifest(..)
            | Task::WritePage(..)
            | Task::WriteObject(..)
            | Task::ListManifests
            | Task::ListPartition
            | Task::ListTier
            | Task::ListPartitions(_)
            | Task::ListTiers(_)
            | Task::Delete(_) => None,
        }
    }
}
