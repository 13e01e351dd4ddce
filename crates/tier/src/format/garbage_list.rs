//! The data objects that commits have dropped, and that may still be in the store. Each manifest passes the list on, so the
//! next leader deletes what its predecessor had no time for. No other data object is deleted without a proof (T61).

use cluster::tier::{Field, ObjectName, Reader, Writer};
use std::collections::BTreeSet;

/// The names of those objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GarbageList(BTreeSet<ObjectName>);

impl Field for GarbageList {
    fn put(&self, w: &mut Writer) {
        Vec::from_iter(self.names()).put(w);
    }

    fn get(r: &mut Reader) -> Option<Self> {
        Vec::get(r).map(|names| Self(BTreeSet::from_iter(names)))
    }
}

impl GarbageList {
    /// The entries, in order.
    pub fn names(&self) -> impl ExactSizeIterator<Item = ObjectName> {
        self.0.iter().copied()
    }

    pub(crate) fn contains(&self, name: ObjectName) -> bool {
        self.0.contains(&name)
    }

    pub(crate) fn add(&mut self, names: impl IntoIterator<Item = ObjectName>) {
        self.0.extend(names);
    }

    pub(crate) fn remove(&mut self, names: impl IntoIterator<Item = ObjectName>) {
        names.into_iter().for_each(|name| _ = self.0.remove(&name));
    }

    pub(crate) fn retain(&mut self, is_kept: impl Fn(ObjectName) -> bool) {
        self.0.retain(|name| is_kept(*name));
    }
}
