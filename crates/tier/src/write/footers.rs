//! Lists a partition, and derives the entries of its data objects from their footers.

use crate::format::manifest::Entry;
use crate::format::names::{data_objects, parse_manifest_path};
use crate::format::object::{footer_range, wider};
use crate::store::request::{Answer, Task};
use cluster::tier::ObjectName;
use std::collections::BTreeMap;
use std::ops::Range;

#[derive(Debug, Default)]
pub(super) struct Footers {
    /// The ranges that are still to be searched. `None` before the listing.
    unread: Option<Vec<(ObjectName, Range<u64>)>>,
    pub(super) found: BTreeMap<ObjectName, Entry>,
    pub(super) newest_manifest: Option<ObjectName>,
}

impl Footers {
    /// `None` when all are read.
    pub(super) fn next_task(&self) -> Option<Task> {
        let Some(unread) = &self.unread else { return Some(Task::ListPartition) };
        unread.last().map(|(name, range)| Task::FindFooter(*name, range.clone()))
    }

    /// Known footers are not read again.
    pub(super) fn list_again(&mut self) {
        self.unread = None;
    }

    /// `answer` is `None` if the object is missing, or the range has no footer.
    pub(super) fn answered(&mut self, answer: Option<Answer>, is_wanted: impl Fn(ObjectName) -> bool) {
        match (self.unread.as_mut().and_then(Vec::pop), answer) {
            (_, Some(Answer::Listing(listed))) => self.listed(&listed, is_wanted),
            (_, Some(Answer::Entry(entry))) => _ = self.found.insert(entry.name, entry),
            (Some((name, range)), _) => {
                self.unread.get_or_insert_default().extend(wider(&range).map(|range| (name, range)));
            }
            (None, _) => {}
        }
    }

    fn listed(&mut self, listed: &BTreeMap<String, u64>, is_wanted: impl Fn(ObjectName) -> bool) {
        let mut sizes = data_objects(listed);
        sizes.retain(|name, _| is_wanted(*name));
        self.found.retain(|name, entry| sizes.get(name) == Some(&entry.size()));
        let new = sizes.into_iter().filter(|(name, size)| *size > 0 && !self.found.contains_key(name));
        self.unread = Some(new.map(|(name, size)| (name, footer_range(size))).collect());
        self.newest_manifest = listed.keys().filter_map(|path| Some(parse_manifest_path(path)?.name)).max();
    }
}
