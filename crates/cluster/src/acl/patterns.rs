//! What is kept for patterns, found by the names that match them.

use super::{ANY_NAME, PatternType};
use alloc::sync::Arc;
use core::ops::Bound;
use rpds::RedBlackTreeMapSync as Map;

/// A value for each pattern of one type of resource.
#[derive(Clone, Debug)]
pub(super) struct Patterns<T> {
    literal: Map<Arc<str>, T>,
    prefixed: Map<Arc<str>, T>,
}

impl<T> Default for Patterns<T> {
    fn default() -> Self {
        Self { literal: Map::default(), prefixed: Map::default() }
    }
}

impl<T> Patterns<T> {
    pub(super) const fn of(&self, pattern: PatternType) -> &Map<Arc<str>, T> {
        match pattern {
            PatternType::Literal => &self.literal,
            PatternType::Prefixed => &self.prefixed,
        }
    }

    pub(super) const fn of_mut(&mut self, pattern: PatternType) -> &mut Map<Arc<str>, T> {
        match pattern {
            PatternType::Literal => &mut self.literal,
            PatternType::Prefixed => &mut self.prefixed,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.literal.is_empty() && self.prefixed.is_empty()
    }

    /// What is kept for the patterns that match a name.
    pub(super) fn matching<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a T> {
        let any = (name != ANY_NAME).then(|| self.literal.get(ANY_NAME)).flatten();
        self.literal.get(name).into_iter().chain(any).chain(self.prefixes_of(name))
    }

    /// What is kept for the prefixed patterns that match a name, the longest first.
    pub(super) fn prefixes_of<'a, 'n>(&'a self, name: &'n str) -> Prefixes<'a, 'n, T> {
        Prefixes { map: &self.prefixed, name, up_to: Bound::Included(name) }
    }
}

/// Goes through the prefixes of a name that a map has. Each step finds the greatest key that is not above the bound. If it is no
/// prefix, no key with more in common with the name is one either, so that the next step begins below. The number of steps
/// depends on the name, not on the size of the map.
pub(super) struct Prefixes<'a, 'n, T> {
    map: &'a Map<Arc<str>, T>,
    name: &'n str,
    up_to: Bound<&'n str>,
}

impl<'a, T> Iterator for Prefixes<'a, '_, T> {
    type Item = &'a T;

    fn next(&mut self) -> Option<&'a T> {
        loop {
            let (key, value) = self.map.range::<str, _>((Bound::Unbounded, self.up_to)).next_back()?;
            let common = common_prefix(key, self.name);
            if common.len() == key.len() {
                self.up_to = Bound::Excluded(common);
                return Some(value);
            }
            self.up_to = Bound::Included(common);
        }
    }
}

/// What both texts begin with, as a part of `name`.
fn common_prefix<'a>(key: &str, name: &'a str) -> &'a str {
    let pairs = key.bytes().zip(name.bytes());
    let mut common = pairs.take_while(|(a, b)| a == b).count();
    while !name.is_char_boundary(common) {
        common -= 1;
    }
    &name[..common]
}
