//! Drives one owner of connections on one thread: a current-thread runtime, a task per connection, a mailbox.

use super::links::OwnLinks;
use super::router::{Accepted, Router, ToReactor};
use crate::net::admission::Admitted;
use crate::net::idle_timeout::IdleTimeout;
use crate::net::inbox::{Arriving, Inbox};
use crate::net::outbox::{Outbox, Sent};
use crate::net::transport::Transport;
use crate::process::clock::Clock;
use crate::process::logging;
use base::{Instant, Now};
use broker::loggers::NETWORK;
use broker::{ConnId, Effects, Input, Mail, Owner, Reactor};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::rc::Rc;
use std::task::Context;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::sync::mpsc::{Sender, UnboundedReceiver};

/// Bytes that may wait on one connection before its requests are no longer read.
const OUTBOX_BYTES_MAX: u64 = 64 << 20;

/// Messages that are handled together at most.
const MESSAGES_MAX: usize = 256;

/// How long a TLS handshake may take.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);

/// How long a client may take to log in.
const LOGIN_MAX: Duration = Duration::from_secs(10);

/// An owner of connections as its shell sees it.
pub(crate) trait Core: 'static {
    fn owner(&self) -> Owner;
    fn start(&mut self, now: Now, fx: &mut Effects);
    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects);
    /// Whether more requests of a connection are taken.
    fn may_read(&self, conn: ConnId) -> bool;
    /// How many requests of a connection wait for their replies.
    fn in_flight(&self, conn: ConnId) -> usize;
    /// The largest request of a client that still has to log in; `None` if it has, or need not.
    fn login_bytes_max(&self, _conn: ConnId) -> Option<usize> {
        None
    }
    /// Whether it is a connection of another node.
    fn is_peer(&self, conn: ConnId) -> bool;
    /// A TLS handshake has failed.
    fn note_rejected(&self, _host: IpAddr, _listener: &str, _why: &str, _now: Instant) {}
    /// An established connection uses another security protocol than its listener.
    fn note_failed_login(&self, _conn: ConnId, _why: &str) {}
    /// A request exceeds its size limit.
    fn note_too_large(&self) {}
    /// All effects so far are carried out.
    fn note_done(&mut self, now: impl FnOnce() -> Instant);
    /// True once it has ended.
    fn is_over(&self) -> bool;
}

impl Core for Reactor {
    fn owner(&self) -> Owner {
        Owner::Reactor(self.id())
    }
    fn start(&mut self, _now: Now, _fx: &mut Effects) {}
    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        Self::handle(self, now, input, fx);
    }
    fn may_read(&self, conn: ConnId) -> bool {
        Self::may_read(self, conn)
    }
    fn in_flight(&self, conn: ConnId) -> usize {
        Self::in_flight(self, conn)
    }
    fn login_bytes_max(&self, conn: ConnId) -> Option<usize> {
        Self::login_bytes_max(self, conn)
    }
    fn is_peer(&self, conn: ConnId) -> bool {
        Self::is_peer(self, conn)
    }
    fn note_rejected(&self, host: IpAddr, listener: &str, why: &str, now: Instant) {
        Self::note_rejected(self, host, listener, why, now);
    }
    fn note_failed_login(&self, conn: ConnId, why: &str) {
        Self::note_failed_login(self, conn, why);
    }
    fn note_too_large(&self) {
        self.limits().note(broker::Limit::RequestSize);
    }
    fn note_done(&mut self, now: impl FnOnce() -> Instant) {
        Self::note_done(self, now);
    }
    fn is_over(&self) -> bool {
        false
    }
}

/// Limits that the shell enforces.
#[derive(Clone, Debug)]
pub(crate) struct Limits {
    pub(crate) frame_bytes_max: usize,
    pub(crate) arriving: Arriving,
    pub(crate) idle_max: Option<Duration>,
}

