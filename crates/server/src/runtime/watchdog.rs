//! Sends clients away for reactors that cannot. On a frozen file system a write to the page cache blocks, and
//! with it the reactor, whose clients would wait for their request timeouts although other brokers lead by then.

use super::router::ToReactor;
use crate::net::client_sockets::ClientSockets;
use broker::Shared;
use broker::health::Standing;
use broker::loggers::NETWORK;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedSender, channel};

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// A reactor that handles no message for this long is blocked.
const BLOCKED_AFTER: Duration = Duration::from_secs(2);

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
            clients.set_blocked(true);
            clients.shut_down();
            answered.recv().await;
            clients.set_blocked(false);
        }
    }
}
