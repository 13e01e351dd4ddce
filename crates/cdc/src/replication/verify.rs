//! `ottla job verify`: compares the destinations with a snapshot, while they are at its LSN.

use super::context::Context;
use super::halt::Halt;
use super::shape::Catalog;
use super::source::{Omissions, Snapshot, Source};
use super::target::Target;
use super::topics::Topics;

/// The most bytes of statements that a status has.
const SCRIPT_BYTES_MAX: usize = 1 << 20;

/// What a command has found.
#[derive(Default)]
pub(super) struct Report {
    pub(super) summary: String,
    pub(super) problems: Vec<String>,
    /// They would make the target more like the source.
    pub(super) statements: Vec<String>,
}

impl Report {
    /// The statements as one transaction. Of too many it has the first, which do not depend on the others.
    pub(super) fn script(&self) -> String {
        if self.statements.is_empty() {
            return String::new();
        }
        let mut script =
            "BEGIN;\nSET LOCAL search_path = pg_catalog;\nSET LOCAL check_function_bodies = off;\n"
                .to_owned();
        for (at, statement) in self.statements.iter().enumerate() {
            if script.len() > SCRIPT_BYTES_MAX {
                script += &format!("-- The next run prints {} more.\n", self.statements.len() - at);
                break;
            }
            script += &format!("{statement};\n");
        }
        script + "COMMIT;"
    }
}

pub(super) struct Verification<'a, 'v> {
    pub(super) cx: &'a Context<'a>,
    pub(super) source: &'v Source<'a>,
    pub(super) target: Option<&'v Target<'a>>,
    pub(super) topics: Option<&'v Topics<'a>>,
    pub(super) omissions: &'v Omissions,
}

impl Verification<'_, '_> {
    /// Finds the tables that differ or could not be checked, and what only the target has.
    pub(super) fn run(&self, catalog: &Catalog, snapshot: &Snapshot<'_>) -> Result<Report, Halt> {
        let (tables, mut problems) =
            (Vec::from_iter(catalog.values().filter(|shape| shape.is_leaf())), Vec::new());
        if let Some(target) = self.target {
            for shape in &tables {
                problems.extend(
                    self.check(&format!("{} in the target", shape.name), || target.verify(shape, snapshot))?,
                );
            }
        }
        if let Some(topics) = self.topics {
            for (topic, shapes) in topics.by_topic(&tables) {
                problems.extend(
                    self.check(&format!("the topic {topic}"), || topics.verify(&topic, &shapes, snapshot))?,
                );
            }
        }
        let omitted = |name| format!("{name} is unchecked, because it is not replicated");
        problems.extend(self.omissions.left_out.iter().map(omitted));
        problems.extend(self.omissions.unmatched.iter().cloned());
        let verdict = match problems.len() {
            0 => "their rows are equal".to_owned(),
            count => format!("{count} differences or unchecked tables"),
        };
        let lsn = pg_walstream::format_lsn(snapshot.lsn);
        let summary = format!("{} tables compared at LSN {lsn}: {verdict}", tables.len());
        let statements =
            self.target.map_or(Ok(Vec::new()), |target| target.leftovers(catalog, self.source))?;
        Ok(Report { summary, problems, statements })
    }

    fn check(
        &self,
        what: &str,
        compare: impl FnOnce() -> Result<Option<String>, Halt>,
    ) -> Result<Option<String>, Halt> {
        self.cx.begin(&format!("verifying {what}"));
        match compare() {
            Err(Halt::Wait(cause)) => Ok(Some(format!("{what} is unchecked: {cause}"))),
            outcome => outcome,
        }
    }
}
