//! Records of a topic: searched, one by one, live, and new ones; to files and from files.

mod batches;
mod decode;
mod export;
mod fetch;
mod filter;
mod idempotency;
mod import;
mod ingest;
mod produce;
mod search;
mod show;
mod tail;
#[cfg(test)]
mod tests;
mod timeline;

pub(crate) use export::export;
pub(crate) use fetch::one;
pub(crate) use idempotency::IdempotencyKeys;
pub(crate) use import::import;
pub(crate) use ingest::ingest;
pub(crate) use produce::produce;
pub(crate) use search::search;
pub(crate) use tail::tail;
pub(crate) use timeline::timeline;