/// A connection as the shell sees it.
#[derive(Default)]
struct Handle {
    outbox: RefCell<Outbox>,
    wake: Notify,
    closing: RefCell<bool>,
}

struct Shell<C> {
    core: RefCell<C>,
    mailbox: RefCell<UnboundedReceiver<ToReactor>>,
    /// How many connections there have been.
    accepted: Cell<u64>,
    links: RefCell<OwnLinks>,
    connections: RefCell<BTreeMap<ConnId, Rc<Handle>>>,
    router: Router,
    clock: Clock,
    limits: Limits,
    wake_at: RefCell<Option<Instant>>,
    timer: Notify,
    /// True once no more requests are accepted.
    draining: Cell<bool>,
    /// Dropped when all requests are answered.
    drained: RefCell<Option<Sender<()>>>,
    over: Notify,
}

/// Runs an owner of connections until it is over.
pub(crate) fn run<C: Core>(
    core: C,
    mailbox: UnboundedReceiver<ToReactor>,
    router: Router,
    clock: Clock,
    limits: Limits,
) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build()?;
    let shell = Rc::new(Shell {
        core: RefCell::new(core),
        mailbox: RefCell::new(mailbox),
        accepted: Cell::default(),
        links: RefCell::default(),
        connections: RefCell::default(),
        router,
        clock,
        limits,
        wake_at: RefCell::default(),
        timer: Notify::new(),
        draining: Cell::default(),
        drained: RefCell::default(),
        over: Notify::new(),
    });
    let local = tokio::task::LocalSet::new();
    local.spawn_local(timer(shell.clone()));
    local.block_on(&runtime, async move {
        tokio::select! {
            () = receive(&shell) => {}
            () = shell.over.notified() => {}
        }
    });
    Ok(())
}

/// Handles messages as they arrive.
async fn receive<C: Core>(shell: &Rc<Shell<C>>) {
    let mut effects = Effects::default();
    shell.core.borrow_mut().start(shell.clock.now(), &mut effects);
    shell.carry_out(effects);
    let mut messages = Vec::new();
    let next = |context: &mut Context<'_>, messages: &mut Vec<ToReactor>| {
        shell.mailbox.borrow_mut().poll_recv_many(context, messages, MESSAGES_MAX)
    };
    while poll_fn(|context| next(context, &mut messages)).await > 0 {
        handle_messages(shell, messages.drain(..));
    }
}

/// Handles the messages that are there, before requests are. Another thread sends them before it answers a client, and
/// the client's next request must find what the answer said, over whatever connection it comes.
fn catch_up<C: Core>(shell: &Rc<Shell<C>>) {
    let messages: Vec<ToReactor> = {
        let mut mailbox = shell.mailbox.borrow_mut();
        let waiting = mailbox.len();
        std::iter::from_fn(|| mailbox.try_recv().ok()).take(waiting).collect()
    };
    if !messages.is_empty() {
        handle_messages(shell, messages.into_iter());
    }
}

/// Handles messages together, and carries out their effects once.
fn handle_messages<C: Core>(shell: &Rc<Shell<C>>, messages: impl Iterator<Item = ToReactor>) {
    let mut effects = Effects::default();
    for message in messages {
        match message {
            ToReactor::Input(input) => shell.handle(input, &mut effects),
            ToReactor::Connection(accepted) => {
                shell.accepted.update(|count| count + 1);
                take_in(shell, ConnId(shell.accepted.get()), accepted);
            }
            ToReactor::Ping(sender) => drop(sender),
            ToReactor::Drain(done) => {
                shell.draining.set(true);
                *shell.drained.borrow_mut() = Some(done);
            }
        }
    }
    shell.carry_out(effects);
    shell.note_drained();
}

/// Sends ticks to the owner when they are due.
async fn timer<C: Core>(shell: Rc<Shell<C>>) {
    loop {
        let at = *shell.wake_at.borrow();
        match at {
            None => shell.timer.notified().await,
            Some(at) => {
                let sleep = tokio::time::sleep(shell.clock.until(at));
                tokio::select! {
                    () = sleep => {
                        *shell.wake_at.borrow_mut() = None;
                        shell.input(Input::Tick);
                    }
                    () = shell.timer.notified() => {}
                }
            }
        }
    }
}

