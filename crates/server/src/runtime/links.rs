//! Connections that this node opens to others. One thread connects, writes and reads.
//!
//! An owner opens a link and sends frames over it; its inputs are that the link is up, frames, and that the link is
//! down. The owner decides which nodes to connect to and when to retry.

use super::router::{Owners, ToLinks};
use crate::net::inbox::{Arriving, Inbox};
use crate::net::link_security::LinkSecurity;
use crate::net::outbox::{Outbox, Sent};
use crate::net::transport::Transport;
use crate::process::lifecycle::End;
use crate::process::thread;
use broker::loggers::NETWORK;
use broker::{Dial, Effects, EncodedFrame, Input, LinkFailure, LinkId, Owner, Refusals, View};
use bytes::Bytes;
use rustls::ClientConnection;
use rustls::pki_types::ServerName;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, HashMap};
use std::io::{self, ErrorKind};
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::net::{TcpStream, lookup_host};
use tokio::sync::Notify;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender};
use tokio::task::{JoinHandle, LocalSet, spawn_local, yield_now};
use tokio::time::timeout;

/// How long finding out a name's addresses may take.
const RESOLVE_MAX: Duration = Duration::from_secs(2);
/// How long connecting to one address may take.
const CONNECT_MAX: Duration = Duration::from_secs(1);
/// How long a TLS handshake may take.
const HANDSHAKE_MAX: Duration = Duration::from_secs(5);
/// How long what was sent may stay unconfirmed before the kernel gives the link up.
const UNCONFIRMED_MAX: Duration = Duration::from_secs(5);
/// Bytes that may wait on one link. A peer that does not read them is treated as lost.
const OUTBOX_BYTES_MAX: u64 = 64 << 20;
/// How often the links may still run when all owners have ended.
const LAST_TURNS: usize = 4;

/// The open links of an owner, on its own thread: events that were in transit when it closed a link are dropped.
#[derive(Debug, Default)]
pub(crate) struct OwnLinks(BTreeSet<LinkId>);

impl OwnLinks {
    /// Notes the effects of the owner.
    pub(crate) fn note(&mut self, fx: &Effects) {
        self.0.extend(fx.dials.iter().map(|dial| dial.link));
        for link in &fx.close_links {
            self.0.remove(link);
        }
    }

    /// False for an event of a link that the owner has closed.
    pub(crate) fn admit(&mut self, input: &Input) -> bool {
        match input {
            Input::LinkUp { link } | Input::LinkFrame { link, .. } => self.0.contains(link),
            Input::LinkDown { link, .. } => self.0.remove(link),
            Input::Connected { .. }
            | Input::Frame { .. }
            | Input::Closed { .. }
            | Input::Mail(_)
            | Input::JobDone(_)
            | Input::Tick => true,
        }
    }
}

type Key = (Owner, LinkId);

/// The state that a link's task shares with the code that handles effects.
#[derive(Default)]
struct Link {
    outbox: RefCell<Outbox>,
    wake: Notify,
    is_there: Cell<bool>,
}

/// A link and its task.
type RunningLink = (Rc<Link>, JoinHandle<()>);

/// The latest view of a node, and where it notes why its links were refused.
pub(crate) type LinkedNode = (Arc<Mutex<Arc<View>>>, Arc<Refusals>);

struct Links {
    links: RefCell<HashMap<Key, RunningLink>>,
    owners: Owners,
    frame_bytes_max: usize,
    tls: LinkSecurity,
    /// `None` until the node belongs to a cluster.
    node: Option<LinkedNode>,
}

/// Starts the thread of the links. It ends when all owners have ended.
pub(crate) fn start(
    wanted: UnboundedReceiver<ToLinks>,
    owners: Owners,
    (frame_bytes_max, tls): (usize, LinkSecurity),
    node: Option<LinkedNode>,
    end: UnboundedSender<End>,
) -> io::Result<std::thread::JoinHandle<()>> {
    let fatal = end.clone();
    thread::start("links", end, move || {
        if let Err(error) =
            run(wanted, Links { links: RefCell::default(), owners, frame_bytes_max, tls, node })
        {
            // The receiver is closed only when the process is ending already.
            let _ending = fatal.send(End::Fatal(format!("the links could not start: {error}")));
        }
    })
}

