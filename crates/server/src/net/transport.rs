//! The bytes of a connection: as they are, or encrypted by TLS.

use super::inbox::Inbox;
use bytes::{Buf as _, BytesMut};
use rustls::{Connection, ServerConfig, ServerConnection};
use std::cell::RefCell;
use std::io::{self, BufRead as _, Read, Write};
use std::sync::{Arc, Weak};
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;

/// What is read from an encrypted connection at once.
const READ_BYTES: usize = 64 << 10;

/// How many messages of handshakes a thread handles before it serves its other connections again. Each costs up to a millisecond.
const HANDSHAKES_PER_TURN: usize = 4;

thread_local! {
    /// Handshakes wait here in the order of their arrival.
    static HANDSHAKES: Arc<Semaphore> = Arc::new(Semaphore::new(HANDSHAKES_PER_TURN));
    /// All connections of a thread read here; nothing stays in it.
    static ENCRYPTED: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_BYTES]);
}

/// A connection.
pub(crate) struct Transport {
    socket: Arc<TcpStream>,
    session: Option<RefCell<Connection>>,
}

/// Reads and writes without waiting.
struct NonBlocking<'a>(&'a TcpStream);

impl Read for NonBlocking<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(buffer)
    }
}

impl Write for NonBlocking<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn write_vectored(&mut self, slices: &[io::IoSlice<'_>]) -> io::Result<usize> {
        self.0.try_write_vectored(slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Transport {
    pub(crate) fn plain(socket: TcpStream) -> Self {
        Self { socket: Arc::new(socket), session: None }
    }

    pub(crate) fn tls(socket: TcpStream, session: Connection) -> Self {
        let mut session = session;
        // What is encrypted at once is bounded by the turns of the outbox.
        session.set_buffer_limit(None);
        Self { socket: Arc::new(socket), session: Some(RefCell::new(session)) }
    }

    /// The side of a TLS connection that accepts it.
    pub(crate) fn accepted(socket: TcpStream, tls: Option<&Arc<ServerConfig>>) -> io::Result<Self> {
        let Some(config) = tls else { return Ok(Self::plain(socket)) };
        let session = ServerConnection::new(config.clone()).map_err(io::Error::other)?;
        Ok(Self::tls(socket, session.into()))
    }

    /// Accepts a connection, with the handshake of TLS. If TLS is optional, the client decides.
    pub(crate) async fn begin(
        socket: TcpStream,
        (tls, is_optional): (Option<Arc<ServerConfig>>, bool),
        inbox: &mut Inbox,
    ) -> io::Result<Self> {
        let tls = if is_optional && !begins_tls(&socket).await? { None } else { tls };
        let transport = Self::accepted(socket, tls.as_ref())?;
        transport.handshake(inbox).await?;
        Ok(transport)
    }

    /// A handle by which another thread can shut the connection down.
    pub(crate) fn weak_socket(&self) -> Weak<TcpStream> {
        Arc::downgrade(&self.socket)
    }

    pub(crate) fn socket(&self) -> &TcpStream {
        &self.socket
    }

    /// The session, if the connection is encrypted.
    pub(crate) const fn session(&self) -> Option<&RefCell<Connection>> {
        self.session.as_ref()
    }

    /// The distinguished name in the certificate of the other side, if it has shown one.
    pub(crate) fn subject(&self) -> Option<String> {
        let session = self.session.as_ref()?.borrow();
        tls::subject(session.peer_certificates()?.first()?)
    }

    /// The same for a connection that a listener has accepted.
    pub(crate) fn client_subject(&self) -> Option<String> {
        crate::security::tls_files::client_subject(self.session.as_ref()?.borrow().peer_certificates()?)
    }

    /// Completes the TLS handshake. What follows it at once is in the inbox afterwards.
    pub(crate) async fn handshake(&self, inbox: &mut Inbox) -> io::Result<()> {
        let Some(session) = &self.session else { return Ok(()) };
        loop {
            while !self.write_encrypted(session)? {
                self.socket.writable().await?;
            }
            if !session.borrow().is_handshaking() {
                return Ok(());
            }
            self.socket.readable().await?;
            handshake_turn().await;
            match inbox.read(self) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Writes what is encrypted. False if the socket takes no more at the moment.
    pub(crate) fn write_encrypted(&self, session: &RefCell<Connection>) -> io::Result<bool> {
        let mut session = session.borrow_mut();
        while session.wants_write() {
            match session.write_tls(&mut NonBlocking(&self.socket)) {
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    /// Reads once and appends what it decrypts. `WouldBlock` if that is nothing yet, zero at the end.
    pub(crate) fn read_encrypted(
        &self,
        session: &RefCell<Connection>,
        into: &mut BytesMut,
    ) -> io::Result<usize> {
        ENCRYPTED.with_borrow_mut(|buffer| {
            let read = self.socket.try_read(buffer)?;
            if read == 0 {
                return Ok(0);
            }
            if read < buffer.len() {
                // The socket is empty: another read would only say so.
                let none = || io::Result::<()>::Err(io::ErrorKind::WouldBlock.into());
                let _emptied = self.socket.try_io(Interest::READABLE, none);
            }
            let before = into.len();
            let mut session = session.borrow_mut();
            let is_open = decrypt(&mut session, &buffer[..read], into).inspect_err(|_| {
                // An alert tells the other side why; if the socket does not take it, the connection ends all the same.
                let _ending = session.write_tls(&mut NonBlocking(&self.socket));
            })?;
            match into.len() - before {
                0 if is_open => Err(io::ErrorKind::WouldBlock.into()),
                count => Ok(count),
            }
        })
    }
}

/// Waits until a handshake may use the thread. The runtime looks at all sockets before a task that yields continues.
async fn handshake_turn() {
    let _turn = HANDSHAKES.with(Arc::clone).acquire_owned().await;
    tokio::task::yield_now().await;
}

/// Whether the first byte is that of a TLS handshake. A request begins with its size, which is never that large.
async fn begins_tls(socket: &TcpStream) -> io::Result<bool> {
    const HANDSHAKE: u8 = 22;
    let mut first = [0];
    Ok(socket.peek(&mut first).await? == 1 && first == [HANDSHAKE])
}

/// Appends the text of encrypted bytes. False once the other side has ended its stream.
fn decrypt(session: &mut Connection, mut bytes: &[u8], into: &mut BytesMut) -> io::Result<bool> {
    while bytes.has_remaining() {
        session.read_tls(&mut bytes)?;
        session.process_new_packets().map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        let mut text = session.reader();
        loop {
            let count = match text.fill_buf() {
                Ok([]) => return Ok(false),
                Ok(chunk) => {
                    into.extend_from_slice(chunk);
                    chunk.len()
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) => return Err(error),
            };
            text.consume(count);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    #[tokio::test]
    async fn other_tasks_run_between_handshakes() {
        static DONE: AtomicUsize = AtomicUsize::new(0);
        for _ in 0..100 {
            tokio::spawn(async {
                handshake_turn().await;
                DONE.fetch_add(1, Relaxed);
            });
        }
        while let before @ ..100 = DONE.load(Relaxed) {
            tokio::task::yield_now().await;
            assert!(DONE.load(Relaxed) - before <= 2 * HANDSHAKES_PER_TURN);
        }
    }
}
