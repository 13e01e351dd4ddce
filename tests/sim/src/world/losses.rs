//! Disks that are lost with all that was on them.
//!
//! The guarantee: with three replicas and two of them required for an acknowledgement, one disk may be lost, and the
//! next one once the other nodes have copied all of its replicas. The node restarts with an empty disk and its old
//! configuration file.

use super::outages::Outage;
use super::queue::Event;
use super::{Span, World};
use crate::node::VOTERS;
use base::BrokerId;
use cluster::{Image, SCHEMAS_TOPIC};
use seglog::disk::{Disk, OpenMode};
use std::collections::BTreeSet;

/// What a start reads in any case, and has a checksum.
const METADATA_FILES: [&str; 2] = ["quorum-state", "metadata-snapshot"];
/// How often it is looked whether a loss has been made good.
const LOOKS_EVERY: Span = Span::from_millis(200);

impl World {
    /// A node's disk is lost, if another loss is allowed at this time. A stopped node starts with an empty disk; a
    /// running one crashes.
    pub(super) fn lose_disk(&mut self, index: usize) {
        if !self.may_lose_disk(index) {
            return;
        }
        self.report.count("disk lost");
        // What takes a disk may take the power of all.
        if self.rng.chance(1, 2) {
            (0..self.nodes.len()).for_each(|other| self.crash(other));
        }
        self.crash(index);
        self.trace.event(self.now.as_nanos(), "disk", || format!("n{} has an empty one", index + 1));
        self.nodes[index].lose_disk();
        self.rotten = self.rotten.filter(|rotten| *rotten != index);
        self.lost = Some(index);
        self.at(LOOKS_EVERY, Event::Mend(Outage::Loss));
    }

    /// Flips a bit of a node's metadata that the node reads at startup. Whatever the result, it counts as a lost disk.
    pub(super) fn rot_metadata(&mut self, index: usize) {
        if !self.may_lose_disk(index) {
            return;
        }
        self.crash(index);
        let at = self.rng.index(METADATA_FILES.len());
        let (path, disk) = (METADATA_FILES[at], self.nodes[index].disk.clone());
        let length = disk.open(path, OpenMode::Read).and_then(|file| file.length()).unwrap_or(0);
        if length == 0 || disk.flip_bit(path, self.rng.below(length * 8)).is_err() {
            return;
        }
        self.report.count("metadata rotten");
        self.trace.event(self.now.as_nanos(), "disk", || format!("n{}: {path} is rotten", index + 1));
        self.nodes[index].is_rotten = true;
        self.lost = Some(index);
        self.at(LOOKS_EVERY, Event::Mend(Outage::Loss));
    }

    /// A node that does not start for what is rotten gets an empty disk.
    pub(super) fn replace_rotten(&mut self, index: usize) {
        self.report.count("disk replaced");
        self.trace.event(self.now.as_nanos(), "disk", || format!("n{} has an empty one", index + 1));
        self.nodes[index].process = crate::node::Process::None;
        self.nodes[index].lose_disk();
        self.nodes[index].start_pending = true;
        self.start_again(index);
    }

    /// A broker of an earlier build counts as one that does not flush, so a power failure costs the copies of any broker that
    /// has not registered its settings yet. True if that cannot leave `id` with the only copy of a partition.
    fn has_left_earlier_build(&self, image: &Image, id: BrokerId) -> bool {
        let mut states = image.topics().flat_map(|topic| &topic.partitions);
        self.later == Span::ZERO
            || (image.brokers().all(|broker| broker.settings.is_some())
                && states.all(|state| state.isr.iter().chain(&state.elr).any(|holder| *holder != id)))
    }

    /// True if the promises allow for the loss of what this node has, now.
    fn may_lose_disk(&self, index: usize) -> bool {
        let id = BrokerId(i32::try_from(index + 1).unwrap_or(0));
        let is_formed = self.nodes.iter().all(|node| node.has_served);
        let images: Vec<_> = self.nodes.iter().filter_map(super::oracle::image_of).collect();
        // With every node down nothing shows whether the quorum had this disk on record.
        let is_elsewhere = !images.is_empty()
            && images.iter().all(|image| {
                let mut states = image.topics().flat_map(|topic| &topic.partitions);
                let is_safe = states.all(|state| state.replicas.len() >= VOTERS && !state.is_moving());
                // A topic that is created while brokers are down may have its only replica on the node whose disk is lost.
                let has_schemas = image.topic(SCHEMAS_TOPIC).is_some();
                // The vote of a disk that was lost before its node registered cannot be assigned to the node.
                is_safe && has_schemas && image.broker(id).is_some() && self.has_left_earlier_build(image, id)
            });
        let is_sound = self.lost.is_none() && self.rotten.is_none_or(|rotten| rotten == index);
        !self.calm && is_sound && is_formed && is_elsewhere && self.nodes[index].has_served
    }

    /// Once everything is whole again another disk may go.
    pub(super) fn check_loss(&mut self) {
        if self.lost.is_none() {
            return;
        }
        if self.unsettled().is_none() && !self.nodes.iter().any(|node| node.is_rotten) {
            self.report.count("lost disk made good");
            self.lost = None;
        } else {
            self.at(LOOKS_EVERY, Event::Mend(Outage::Loss));
        }
    }

    /// Which votes are not with the disks that their nodes have, if any.
    pub(super) fn lost_votes(&self) -> Option<String> {
        let leader = self.nodes.iter().find(|node| node.is_controller())?.booted()?;
        let own = self.nodes.iter().take(VOTERS).filter_map(|node| {
            let id = i32::try_from(node.index + 1).ok()?;
            Some((BrokerId(id), node.booted()?.metadata.view().node.directory_id))
        });
        let (own, voters): (BTreeSet<_>, BTreeSet<_>) = (own.collect(), leader.metadata.voters().collect());
        let is_right = own == voters && leader.metadata.vote_count() == own.len();
        (!is_right).then(|| format!("the voters are {voters:?} and the disks {own:?}"))
    }
}
