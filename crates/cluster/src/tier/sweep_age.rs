//! How current a broker's findings about lost objects are. DescribeHealth has it in a tagged field.

use super::Field as _;
use crate::traffic::tagged;
use base::Span;
use bytes::Bytes;
use wire::UnknownTags;

const TAG: u32 = 1;

/// The time since all objects of a tiered partition were found in the store. The greater value is the worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SweepAge {
    /// The time since that sweep began.
    Known(Span),
    /// No sweep of the present leader has found them all.
    Unknown,
}

impl SweepAge {
    /// Adds it to the tagged fields of a response.
    pub fn add_to(self, tags: &mut UnknownTags) {
        let millis = if let Self::Known(age) = self { Some(age.as_millis()) } else { None };
        tags.insert(TAG, millis.encoded());
    }

    /// `None` from a broker that leads no partition with uploaded records.
    #[must_use]
    pub fn of(tags: &UnknownTags) -> Option<Self> {
        let millis = Option::<u64>::decoded(Bytes::copy_from_slice(tagged(tags, TAG)?)).flatten();
        Some(millis.map_or(Self::Unknown, |millis| Self::Known(Span::from_millis(millis))))
    }
}
