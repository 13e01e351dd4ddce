//! The entry of a job's state that says which input the state includes.

use super::warnings::Recent;
use crate::cluster::Offsets;
use crate::output::Placement;
use crate::source::Progress;
use crate::stop::Stop;
use base::planted;
use dataflow::{START, Space, State};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// That of the checkpoint and of all other entries. A release reads its own and all earlier ones.
pub(super) const FORMAT: u32 = 3;

/// The collections of a job beside those of its sources and operators. The collection 3 is [`jobs::state_gap::KEY`],
/// and 6 has [stand-ins](crate::upsert::stand_in).
const CHECKPOINT: Space = Space::of_caller(0, 0);
pub(super) const OUTBOX: Space = Space::of_caller(0, 1);
pub(super) const STALE: Space = Space::of_caller(0, 2);
pub(super) const DEFERRED: Space = Space::of_caller(0, 4);
pub(super) const REJECTED: Space = Space::of_caller(0, 5);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    pub(super) format: u32,
    /// That of the definition whose state this is.
    pub(super) generation: u32,
    pub(super) topics: BTreeMap<String, Progress>,
    pub(super) watermark: i64,
    /// The source, the partition and the watermark of each lane.
    pub(super) lanes: Vec<(usize, i32, i64)>,
    pub(super) counts: Counts,
    /// After a rebuild: when the positions have reached these, the result has all its keys, and others are deleted.
    pub(super) rebuilds_until: Option<BTreeMap<String, Offsets>>,
    /// That of the latest rows for a connector.
    pub(super) version: i64,
    pub(super) is_finished: bool,
    /// Of a target that is a topic.
    #[serde(default)]
    pub(super) placement: Option<Placement>,
    /// The id of a target topic whose rows have keys.
    #[serde(default)]
    pub(super) target_id: Option<String>,
    /// The hash of the plan with which this generation has begun.
    #[serde(default)]
    pub(super) first_plan: Option<u64>,
    /// Whether another plan has run since.
    #[serde(default)]
    pub(super) is_replaced: bool,
    /// The log start offset of the state topic when this generation began.
    #[serde(default)]
    pub(super) state_start: i64,
    /// What later formats have added to the first.
    #[serde(default)]
    pub(super) extension: Extension,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Extension {
    /// The [layout](sql::Query::layout) of the operators that have written the state.
    pub(super) layout: Option<Vec<String>>,
    /// Whether all timers up to the watermark have fired.
    pub(super) is_flushed: bool,
    pub(super) warnings: Recent,
    /// Why the results from the time in an earlier format may be wrong.
    pub(super) doubts: std::collections::BTreeSet<String>,
    /// The numbers of deferred and of rejected rows.
    #[serde(default)]
    pub(super) held: [u64; 2],
    /// The outcome of the last command.
    #[serde(default)]
    pub(super) receipt: Option<jobs::Receipt>,
    /// The [edition](sql::Definition::edition) of all rows in the target. From `ottla.version` 17 on, like the following fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) edition: Option<u32>,
    /// How far the state has been converted from `layout` to wider types.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) converted_to: Option<dataflow::Cursor>,
    /// The wall-clock time at which the job has had its watermark.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) committed_ms: Option<i64>,
    /// The id of its dead-letter topic, and the offset at which the next redrive begins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) redriven_to: Option<(String, i64)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Counts {
    pub(super) records_in: u64,
    pub(super) rows_out: u64,
    pub(super) dead_letters: u64,
}

/// Until its level is finalized, the previous release has to be able to take over a job (G13).
pub(super) fn format_at(level: i16) -> u32 {
    if level >= jobs::REVISION_LEVEL || planted!(G13) { FORMAT } else { FORMAT - 1 }
}

impl Checkpoint {
    pub(super) fn new(generation: u32, level: i16) -> Self {
        let (topics, lanes, counts) = Default::default();
        Self {
            format: format_at(level),
            extension: Extension::default(),
            generation,
            topics,
            watermark: START,
            lanes,
            counts,
            rebuilds_until: None,
            version: 0,
            is_finished: false,
            placement: None,
            target_id: None,
            first_plan: None,
            is_replaced: false,
            state_start: 0,
        }
    }

    pub(super) fn key() -> Vec<u8> {
        CHECKPOINT.key(&[])
    }

    /// `None` before the first commit, or if it is damaged.
    pub(super) fn read(state: &State) -> Result<Option<Self>, Stop> {
        let Some(json) = state.get(&Self::key())? else { return Ok(None) };
        let json: serde_json::Value = serde_json::from_slice(&json).unwrap_or_default();
        if json["format"].as_u64().is_some_and(|format| format > FORMAT.into()) {
            return Err(Stop::Retry("a later release has written its state: upgrade this node".to_owned()));
        }
        Ok(serde_json::from_value(json).ok())
    }

    /// Fails if the state is that of other operators, which would misread it (G12).
    pub(super) fn require_layout(&mut self, planned: &[String]) -> Result<(), String> {
        let stored = self.extension.layout.get_or_insert_with(|| planned.to_vec());
        let Some(at) = (0..stored.len().max(planned.len()))
            .find(|at| stored.get(*at) != planned.get(*at) && !planted!(G12))
        else {
            return Ok(());
        };
        let [stored, planned] =
            [stored, planned].map(|all: &[String]| all.get(at).map_or("nothing", String::as_str));
        Err(format!(
            "its state does not fit its plan: operator {} is stored as {stored}, and planned as {planned}",
            at + 1
        ))
    }

    pub(super) fn write(&self, state: &mut State) {
        state.put(Self::key(), serde_json::json!(self).to_string().into_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::plant::{Bug, assert_caught};

    fn stored_at(level: i16) -> Checkpoint {
        let (mut checkpoint, mut state) = (Checkpoint::new(0, level), State::default());
        assert_eq!(checkpoint.require_layout(&["first (INT)".to_owned()]), Ok(()));
        checkpoint.write(&mut state);
        Checkpoint::read(&state).ok().flatten().expect("it is whole")
    }

    #[test]
    fn format_3_waits_for_its_level() {
        assert_eq!([16, 17].map(|level| stored_at(level).format), [2, 3]);
    }

    #[test]
    fn only_the_stored_layout_gets_the_state() {
        for (planned, fits) in [
            (&["first (INT)"][..], true),
            (&["first (BIGINT)"], false),
            (&["first (INT)"; 2], false),
            (&[], false),
        ] {
            let planned: Vec<_> = planned.iter().map(ToString::to_string).collect();
            assert_eq!(stored_at(17).require_layout(&planned).is_ok(), fits);
        }
    }

    #[test]
    fn their_planted_bugs_are_caught() {
        assert_caught(Bug::G12, only_the_stored_layout_gets_the_state);
        assert_caught(Bug::G13, format_3_waits_for_its_level);
    }
}
