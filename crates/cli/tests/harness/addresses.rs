//! Addresses that stay free until a node binds them. Any connection may take a port that the system has chosen and released.

use std::fmt;
use std::sync::atomic::{AtomicU32, Ordering};

/// A loopback address that only this process uses.
pub(crate) const HOST: Host = Host;

pub(crate) struct Host;

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Process ids have at most 22 bits.
        let [_, high, middle, low] = std::process::id().to_be_bytes();
        write!(f, "127.{}.{middle}.{low}", high + 64)
    }
}

/// A free port on [`HOST`].
pub(crate) fn free_port() -> u16 {
    reserve(10)
}

pub(crate) fn free_address() -> String {
    format!("{HOST}:{}", free_port())
}

/// The first of the addresses that `ottla dev` needs for up to five brokers.
pub(crate) fn free_range() -> String {
    format!("{HOST}:{}", reserve(500))
}

fn reserve(ports: u32) -> u16 {
    static NEXT: AtomicU32 = AtomicU32::new(10_000);
    NEXT.fetch_add(ports, Ordering::Relaxed).try_into().unwrap()
}
