//! Compares the replica that an import follows with the others. The winner of an unclean election that has written nothing looks
//! like a replica that is out of sync, unless its data directory tells the two apart.

use super::data_dir::Witness;
use super::lineage::Lineage;
use super::log;
use crate::import::unverified::Doubt;
use std::path::Path;

/// A replica that may have been the last leader.
#[derive(Clone, Copy)]
pub(crate) struct Candidate<'a> {
    pub(crate) path: &'a Path,
    pub(crate) lineage: &'a Lineage,
    pub(crate) end: i64,
    pub(crate) witness: Witness,
}

impl Candidate<'_> {
    /// An offset from `from` on at which the two have different batches. A snapshot or a namesake reuses leader epochs, so those do
    /// not show it. Histories do not converge again, so the last batch of the shorter one is enough.
    fn conflict(&self, other: &Self, from: i64) -> Option<i64> {
        let mut ends = [(self.lineage.last?, self.path), (other.lineage.last?, other.path)];
        ends.sort_by_key(|(last, _)| last.end_offset());
        let [(batch, _), (later, path)] = ends;
        let offset = Some(batch.last_offset().0).filter(|offset| *offset >= from)?;
        let twin = if later.base_offset <= offset { later } else { log::batch_at(path, offset)? };
        (!twin.is_compacted() && !twin.is_copy_of(&batch)).then_some(offset)
    }

    /// The notes and doubts about importing this replica from an offset on. With `is_contested`, the operator is already asked
    /// which replica has won.
    pub(crate) fn compare<'a>(
        &self,
        all: impl Iterator<Item = Candidate<'a>>,
        from: i64,
        is_contested: bool,
    ) -> (Vec<String>, Vec<Doubt>) {
        let (mut notes, mut doubts, imported) = (Vec::new(), Vec::new(), self.path.display());
        for other in all.filter(|other| other.path != self.path) {
            let path = other.path.display();
            let pairs = [(self.lineage, other.lineage), (other.lineage, self.lineage)];
            let shared_end = other.end.max(from);
            if let Some(first) = pairs.iter().filter_map(|(one, two)| one.first_superseded(two, from)).min() {
                notes.push(format!(
                    "the records of {path} from offset {first} on are left out: {imported} has another history, as after an election. To get them, import that replica alone, under another name"
                ));
                if other.witness == Witness::None && !is_contested {
                    doubts.push(Doubt::of_divergence(self.path, other.path, first));
                }
            } else if let Some(offset) = self.conflict(&other, from) {
                doubts.push(Doubt::of_conflict(self.path, other.path, offset));
            } else if other.witness != Witness::Metadata && !is_contested && shared_end < self.end {
                notes.push(format!(
                    "the offsets {shared_end} to {} of {imported} are imported, although {path} lacks them. It was probably behind. If it has won an unclean election instead, they were discarded: then import it alone",
                    self.end - 1
                ));
            }
        }
        (notes, doubts)
    }
}
