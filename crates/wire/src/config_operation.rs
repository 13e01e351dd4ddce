//! What `IncrementalAlterConfigs` does to a key, by Kafka's numbers (KIP-339).

/// Gives the key a value.
pub const SET: i8 = 0;
/// Removes the key's own value, so that the default applies.
pub const DELETE: i8 = 1;
/// Adds items to a list.
pub const APPEND: i8 = 2;
/// Removes items from a list.
pub const SUBTRACT: i8 = 3;
