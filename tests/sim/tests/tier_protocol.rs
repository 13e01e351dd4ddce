//! An exhaustive model of how a tiered partition commits manifests and deletes objects
//! (docs/internals/design/tiered-storage.md).
//!
//! A write is one manifest, with at most one new object of the same name. A former leader can still finish its write, and can
//! delete by any manifest that it has seen committed.
//!
//! Restored disks give their offsets to other records. Even then, no record that was ever committed may lose its last object.

use std::collections::HashSet;

const OFFSETS: usize = 2;
const WRITES_MAX: usize = 3;
const ELECTIONS_MAX: u8 = 1;
const ROLLBACKS_MAX: u8 = 2;
/// What a recovery adds to the leader epoch. It exceeds the number of elections.
const EPOCH_MARGIN: u8 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    /// The controller accepts a commit only from the current leader, on the committed manifest.
    CommitsAreFenced,
    /// Only objects below the mark of a committed manifest are garbage.
    DeletesBelowMark,
    /// Of those, only the ones that it lists as garbage and the duplicates of its own are deleted.
    DeletesOnlyGarbageAndDuplicates,
    /// After a recovery, the leader continues from the highest manifest in the bucket.
    AdoptsHighest,
    /// It adopts a manifest by committing a copy with its own epoch.
    AdoptsByCopy,
    /// A new leader has its epoch raised above all in the bucket.
    RaisesEpoch,
    /// Superseded manifests are deleted before any object.
    DeletesManifestsFirst,
}

