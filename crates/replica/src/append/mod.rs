//! What a batch has to pass before a leader appends it, whether a producer has sent it or a mirror link has copied it.

pub(crate) mod accept;
mod copy;
mod producers;
pub(crate) mod refusal;
pub(crate) mod unwritten;
pub(crate) mod verification;
