//! `ottla job cutover`: checks that a target can take the place of its source, and sets its sequences.
//!
//! Rows and schemas are compared at a barrier. The job then reads on for a moment, and concludes only if nothing has changed.

mod objects;

use super::database::Database;
use super::halt::Halt;
use super::shape::{Catalog, Shape};
use super::source::{Probe, Source};
use super::target::Target;
use super::verify::Report;
use objects::{Differences, Sequence};
use postgres::quoting::{joined, literal};
use std::time::Duration;

/// How long the source is watched before and after its open transactions are counted. An asynchronous commit is flushed sooner.
const QUIET: Duration = Duration::from_secs(1);
/// Autovacuum has no user.
const HAS_OPEN_WRITES: &str = "
    EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND backend_xid IS NOT NULL AND usesysid IS NOT NULL
            UNION ALL SELECT FROM pg_prepared_xacts WHERE database = current_database())";
const NOT_COMPARED: &str = "Not compared: privileges, owners, comments, large objects, storage options, replica identities, \
    event triggers, the names of NOT NULL constraints, the rows of materialized views, the definitions of views and of tables and types that are not replicated, and schemas whose tables are all left out";
const DUMP: &str =
    "pg_dump --schema-only --no-owner --no-publications --exclude-schema='_ottla*' SOURCE | psql TARGET";

/// One whose comparison is done.
pub(super) struct Cutover {
    /// The changes before this have to be read before it concludes.
    pub(super) end_lsn: u64,
    pub(super) has_seen_writes: bool,
    report: Report,
    sequences: Vec<Sequence>,
    /// Their values in the source at the comparison.
    values: Vec<String>,
    /// The number of the objects that the target may lack.
    waived: usize,
    is_dry_run: bool,
}

impl Cutover {
    /// Adds the differences of the schemas to those of the rows.
    pub(super) fn compare(
        mut report: Report,
        catalog: &Catalog,
        (source, target): (&Source<'_>, &Target<'_>),
        (is_dry_run, allows_missing): (bool, bool),
    ) -> Result<Self, Halt> {
        let (Source(database), cx) = (source, source.0.cx);
        cx.begin("comparing the schemas");
        let compared =
            target.transact(|own| objects::compare(catalog, database, own)).and_then(|differences| {
                values(database, &differences.sequences).map(|values| (differences, values))
            });
        let (Differences { removals, additions, sequences, missing }, values) =
            unless_failed(compared, "the schemas are unchecked", &mut report)?;
        report.statements = [removals, report.statements, additions].concat();
        report
            .problems
            .extend(catalog.values().filter_map(|shape| other_order(shape, target.table(&shape.name)?)));
        if !missing.is_empty() && !allows_missing {
            // The statements may need these.
            report.statements = Vec::from_iter(
                missing.iter().map(|name| format!("-- Missing: {name}").replace(['\n', '\r'], " ")),
            );
            report.problems.push(format!(
                "the target lacks the {} listed objects: `{DUMP}` creates them, with errors for those that exist, and ALTER DATABASE \
                 makes a setting. Add --allow-missing for those that the application does not need",
                missing.len()
            ));
        } else if !report.statements.is_empty() {
            report.problems.push("the schemas differ: run the printed statements in the target".to_owned());
        }
        let waived = if allows_missing { missing.len() } else { 0 };
        cx.begin("checking that writes to the source have stopped");
        cx.sleep(QUIET)?;
        let has_seen_writes = database.holds(HAS_OPEN_WRITES)?;
        cx.sleep(QUIET)?;
        let end_lsn = source.end_of_wal()?;
        Ok(Self { end_lsn, has_seen_writes, report, sequences, values, waived, is_dry_run })
    }

    /// Sets the sequences, unless anything is wrong. `probe` is that of the compared catalog.
    pub(super) fn conclude(
        self,
        probe: &Probe,
        source: &Source<'_>,
        target: &Target<'_>,
    ) -> Result<Report, Halt> {
        let Self { has_seen_writes, mut report, sequences, values: before, waived, is_dry_run, .. } = self;
        if has_seen_writes
            || values(&source.0, &sequences)? != before
            || source.probe()?.fingerprint != probe.fingerprint
        {
            report.problems.insert(0, "the source is still being written: stop its writers".to_owned());
        }
        if report.problems.is_empty() && !is_dry_run {
            let set = |(sequence, value): (&Sequence, &String)| {
                format!("SELECT setval({}, {value});", literal(&sequence.in_target))
            };
            let all = joined(sequences.iter().zip(&before).map(set), "");
            unless_failed(target.transact(|own| own.run(&all)), "the sequences are not set", &mut report)?;
        }
        if report.problems.is_empty() {
            let verb = if is_dry_run { "would be" } else { "are" };
            let but = if waived > 0 { format!(", but for {waived} missing objects") } else { String::new() };
            report.summary +=
                &format!(", and so are their schemas{but}. {} sequences {verb} set", sequences.len());
        }
        report.summary += &format!(". {NOT_COMPARED}");
        Ok(report)
    }
}

/// A statement that fails, as for a missing privilege, would fail again. So it ends the command, and the job goes on.
fn unless_failed<T: Default>(outcome: Result<T, Halt>, what: &str, report: &mut Report) -> Result<T, Halt> {
    let Err(Halt::Wait(cause)) = outcome else { return outcome };
    report.problems.push(format!("{what}: {cause}"));
    Ok(T::default())
}

/// The further arguments of `setval` for each sequence of the source.
fn values(source: &Database<'_>, sequences: &[Sequence]) -> Result<Vec<String>, Halt> {
    let query = |own: &Sequence| format!("SELECT last_value || ', ' || is_called FROM {};", own.in_source);
    source.texts(&joined(sequences.iter().map(query), ""))
}

/// An `INSERT` without a list of columns depends on their order, which no statement changes.
fn other_order(shape: &Shape, actual: &Shape) -> Option<String> {
    let common = |of: &Shape, with: &Shape| {
        joined(
            of.columns.iter().filter(|own| with.column(&own.name).is_some()).map(|own| own.name.clone()),
            ", ",
        )
    };
    let wanted = common(shape, actual);
    (shape.ancestors.is_empty() && wanted != common(actual, shape)).then(|| {
        format!("{} has another order of columns than {wanted}: drop it in the target, and the job copies it again", shape.name)
    })
}
