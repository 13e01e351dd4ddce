//! Reads one LZ4 frame, block by block. Like Kafka's reader, it ignores what follows the frame.
//!
//! The frame decoder of `lz4_flex` copies its input, clears a buffer of the largest block size (up to 4 MiB) for each frame, and takes
//! an empty block or the end of the input for the end of the frame. Only block decoders are used.

use crate::stream::room;
use lz4_flex::block::{decompress_into, decompress_into_with_dict};
use std::hash::Hasher as _;
use std::io::{self, BufRead, Read};
use std::ops::Range;
use twox_hash::XxHash32;

const MAGIC: u32 = 0x184D_2204;
// The bits of the descriptor's first byte.
const VERSION_1: u8 = 0x40;
const INDEPENDENT_BLOCKS: u8 = 0x20;
const BLOCK_CHECKSUMS: u8 = 0x10;
const CONTENT_SIZE: u8 = 0x08;
const CONTENT_CHECKSUM: u8 = 0x04;
const OPTIONS: u8 = INDEPENDENT_BLOCKS | BLOCK_CHECKSUMS | CONTENT_SIZE | CONTENT_CHECKSUM;
/// In the size of a block that is not compressed.
const STORED: u32 = 1 << 31;
/// How far a linked block can refer back.
const WINDOW_BYTES: usize = 64 << 10;
/// A block cannot grow more: each further byte of a match's length stands for 255.
const GROWTH_MAX: usize = 255;

/// Whether the blocks of an LZ4 frame may refer to earlier ones. Kafka's Java client cannot read such a frame.
#[must_use]
pub fn has_linked_lz4_blocks(frame: &[u8]) -> bool {
    frame.get(size_of_val(&MAGIC)).is_some_and(|flags| flags & INDEPENDENT_BLOCKS == 0)
}

pub(crate) struct Reader<'a> {
    /// Not yet decompressed.
    input: &'a [u8],
    phase: Phase,
    /// Holds the present block. It never shrinks, so that it is cleared only once.
    buffer: Vec<u8>,
    /// The part of `buffer` that has not been read.
    unread: Range<usize>,
    /// The end of the output so far, if the blocks are linked.
    window: Vec<u8>,
    checksum: XxHash32,
    length: u64,
}

#[derive(Clone, Copy)]
enum Phase {
    Start,
    Blocks(Descriptor),
    End,
}

#[derive(Clone, Copy)]
struct Descriptor {
    flags: u8,
    block_bytes_max: usize,
    content_size: Option<u64>,
}

impl<'a> Reader<'a> {
    /// The content of `buffer` does not matter.
    pub(crate) fn new(input: &'a [u8], buffer: Vec<u8>) -> Self {
        let checksum = XxHash32::with_seed(0);
        Self { input, phase: Phase::Start, buffer, unread: 0..0, window: Vec::new(), checksum, length: 0 }
    }

    pub(crate) fn into_buffer(self) -> Vec<u8> {
        self.buffer
    }

    /// Here and below, `None` means that the frame is corrupt.
    fn descriptor(&mut self) -> Option<Descriptor> {
        self.number().filter(|magic| *magic == MAGIC)?;
        let start = self.input;
        let [flags, block_size] = self.array()?;
        let content_size =
            if flags & CONTENT_SIZE == 0 { None } else { Some(u64::from_le_bytes(self.array()?)) };
        let [_, checksum, ..] = XxHash32::oneshot(0, &start[..start.len() - self.input.len()]).to_le_bytes();
        let block_bytes_max = match block_size {
            0x40 => 64 << 10,
            0x50 => 256 << 10,
            0x60 => 1 << 20,
            0x70 => 4 << 20,
            _ => return None,
        };
        let is_valid = flags & !OPTIONS == VERSION_1 && self.array()? == [checksum];
        is_valid.then_some(Descriptor { flags, block_bytes_max, content_size })
    }

    /// Reads a block or the end mark, and returns what comes next.
    fn block(&mut self, frame: Descriptor) -> Option<Phase> {
        let size = self.number()?;
        if size == 0 {
            let is_whole = frame.content_size.is_none_or(|size| size == self.length)
                && (frame.flags & CONTENT_CHECKSUM == 0 || self.number()? == self.checksum.finish_32());
            return is_whole.then_some(Phase::End);
        }
        let length =
            usize::try_from(size & !STORED).ok().filter(|length| *length <= frame.block_bytes_max)?;
        let block = self.input.split_off(..length)?;
        if frame.flags & BLOCK_CHECKSUMS != 0 && self.number()? != XxHash32::oneshot(0, block) {
            return None;
        }
        let output = room(&mut self.buffer, frame.block_bytes_max.min(length * GROWTH_MAX));
        let length = if size & STORED != 0 {
            output[..length].copy_from_slice(block);
            length
        } else if self.window.is_empty() {
            independent_block(block, output)?
        } else {
            decompress_into_with_dict(block, output, &self.window).ok()?
        };
        if frame.flags & CONTENT_CHECKSUM != 0 {
            self.checksum.write(&output[..length]);
        }
        if frame.flags & INDEPENDENT_BLOCKS == 0 {
            // Not with every block, which may be tiny.
            if self.window.len() > 2 * WINDOW_BYTES {
                self.window.drain(..self.window.len() - WINDOW_BYTES);
            }
            self.window.extend_from_slice(&output[length.saturating_sub(WINDOW_BYTES)..length]);
        }
        (self.unread, self.length) = (0..length, self.length + length as u64);
        Some(Phase::Blocks(frame))
    }

    fn number(&mut self) -> Option<u32> {
        self.array().map(u32::from_le_bytes)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.input.split_off(..N)?.try_into().ok()
    }
}

/// The reference decoder is faster. It rejects a block whose last match is too near its end, which earlier releases have read.
fn independent_block(block: &[u8], output: &mut [u8]) -> Option<usize> {
    let room = i32::try_from(output.len()).ok()?;
    ::lz4::block::decompress_to_buffer(block, Some(room), output)
        .ok()
        .or_else(|| decompress_into(block, output).ok())
}

impl BufRead for Reader<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.unread.is_empty() {
            let next = match self.phase {
                Phase::Start => self.descriptor().map(Phase::Blocks),
                Phase::Blocks(frame) => self.block(frame),
                Phase::End => break,
            };
            self.phase = next.ok_or(io::ErrorKind::InvalidData)?;
        }
        Ok(&self.buffer[self.unread.clone()])
    }

    fn consume(&mut self, count: usize) {
        self.unread.start = self.unread.end.min(self.unread.start.saturating_add(count));
    }
}

impl Read for Reader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(buffer)?;
        self.consume(count);
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_may_end_soon_after_a_match_and_shows_nothing_of_the_buffer() {
        let mut output = [b'?'; 200];
        assert_eq!(independent_block(b"\x10a\x01\x00\x10b", &mut output), Some(6));
        assert_eq!(&output[..6], b"aaaaab");
        for (token, room) in (0x10..0x1f).flat_map(|token| [(token, 50), (token, 200)]) {
            let offset_zero = [&[token][..], b"a\0\0\xe0", &[b'b'; 14]].concat();
            output.fill(b'?');
            let length = independent_block(&offset_zero, &mut output[..room]).unwrap_or(0);
            assert!(!output[..length].contains(&b'?'));
        }
    }
}
