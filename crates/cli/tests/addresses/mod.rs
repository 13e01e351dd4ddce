//! Addresses that stay free until a node binds them. Any connection may take a port that the system has chosen and released.

use std::sync::atomic::{AtomicU16, Ordering};

/// A free port on a loopback address that only this process uses. So are the 209 after it, for a cluster.
pub(crate) fn free_address() -> String {
    static NEXT: AtomicU16 = AtomicU16::new(10_000);
    // Process ids have at most 22 bits.
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    format!("127.{}.{middle}.{low}:{}", high + 64, NEXT.fetch_add(210, Ordering::Relaxed))
}