fn take_in<C: Core>(shell: &Rc<Shell<C>>, conn: ConnId, accepted: Accepted) {
    let Accepted { stream, peer, listener, mut admitted, tls, is_tls_optional } = accepted;
    let prepared = stream.set_nonblocking(true).and_then(|()| stream.set_nodelay(true));
    let stream = prepared.and_then(|()| TcpStream::from_std(stream));
    let stream = match stream {
        Ok(stream) => stream,
        Err(error) => {
            return tracing::warn!(target: NETWORK, %peer, %error, "a connection was lost as it came");
        }
    };
    let shell = shell.clone();
    tokio::task::spawn_local(async move {
        let mut inbox = Inbox::new(shell.limits.frame_bytes_max, shell.limits.arriving.clone());
        let begun = tokio::select! {
            begun = Transport::begin(stream, (tls, is_tls_optional), &mut inbox) => begun,
            () = tokio::time::sleep(HANDSHAKE_MAX) => Err(io::ErrorKind::TimedOut.into()),
            () = admitted.replaced() => Err(replaced()),
        };
        let transport = match begun {
            Ok(transport) => transport,
            Err(error) => {
                let why = format!("TLS handshake failed: {}", explained(&error));
                // A TCP probe only connects and disconnects.
                if error.get_ref().is_some_and(|inner| inner.is::<rustls::Error>()) {
                    shell.core.borrow().note_rejected(peer.ip(), &listener, &why, shell.clock.now().mono);
                }
                return tracing::warn!(target: NETWORK, %peer, %listener, "{why}");
            }
        };
        admitted.watch(transport.weak_socket());
        let handle = Rc::new(Handle::default());
        shell.connections.borrow_mut().insert(conn, handle.clone());
        tracing::debug!(target: NETWORK, %peer, "a client has connected");
        shell.input(Input::Connected { conn, peer, listener, subject: transport.client_subject() });
        let ended = serve(&shell, conn, &handle, &transport, inbox, &mut admitted).await;
        if let Err(error) = ended
            && !matches!(error.kind(), io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe)
        {
            tracing::debug!(target: NETWORK, %error, "a connection ended");
        }
        drop(admitted);
        shell.connections.borrow_mut().remove(&conn);
        shell.input(Input::Closed { conn });
        shell.note_drained();
    });
}

/// What most likely is the matter, where rustls only says what it has found.
fn explained(error: &io::Error) -> String {
    let found = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    if let Some(rustls::Error::InvalidMessage(_)) = found {
        return "the client does not use TLS; set security.protocol=SSL in its configuration, or listener.security.protocol.map if it is a node".to_owned();
    }
    if let Some(rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer)) = found {
        return format!(
            "{error}; add its CA to the trust store, or the certificate itself if it has the same subject as its CA"
        );
    }
    tls::explained(error)
}

