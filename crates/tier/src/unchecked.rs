//! The uncommitted data objects of earlier leaders that a leader has not compared with its records. It deletes none of them.

use base::EndOffset;
use cluster::tier::ObjectName;
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default)]
pub(crate) struct Unchecked {
    /// They lie above this mark, up to this term.
    pub(crate) mark: Option<ObjectName>,
    pub(crate) last_term: u64,
    /// The tier end at the takeover.
    pub(crate) from: EndOffset,
    pub(crate) checked: BTreeSet<ObjectName>,
    /// A listing has shown one.
    pub(crate) is_due: bool,
}

impl Unchecked {
    pub(crate) fn contains(&self, name: ObjectName) -> bool {
        Some(name) > self.mark && name.term <= self.last_term && !self.checked.contains(&name)
    }
}
