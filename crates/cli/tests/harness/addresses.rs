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

/// The values of `--listen` and `--http` for `ottla dev` with up to five brokers.
pub(crate) fn free_ranges() -> [String; 2] {
    // The nodes reach each other on 127.0.0.1, 100 ports higher. Those must not be ephemeral ports, nor another process's.
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let kafka = 2_000 + std::process::id() % 16 * 400 + NEXT.fetch_add(5, Ordering::Relaxed) % 400;
    [format!("{HOST}:{kafka}"), format!("{HOST}:{}", reserve(500))]
}

fn reserve(ports: u32) -> u16 {
    static NEXT: AtomicU32 = AtomicU32::new(10_000);
    NEXT.fetch_add(ports, Ordering::Relaxed).try_into().unwrap()
}