/// Reads frames and sends replies until either side closes.
async fn serve<C: Core>(
    shell: &Rc<Shell<C>>,
    conn: ConnId,
    handle: &Handle,
    transport: &Transport,
    mut inbox: Inbox,
    admitted: &mut Admitted,
) -> io::Result<()> {
    let stream = transport.socket();
    let login_until = tokio::time::Instant::now() + LOGIN_MAX;
    let mut has_to_log_in = true;
    // The first request may have come with the end of the handshake.
    inbox.limit(shell.core.borrow().login_bytes_max(conn).unwrap_or(shell.limits.frame_bytes_max));
    if !inbox.is_empty() && !hand_on(shell, conn, stream, &mut inbox, admitted) {
        return Ok(());
    }
    let mut idle_timeout = IdleTimeout::new(shell.limits.idle_max);
    loop {
        let sent = handle.outbox.borrow_mut().send(transport)?;
        if *handle.closing.borrow() && sent == Sent::All {
            return Ok(());
        }
        if sent == Sent::All {
            shell.note_drained();
        }
        if sent == Sent::Some {
            // Lets other tasks run.
            tokio::task::yield_now().await;
            continue;
        }
        // The core has forgotten a connection that is being closed. Its deadline for the login remains.
        if has_to_log_in && !*handle.closing.borrow() {
            let login_bytes_max = shell.core.borrow().login_bytes_max(conn);
            has_to_log_in = login_bytes_max.is_some();
            inbox.limit(login_bytes_max.unwrap_or(shell.limits.frame_bytes_max));
        }
        if !has_to_log_in {
            admitted.note_logged_in(|| shell.core.borrow().is_peer(conn));
        }
        let needs = inbox.needs();
        let reads = needs.is_none() && shell.may_read(conn, handle);
        tokio::select! {
            biased;
            () = handle.wake.notified() => idle_timeout.note_response(),
            ready = stream.writable(), if sent == Sent::Blocked => ready?,
            leave = shell.limits.arriving.leave(needs.unwrap_or(0)), if needs.is_some() => inbox.take(leave),
            ready = stream.readable(), if reads => {
                ready?;
                if !read(shell, conn, transport, &mut inbox, admitted)? {
                    return Ok(());
                }
                idle_timeout.note_activity(!inbox.is_empty());
            }
            () = login_timeout(login_until), if has_to_log_in || admitted.is_on_probation() => {
                return Err(io::Error::new(io::ErrorKind::TimedOut, "the client does not authenticate"));
            }
            () = admitted.replaced() => return Err(replaced()),
            over = idle_timeout.wait() => {
                inbox.release();
                let waits_for_us = !reads || sent != Sent::All || !shell.is_quiet(conn);
                if over && (!waits_for_us || *handle.closing.borrow()) {
                    return Ok(());
                }
            }
        }
    }
}

fn replaced() -> io::Error {
    io::Error::new(
        io::ErrorKind::TimedOut,
        "replaced by a new connection, because the client has not authenticated",
    )
}

/// A function, so that the timer is only made for connections that wait for a login.
async fn login_timeout(until: tokio::time::Instant) {
    tokio::time::sleep_until(until).await;
}

/// Reads what is there and hands on all whole frames. False when the peer has closed or must be closed.
fn read<C: Core>(
    shell: &Rc<Shell<C>>,
    conn: ConnId,
    transport: &Transport,
    inbox: &mut Inbox,
    admitted: &mut Admitted,
) -> io::Result<bool> {
    match inbox.read(transport) {
        Ok(0) => Ok(false),
        Ok(_) => {
            catch_up(shell);
            Ok(hand_on(shell, conn, transport.socket(), inbox, admitted))
        }
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(true),
        Err(error) => Err(error),
    }
}

/// Hands on all whole frames. False when the connection must be closed.
fn hand_on<C: Core>(
    shell: &Rc<Shell<C>>,
    conn: ConnId,
    stream: &TcpStream,
    inbox: &mut Inbox,
    admitted: &mut Admitted,
) -> bool {
    let mut effects = Effects::default();
    let mut alive = true;
    loop {
        match inbox.next_frame() {
            Ok(Some(frame)) if !admitted.allows(&frame, || shell.core.borrow().is_peer(conn)) => {
                alive = false;
                break;
            }
            Ok(Some(frame)) => shell.handle(Input::Frame { conn, frame }, &mut effects),
            Ok(None) => break,
            Err(error) => {
                if matches!(error, wire::FrameError::TooLarge { .. }) && !inbox.has_tls_handshake() {
                    shell.core.borrow().note_too_large();
                }
                let (peer, mut error) = (stream.peer_addr(), error.to_string());
                if inbox.has_tls_handshake() {
                    "it uses TLS, but the listener does not".clone_into(&mut error);
                    shell.core.borrow().note_failed_login(conn, &error);
                }
                tracing::warn!(target: NETWORK, ?peer, %error, "closing a connection that sends no Kafka frames");
                alive = false;
                break;
            }
        }
    }
    shell.carry_out(effects);
    alive
}

