//! Names the jobs of a script. Further `INSERT INTO` statements with the same name get a number.
//!
//! When an edited script runs again, an unchanged statement keeps its job, whatever its position. Otherwise two jobs
//! would write its rows.

use crate::manage::{Manager, definition};
use sql::{IfExists, Job, NewJob, Result};
use std::collections::BTreeSet;

#[derive(Default)]
pub(crate) struct Names {
    /// Those of the script.
    pub(crate) statements: BTreeSet<String>,
    pub(crate) started: BTreeSet<String>,
    /// The jobs that an earlier run of the script may have started.
    earlier: BTreeSet<String>,
}

impl Names {
    pub(crate) fn choose(&mut self, job: &NewJob, planned: &Job, manager: &Manager<'_>) -> Result<String> {
        let is_fixed =
            job.if_exists != IfExists::Fail || (planned.creates_target && job.name == planned.target.name);
        let name = if is_fixed {
            job.name.clone()
        } else {
            self.numbered(job, &planned.target.topic, &manager.find(None)?)
        };
        self.started.insert(name.clone());
        Ok(name)
    }

    fn numbered(&mut self, job: &NewJob, topic: &str, existing: &[jobs::Job]) -> String {
        let is_numbered = |old: &jobs::Job| {
            let number = old.name.strip_prefix(&job.name).and_then(|rest| rest.strip_prefix('-'));
            number.is_some_and(|number| number.parse::<u16>().is_ok()) && old.name != old.output
        };
        let family = existing
            .iter()
            .filter(|old| (old.name == job.name || is_numbered(old)) && !self.started.contains(&old.name));
        let family: Vec<_> =
            family.filter_map(|old| Some((old, definition(&old.definition).ok()?.statement))).collect();
        self.earlier.extend(family.iter().map(|(old, _)| old.name.clone()));
        let unchanged = family.iter().filter(|(old, statement)| {
            *statement == job.definition.statement && (old.is_connector || old.output == topic)
        });
        if let Some(name) = unchanged.map(|(old, _)| &old.name).min() {
            return name.clone();
        }
        let is_claimed = |name: &String| {
            family.iter().any(|(old, statement)| {
                old.name == *name
                    && *statement != job.definition.statement
                    && self.statements.contains(statement)
            })
        };
        let mut all =
            std::iter::once(job.name.clone()).chain((2..).map(|number| format!("{}-{number}", job.name)));
        all.find(|name| !self.started.contains(name) && !is_claimed(name)).unwrap_or_default()
    }

    /// A warning for each job whose statement the script no longer has.
    pub(crate) fn left_over(&self) -> impl Iterator<Item = String> {
        self.earlier.difference(&self.started).map(|name| {
            format!("the job {name} is not in this script, and continues: `ottla job delete {name}` ends it")
        })
    }
}
