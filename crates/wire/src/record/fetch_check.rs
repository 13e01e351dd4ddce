//! A client's check of the base offsets in the fetch responses of one partition. A Kafka broker checks none.
//!
//! A response is cut at its [`SoundOffsets`]. If that leaves nothing, the next fetch is a probe at a later offset.

use super::{BatchError, BatchHeader, SoundOffsets, parse_batches};
use base::{EndOffset, planted};

/// The state between two responses.
#[derive(Clone, Copy, Debug, Default)]
pub struct FetchCheck {
    /// The last batch that was used.
    last: Option<BatchHeader>,
    doubt: Option<Doubt>,
}

/// Why the first batch of a response is not used.
#[derive(Clone, Copy, Debug)]
struct Doubt {
    /// The position of the client.
    from: EndOffset,
    batch: BatchHeader,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Batches overlap right after it. A probe from there lets an Ottla broker find the corruption and fail over.
    BeforeOverlap,
    /// It follows a gap and has no successor, like the last one of a segment. If its base offset is raised, a probe of its last
    /// offset returns another batch.
    Alone,
    Confirmed,
    Refuted,
}

impl FetchCheck {
    /// The offset to fetch, for a client that has the records before `from`.
    #[must_use]
    pub fn fetch_offset(&self, from: EndOffset) -> EndOffset {
        self.doubt.filter(|doubt| doubt.from == from).map_or(from, |doubt| match doubt.stage {
            Stage::BeforeOverlap => doubt.batch.end_offset(),
            Stage::Alone => EndOffset(doubt.batch.last_offset().0),
            Stage::Confirmed | Stage::Refuted => from,
        })
    }

    /// How many bytes of the response the client may use, which can be none. It fetches the rest again. After a response with an
    /// error code, it begins a new check.
    ///
    /// # Errors
    /// If a base offset at the client's position is corrupt.
    pub fn usable(
        &mut self,
        bytes: &[u8],
        from: EndOffset,
        high_watermark: EndOffset,
    ) -> Result<usize, BatchError> {
        let misplaced =
            |it: BatchHeader| BatchError::OffsetsNotIncreasing { expected: from.0, found: it.base_offset };
        self.doubt.take_if(|doubt| doubt.from != from);
        if let Some(doubt) = self.doubt.take_if(|doubt| doubt.stage == Stage::BeforeOverlap) {
            return Err(misplaced(doubt.batch));
        }
        let mut headers = parse_batches(bytes).map_while(Result::ok).map(|batch| *batch.header());
        let Some(first) = headers.next() else {
            self.doubt.take_if(|doubt| doubt.batch.end_offset() > high_watermark);
            return Ok(bytes.len());
        };
        let mut start = from;
        if let Some(Doubt { batch, stage, .. }) = self.doubt.take() {
            match (stage, batch.is_copy_of(&first)) {
                (Stage::Alone, false) => {
                    let agrees = agree(&batch, &first, batch.last_offset().0);
                    return Ok(self.hold(
                        from,
                        batch,
                        if agrees { Stage::Confirmed } else { Stage::Refuted },
                    ));
                }
                (Stage::Refuted, true) => return Err(misplaced(first)),
                (Stage::Alone | Stage::Confirmed, _) => start = EndOffset(batch.base_offset),
                // Compaction has replaced it meanwhile.
                (Stage::Refuted | Stage::BeforeOverlap, _) => {}
            }
        }
        let sound = SoundOffsets::of(bytes, start);
        let is_stuck = first.end_offset() <= from && sound.length < bytes.len();
        if is_stuck || self.is_overlapped(&first, headers.next(), from) {
            return Err(misplaced(first));
        }
        match (sound.last, sound.overlap) {
            (Some(last), None) => {
                self.last = Some(last);
                Ok(sound.length)
            }
            // The client stays a batch away: from there, Kafka would skip a lowered one, which looks like compaction.
            (Some(last), Some(_)) => match sound.length - usize::try_from(last.total_bytes()).unwrap_or(0) {
                0 => Ok(self.hold(from, last, Stage::BeforeOverlap)),
                length => Ok(length),
            },
            (None, Some(overlap)) => Err(overlap),
            (None, None) if first.end_offset() > high_watermark => Err(misplaced(first)),
            (None, None) if planted!(B45) => Ok(bytes.len()),
            (None, None) => Ok(self.hold(from, first, Stage::Alone)),
        }
    }

    /// Returns the usable length, which is zero.
    const fn hold(&mut self, from: EndOffset, batch: BatchHeader, stage: Stage) -> usize {
        self.doubt = Some(Doubt { from, batch, stage });
        0
    }

    /// Whether a response begins within the last one. That is no corruption after a truncation, which changes the leader epoch.
    fn is_overlapped(&self, first: &BatchHeader, second: Option<BatchHeader>, from: EndOffset) -> bool {
        let Some(last) = self.last.filter(|last| last.end_offset() == from && first.base_offset < from.0)
        else {
            return false;
        };
        second.map_or(first.end_offset() <= from, |second| second.base_offset > first.end_offset().0)
            || (last.partition_leader_epoch == first.partition_leader_epoch && !agree(&last, first, from.0))
    }
}

/// Whether a later response can be right if a known batch is. The protocol allows a broker to merge batches, and to split one at the
/// fetch offset.
fn agree(known: &BatchHeader, later: &BatchHeader, fetch_offset: i64) -> bool {
    if later.base_offset >= known.end_offset().0 {
        return true;
    }
    if (known.base_offset, known.last_offset_delta) == (later.base_offset, later.last_offset_delta) {
        return known.crc == later.crc;
    }
    let sequences = i64::from(later.base_sequence.wrapping_sub(known.base_sequence));
    (later.base_offset <= known.base_offset || later.base_offset == fetch_offset)
        && later.base_timestamp <= known.max_timestamp
        && later.producer_id == known.producer_id
        && (!known.has_producer() || sequences == later.base_offset - known.base_offset)
}

#[cfg(test)]
mod tests;
