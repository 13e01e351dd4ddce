//! Tagged fields that this build has no name for (KIP-482): kept, and written again as they came.

use crate::fetch::FetchPartition;
use alloc::boxed::Box;
use alloc::vec::Vec;
use bytes::Bytes;

/// Unknown tagged fields of one struct, in ascending order of tag. Almost always empty, hence one word.
#[derive(Clone, Debug, Default, PartialEq)]
#[expect(clippy::box_collection, reason = "the box keeps an empty list at one word")]
pub struct UnknownTags(Option<Box<Vec<(u32, Bytes)>>>);

impl FetchPartition {
    /// A copy that a fetch session can store. Unknown tagged fields would keep the whole request in memory.
    #[must_use]
    pub fn detached(self) -> Self {
        Self { unknown_tags: UnknownTags::default(), ..self }
    }
}

impl UnknownTags {
    /// How many fields there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.as_slice().len()
    }

    /// True when there is none, which is the rule.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.as_slice().is_empty()
    }

    /// The fields in ascending order of tag.
    #[must_use]
    pub fn as_slice(&self) -> &[(u32, Bytes)] {
        self.0.as_ref().map_or(&[], |fields| fields.as_slice())
    }

    /// Adds a field at its place. False when the tag is there already; nothing is changed then.
    pub fn insert(&mut self, tag: u32, value: Bytes) -> bool {
        let fields = self.0.get_or_insert_with(Box::default);
        match fields.binary_search_by_key(&tag, |(tag, _)| *tag) {
            Ok(_) => false,
            Err(place) => {
                fields.insert(place, (tag, value));
                true
            }
        }
    }
}
