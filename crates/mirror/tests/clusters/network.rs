//! What clients have instead of a network: the bytes wait here until the simulation passes them on.

use base::{Instant, Span};
use broker::ConnId;
use bytes::{BufMut as _, Bytes, BytesMut};
use client::{Address, Dial, Dialled, Stream};
use sim::{Cluster, ConnectError};
use std::collections::BTreeMap;
use std::io::{Error, ErrorKind, Result};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::oneshot;

/// How long a client waits for an answer from a machine that is off.
const SILENCE: Span = Span::from_secs(3);
/// The largest request.
const FRAME_BYTES_MAX: usize = 128 << 20;

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What a client has sent and not received yet.
#[derive(Debug, Default)]
struct Buffers {
    sent: BytesMut,
    received: BytesMut,
    /// The node has closed the connection.
    has_ended: bool,
    /// The client has.
    is_closed: bool,
    reader: Option<Waker>,
}

/// The client's end of a connection.
#[derive(Debug)]
struct Wire(Arc<Mutex<Buffers>>);

impl AsyncRead for Wire {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<Result<()>> {
        let mut buffers = lock(&self.0);
        if buffers.received.is_empty() && !buffers.has_ended {
            buffers.reader = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let count = buffers.received.len().min(into.remaining());
        into.put_slice(&buffers.received.split_to(count));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Wire {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize>> {
        let mut buffers = lock(&self.0);
        if buffers.has_ended {
            return Poll::Ready(Err(ErrorKind::BrokenPipe.into()));
        }
        buffers.sent.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl Drop for Wire {
    fn drop(&mut self) {
        lock(&self.0).is_closed = true;
    }
}

/// A connection that a client wants to open.
#[derive(Debug)]
struct Wanted {
    /// The number of the cluster.
    to: usize,
    host: String,
    is_link: bool,
    answer: oneshot::Sender<Result<Wire>>,
}

/// Connects clients to one of the clusters.
#[derive(Clone, Debug)]
pub(crate) struct Dialler {
    to: usize,
    /// The client is the other cluster.
    is_link: bool,
    wanted: Arc<Mutex<Vec<Wanted>>>,
}

impl Dial for Dialler {
    fn dial<'a>(&'a self, address: &'a Address) -> Dialled<'a> {
        let (answer, opened) = oneshot::channel();
        let wanted = Wanted { to: self.to, host: address.host.clone(), is_link: self.is_link, answer };
        lock(&self.wanted).push(wanted);
        Box::pin(async move {
            let wire = opened.await.map_err(|_| Error::from(ErrorKind::TimedOut))??;
            Ok(Box::new(wire) as Box<dyn Stream>)
        })
    }
}

/// An open connection.
struct Open {
    buffers: Arc<Mutex<Buffers>>,
    is_link: bool,
    /// What has arrived and is not passed on; `None` for the end.
    arrived: Vec<Option<Bytes>>,
}

/// All connections to the clusters.
#[derive(Default)]
pub(crate) struct Network {
    wanted: Arc<Mutex<Vec<Wanted>>>,
    /// Those that nobody answers, and when they time out.
    silent: Vec<(Instant, Wanted)>,
    open: BTreeMap<(usize, ConnId), Open>,
    /// Nothing gets from one cluster to the other.
    pub(crate) is_cut: bool,
}

impl Network {
    pub(crate) fn dialler(&self, to: usize, is_link: bool) -> Dialler {
        Dialler { to, is_link, wanted: self.wanted.clone() }
    }

    /// Passes on everything that was sent, in both directions.
    pub(crate) fn exchange(&mut self, clusters: &mut [Cluster; 2], now: Instant) {
        for (to, cluster) in clusters.iter_mut().enumerate() {
            for (conn, piece) in cluster.received() {
                if let Some(open) = self.open.get_mut(&(to, conn)) {
                    open.arrived.push(piece);
                }
            }
        }
        let is_cut = self.is_cut;
        self.open
            .retain(|(to, conn), open| (open.is_link && is_cut) || open.exchange(&mut clusters[*to], *conn));
        self.silent.retain(|(until, wanted)| *until > now && !wanted.answer.is_closed());
        for wanted in std::mem::take(&mut *lock(&self.wanted)) {
            let connected = if wanted.is_link && is_cut {
                Err(ConnectError::Silence)
            } else {
                clusters[wanted.to].connect(&wanted.host)
            };
            match connected {
                Ok(conn) => {
                    let buffers = Arc::new(Mutex::new(Buffers::default()));
                    let open =
                        Open { buffers: buffers.clone(), is_link: wanted.is_link, arrived: Vec::new() };
                    self.open.insert((wanted.to, conn), open);
                    // A client that has given up drops its end at once.
                    drop(wanted.answer.send(Ok(Wire(buffers))));
                }
                Err(ConnectError::Refused) => {
                    drop(wanted.answer.send(Err(ErrorKind::ConnectionRefused.into())));
                }
                Err(ConnectError::Silence) => self.silent.push((now + SILENCE, wanted)),
            }
        }
    }
}

impl Open {
    /// False once one end has closed the connection.
    fn exchange(&mut self, cluster: &mut Cluster, conn: ConnId) -> bool {
        let mut buffers = lock(&self.buffers);
        while let Ok(Some(frame)) = wire::split_frame(&mut buffers.sent, FRAME_BYTES_MAX) {
            cluster.send(conn, frame);
        }
        for piece in self.arrived.drain(..) {
            match piece {
                Some(frame) => {
                    buffers.received.put_u32(u32::try_from(frame.len()).unwrap_or(u32::MAX));
                    buffers.received.extend_from_slice(&frame);
                }
                None => buffers.has_ended = true,
            }
            if let Some(reader) = buffers.reader.take() {
                reader.wake();
            }
        }
        if buffers.is_closed {
            cluster.hang_up(conn);
        }
        !buffers.is_closed && !buffers.has_ended
    }
}
