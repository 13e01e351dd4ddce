//! `ottla redrive` and `ottla job dismiss`: a job reads its own dead letters, so no other reader gets their records again.
//!
//! The offset of the next letter is part of its checkpoint. A rebuild reads all input again, so it begins after the present letters.

use super::checkpoint::Extension;
use crate::cluster::{Cluster, FINALIZE, Offsets};
use crate::output::{DeadLetter, Output};
use crate::pipeline::Pipeline;
use crate::source::{Extent, Reader as _, Topic};
use crate::stop::Stop;
use client::{ErrorCode, OffsetSpec};
use jobs::{Command, Operation, Receipt};

pub(super) struct Redrive<'a> {
    cluster: &'a Cluster,
    job: &'a str,
    pub(super) command: Command,
    letters: Option<Topic<'a>>,
    /// The records that were accepted this time.
    accepted: u64,
}

/// The id and the end of a job's dead-letter topic. One that the job may not see has none of its letters.
pub(super) fn end_of_letters(cluster: &Cluster, job: &str) -> Result<(String, i64), Stop> {
    let name = jobs::dead_letter_topic(job);
    match cluster.describe(&name) {
        Err(error) if error.is_not_found() || error.code() == ErrorCode::TopicAuthorizationFailed => {
            Ok(Default::default())
        }
        topic => {
            Ok((topic?.id.to_string(), cluster.offsets(&name, OffsetSpec::Latest)?.remove(&0).unwrap_or(0)))
        }
    }
}

impl<'a> Redrive<'a> {
    pub(super) const fn new(cluster: &'a Cluster, job: &'a str, command: Command) -> Self {
        Self { cluster, job, command, letters: None, accepted: 0 }
    }

    /// Processes a batch of letters. Returns the receipt after the last.
    pub(super) fn step(
        &mut self,
        pipeline: &mut Pipeline<'_>,
        output: &mut Output,
        stored: &mut Extension,
        depends_on_order: bool,
    ) -> Result<Option<Receipt>, Stop> {
        if self.command.operation == Operation::Dismiss {
            stored.redriven_to =
                stored.redriven_to.as_ref().map(|_| end_of_letters(self.cluster, self.job)).transpose()?;
            let count = stored.warnings.dismiss();
            return Ok(Some(self.command.receipt(format!("{count} records dismissed"), &[])));
        }
        let obstacle = match stored.redriven_to.as_mut().filter(|_| !depends_on_order).map(|at| self.next(at))
        {
            Some(Ok(Some(letters))) => {
                let (before, mut count) = (output.rejected, 0);
                let originals = Vec::from_iter(letters.into_iter().filter_map(DeadLetter::original));
                for run in originals.chunk_by(|(one, _), (other, _)| one == other) {
                    let (index, records) =
                        (run[0].0, Vec::from_iter(run.iter().map(|(_, record)| record.clone())));
                    let Some(input) = pipeline.inputs.get(index).filter(|input| input.upserts.is_none())
                    else {
                        continue;
                    };
                    input.decoder.fetch(records.iter(), pipeline.schemas)?;
                    pipeline.push(index, (&records, &input.table.topic.clone()), output)?;
                    count += records.len() as u64;
                }
                stored.warnings.note_redriven(count);
                self.accepted += count.saturating_sub(output.rejected - before);
                return Ok(None);
            }
            Some(Ok(None)) => format!(
                "they are rejected again, or are late, changes of a table or rows of the result. See `ottla consume {}`",
                jobs::dead_letter_topic(self.job)
            ),
            Some(Err(stop)) => format!("the job cannot read their dead letters: {}", sql::Error::from(stop)),
            None if depends_on_order => {
                "they could overwrite the results of later ones. `ottla job describe` shows how to count them with a rebuild"
                    .to_owned()
            }
            None => format!("a redrive of records needs ottla.version {}: {FINALIZE}", jobs::REVISION_LEVEL),
        };
        let left = Some(stored.warnings.left_out()).filter(|count| *count > 0);
        let problem = left.map(|count| format!("{count} records are still left out: {obstacle}"));
        Ok(Some(
            self.command.receipt(format!("{} records processed again", self.accepted), problem.as_slice()),
        ))
    }

    /// The next of the letters that existed at its start.
    fn next(&mut self, (id, offset): &mut (String, i64)) -> Result<Option<Vec<crate::record::Record>>, Stop> {
        if self.letters.is_none() {
            let (name, (present, end)) =
                (jobs::dead_letter_topic(self.job), end_of_letters(self.cluster, self.job)?);
            if *id != present {
                (*id, *offset) = (present, 0);
            }
            if *offset >= end {
                return Ok(None);
            }
            let start = self.cluster.offsets(&name, OffsetSpec::Earliest)?.remove(&0).unwrap_or(0);
            self.letters = Topic::open(self.cluster, &name, Extent::default())?;
            self.letters
                .iter_mut()
                .for_each(|topic| topic.begin_at(&Offsets::from([(0, start.max(*offset))])));
        }
        let mut letters = self.letters.as_mut().map_or(Ok(None), Topic::next)?;
        letters.iter_mut().for_each(|all| all.retain(|letter| letter.partition == 0));
        *offset = letters.iter().flatten().last().map_or(*offset, |last| last.offset + 1);
        Ok(letters)
    }
}