/// Carries out the effects of owners until all of them have ended.
fn run(wanted: UnboundedReceiver<ToLinks>, links: Links) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build()?;
    LocalSet::new().block_on(&runtime, receive(Rc::new(links), wanted));
    // A name lookup must not delay the end.
    runtime.shutdown_background();
    Ok(())
}

async fn receive(links: Rc<Links>, mut wanted: UnboundedReceiver<ToLinks>) {
    while let Some(ToLinks { owner, dials, sends, close_links }) = wanted.recv().await {
        for dial in dials {
            links.dial(owner, dial);
        }
        for (link, frame) in sends {
            links.send((owner, link), frame);
        }
        for link in close_links {
            links.end((owner, link));
        }
    }
    // The last frames are still sent, as far as the sockets accept them.
    for _ in 0..LAST_TURNS {
        yield_now().await;
    }
}

impl Links {
    fn dial(self: &Rc<Self>, owner: Owner, dial: Dial) {
        let (key, link) = ((owner, dial.link), Rc::<Link>::default());
        let task = spawn_local(run_link(self.clone(), key, dial, link.clone()));
        self.links.borrow_mut().insert(key, (link, task));
    }

    fn send(&self, key: Key, frame: Bytes) {
        let link = self.links.borrow().get(&key).map(|(link, _)| link.clone());
        let Some(link) = link.filter(|link| link.is_there.get()) else { return };
        let waits = link.outbox.borrow().bytes;
        if waits + frame.len() as u64 > OUTBOX_BYTES_MAX {
            tracing::warn!(target: NETWORK, owner = ?key.0, "a peer takes nothing any more: {waits} bytes wait for it");
            self.end(key);
            self.link_down(key, LinkFailure::Lost);
            return;
        }
        link.outbox.borrow_mut().push(EncodedFrame::bytes(frame));
        link.wake.notify_one();
    }

    /// The task is not polled any more: nothing of this link is delivered from here on.
    fn end(&self, key: Key) {
        if let Some((_, task)) = self.links.borrow_mut().remove(&key) {
            task.abort();
        }
    }

    fn link_down(&self, (owner, link): Key, reason: LinkFailure) {
        self.owners.deliver(owner, Input::LinkDown { link, reason });
    }

    /// With TLS 1.3, the rejection of this node's certificate arrives only after the handshake.
    fn note_refusal(&self, dial: &Dial, error: &io::Error) {
        let needs_tls = self.tls.get(&dial.route).is_some_and(|tls| !tls.is_optional());
        if let Some((_, refusals)) =
            self.node.as_ref().filter(|_| needs_tls && error.kind() == ErrorKind::InvalidData)
        {
            refusals.note(&dial.host, dial.port, tls::explained(error));
        }
    }

    async fn connect(&self, dial: &Dial, inbox: &mut Inbox) -> Result<Transport, LinkFailure> {
        let socket = connect(&dial.host, dial.port).await?;
        let Some(tls) = self.tls.get(&dial.route) else { return Ok(Transport::plain(socket)) };
        let begin = async {
            let config = tls.client().map_err(|error| io::Error::other(error.0))?;
            let name = ServerName::try_from(dial.host.clone()).map_err(io::Error::other)?;
            let session = ClientConnection::new(config, name).map_err(io::Error::other)?;
            let host = socket.peer_addr()?.ip();
            let transport = Transport::tls(socket, session.into());
            transport.handshake(inbox).await?;
            let view = self
                .node
                .as_ref()
                .map(|(view, _)| view.lock().unwrap_or_else(PoisonError::into_inner).clone());
            let checked = tls.check_peer((transport.subject().as_deref(), host), dial.route, view.as_deref());
            checked.map_err(|why| io::Error::new(ErrorKind::InvalidData, why))?;
            Ok::<_, io::Error>(transport)
        };
        let begun = timeout(HANDSHAKE_MAX, begin).await.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()));
        let error = match begun {
            Ok(transport) => return Ok(transport),
            Err(error) => {
                self.note_refusal(dial, &error);
                tls::explained(&error)
            }
        };
        tracing::warn!(target: NETWORK, host = dial.host, port = dial.port, %error, "TLS handshake with another node failed");
        if !tls.is_optional() {
            return Err(LinkFailure::Lost);
        }
        // The other node does not use TLS yet.
        connect(&dial.host, dial.port).await.map(Transport::plain)
    }
}