impl<C: Core> Shell<C> {
    fn input(&self, input: Input) {
        let mut effects = Effects::default();
        self.handle(input, &mut effects);
        self.carry_out(effects);
    }

    fn handle(&self, input: Input, effects: &mut Effects) {
        if self.links.borrow_mut().admit(&input) {
            self.core.borrow_mut().handle(self.clock.now(), input, effects);
        }
    }

    fn may_read(&self, conn: ConnId, handle: &Handle) -> bool {
        !*handle.closing.borrow()
            && handle.outbox.borrow().bytes < OUTBOX_BYTES_MAX
            && !self.is_drained(conn)
            && self.core.borrow().may_read(conn)
    }

    /// While draining, clients cannot send more requests. Connections of other nodes stay open, because the last
    /// requests may need them.
    fn is_drained(&self, conn: ConnId) -> bool {
        self.draining.get() && !self.core.borrow().is_peer(conn)
    }

    /// True when no request of this connection waits for its reply.
    fn is_quiet(&self, conn: ConnId) -> bool {
        self.core.borrow().in_flight(conn) == 0
    }

    fn carry_out(&self, effects: Effects) {
        let own = self.core.borrow().owner();
        let mut queue = VecDeque::from([effects]);
        while let Some(mut effects) = queue.pop_front() {
            self.links.borrow_mut().note(&effects);
            self.router.links(own, &mut effects);
            for job in effects.jobs {
                self.router.job(own, job);
            }
            let mut more = Effects::default();
            for (owner, mail) in effects.mail {
                self.deliver(own, owner, mail, &mut more);
            }
            queue.push_back(more);
            for (conn, reply) in effects.responses {
                self.with_connection(conn, |handle| handle.outbox.borrow_mut().push(reply));
            }
            for conn in effects.close {
                self.with_connection(conn, |handle| *handle.closing.borrow_mut() = true);
            }
            for conn in effects.resumed {
                self.with_connection(conn, |_| {});
            }
            logging::owners::log(own, &effects.log);
            self.note_wake(effects.wake_at);
            if let Some(reason) = effects.fatal {
                self.router.fatal(reason);
            }
            queue.retain(|effects| !effects.is_empty());
        }
        self.core.borrow_mut().note_done(|| self.clock.now().mono);
        if self.core.borrow().is_over() {
            self.over.notify_one();
        }
    }

    fn deliver(&self, own: Owner, owner: Owner, mail: Mail, more: &mut Effects) {
        if owner == own {
            self.core.borrow_mut().handle(self.clock.now(), Input::Mail(mail), more);
        } else {
            self.router.mail(owner, mail);
        }
    }

    fn with_connection(&self, conn: ConnId, act: impl FnOnce(&Handle)) {
        if let Some(handle) = self.connections.borrow().get(&conn) {
            act(handle);
            handle.wake.notify_one();
        }
    }

    fn note_wake(&self, wake_at: Option<Instant>) {
        let mut current = self.wake_at.borrow_mut();
        if let Some(at) = wake_at
            && current.is_none_or(|old| at < old)
        {
            *current = Some(at);
            self.timer.notify_one();
        }
    }

    /// Reports the end of draining once every connection has its responses.
    fn note_drained(&self) {
        if self.drained.borrow().is_none() {
            return;
        }
        let quiet = |(conn, handle): (&ConnId, &Rc<Handle>)| {
            self.core.borrow().is_peer(*conn) || (handle.outbox.borrow().is_empty() && self.is_quiet(*conn))
        };
        if self.connections.borrow().iter().all(quiet) {
            // Dropping the sender is the signal.
            self.drained.borrow_mut().take();
        }
    }
}
