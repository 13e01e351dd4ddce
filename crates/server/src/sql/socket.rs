//! The Unix socket over which one worker reaches the cluster. The gateway sends its requests with its owner's identity, so
//! that ACLs and quotas apply, and no password is stored.

use crate::process::clock::entropy;
use crate::runtime::router::Router;
use base::Span;
use broker::{Caller, GatewayCall, GatewayMail, Target, View};
use bytes::BytesMut;
use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use wire::ApiKey;

/// How long a broker may take.
const TIMEOUT: Span = Span::from_secs(30);
/// The largest request, which is larger than any batch of a worker.
const FRAME_BYTES_MAX: u32 = 32 << 20;
const ADDRESS_BYTES_MAX: u64 = 300;

/// Any broker answers these. This one forwards them to the controller, which another would not.
const FOR_THIS_NODE: [ApiKey; 5] = [
    ApiKey::ApiVersions,
    ApiKey::Metadata,
    ApiKey::FindCoordinator,
    ApiKey::CreateTopics,
    ApiKey::AlterSqlJob,
];

static LANES: AtomicU64 = AtomicU64::new(1);

pub(super) struct Socket {
    listener: UnixListener,
    pub(super) name: String,
}

/// Where the requests of a worker go, and as whose.
#[derive(Clone)]
pub(super) struct Relay {
    pub(super) router: Router,
    pub(super) view: Arc<Mutex<Arc<View>>>,
    pub(super) caller: Arc<Caller>,
}

impl Socket {
    pub(super) fn open() -> io::Result<Self> {
        let name = format!("ottla-sql-{}", hex::encode(entropy::<16>()?));
        let listener = std::os::unix::net::UnixListener::bind_addr(&SocketAddr::from_abstract_name(&name)?)?;
        listener.set_nonblocking(true)?;
        Ok(Self { listener: UnixListener::from_std(listener)?, name })
    }

    /// Serves the connections of one process, and closes those of others.
    pub(super) async fn serve(self, process: Option<u32>, relay: Relay) {
        let mut connections = JoinSet::new();
        loop {
            while connections.try_join_next().is_some() {}
            let Ok((stream, _)) = self.listener.accept().await else {
                tokio::time::sleep(std::time::Duration::from_millis(100)).await;
                continue;
            };
            let peer = stream.peer_cred().ok().and_then(|peer| u32::try_from(peer.pid()?).ok());
            if peer.is_some() && peer == process {
                connections.spawn(relay.clone().run(stream));
            }
        }
    }
}

impl Relay {
    /// Passes on one request at a time, which keeps their order. Any failure closes the connection, as a broker's would.
    async fn run(self, stream: UnixStream) -> Option<()> {
        let (mut stream, mut address) = (BufReader::new(stream), String::new());
        (&mut stream).take(ADDRESS_BYTES_MAX).read_line(&mut address).await.ok()?;
        let (host, port) = address.trim_end().rsplit_once(' ')?;
        let view = self.view.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let broker = match port.parse().ok()? {
            0 => Target::Own,
            port => Target::Broker(view.broker_of_workers(host, port)?),
        };
        drop(view);
        let lane = LANES.fetch_add(1, Ordering::Relaxed);
        loop {
            let size = stream.read_u32().await.ok().filter(|size| *size <= FRAME_BYTES_MAX)?;
            let mut frame = BytesMut::zeroed(size as usize);
            stream.read_exact(&mut frame).await.ok()?;
            let (sender, receiver) = oneshot::channel();
            let route = |api| if FOR_THIS_NODE.contains(&api) { Target::Own } else { broker.clone() };
            // Sending fails only if the worker has ended.
            let call =
                GatewayCall::of_frame(route, self.caller.clone(), (frame.freeze(), TIMEOUT), |response| {
                    drop(sender.send(response))
                })?;
            self.router.send(GatewayMail::Call(call.in_lane(lane)));
            let response = receiver.await.ok()?.ok()?.into_frame();
            let size = u32::try_from(response.len()).ok()?.to_be_bytes();
            stream.write_all_buf(&mut bytes::Buf::chain(&size[..], response)).await.ok()?;
        }
    }
}