/// The task of a link.
async fn run_link(links: Rc<Links>, key: Key, dial: Dial, link: Rc<Link>) {
    let mut inbox = Inbox::new(links.frame_bytes_max, Arriving::new(None));
    let reason = match links.connect(&dial, &mut inbox).await {
        Ok(transport) => {
            link.is_there.set(true);
            links.owners.deliver(key.0, Input::LinkUp { link: key.1 });
            if let Err(error) = talk(&links, key, &link, &transport, inbox).await {
                links.note_refusal(&dial, &error);
                if links.node.is_none() && error.kind() == ErrorKind::InvalidData {
                    let error = tls::explained(&error);
                    tracing::warn!(target: NETWORK, host = dial.host, port = dial.port, %error, "the connection to another node failed");
                }
                tracing::debug!(target: NETWORK, host = dial.host, port = dial.port, %error, "a link has ended");
            }
            LinkFailure::Lost
        }
        Err(reason) => reason,
    };
    links.links.borrow_mut().remove(&key);
    links.link_down(key, reason);
}

/// Tries every address of the host. The link is refused only if all of them refuse.
async fn connect(host: &str, port: u16) -> Result<TcpStream, LinkFailure> {
    let found = timeout(RESOLVE_MAX, lookup_host((host, port))).await;
    let addresses = found.map_err(|_| LinkFailure::Lost)?.map_err(|_| LinkFailure::Lost)?;
    let (mut refused, mut other) = (false, false);
    for address in addresses {
        match timeout(CONNECT_MAX, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => match prepare(&stream) {
                // On a local address without a listener, a connection can connect to itself.
                Ok(true) => refused = true,
                Ok(false) => return Ok(stream),
                Err(_) => other = true,
            },
            Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => refused = true,
            Ok(Err(_)) | Err(_) => other = true,
        }
    }
    Err(if refused && !other { LinkFailure::Refused } else { LinkFailure::Lost })
}

/// True if the other end is this one.
fn prepare(stream: &TcpStream) -> io::Result<bool> {
    stream.set_nodelay(true)?;
    let millis = u32::try_from(UNCONFIRMED_MAX.as_millis()).unwrap_or(u32::MAX);
    rustix::net::sockopt::set_tcp_user_timeout(stream, millis)?;
    Ok(stream.local_addr()? == stream.peer_addr()?)
}

/// Writes and reads until either side closes.
async fn talk(
    links: &Links,
    key: Key,
    link: &Link,
    transport: &Transport,
    mut inbox: Inbox,
) -> io::Result<()> {
    let stream = transport.socket();
    loop {
        let sent = link.outbox.borrow_mut().send(transport)?;
        if sent == Sent::Some {
            // Lets other tasks run.
            yield_now().await;
        }
        tokio::select! {
            () = link.wake.notified() => {}
            () = std::future::ready(()), if sent == Sent::Some => {}
            ready = stream.writable(), if sent == Sent::Blocked => ready?,
            ready = stream.readable() => {
                ready?;
                if !read(links, key, transport, &mut inbox)? {
                    return Ok(());
                }
            }
        }
    }
}

/// Reads what is there and hands on all whole frames. False when the peer has closed.
fn read(links: &Links, (owner, link): Key, transport: &Transport, inbox: &mut Inbox) -> io::Result<bool> {
    match inbox.read(transport) {
        Ok(0) => return Ok(false),
        Ok(_) => {}
        Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(true),
        Err(error) => return Err(error),
    }
    while let Some(frame) = inbox.next_frame().map_err(io::Error::other)? {
        links.owners.deliver(owner, Input::LinkFrame { link, frame });
    }
    Ok(true)
}

#[cfg(test)]
mod tests;
