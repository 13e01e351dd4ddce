//! The paths of objects below a cluster's folder.
//!
//! ```text
//! marker
//! catalog
//! TIER/PARTITION/manifests/TERM-SEQUENCE-RANDOM-GENERATION
//! TIER/PARTITION/objects/TERM-SEQUENCE-RANDOM.data
//! TIER/PARTITION/objects/TERM-SEQUENCE-RANDOM.page
//! TIER/PARTITION/objects/TERM-SEQUENCE-RANDOM.suspect
//! TIER/PARTITION/scrub
//! ```
//!
//! Release 0.2.0 also wrote `latest`, `retracted` and `purging`, which are ignored, and the flags `.pinned` and `.rescued`.

use base::{PartitionIndex, Uuid};
use cluster::tier::{ManifestName, ObjectName, TierId};
use std::collections::BTreeMap;

/// The object that shows a folder to be that of a cluster.
pub const MARKER: &str = "marker";
/// The object that lists the partitions with records.
pub const CATALOG: &str = "catalog";
/// The scrubber's checkpoint in a partition's folder.
pub(crate) const CHECKPOINT: &str = "scrub";
pub(crate) const MANIFESTS: &str = "manifests";
const RESCUED: &str = ".rescued";
const PINNED: &str = ".pinned";

/// A partition of a tier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TierPartition {
    /// The tier.
    pub tier: TierId,
    /// The partition.
    pub partition: PartitionIndex,
}

impl TierPartition {
    /// For requests that are about no partition.
    pub const NONE: Self = Self { tier: TierId(Uuid::ZERO), partition: PartitionIndex(0) };

    /// Its folder.
    #[must_use]
    pub fn folder(self) -> String {
        format!("{}/{}", tier_folder(self.tier), self.partition)
    }

    /// The path of a manifest.
    #[must_use]
    pub fn manifest(self, ManifestName { name, generation }: ManifestName) -> String {
        format!("{}/{MANIFESTS}/{}-{generation}", self.folder(), stem(name))
    }

    /// The path of a data object.
    #[must_use]
    pub fn data(self, name: ObjectName) -> String {
        format!("{}/objects/{}.data", self.folder(), stem(name))
    }

    /// The object that makes a data object a suspect.
    pub(crate) fn flag(self, name: ObjectName) -> String {
        format!("{}/objects/{}.suspect", self.folder(), stem(name))
    }

    pub(crate) fn page(self, name: ObjectName) -> String {
        format!("{}/objects/{}.page", self.folder(), stem(name))
    }
}

/// Whether the object at a path may be overwritten with other content.
#[must_use]
pub fn is_mutable(path: &str) -> bool {
    [CATALOG, CHECKPOINT].iter().any(|name| path.ends_with(name))
}

/// The folder of a tier. Hexadecimal, because some file systems ignore case.
#[must_use]
pub fn tier_folder(tier: TierId) -> String {
    format!("{:032x}", u128::from_be_bytes(tier.0.0))
}

/// The tier that a folder belongs to.
#[must_use]
pub fn parse_tier_folder(name: &str) -> Option<TierId> {
    let tier = TierId(Uuid(u128::from_str_radix(name, 16).ok()?.to_be_bytes()));
    (tier_folder(tier) == name).then_some(tier)
}

/// The folder of a cluster. Its id can have any printable character.
#[must_use]
pub fn cluster_folder(cluster_id: &str) -> String {
    let escaped = |byte: u8| match byte.is_ascii_alphanumeric() || b"-_".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("={byte:02X}"),
    };
    cluster_id.bytes().map(escaped).collect()
}

fn stem(ObjectName { term, sequence, random }: ObjectName) -> String {
    format!("{term:010}-{sequence:010}-{random:016x}")
}

fn parse_stem(text: &str) -> Option<ObjectName> {
    let mut parts = text.split('-');
    let (term, sequence) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
    let name = ObjectName { term, sequence, random: u64::from_str_radix(parts.next()?, 16).ok()? };
    (stem(name) == text).then_some(name)
}

/// The name at the end of a manifest's path.
#[must_use]
pub fn parse_manifest_path(path: &str) -> Option<ManifestName> {
    let (folder, file) = path.rsplit_once('/')?;
    let (name, generation) = file.rsplit_once('-').filter(|_| folder.ends_with(MANIFESTS))?;
    Some(ManifestName { name: parse_stem(name)?, generation: generation.parse().ok()? })
}

/// The same for a data object, a page or a flag.
#[must_use]
pub fn parse_object_path(path: &str) -> Option<ObjectName> {
    let file = path.rsplit_once("/objects/")?.1;
    parse_stem(
        [".data", ".page", ".suspect", RESCUED, PINNED]
            .into_iter()
            .find_map(|suffix| file.strip_suffix(suffix))?,
    )
}

/// The partition of a path that begins with a tier's folder.
pub(crate) fn parse_partition_path(path: &str) -> Option<PartitionIndex> {
    path.split('/').nth(1)?.parse().ok().map(PartitionIndex)
}

/// The same for a data object only.
#[must_use]
pub fn parse_data_path(path: &str) -> Option<ObjectName> {
    parse_object_path(path).filter(|_| path.ends_with(".data"))
}

/// The sizes of the data objects in a listing. Those that release 0.2.0 has copied to another folder are left out.
#[must_use]
pub fn data_objects(listed: &BTreeMap<String, u64>) -> BTreeMap<ObjectName, u64> {
    let mut sizes: BTreeMap<_, _> =
        listed.iter().filter_map(|(path, size)| Some((parse_data_path(path)?, *size))).collect();
    let flags = listed.keys().filter(|path| path.ends_with(RESCUED));
    flags.filter_map(|path| parse_object_path(path)).for_each(|name| _ = sizes.remove(&name));
    sizes
}
