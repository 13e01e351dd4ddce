//! What waits to be sent on one connection.

use super::transport::Transport;
use broker::{EncodedFrame, Fragment};
use bytes::{Buf, Bytes};
use rustix::net::{SendAncillaryBuffer, SendFlags, sendmsg};
use rustls::Connection;
use seglog::disk::DiskFile;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::{self, Write as _};
use std::os::fd::AsFd;
use std::sync::Arc;
use tokio::io::Interest;
use tokio::net::TcpStream;

/// File ranges up to this size are read and sent with what surrounds them; larger ones go by `sendfile`.
const COPY_BYTES_MAX: u32 = 16 << 10;
/// The bytes of a file that are read at once to be encrypted.
const ENCRYPTED_BYTES_MAX: u32 = 128 << 10;
/// The bytes that a connection may send before others get their turn.
const TURN_BYTES_MAX: u64 = 1 << 20;

/// What waits to be sent on one connection.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    queue: VecDeque<Fragment>,
    /// Bytes in the queue.
    pub(crate) bytes: u64,
}

/// How a turn of sending ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sent {
    /// Nothing is left.
    All,
    /// The turn is over, more can be sent.
    Some,
    /// The socket takes no more at the moment.
    Blocked,
}

impl Outbox {
    pub(crate) fn push(&mut self, response: EncodedFrame) {
        self.bytes += response.len();
        self.queue.extend(response.fragments.into_iter().filter_map(|fragment| match &fragment {
            Fragment::File { length: 0, .. } => None,
            Fragment::File { file, position, length } => {
                Some(file.in_memory(*position, (*length).into()).map_or(fragment, Fragment::Bytes))
            }
            Fragment::Bytes(_) => Some(fragment),
        }));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Sends as much as the socket and the turn allow.
    pub(crate) fn send(&mut self, transport: &Transport) -> io::Result<Sent> {
        match transport.session() {
            Some(session) => self.send_encrypted(transport, session),
            None => self.send_plain(transport.socket()),
        }
    }

    fn send_encrypted(&mut self, transport: &Transport, session: &RefCell<Connection>) -> io::Result<Sent> {
        let mut turn = TURN_BYTES_MAX;
        loop {
            if !transport.write_encrypted(session)? {
                return Ok(Sent::Blocked);
            }
            if self.queue.is_empty() {
                return Ok(Sent::All);
            }
            if turn == 0 {
                return Ok(Sent::Some);
            }
            self.load_for_encryption()?;
            let mut parts = self.leading_bytes();
            // What is encrypted needs memory until the socket has taken it.
            let mut room = ENCRYPTED_BYTES_MAX as usize;
            for part in &mut parts {
                part.truncate(room);
                room -= part.len();
            }
            let slices: Vec<io::IoSlice<'_>> = parts.iter().map(|bytes| io::IoSlice::new(bytes)).collect();
            let encrypted = session.borrow_mut().writer().write_vectored(&slices)?;
            self.advance_bytes(encrypted);
            self.bytes -= encrypted as u64;
            turn = turn.saturating_sub(encrypted as u64);
        }
    }

    /// Reads the next piece of a file that is at the front: encryption needs it in memory.
    fn load_for_encryption(&mut self) -> io::Result<()> {
        self.load_small_files()?;
        let Some(Fragment::File { file, position, length }) = self.queue.front_mut() else { return Ok(()) };
        let piece = read_range(file, *position, ENCRYPTED_BYTES_MAX.min(*length))?;
        self.advance_file(piece.len());
        self.queue.push_front(Fragment::Bytes(piece));
        Ok(())
    }

    fn send_plain(&mut self, stream: &TcpStream) -> io::Result<Sent> {
        let mut turn = TURN_BYTES_MAX;
        while !self.queue.is_empty() {
            if turn == 0 {
                return Ok(Sent::Some);
            }
            match self.send_some(stream) {
                Ok(sent) => {
                    self.bytes -= sent;
                    turn = turn.saturating_sub(sent);
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(Sent::Blocked),
                Err(error) => return Err(error),
            }
        }
        Ok(Sent::All)
    }

    fn send_some(&mut self, stream: &TcpStream) -> io::Result<u64> {
        self.load_small_files()?;
        match self.queue.front_mut() {
            Some(Fragment::Bytes(_)) => self.send_bytes(stream),
            Some(Fragment::File { file, position, length }) => {
                // Files of fragments further back may be closed until it is their turn.
                *file = file.clone().held_open().map_err(io::Error::other)?;
                let Some(descriptor) = file.descriptor() else {
                    return Err(io::Error::other("a file without a descriptor"));
                };
                let (mut from, count) = (*position, *length as usize);
                let sent = stream.try_io(Interest::WRITABLE, || {
                    Ok(rustix::fs::sendfile(stream.as_fd(), descriptor, Some(&mut from), count)?)
                })?;
                if sent == 0 {
                    // The file ends before the range: the frame's size field was sent already.
                    return Err(io::Error::new(
                        io::ErrorKind::UnexpectedEof,
                        "a log file is shorter than it was",
                    ));
                }
                self.advance_file(sent);
                Ok(sent as u64)
            }
            None => Ok(0),
        }
    }

    fn advance_file(&mut self, sent: usize) {
        let Some(Fragment::File { position, length, .. }) = self.queue.front_mut() else { return };
        *position += sent as u64;
        *length -= u32::try_from(sent).unwrap_or(*length);
        if *length == 0 {
            self.queue.pop_front();
        }
    }

    /// Reads small ranges near the front, so that they leave together with their surroundings.
    fn load_small_files(&mut self) -> io::Result<()> {
        for fragment in self.queue.iter_mut().take(IO_SLICES) {
            if let Fragment::File { file, position, length } = fragment
                && *length <= COPY_BYTES_MAX
            {
                *fragment = Fragment::Bytes(read_range(file, *position, *length)?);
            }
        }
        Ok(())
    }

    /// The fragments at the front that are in memory.
    fn leading_bytes(&self) -> Vec<Bytes> {
        let bytes_of = |fragment: &Fragment| match fragment {
            Fragment::Bytes(bytes) => Some(bytes.clone()),
            Fragment::File { .. } => None,
        };
        self.queue.iter().take(IO_SLICES).map_while(bytes_of).collect()
    }

    fn send_bytes(&mut self, stream: &TcpStream) -> io::Result<u64> {
        let parts = self.leading_bytes();
        let slices: Vec<io::IoSlice<'_>> = parts.iter().map(|bytes| io::IoSlice::new(bytes)).collect();
        // What precedes a file range waits for it in the socket, else the reader is woken for a few bytes.
        let more = matches!(self.queue.get(parts.len()), Some(Fragment::File { .. }));
        let flags = if more { SendFlags::NOSIGNAL | SendFlags::MORE } else { SendFlags::NOSIGNAL };
        let sent = stream.try_io(Interest::WRITABLE, || {
            Ok(sendmsg(stream, &slices, &mut SendAncillaryBuffer::default(), flags)?)
        })?;
        self.advance_bytes(sent);
        Ok(sent as u64)
    }

    fn advance_bytes(&mut self, mut count: usize) {
        while count > 0 {
            let Some(Fragment::Bytes(bytes)) = self.queue.front_mut() else { break };
            let taken = count.min(bytes.len());
            bytes.advance(taken);
            count -= taken;
            if bytes.is_empty() {
                self.queue.pop_front();
            }
        }
    }
}

fn read_range(file: &Arc<dyn DiskFile>, position: u64, length: u32) -> io::Result<Bytes> {
    let mut buffer = vec![0; length as usize];
    let read = file.read_at(&mut buffer, position).map_err(io::Error::other)?;
    if read < buffer.len() {
        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "a log file is shorter than it was"));
    }
    Ok(buffer.into())
}

/// Slices that one write takes.
const IO_SLICES: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;
    use seglog::disk::BufferFile;

    #[test]
    fn a_file_in_memory_is_not_left_to_sendfile() {
        let file: Arc<dyn DiskFile> = Arc::new(BufferFile(Bytes::from_static(b"0123456789")));
        let range = |position, length| Fragment::File { file: Arc::clone(&file), position, length };
        let mut outbox = Outbox::default();
        outbox.push(EncodedFrame { fragments: vec![range(2, 3), range(5, 0), range(8, 2)] });
        assert_eq!((outbox.leading_bytes().concat(), outbox.queue.len()), (b"23489".to_vec(), 2));
    }
}
