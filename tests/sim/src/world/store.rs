//! The store of tiered topics. It fails, hangs, loses responses, hides objects, and carries out requests after their senders have given up.

use base::{Instant, Rng, Span};
use broker::tier::{MemoryStore, Operation, Response, parse_manifest_path, parse_object_path};
use std::collections::BTreeSet;

/// What can happen to a request.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    Fails,
    Hangs,
    LosesResponse,
    /// It times out, and takes effect later.
    Late,
}

const FAULTS: [Fault; 4] = [Fault::Fails, Fault::Hangs, Fault::LosesResponse, Fault::Late];

#[derive(Debug)]
pub(super) struct Store {
    pub(super) objects: MemoryStore,
    pub(super) rng: Rng,
    /// A fault of all requests, and its end.
    outage: (Fault, Instant),
    /// The manifests and pages that have been read back.
    checked: BTreeSet<String>,
}

impl Store {
    pub(super) fn new(rng: Rng) -> Self {
        Self {
            objects: MemoryStore::default(),
            rng,
            outage: (Fault::Fails, Instant::ZERO),
            checked: BTreeSet::new(),
        }
    }

    /// Sometimes removes a data object from a response, so that its leader uploads it again. The object stays,
    /// because the disks with its other copies may be lost.
    pub(super) fn hides_an_object(&mut self, response: &mut Response) -> bool {
        match response {
            Response::Scanned(scans) if self.rng.chance(1, 8) => {
                let at = self.rng.index(scans.len());
                scans[at].take().is_some()
            }
            Response::Sizes(sizes) if self.rng.chance(1, 30) => {
                let last = sizes.keys().rfind(|path| path.ends_with(".data")).cloned();
                last.and_then(|path| sizes.remove(&path)).is_some()
            }
            Response::Scanned(_) | Response::Sizes(_) | Response::Done | Response::Content(_) => false,
        }
    }

    /// One manifest or page in eight cannot be read after its read-back, so a leader rebuilds it.
    pub(super) fn hides_a_manifest(&mut self, operation: &Operation) -> bool {
        let Operation::Get(path, _) = operation else { return false };
        let page = parse_object_path(path).filter(|_| path.ends_with(".page"));
        parse_manifest_path(path)
            .map(|it| it.name)
            .or(page)
            .is_some_and(|name| (name.random >> 32).is_multiple_of(8))
            && !self.checked.insert(path.clone())
    }

    pub(super) fn fault(&mut self, now: Instant) -> Option<Fault> {
        let drawn = FAULTS[self.rng.index(FAULTS.len())];
        if now >= self.outage.1 && self.rng.chance(1, 300) {
            self.outage = (drawn, now + Span::from_millis(self.rng.between(100, 6_000)));
        }
        if now < self.outage.1 { Some(self.outage.0) } else { self.rng.chance(1, 40).then_some(drawn) }
    }
}
