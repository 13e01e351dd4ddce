//! The directory of a replica, and what its name says.

use super::text::read_text;
use crate::import::unverified::Doubt;
use backup::{BackupError, Outcome, Selection, name_of};
use base::TopicId;
use seglog::PartitionName;
use seglog::dir::parse_retained;
use std::path::{Path, PathBuf};

/// The longest name of a directory.
const NAME_BYTES_MAX: usize = 255;

/// The directory of a replica.
pub(crate) struct Replica {
    pub(crate) path: PathBuf,
    pub(crate) name: PartitionName,
    pub(crate) topic_id: Option<TopicId>,
    /// It is a former replica of a tiered partition.
    pub(crate) is_retained: bool,
    /// The segments that are left out, because they are of another copy.
    pub(crate) leftovers: Vec<PathBuf>,
}

impl Replica {
    pub(crate) fn at(path: &Path, name: PartitionName) -> Outcome<Self> {
        let file = path.join("partition.metadata");
        let topic_id = read_text(&file, seglog::text::decode_partition_metadata)?;
        Ok(Self { path: path.to_owned(), name, topic_id, is_retained: false, leftovers: Vec::new() })
    }

    /// Its topic id says nothing: a restore of the topic has changed that of the other replicas.
    pub(crate) fn retained(path: &Path) -> Option<Self> {
        Some(Self {
            path: path.to_owned(),
            name: parse_retained(name_of(path))?,
            topic_id: None,
            is_retained: true,
            leftovers: Vec::new(),
        })
    }

    /// A retained directory has only the beginning of a long topic name.
    pub(crate) fn complete_name(&mut self, selection: &Selection) {
        let is_cut = self.is_retained && name_of(&self.path).len() == NAME_BYTES_MAX;
        let topic = selection.topics.iter().find(|topic| is_cut && topic.starts_with(self.name.topic()));
        if let Some(name) =
            topic.and_then(|topic| PartitionName::parse(&format!("{topic}-{}", self.name.partition())))
        {
            self.name = name;
        }
    }

    /// The doubt about a retained directory that no manifest vouches for.
    pub(crate) fn without_tier(&self, all: &[&Self]) -> Outcome<Doubt> {
        let text = format!(
            "{} is of a former replica, and only the manifest of its tier shows whether an unclean election has discarded some of its records. Give the URL of its store too, unless the manifest is lost",
            self.path.display()
        );
        if all.iter().any(|other| other.name == self.name && other.path != self.path) {
            return Err(BackupError::Refused(format!(
                "{text}. In that case, import each directory of the partition as a topic of its own"
            )));
        }
        Ok(Doubt::inseparable(text))
    }
}

/// The partition of a directory that its broker has renamed, as to `orders-0.ID-delete`.
pub(crate) fn set_aside(path: &Path) -> Option<PartitionName> {
    let (name, suffix) = name_of(path).rsplit_once('.')?;
    PartitionName::parse(name)
        .filter(|_| ["-delete", "-stray", "-future"].iter().any(|end| suffix.ends_with(end)))
}
