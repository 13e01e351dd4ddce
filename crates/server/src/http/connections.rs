//! The connections of an HTTP listener: TLS, time limits, and how many there may be.

use crate::net::listen::HttpSocket;
use crate::net::unauthenticated::Unauthenticated;
use crate::security::tls_files::ListenerTls;
use broker::loggers::NETWORK;
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode, header};
use hyper_util::rt::{TokioIo, TokioTimer};
use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::mpsc::Receiver;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsAcceptor;

/// How long a TLS handshake may take.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a connection may be silent before the next request is complete up to its body.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a body may take.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause after a failure to accept, which is most often a shortage of descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The most that is kept of the head of a request.
const HEAD_BYTES_MAX: usize = 64 << 10;

/// A response.
pub(super) type Answer = Response<Payload>;

/// The body of a response.
#[derive(Debug)]
pub(super) enum Payload {
    /// It is in memory.
    Whole(Full<Bytes>),
    /// It goes on until the sender is dropped.
    Stream(Receiver<Bytes>),
}

impl Body for Payload {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        match self.get_mut() {
            Self::Whole(bytes) => Pin::new(bytes).poll_frame(context),
            Self::Stream(receiver) => {
                receiver.poll_recv(context).map(|part| part.map(|part| Ok(Frame::data(part))))
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Whole(bytes) => bytes.is_end_stream(),
            Self::Stream(_) => false,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Whole(bytes) => bytes.size_hint(),
            Self::Stream(_) => SizeHint::default(),
        }
    }
}

/// The response to a request that is not handled.
pub(super) type Refused = Box<Answer>;

/// The other side of a connection.
#[derive(Clone, Debug)]
pub(crate) struct HttpClient {
    pub(super) host: IpAddr,
    pub(super) is_encrypted: bool,
    /// The distinguished name in the client's certificate, if it has shown one.
    pub(super) subject: Option<String>,
    /// The configured host of the listener, if only this machine can connect to it.
    pub(super) loopback_listener: Option<Arc<str>>,
}

/// What a listener serves.
pub(super) trait Service: Clone + Send + Sync + 'static {
    fn answer(&self, client: &HttpClient, request: Request<Incoming>) -> impl Future<Output = Answer> + Send;
}

/// Serves the connections of a listener until the process ends.
pub(super) async fn serve(
    listener: HttpSocket,
    service: impl Service,
    state: Arc<super::HttpState>,
) -> io::Result<()> {
    let HttpSocket { socket, host, tls, connections_max } = listener;
    let loopback_listener: Option<Arc<str>> = socket.local_addr()?.ip().is_loopback().then(|| host.into());
    let listener = tokio::net::TcpListener::from_std(socket)?;
    // HTTP authenticates requests, never connections.
    let open = Arc::new(Mutex::new(Unauthenticated::default()));
    loop {
        let (socket, peer) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(target: NETWORK, %error, "an HTTP connection was not accepted");
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let host = peer.ip().to_canonical();
        let added =
            open.lock().unwrap_or_else(PoisonError::into_inner).add(host, connections_max, Instant::now());
        let Some((number, replaced)) = added else {
            if let Some(node) = state.node.get() {
                node.shared.limits.note_connection(broker::Limit::HttpConnections, host);
            }
            tracing::warn!(target: NETWORK, %peer, connections_max, "an HTTP connection is refused: too many are open");
            continue;
        };
        let (tls, service, open) = (tls.clone(), service.clone(), open.clone());
        let client = HttpClient {
            host,
            is_encrypted: false,
            subject: None,
            loopback_listener: loopback_listener.clone(),
        };
        tokio::spawn(async move {
            let ended = tokio::select! {
                ended = serve_one(socket, client, tls, service) => ended,
                () = replaced.notified() => Err("a new connection has replaced it".into()),
            };
            if let Err(error) = ended {
                tracing::debug!(target: NETWORK, %peer, %error, "an HTTP connection has ended");
            }
            open.lock().unwrap_or_else(PoisonError::into_inner).remove(number);
        });
    }
}

type Ended = Result<(), Box<dyn std::error::Error + Send + Sync>>;

async fn serve_one(
    socket: TcpStream,
    client: HttpClient,
    tls: Option<Arc<ListenerTls>>,
    service: impl Service,
) -> Ended {
    socket.set_nodelay(true)?;
    let Some(tls) = tls else {
        return answer_all(socket, client, service).await;
    };
    let stream = timeout(HANDSHAKE_TIMEOUT, TlsAcceptor::from(tls.server()).accept(socket)).await??;
    let certificates = stream.get_ref().1.peer_certificates();
    let subject = certificates.and_then(crate::security::tls_files::client_subject);
    answer_all(stream, HttpClient { is_encrypted: true, subject, ..client }, service).await
}

async fn answer_all(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    client: HttpClient,
    service: impl Service,
) -> Ended {
    let answer = |request| {
        let (client, service) = (client.clone(), service.clone());
        async move { Ok::<_, Infallible>(service.answer(&client, request).await) }
    };
    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(IDLE_TIMEOUT).max_buf_size(HEAD_BYTES_MAX);
    server.serve_connection(TokioIo::new(stream), service_fn(answer)).await?;
    Ok(())
}

/// Reads the body of a request; a response if it is too large or takes too long.
pub(super) async fn body(body: Incoming, bytes_max: usize) -> Result<Bytes, Refused> {
    match timeout(BODY_TIMEOUT, Limited::new(body, bytes_max).collect()).await {
        Ok(Ok(collected)) => Ok(collected.to_bytes()),
        Ok(Err(error)) => Err(Box::new(plain(StatusCode::PAYLOAD_TOO_LARGE, format!("{error}\n")))),
        Err(_) => Err(Box::new(plain(StatusCode::REQUEST_TIMEOUT, "the request is not complete\n"))),
    }
}

/// A response of plain text.
pub(super) fn plain(status: StatusCode, text: impl Into<Bytes>) -> Answer {
    typed(status, "text/plain; charset=utf-8", text)
}

pub(super) fn typed(status: StatusCode, content_type: &str, body: impl Into<Bytes>) -> Answer {
    let mut response = Response::new(Payload::Whole(Full::new(body.into())));
    *response.status_mut() = status;
    if let Ok(value) = header::HeaderValue::from_str(content_type) {
        response.headers_mut().insert(header::CONTENT_TYPE, value);
    }
    response
}
