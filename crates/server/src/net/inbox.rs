//! What has been read from one connection and not yet handed on.

use super::transport::Transport;
use bytes::{BufMut as _, Bytes, BytesMut};
use std::io;
use std::sync::Arc;
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use wire::ApiKey;
use wire::frame::{FrameError, SIZE_BYTES, frame_size};

/// Room that is made for the first read of a connection.
const READ_BYTES_MIN: usize = 4 << 10;
/// The buffer for a read of unknown length, at most.
const READ_BYTES_MAX: usize = 64 << 10;
/// The buffer for the rest of a frame, at most.
const FRAME_READ_BYTES_MAX: usize = 256 << 10;
/// What is left of a frame is read to its exact end if it is at least this: nothing of the next frame then lies
/// behind it, so that no record byte is ever moved and the same memory is used again and again.
const EXACT_BYTES_MIN: usize = 8 << 10;
/// Frames up to this size need no leave: connections are counted, and each may have so much.
const FREE_BYTES_MAX: usize = 64 << 10;
/// The buffer of a larger frame begins with its size, up to this, and doubles when it is full.
const FIRST_BYTES_MAX: usize = 2 << 20;
/// What one read of a TLS connection can bring: 64 KiB, and a record that had begun.
const DECRYPTED_BYTES_MAX: usize = 80 << 10;
/// The unit of the budget.
const UNIT_BYTES: usize = 1 << 10;

/// The memory for incoming large frames of all connections. If it is used up, connections wait; a client that stalls
/// gives its share back after half a minute.
#[derive(Clone, Debug)]
pub(crate) struct Arriving {
    units: Arc<Semaphore>,
    total: usize,
}

impl Arriving {
    /// `None` for no limit.
    pub(crate) fn new(bytes_max: Option<u64>) -> Self {
        Self::of(bytes_max.and_then(|bytes| usize::try_from(bytes).ok()).unwrap_or(usize::MAX))
    }

    fn of(bytes: usize) -> Self {
        let total = (bytes / UNIT_BYTES).min(Semaphore::MAX_PERMITS);
        Self { units: Arc::new(Semaphore::new(total)), total }
    }

    /// Waits for its turn.
    pub(crate) async fn leave(&self, units: u32) -> Option<OwnedSemaphorePermit> {
        // Fails only if the semaphore is closed, which does not happen.
        self.units.clone().acquire_many_owned(units).await.ok()
    }
}

/// A frame that counts against the budget as long as any part of it is in use.
struct Charged {
    frame: Bytes,
    _leave: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Charged {
    fn as_ref(&self) -> &[u8] {
        &self.frame
    }
}

/// Received bytes. Memory grows with the bytes that arrive, so that a large size field alone reserves little. A large frame takes
/// its buffer along: the connection keeps only what small frames need.
#[derive(Debug)]
pub(crate) struct Inbox {
    buffer: BytesMut,
    /// Room for the next read.
    room: usize,
    frame_bytes_max: usize,
    arriving: Arriving,
    /// The leave that the frame under way has.
    leave: Option<OwnedSemaphorePermit>,
}

impl Inbox {
    pub(crate) fn new(frame_bytes_max: usize, arriving: Arriving) -> Self {
        Self { buffer: BytesMut::new(), room: READ_BYTES_MIN, frame_bytes_max, arriving, leave: None }
    }

    /// Sets the size of the largest frame.
    pub(crate) const fn limit(&mut self, frame_bytes_max: usize) {
        self.frame_bytes_max = frame_bytes_max;
    }

    /// What has to be waited for before more is read: units of memory. `None` if reading may go on.
    pub(crate) fn needs(&mut self) -> Option<u32> {
        let size = frame_size(&self.buffer, self.frame_bytes_max).ok().flatten()?;
        if size <= FREE_BYTES_MAX || self.leave.is_some() {
            return None;
        }
        // A frame larger than the whole budget is received alone.
        let units = u32::try_from(size.div_ceil(UNIT_BYTES).min(self.arriving.total)).ok()?;
        match self.arriving.units.clone().try_acquire_many_owned(units) {
            Ok(leave) => {
                self.leave = Some(leave);
                None
            }
            Err(_) => Some(units),
        }
    }

    /// What [`Inbox::needs`] asked for.
    pub(crate) fn take(&mut self, leave: Option<OwnedSemaphorePermit>) {
        self.leave = leave;
    }

    /// True between frames.
    pub(crate) fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// Gives the memory back, if nothing is in it.
    pub(crate) fn release(&mut self) {
        if self.buffer.is_empty() {
            self.buffer = BytesMut::new();
            self.room = READ_BYTES_MIN;
        }
    }

    /// Reads once. `WouldBlock` when nothing is there, zero at the end.
    pub(crate) fn read(&mut self, transport: &Transport) -> io::Result<usize> {
        match transport.session() {
            Some(session) => {
                self.make_room_for_large(DECRYPTED_BYTES_MAX);
                transport.read_encrypted(session, &mut self.buffer)
            }
            None => self.read_plain(transport.socket()),
        }
    }

    fn read_plain(&mut self, stream: &TcpStream) -> io::Result<usize> {
        let left = self.left();
        let exact = left.filter(|left| *left >= EXACT_BYTES_MIN);
        let room = exact.map_or(self.room.min(READ_BYTES_MAX), |left| left.min(self.room));
        let room = self.make_room_for_large(0).unwrap_or(room);
        self.buffer.reserve(room);
        let read = stream.try_read_buf(&mut (&mut self.buffer).limit(room))?;
        if read < room {
            // The socket is empty. Later bytes cause another event, and the end of the stream is noted separately.
            let _emptied =
                stream.try_io(Interest::READABLE, || io::Result::<()>::Err(io::ErrorKind::WouldBlock.into()));
        }
        self.note(read, room);
        Ok(read)
    }

