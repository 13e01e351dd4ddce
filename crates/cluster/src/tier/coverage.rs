//! How current a broker's findings about lost objects are. DescribeHealth reports that.

use super::Field as _;
use base::Span;
use bytes::Bytes;

/// The time since all objects of a tiered partition have passed a check. The greater value is the worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CheckAge {
    /// The time since that check began.
    Known(Span),
    /// The present leader knows of no such check.
    Unknown,
}

/// The ages of the checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Coverage {
    /// Of the objects' sizes.
    pub sweep: CheckAge,
    /// Of their content.
    pub scrub: CheckAge,
}

impl From<Option<Span>> for CheckAge {
    fn from(age: Option<Span>) -> Self {
        age.map_or(Self::Unknown, Self::Known)
    }
}

impl Coverage {
    /// The worse age of each check.
    #[must_use]
    pub fn worst(self, other: Self) -> Self {
        Self { sweep: self.sweep.max(other.sweep), scrub: self.scrub.max(other.scrub) }
    }
}

impl CheckAge {
    /// A field of the DescribeHealth response: the optional age in milliseconds.
    #[must_use]
    pub fn encode(self) -> Bytes {
        if let Self::Known(age) = self { Some(age.as_millis()) } else { None }.encoded()
    }

    /// The reverse of [`Self::encode`].
    #[must_use]
    pub fn decode(bytes: Bytes) -> Self {
        Option::<u64>::decoded(bytes).flatten().map(Span::from_millis).into()
    }
}
