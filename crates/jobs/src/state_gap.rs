//! The record that a repair leaves in a state topic in place of lost records, which a reader could not tell from compacted ones.
//!
//! It is an ordinary entry of the state, so compaction and backups keep it, and a rebuild deletes it.

/// Its key.
pub const KEY: [u8; 4] = [0, 0, 0, 3];

/// Its value for a job with this definition: the generation whose state is incomplete.
#[must_use]
pub fn value(definition: &str) -> Vec<u8> {
    crate::generation(definition).to_string().into_bytes()
}