    /// If a large frame is arriving, makes room for its next part, whose size is returned, and for `beyond` bytes after that.
    fn make_room_for_large(&mut self, beyond: usize) -> Option<usize> {
        let (have, left) = (self.buffer.len(), self.left().filter(|left| *left > 0)?);
        if have + left <= SIZE_BYTES + FREE_BYTES_MAX {
            return None;
        }
        let part = left.min(FRAME_READ_BYTES_MAX);
        if self.buffer.capacity() < have + part + beyond {
            // `reserve` could allocate twice what the budget has granted.
            let mut larger =
                BytesMut::with_capacity((have + left).min(FIRST_BYTES_MAX.max(2 * have)) + beyond);
            larger.extend_from_slice(&self.buffer);
            self.buffer = larger;
        }
        Some(part)
    }

    /// The missing bytes of a frame that has started to arrive. An invalid size is found later.
    fn left(&self) -> Option<usize> {
        let size = frame_size(&self.buffer, self.frame_bytes_max).ok().flatten()?;
        (SIZE_BYTES + size).checked_sub(self.buffer.len())
    }

    /// A read that filled its room is followed by a larger one, a small one by a smaller.
    fn note(&mut self, read: usize, room: usize) {
        if read >= room {
            self.room = (self.room * 4).min(FRAME_READ_BYTES_MAX);
        } else if read < self.room / 8 {
            self.room = (self.room / 2).max(READ_BYTES_MIN);
        }
    }

    /// Whether the next bytes are the header of a TLS handshake record.
    pub(crate) fn has_tls_handshake(&self) -> bool {
        self.buffer.starts_with(&[22, 3])
    }

    /// The next whole frame, without its size.
    pub(crate) fn next_frame(&mut self) -> Result<Option<Bytes>, FrameError> {
        let Some(frame) = wire::split_frame(&mut self.buffer, self.frame_bytes_max)? else { return Ok(None) };
        if frame.len() > FREE_BYTES_MAX {
            // If the next frame is large as well, what the next read brings is copied.
            (self.buffer, self.room) = (BytesMut::from(&self.buffer[..]), READ_BYTES_MIN);
        }
        // Records can wait for their validation or their transaction. Other requests may wait for later ones, as JoinGroup does,
        // and must not keep those from being read.
        let leave = self.leave.take().filter(|_| frame.starts_with(&ApiKey::Produce.code().to_be_bytes()));
        Ok(Some(match leave {
            Some(leave) => Bytes::from_owner(Charged { frame, _leave: leave }),
            None => frame,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inbox(arriving: &Arriving, size: usize) -> Inbox {
        let mut inbox = Inbox::new(100 << 20, arriving.clone());
        inbox.buffer.put_i32(i32::try_from(size).unwrap());
        inbox
    }

    #[test]
    fn large_frames_wait_until_there_is_memory_for_them() {
        let arriving = Arriving::of(256 << 10);
        let mut first = inbox(&arriving, 200 << 10);
        let mut second = inbox(&arriving, 100 << 10);
        assert_eq!(first.needs(), None);
        assert_eq!(second.needs(), Some(100));
        assert_eq!(inbox(&arriving, 64 << 10).needs(), None, "small frames come always");
        first.buffer.put_bytes(0, 200 << 10);
        assert_eq!(first.next_frame().unwrap().unwrap().len(), 200 << 10);
        assert_eq!(second.needs(), None);
    }

    /// Receives the rest of a large frame.
    fn receive(inbox: &mut Inbox, fill: u8) {
        assert_eq!(inbox.needs(), None);
        while let Some(part) = inbox.make_room_for_large(0) {
            inbox.buffer.put_bytes(fill, part);
        }
    }

    #[test]
    fn a_large_frame_takes_no_more_than_its_size_and_leaves_no_memory_behind() {
        for size in [70_000, 1_100_000, 9_000_000] {
            let mut inbox = inbox(&Arriving::new(None), size);
            receive(&mut inbox, 1);
            assert_eq!(inbox.buffer.capacity(), SIZE_BYTES + size);
            inbox.buffer.put_u8(7);
            let frame = inbox.next_frame().unwrap().unwrap();
            assert!(frame.is_unique(), "the connection shares its allocation");
            assert_eq!((frame.len(), &inbox.buffer[..]), (size, &[7][..]));
        }
    }

    #[test]
    fn records_count_against_the_budget_until_they_are_dropped() {
        let arriving = Arriving::of(256 << 10);
        let (mut first, mut second) = (inbox(&arriving, 200 << 10), inbox(&arriving, 100 << 10));
        receive(&mut first, 0);
        let records = first.next_frame().unwrap().unwrap().slice(100..);
        assert_eq!(second.needs(), Some(100));
        drop(records);
        assert_eq!(second.needs(), None);
    }

    #[test]
    fn a_frame_larger_than_the_budget_is_read_alone() {
        let arriving = Arriving::of(256 << 10);
        let mut large = inbox(&arriving, 50 << 20);
        assert_eq!(large.needs(), None);
        assert_eq!(inbox(&arriving, 65 << 10).needs(), Some(65));
        drop(large);
        assert_eq!(inbox(&arriving, 65 << 10).needs(), None, "a connection that ends gives back what it had");
    }
}
