//! Loopback ports that stay free while their node is down.

use std::net::{TcpStream, UdpSocket};
use std::ops::Range;

/// Below the ports that the system uses for outgoing connections.
const PORTS: Range<u16> = 20_000..32_000;

/// Addresses that no lane gets again while this process runs.
pub(crate) fn free_addresses(count: usize) -> Result<Vec<String>, String> {
    let free: Vec<String> = PORTS.filter_map(reserve).take(count).collect();
    if free.len() == count { Ok(free) } else { Err("there are not enough free ports".into()) }
}

pub(crate) fn free_address() -> Result<String, String> {
    Ok(free_addresses(1)?.remove(0))
}

/// The lock is a UDP socket with the same port on another loopback address. The check does not listen on the port: a process
/// that another thread is starting would hold that socket until it executes its program.
fn reserve(port: u16) -> Option<String> {
    let (lock, address) = (UdpSocket::bind(("127.0.0.254", port)).ok()?, format!("127.0.0.1:{port}"));
    TcpStream::connect(&address).err()?;
    std::mem::forget(lock);
    Some(address)
}
