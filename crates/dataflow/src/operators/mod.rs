//! The operators that a dataflow consists of.

pub(crate) mod accumulator;
pub(crate) mod aggregate;
pub(crate) mod first;
pub(crate) mod join;
mod key_filter;
pub(crate) mod over;
pub(crate) mod pairs;
pub mod pattern;
pub(crate) mod rank;
pub(crate) mod session;
pub(crate) mod sort;
pub(crate) mod stateless;
pub(crate) mod temporal;
