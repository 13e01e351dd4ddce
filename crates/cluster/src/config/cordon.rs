//! Cordons keep new replicas away from log directories, and from a broker if they cover all of its directories (KIP-1066).

use super::getter::wrong;
use super::key::{ConfigError, items};
use alloc::format;

/// The key with the cordoned directories.
pub const CORDON_KEY: &str = "cordoned.log.dirs";

/// Whether two spellings name the same directory, as far as their text shows it.
#[must_use]
pub fn is_same_dir(one: &str, other: &str) -> bool {
    one.trim_end_matches('/') == other.trim_end_matches('/')
}

/// Whether a value of the key covers one of the `log_dirs` of a broker. Any value covers the only one.
pub(super) fn cordon_covers(cordon: &str, log_dirs: &str, dir: &str) -> bool {
    let is_only = items(log_dirs).nth(1).is_none();
    items(cordon).any(|item| is_only || item == "*" || is_same_dir(item, dir))
}

/// Whether it covers all of them.
#[must_use]
pub fn cordon_covers_all(cordon: &str, log_dirs: &str) -> bool {
    items(cordon).next().is_some() && items(log_dirs).all(|dir| cordon_covers(cordon, log_dirs, dir))
}

/// Refuses a value that names other directories than the several `log_dirs` of a broker.
pub(crate) fn check_cordon(cordon: &str, log_dirs: &str) -> Result<(), ConfigError> {
    let is_unknown = |item: &&str| !items(log_dirs).any(|dir| cordon_covers(item, log_dirs, dir));
    match items(cordon).find(is_unknown).filter(|_| !log_dirs.is_empty()) {
        Some(item) => {
            Err(wrong(CORDON_KEY, cordon, &format!("{item} is not among the log.dirs, {log_dirs}")))
        }
        None => Ok(()),
    }
}