/// Manifests or objects, as bits by the number of their write.
type Set = u8;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Manifest {
    /// The epoch and the sequence number. It is also the mark, up to which nothing else can be committed.
    name: (u8, u8),
    generation: u8,
    /// For each offset, the write that has its object.
    objects: [Option<u8>; OFFSETS],
    /// The record in the object of this write, as a bit for its offset and history. Zero without an object.
    record: u8,
    /// The objects that it or its predecessors have dropped.
    garbage: Set,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Metadata {
    epoch: u8,
    committed: Option<u8>,
    is_unverified: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
enum Leader {
    Listing,
    #[default]
    Idle,
    Writing(u8),
    Stopped,
}

#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct World {
    writes: Vec<Manifest>,
    manifests: Set,
    objects: Set,
    /// Manifests whose request is on its way. It can outlast the first recovery, on a lost node, but not a second one.
    in_flight: Set,
    /// The manifests that some process has seen committed.
    seen: Set,
    metadata: Metadata,
    leader: Leader,
    /// The records before it are on no disk.
    local_start: usize,
    /// The metadata and the local start of a node that has been down since, or of a snapshot of the disks.
    saved: Option<(Metadata, usize)>,
    /// How often the disks were restored.
    history: u8,
    /// The records of all commits.
    committed_records: u8,
    elections: u8,
    rollbacks: u8,
}

fn has(set: Set, write: u8) -> bool {
    set & (1 << write) != 0
}

fn members(set: Set) -> impl Iterator<Item = u8> {
    (0..8).filter(move |write| has(set, *write))
}

impl World {
    fn manifest(&self, write: u8) -> Manifest {
        self.writes[usize::from(write)]
    }

    fn highest(&self) -> Option<u8> {
        members(self.manifests).max_by_key(|write| self.manifest(*write).name)
    }

    /// Whether a manifest leads to all records that are on no disk.
    fn is_whole(&self, write: Option<u8>) -> bool {
        let objects =
            write.filter(|write| has(self.manifests, *write)).map(|write| self.manifest(write).objects);
        objects.unwrap_or_default()[..self.local_start]
            .iter()
            .all(|object| object.is_some_and(|object| has(self.objects, object)))
    }

    /// The records in those of these objects that exist.
    fn records(&self, objects: impl Iterator<Item = u8>) -> u8 {
        objects
            .filter(|write| has(self.objects, *write))
            .fold(0, |all, write| all | self.manifest(write).record)
    }

    /// A leader that serves has every record, and so would one after another recovery. An import finds all others.
    fn is_safe(&self) -> bool {
        let serves = !self.metadata.is_unverified && matches!(self.leader, Leader::Idle | Leader::Writing(_));
        let lost = self.committed_records & !self.records(members(self.objects));
        lost == 0 && self.is_whole(self.highest()) && (!serves || self.is_whole(self.metadata.committed))
    }

    /// Begins a successor of a manifest, with a new object for an offset or without one.
    fn write(&mut self, base: Option<u8>, offset: Option<usize>) {
        let (write, epoch, base) = (
            u8::try_from(self.writes.len()).expect("there are few writes"),
            self.metadata.epoch,
            base.map(|base| self.manifest(base)),
        );
        let sequence = base.filter(|base| base.name.0 == epoch).map_or(0, |base| base.name.1 + 1);
        let (generation, mut objects, mut garbage) =
            base.map_or((1, [None; OFFSETS], 0), |base| (base.generation + 1, base.objects, base.garbage));
        let mut record = 0;
        if let Some(offset) = offset {
            let replaced = objects[offset].replace(write);
            let new = 1 << (usize::from(self.history) * OFFSETS + offset);
            record = replaced.map_or(new, |old| self.manifest(old).record);
            garbage |= replaced.map_or(0, |old| 1 << old);
            self.objects |= 1 << write;
        }
        self.writes.push(Manifest { name: (epoch, sequence), generation, objects, record, garbage });
        (self.in_flight, self.leader) = (self.in_flight | 1 << write, Leader::Writing(write));
    }

    fn commit(&mut self, write: Option<u8>) {
        (self.metadata.committed, self.metadata.is_unverified) = (write, false);
        self.committed_records |= write.map_or(0, |write| self.manifest(write).record);
        (self.seen, self.leader) = (self.seen | write.map_or(0, |write| 1 << write), Leader::Idle);
    }
}

/// The steps from one world, if all rules hold but one.
struct Steps<'a> {
    from: &'a World,
    broken: Option<Rule>,
    next: Vec<(&'static str, World)>,
}

impl Steps<'_> {
    fn keeps(&self, rule: Rule) -> bool {
        self.broken != Some(rule)
    }

    fn add(&mut self, name: &'static str, change: impl FnOnce(&mut World)) {
        let mut world = self.from.clone();
        change(&mut world);
        self.next.push((name, world));
    }

    fn of_leader(&mut self) {
        let (from, committed) = (self.from, self.from.metadata.committed);
        match from.leader {
            Leader::Listing => self.of_new_leader(),
            Leader::Idle if from.writes.len() < WRITES_MAX => {
                let end = committed.map_or(0, |write| from.manifest(write).objects.iter().flatten().count());
                (end < OFFSETS).then(|| self.add("upload", |world| world.write(committed, Some(end))));
                (end > 0).then(|| self.add("compact", |world| world.write(committed, Some(0))));
                self.add("raise the mark", |world| world.write(committed, None));
            }
            Leader::Writing(write) if !has(from.in_flight, write) => {
                self.add("commit", |world| world.commit(Some(write)))
            }
            Leader::Idle | Leader::Writing(_) | Leader::Stopped => {}
        }
        for write in members(from.manifests & !from.seen)
            .filter(|_| self.broken == Some(Rule::CommitsAreFenced))
            .collect::<Vec<_>>()
        {
            self.add("commit of a former leader", |world| world.commit(Some(write)));
        }
    }

    fn of_new_leader(&mut self) {
        let (from, highest) = (self.from, self.from.highest());
        let generation = |write: Option<u8>| write.map_or(0, |write| from.manifest(write).generation);
        let epoch = highest.map_or(0, |write| from.manifest(write).name.0 + 1);
        let Metadata { committed, is_unverified, .. } = from.metadata;
        let is_behind =
            members(from.manifests).any(|write| generation(Some(write)) > generation(committed) + 1);
        if epoch > from.metadata.epoch && self.keeps(Rule::RaisesEpoch) {
            self.add("raise the epoch", |world| world.metadata.epoch = epoch);
        } else if is_unverified && self.keeps(Rule::AdoptsHighest) {
            if !self.keeps(Rule::AdoptsByCopy) {
                self.add("adopt", |world| world.commit(highest));
            } else if from.writes.len() < WRITES_MAX {
                self.add("adopt", |world| world.write(highest, None));
            }
        } else if is_behind || committed.is_some_and(|write| !has(from.manifests, write)) {
            self.add("stop", |world| world.leader = Leader::Stopped);
        } else {
            self.add("serve", |world| world.commit(committed));
        }
    }

    fn of_deletions(&mut self) {
        let from = self.from;
        for view in members(from.seen) {
            let (manifest, has_mark) = (from.manifest(view), self.keeps(Rule::DeletesBelowMark));
            let is_old = |write: &u8| !has_mark || from.manifest(*write).name <= manifest.name;
            let old = Vec::from_iter(members(from.manifests).filter(|write| is_old(write) && *write != view));
            for write in &old {
                self.add("delete a manifest", |world| world.manifests &= !(1 << write));
            }
            if old.is_empty() || !self.keeps(Rule::DeletesManifestsFirst) {
                let kept = from.records(manifest.objects.into_iter().flatten());
                let deletes_any = !self.keeps(Rule::DeletesOnlyGarbageAndDuplicates);
                for write in members(from.objects)
                    .filter(|write| is_old(write) && !manifest.objects.contains(&Some(*write)))
                    .filter(|it| {
                        deletes_any || has(manifest.garbage, *it) || from.manifest(*it).record & kept != 0
                    })
                {
                    self.add("delete an object", |world| world.objects &= !(1 << write));
                }
            }
        }
        let committed = from.metadata.committed.filter(|write| has(from.manifests, *write));
        if committed
            .is_some_and(|write| from.manifest(write).objects.iter().flatten().count() > from.local_start)
        {
            self.add("delete a local segment", |world| world.local_start += 1);
        }
    }

    fn of_faults(&mut self) {
        let from = self.from;
        for write in members(from.in_flight) {
            self.add("a manifest arrives", |world| {
                (world.manifests, world.in_flight) =
                    (world.manifests | 1 << write, world.in_flight & !(1 << write));
            });
        }
        if from.elections < ELECTIONS_MAX {
            self.add("elect", |world| {
                (world.elections, world.metadata.epoch, world.leader) =
                    (world.elections + 1, world.metadata.epoch + 1, Leader::Listing);
            });
        }
        let Some((saved, local_start)) = from.saved else {
            return self.add("save", |world| world.saved = Some((world.metadata, world.local_start)));
        };
        if from.rollbacks < ROLLBACKS_MAX {
            self.add("recover", |world| {
                world.metadata = Metadata { epoch: saved.epoch + EPOCH_MARGIN, is_unverified: true, ..saved };
                world.in_flight = if world.rollbacks == 0 { world.in_flight } else { 0 };
                (world.rollbacks, world.leader) = (world.rollbacks + 1, Leader::Listing);
            });
            self.add("restore the disks", |world| {
                (world.metadata, world.local_start) =
                    (Metadata { epoch: saved.epoch + 1, ..saved }, local_start);
                (world.in_flight, world.seen, world.history) = (0, 0, world.history + 1);
                (world.rollbacks, world.leader) = (world.rollbacks + 1, Leader::Listing);
            });
        }
    }
}

