//! Accepts connections: a task per listener, the same bounds for all of them.

use super::router::{Accepted, ToReactor};
use crate::net::admission::{Admission, Pace};
use crate::net::listen::{Accepting, BoundListener};
use crate::process::clock::Clock;
use broker::loggers::NETWORK;
use broker::{Limit, LimitUse};
use cluster::config::{ConfigError, ConnectionLimits};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::JoinSet;

/// What bounds connections at the moment, and how long a new one from this address is throttled, because the address is over
/// its quota.
pub(crate) type LimitsNow =
    Box<dyn Fn(IpAddr) -> Result<(ConnectionLimits, Duration), ConfigError> + Send + Sync>;

/// How long a listener rests when no connection can be accepted.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// What bounds connections of nodes.
const NO_LIMITS: ConnectionLimits = ConnectionLimits {
    max: u32::MAX,
    per_ip_max: u32::MAX,
    per_ip: BTreeMap::new(),
    per_second_max: u32::MAX,
};

/// Hands new connections to the reactors in turn.
pub(crate) struct Acceptor {
    reactors: Vec<UnboundedSender<ToReactor>>,
    admission: Arc<Admission>,
    pace: Mutex<Pace>,
    limits: LimitsNow,
    clock: Clock,
    next: AtomicUsize,
}

impl Acceptor {
    pub(crate) fn new(
        reactors: Vec<UnboundedSender<ToReactor>>,
        (limits, room): (LimitsNow, u32),
        usage: Arc<LimitUse>,
        clock: Clock,
    ) -> Arc<Self> {
        Arc::new(Self {
            reactors,
            admission: Admission::new(room, usage),
            pace: Mutex::default(),
            limits,
            clock,
            next: AtomicUsize::new(0),
        })
    }

    /// Disconnects the clients of blocked reactors.
    pub(crate) fn watchdog(&self, shared: Arc<broker::Shared>) -> impl Future<Output = ()> + use<> {
        crate::runtime::watchdog::watch(shared, self.reactors.clone(), self.admission.clients.clone())
    }

    /// Accepts on all these listeners, by tasks of this set.
    pub(crate) fn accept_on<'a>(
        self: &Arc<Self>,
        listeners: impl IntoIterator<Item = &'a BoundListener>,
        tasks: &mut JoinSet<()>,
    ) -> io::Result<()> {
        for listening in listeners {
            let socket = TcpListener::from_std(listening.socket.try_clone()?)?;
            tasks.spawn(self.clone().run(socket, listening.accepting()));
        }
        Ok(())
    }

    async fn run(self: Arc<Self>, socket: TcpListener, listener: Accepting) {
        let mut pause = PAUSE_MIN;
        loop {
            match socket.accept().await {
                Ok((stream, peer)) => {
                    pause = PAUSE_MIN;
                    self.take(stream, peer, &listener).await;
                }
                Err(error) => {
                    // Too many open files, most likely: new connections wait until others have ended.
                    if pause == PAUSE_MIN {
                        tracing::warn!(target: NETWORK, listener = %listener.name, %error, "new connections wait: none can be accepted");
                    }
                    tokio::time::sleep(pause).await;
                    pause = (pause * 2).min(PAUSE_MAX);
                }
            }
        }
    }

    async fn take(&self, stream: TcpStream, peer: SocketAddr, listener: &Accepting) {
        // Clients, however many they are, must not keep nodes apart.
        let limits =
            if listener.for_nodes { Ok((NO_LIMITS, Duration::ZERO)) } else { (self.limits)(peer.ip()) };
        let (limits, throttled) = match limits {
            Ok(limits) => limits,
            Err(error) => return tracing::error!(target: NETWORK, %error, "no connection can be accepted"),
        };
        let wait = self.wait(limits.per_second_max);
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
        // Dropping the stream closes it.
        if self.admission.clients.is_blocked() && !listener.for_nodes {
            return tracing::warn!(target: NETWORK, %peer, "a connection is refused: a network thread is blocked");
        }
        let Ok(admitted) = self.admission.admit(peer.ip().to_canonical(), &limits, listener.has_handshake)
        else {
            return;
        };
        if !throttled.is_zero() {
            // As in Kafka: the client notices only after this time that it is not served.
            tokio::spawn(async move {
                tokio::time::sleep(throttled).await;
                drop((stream, admitted));
            });
            return self.admission.note_refusal(Limit::ConnectionRate, peer.ip());
        }
        let turn = self.next.fetch_add(1, Ordering::Relaxed) % self.reactors.len().max(1);
        if let (Ok(stream), Some(reactor)) = (stream.into_std(), self.reactors.get(turn)) {
            let tls = listener.tls.as_ref().map(|tls| tls.server());
            let is_tls_optional = listener.tls.as_ref().is_some_and(|tls| tls.is_optional);
            let listener = listener.name.clone();
            let accepted = Accepted { stream, peer, listener, admitted, tls, is_tls_optional };
            // If a reactor has ended, so does the process.
            let _gone = reactor.send(ToReactor::Connection(accepted));
        }
    }

    /// How long a new connection has to wait.
    fn wait(&self, per_second_max: u32) -> Duration {
        if per_second_max == u32::MAX {
            return Duration::ZERO;
        }
        let since_start = Duration::from_nanos(self.clock.now().mono.as_nanos());
        self.pace.lock().unwrap_or_else(PoisonError::into_inner).wait(since_start, per_second_max)
    }
}
