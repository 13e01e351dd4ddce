//! Sends clients away for reactors that cannot. On a frozen file system a write to the page cache blocks, and
//! with it the reactor, whose clients would wait for their request timeouts although other brokers lead by then.

use super::router::ToReactor;
use broker::Shared;
use broker::health::Standing;
use broker::loggers::NETWORK;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedSender, channel};

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// A reactor that handles no message for this long is blocked.
const BLOCKED_AFTER: Duration = Duration::from_secs(2);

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

    fn shut_down(&self) {
        let sockets = std::mem::take(&mut *self.sockets.lock().unwrap_or_else(PoisonError::into_inner));
        for socket in sockets.iter().filter_map(Weak::upgrade) {
            let _closed_already = rustix::net::shutdown(&*socket, rustix::net::Shutdown::Both);
        }
    }
}

/// Acts only while the node is cut off, because its clients have no other broker before that.
pub(crate) async fn watch(
    shared: Arc<Shared>,
    reactors: Vec<UnboundedSender<ToReactor>>,
    clients: Arc<ClientSockets>,
) {
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        if shared.health.board.status().standing == Standing::Connected {
            continue;
        }
        let (ping, mut answered) = channel(1);
        for reactor in &reactors {
            // If a reactor has ended, so does the process.
            let _gone = reactor.send(ToReactor::Ping(ping.clone()));
        }
        drop(ping);
        if tokio::time::timeout(BLOCKED_AFTER, answered.recv()).await.is_err() {
            tracing::error!(target: NETWORK, "A network thread is blocked, so clients are disconnected until it runs again. Check the disk");
            clients.is_blocked.store(true, Ordering::Relaxed);
            clients.shut_down();
            answered.recv().await;
            clients.is_blocked.store(false, Ordering::Relaxed);
        }
    }
}
