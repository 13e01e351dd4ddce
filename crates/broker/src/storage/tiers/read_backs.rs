//! The queue of a node's read-backs. Only a few run at once, so that they leave bandwidth to consumers.

use super::Key;
use crate::job::Addressee;
use std::collections::VecDeque;
use tier::{Requester, Task, TierPartition};

const IN_FLIGHT_MAX: usize = 8;
const IN_FLIGHT_BYTES_MAX: u64 = 64 << 20;

#[derive(Debug)]
pub(super) struct ReadBack {
    pub(super) addressee: Addressee,
    pub(super) asker: Requester,
    pub(super) place: TierPartition,
    pub(super) task: Task,
}

#[derive(Debug, Default)]
pub(super) struct ReadBacks {
    /// At most two for each machine.
    queued: VecDeque<ReadBack>,
    in_flight: usize,
    in_flight_bytes: u64,
    /// The partition whose request has just ended. It keeps its turn, because space is freed only when all
    /// objects of a segment are checked.
    continuing: Option<Key>,
}

impl ReadBacks {
    pub(super) fn queue(&mut self, request: ReadBack) {
        // A writer's uploads wait for it.
        if self.continuing == Some(request.addressee.0) || request.asker == Requester::Writer {
            self.queued.push_front(request);
        } else {
            self.queued.push_back(request);
        }
    }

    /// The next one for which there is room.
    pub(super) fn begin(&mut self) -> Option<ReadBack> {
        self.continuing = None;
        let has_room = self.in_flight < IN_FLIGHT_MAX && self.in_flight_bytes < IN_FLIGHT_BYTES_MAX;
        let request = self.queued.pop_front_if(|_| has_room)?;
        self.in_flight += 1;
        self.in_flight_bytes += request.task.data_bytes();
        Some(request)
    }

    pub(super) const fn ended(&mut self, key: Key, bytes: u64) {
        self.in_flight -= 1;
        self.in_flight_bytes -= bytes;
        self.continuing = Some(key);
    }
}
