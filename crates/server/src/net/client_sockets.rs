//! The open sockets of clients, which the watchdog shuts down while a reactor is blocked.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError, Weak};
use tokio::net::TcpStream;

/// The sockets of the listeners for clients.
#[derive(Debug, Default)]
pub(crate) struct ClientSockets {
    /// Closed sockets are dropped before the vector grows, so it is bounded by twice the connection limit.
    sockets: Mutex<Vec<Weak<TcpStream>>>,
    is_blocked: AtomicBool,
}

impl ClientSockets {
    pub(crate) fn add(&self, socket: Weak<TcpStream>) {
        let mut sockets = self.sockets.lock().unwrap_or_else(PoisonError::into_inner);
        if sockets.len() == sockets.capacity() {
            sockets.retain(|socket| socket.strong_count() > 0);
            let open = sockets.len();
            sockets.reserve(open);
        }
        sockets.push(socket);
    }

    /// Whether a new client would wait for a blocked reactor.
    pub(crate) fn is_blocked(&self) -> bool {
        self.is_blocked.load(Ordering::Relaxed)
    }

    pub(crate) fn set_blocked(&self, is_blocked: bool) {
        self.is_blocked.store(is_blocked, Ordering::Relaxed);
    }

    pub(crate) fn shut_down(&self) {
        let sockets = std::mem::take(&mut *self.sockets.lock().unwrap_or_else(PoisonError::into_inner));
        for socket in sockets.iter().filter_map(Weak::upgrade) {
            let _closed_already = rustix::net::shutdown(&*socket, rustix::net::Shutdown::Both);
        }
    }
}