/// The number of reachable worlds, or the shortest way to one that has lost a record.
fn explore(broken: Option<Rule>) -> Result<usize, String> {
    let (mut known, mut found) = (HashSet::from([World::default()]), vec![(World::default(), 0, "")]);
    for at in 0.. {
        let Some((from, ..)) = found.get(at) else { break };
        if !from.is_safe() {
            let way = std::iter::successors(Some(at), |at| Some(found[*at].1)).take_while(|at| *at > 0);
            return Err(
                Vec::from_iter(Vec::from_iter(way).into_iter().rev().map(|at| found[at].2)).join(", ")
            );
        }
        let mut steps = Steps { from, broken, next: Vec::new() };
        steps.of_leader();
        steps.of_deletions();
        steps.of_faults();
        let new = steps.next.into_iter().filter(|(_, world)| known.insert(world.clone()));
        found.extend(new.map(|(name, world)| (world, at, name)));
    }
    Ok(found.len())
}

#[test]
fn no_record_is_lost() {
    println!("{} worlds", explore(None).unwrap());
}

#[test]
fn each_rule_is_needed() {
    use Rule::*;
    for rule in [
        CommitsAreFenced,
        DeletesBelowMark,
        DeletesOnlyGarbageAndDuplicates,
        AdoptsHighest,
        AdoptsByCopy,
        RaisesEpoch,
        DeletesManifestsFirst,
    ] {
        println!("{rule:?}: {}", explore(Some(rule)).expect_err(&format!("{rule:?}")));
    }
}
