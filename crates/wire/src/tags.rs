//! Tagged fields that this build has no name for (KIP-482): kept, and written again as they came.

use alloc::boxed::Box;
use alloc::vec::Vec;
use bytes::Bytes;
use core::fmt;

/// Unknown tagged fields of one struct, in ascending order of tag. Almost always empty, hence one word.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct UnknownTags(Option<Box<Fields>>);

#[derive(Clone, Default, PartialEq)]
struct Fields {
    tagged: Vec<(u32, Bytes)>,
    /// The struct's `accessor` field, unless it has its default. It is no tagged field on the wire.
    kept: Vec<i64>,
}

impl fmt::Debug for Fields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_tuple("Fields");
        shown.field(&self.tagged);
        if !self.kept.is_empty() {
            shown.field(&self.kept);
        }
        shown.finish()
    }
}

/// The types that an `accessor` field can have.
pub(crate) trait Kept: PartialEq + Sized {
    fn into_numbers(self) -> Vec<i64>;
    fn from_numbers(numbers: &[i64]) -> Option<Self>;
}

macro_rules! kept_integers {
    ($($type:ty),*) => {$(
        impl Kept for $type {
            fn into_numbers(self) -> Vec<i64> {
                alloc::vec![self.into()]
            }

            fn from_numbers(numbers: &[i64]) -> Option<Self> {
                Self::try_from(*numbers.first()?).ok()
            }
        }
    )*};
}

kept_integers!(i32, i64);

impl Kept for bool {
    fn into_numbers(self) -> Vec<i64> {
        alloc::vec![self.into()]
    }

    fn from_numbers(numbers: &[i64]) -> Option<Self> {
        Some(*numbers.first()? != 0)
    }
}

impl Kept for Vec<i64> {
    fn into_numbers(self) -> Vec<i64> {
        self
    }

    fn from_numbers(numbers: &[i64]) -> Option<Self> {
        Some(numbers.to_vec())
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
        self.0.as_ref().map_or(&[], |fields| fields.tagged.as_slice())
    }

    /// Adds a field at its place. False when the tag is there already; nothing is changed then.
    pub fn insert(&mut self, tag: u32, value: Bytes) -> bool {
        let fields = &mut self.0.get_or_insert_with(Box::default).tagged;
        match fields.binary_search_by_key(&tag, |(tag, _)| *tag) {
            Ok(_) => false,
            Err(place) => {
                fields.insert(place, (tag, value));
                true
            }
        }
    }

    pub(crate) fn kept<T: Kept>(&self, default: T) -> T {
        self.0.as_ref().and_then(|fields| T::from_numbers(&fields.kept)).unwrap_or(default)
    }

    pub(crate) fn keep<T: Kept>(&mut self, value: T, default: &T) {
        if value != *default {
            self.0.get_or_insert_with(Box::default).kept = value.into_numbers();
        } else if self.is_empty() {
            self.0 = None;
        } else if let Some(fields) = &mut self.0 {
            fields.kept.clear();
        }
    }
}
