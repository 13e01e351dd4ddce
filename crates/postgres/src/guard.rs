//! Keeps a job from harming its source.
//!
//! PostgreSQL rejects the application's updates of a published table without a replica identity. A job publishes no such table,
//! but DDL can remove the identity later. An event trigger then unpublishes the table in the same transaction. Only a superuser can
//! create one. A replication does not start without it, and jobs warn while it is missing, unless their options accept the risk.
//! They also poll for such tables, even while they are paused or failed. A job copies the table again afterwards.

use super::quoting::{HAS_IDENTITY, literal, lock_key, quote};
use super::server::Allowed;
use crate::session::Session;
use jobs::{Warning, WarningKind};
use std::time::Duration;
use worker_base::clock;
use worker_base::stop::Stop;

/// Whether a job can become a synchronous standby, so that the application's commits wait for it.
pub const IS_SYNCHRONOUS: &str = "strpos(current_setting('synchronous_standby_names'), '*') > 0";
/// Whether the event trigger fires for the application's DDL.
const IS_ENABLED: &str =
    "EXISTS (SELECT FROM pg_event_trigger WHERE evtname = 'ottla_guard' AND evtenabled IN ('A', 'O'))";
/// Whether it also may alter the user's publications. A managed service lets a role create it that is no superuser.
pub const IS_GUARDED: &str = "EXISTS (SELECT FROM pg_event_trigger JOIN pg_proc p ON p.oid = evtfoid
    WHERE evtname = 'ottla_guard' AND evtenabled IN ('A', 'O') AND pg_has_role(proowner, current_user, 'USAGE'))";
/// A query for the statement that gives its owner that right, if it lacks it.
pub const MISSING_GRANT: &str = "
    SELECT format('GRANT %I TO %s', current_user, proowner::regrole) FROM pg_event_trigger JOIN pg_proc p ON p.oid = evtfoid
    WHERE evtname = 'ottla_guard' AND NOT pg_has_role(proowner, current_user, 'USAGE')";
/// Whether a job would create it.
pub const CAN_GUARD: &str = "current_setting('is_superuser')::bool AND NOT EXISTS (SELECT FROM pg_event_trigger WHERE evtname = 'ottla_guard')";
/// The publications in which replications and `postgres-cdc` have updates.
const IS_OWN: &str = "pubname ~ '_[0-9a-f]{16}_(updates|[0-9a-f]{8})$'";
const TRIGGER: &str = "SELECT FROM pg_event_trigger WHERE evtname = 'ottla_guard'";
const IS_SUPERUSER: &str = "current_setting('is_superuser')::bool";
/// The comment by which a job tells its event trigger from that of an administrator.
const CREATED: &str = "Created by a job of Ottla, and dropped with the last one";
/// The pauses between the probes for a stopped job, and after an error.
const STOPPED_EVERY: Duration = Duration::from_secs(2);
const ERROR_PAUSE: Duration = Duration::from_secs(10);

/// How a job can harm its source at the moment.
#[derive(Clone, Copy, Default)]
pub struct Risks {
    /// [`IS_SYNCHRONOUS`].
    pub is_synchronous: bool,
    /// Whether the job needs the event trigger, and that is missing or disabled.
    pub is_unguarded: bool,
}

impl Risks {
    /// `option` is the one that makes the event trigger optional.
    pub fn warnings(self, option: &str) -> impl Iterator<Item = Warning> {
        let synchronous = self.is_synchronous.then(|| Warning {
            kind: WarningKind::SlowsSource,
            cause: "synchronous_standby_names of its source has *, so commits there may wait for this job"
                .to_owned(),
            remedy: "Name the standbys in that setting".to_owned(),
        });
        let unguarded = self.is_unguarded.then(|| Warning {
            kind: WarningKind::UnguardedSource,
            cause: format!("its source {UNGUARDED}"),
            remedy: format!("To prevent it, {}", remedy(option)),
        });
        synchronous.into_iter().chain(unguarded)
    }
}

/// What is wrong with a source without the event trigger.
pub const UNGUARDED: &str = "lacks a working event trigger ottla_guard, so the application's updates can fail if a migration removes a table's key";

/// What to do about that. `option` makes the event trigger optional.
pub fn remedy(option: &str) -> String {
    format!(
        "run the output of `ottla job guard` there as a superuser or as a role that is granted the job's user, or accept the risk with {option} = 'optional'"
    )
}

/// A query for the publications and members with a table `c` whose updates fail. `candidates` adds possible members.
fn endangered(condition: &str, candidates: &str) -> String {
    format!(
        "WITH RECURSIVE tree(publication, member, id) AS (
      SELECT prpubid, prrelid, prrelid FROM pg_publication_rel{candidates}
      UNION SELECT publication, member, inhrelid FROM tree JOIN pg_inherits ON inhparent = id
        JOIN pg_class parent ON parent.oid = id AND relkind = 'p')
    SELECT DISTINCT pubname, member::regclass, c.oid::regclass AS leaf, relreplident
    FROM tree JOIN pg_publication p ON p.oid = publication JOIN pg_class c ON c.oid = id
    WHERE relkind = 'r' AND {condition} AND (
      relreplident = 'f' AND to_jsonb(p) ->> 'pubgencols' = 'n'
        AND EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated <> '' AND NOT attisdropped)
      OR NOT {HAS_IDENTITY})"
    )
}

/// The trigger polls for a publication that another migration has locked, because waiting could deadlock the two. After two
/// seconds it keeps the table published, and makes the whole row its identity. If generated columns rule that out, the DDL fails.
///
/// It takes over no function, because the owner of that could change what runs in the DDL of superusers.
fn script() -> String {
    let is_altered = "c.oid IN (SELECT relation FROM pg_locks WHERE pid = pg_backend_pid())";
    // The snapshot of a transaction can be older than a member. `pg_get_object_address` sees it all the same.
    let candidates = format!(
        "
      UNION SELECT p.oid, c.oid, c.oid FROM pg_publication p, pg_class c
        WHERE current_setting('transaction_isolation') <> 'read committed' AND pg_relation_is_publishable(c.oid)
          AND (relkind = 'p' OR {is_altered})"
    );
    format!(
        "DROP SCHEMA IF EXISTS _ottla_guard CASCADE;
CREATE SCHEMA _ottla_guard;
CREATE FUNCTION _ottla_guard.unpublish() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET lock_timeout = '1ms' SET jit = off AS $$
DECLARE
  own record;
BEGIN
  IF tg_tag = 'CREATE TABLE' AND NOT EXISTS (
    SELECT FROM pg_event_trigger_ddl_commands() JOIN pg_class ON oid = objid WHERE relispartition) THEN
    RETURN;
  END IF;
  FOR own IN
    {}
  LOOP
    FOR attempts_left IN REVERSE 40..0 LOOP
      BEGIN
        PERFORM pg_get_object_address('publication relation', parse_ident(own.member::text), ARRAY[own.pubname::text]);
        EXECUTE format('ALTER PUBLICATION %I DROP TABLE ONLY %s', own.pubname, own.member);
        EXIT;
      EXCEPTION
        WHEN undefined_object THEN EXIT;
        WHEN lock_not_available THEN PERFORM pg_sleep(0.05);
      END;
      IF attempts_left = 0 AND own.relreplident = 'f' THEN
        RAISE object_in_use USING HINT = 'Run this again when the other migration has ended.',
          MESSAGE = format('ottla_guard: updates of %s would fail, because another transaction has locked its publication', own.leaf);
      ELSIF attempts_left = 0 THEN
        EXECUTE format('ALTER TABLE %s REPLICA IDENTITY FULL', own.leaf);
        RAISE WARNING 'ottla_guard: % now has REPLICA IDENTITY FULL, because another transaction has locked its publication', own.leaf;
      END IF;
    END LOOP;
  END LOOP;
EXCEPTION
  WHEN object_in_use THEN RAISE;
  WHEN OTHERS THEN RAISE WARNING 'ottla_guard: %', SQLERRM;
END $$;
CREATE EVENT TRIGGER ottla_guard ON ddl_command_end
  WHEN TAG IN ('ALTER TABLE', 'ALTER TYPE', 'CREATE TABLE', 'DROP INDEX', 'DROP TYPE', 'DROP DOMAIN', 'DROP COLLATION', 'DROP EXTENSION', 'DROP SCHEMA',
    'DROP OWNED', 'DROP FUNCTION', 'DROP ROUTINE', 'DROP OPERATOR CLASS', 'DROP OPERATOR FAMILY')
  EXECUTE FUNCTION _ottla_guard.unpublish();
ALTER EVENT TRIGGER ottla_guard ENABLE ALWAYS;
{}",
        endangered(&format!("{IS_OWN}\n      AND {is_altered}"), &candidates),
        concurrent_drops()
    )
}

/// `DROP INDEX CONCURRENTLY` invalidates the index in a transaction of its own, and holds the lock that unpublishing needs
/// until it ends. It also fails if a trigger has written anything before it, so the trigger can only refuse it. The function has
/// the caller's privileges and search path, with which it resolves the name, after it has removed the comments, innermost first.
fn concurrent_drops() -> String {
    format!(
        r#"CREATE FUNCTION _ottla_guard.keep_identity() RETURNS event_trigger LANGUAGE plpgsql AS $$
DECLARE
  code pg_catalog.text := pg_catalog.current_query();
  earlier pg_catalog.text;
  dropped pg_catalog.regclass;
BEGIN
  BEGIN
    LOOP
      earlier := code;
      code := pg_catalog.regexp_replace(code, '("[^"]*")|--[^\n]*|/\*(?:(?!/\*|\*/).)*\*/', '\1', 'g');
      EXIT WHEN code = earlier;
    END LOOP;
    dropped := pg_catalog.to_regclass(substring(code
      FROM '(?i)\mdrop\s*index\s*concurrently\s*(?:if\s+exists\M\s*)?((?:"[^"]*"|\s*\.\s*|[^\s;".])+)'));
  EXCEPTION WHEN OTHERS THEN
    RETURN;
  END;
  IF {IS_ENABLED}
    AND EXISTS (SELECT FROM pg_index JOIN pg_class c ON c.oid = indrelid
      JOIN pg_publication_rel ON prrelid = c.oid OR prrelid IN (SELECT pg_partition_ancestors(c.oid))
      JOIN pg_publication p ON p.oid = prpubid
      WHERE indexrelid = dropped AND indisreplident AND relreplident = 'i' AND {IS_OWN}) THEN
    RAISE 'ottla_guard: % is the replica identity of a published table, whose updates would fail meanwhile', dropped
      USING HINT = 'Change the REPLICA IDENTITY of the table first, or drop the index without CONCURRENTLY.';
  END IF;
END $$;
CREATE EVENT TRIGGER ottla_guard_index ON ddl_command_start WHEN TAG IN ('DROP INDEX')
  EXECUTE FUNCTION _ottla_guard.keep_identity();
"#
    )
}

/// A statement that runs others if a condition holds, one job at a time.
fn conditional(condition: &str, statements: &str) -> String {
    let body = format!(
        "BEGIN IF {condition} THEN SET LOCAL lock_timeout = '1s'; PERFORM pg_advisory_xact_lock({}); \
         IF {condition} THEN EXECUTE {}; END IF; END IF; END",
        lock_key("ottla_guard"),
        literal(statements)
    );
    format!("DO {}", literal(&body))
}

/// The statement that creates the event trigger if the user may. One that an administrator has disabled stays so.
pub fn installation() -> String {
    conditional(CAN_GUARD, &format!("{}COMMENT ON EVENT TRIGGER ottla_guard IS '{CREATED}'", script()))
}

/// Returns whether the event trigger fires afterwards. Each probe repeats what has failed.
pub fn install(session: &mut Session) -> Result<bool, Stop> {
    let [is_guarded, can_guard] =
        session.row(&format!("SELECT {IS_GUARDED}, {CAN_GUARD}"))?.unwrap_or_default();
    Ok(is_guarded == "t" || (can_guard == "t" && session.run(&installation()).is_ok()))
}

/// Drops the event trigger of a job after the last publication, if the user may.
pub fn uninstall(session: &mut Session) {
    let is_unused = format!(
        "EXISTS ({TRIGGER} AND obj_description(oid, 'pg_event_trigger') = '{CREATED}') AND NOT EXISTS (SELECT FROM pg_publication WHERE {IS_OWN})"
    );
    // A trigger that stays does no harm.
    let _stays = session
        .run(&conditional(&format!("{IS_SUPERUSER} AND {is_unused}"), "DROP SCHEMA _ottla_guard CASCADE"));
}

/// Locks a table ahead of `ALTER PUBLICATION`. A migration that has fired the event trigger holds the publication, and may
/// need the table next, so the wait for the publication is far shorter than `deadlock_timeout`.
pub fn lock(table: &str) -> String {
    format!("LOCK TABLE ONLY {table} IN SHARE UPDATE EXCLUSIVE MODE; SET LOCAL lock_timeout = '10ms'")
}

/// Removes the tables from a publication whose updates PostgreSQL would reject.
pub fn unpublish(session: &mut Session, publication: &str) -> Result<(), Stop> {
    for [_, table] in session.rows(&endangered(&format!("pubname = {}", literal(publication)), ""))? {
        let _repeated = session.run(&format!(
            "SET LOCAL lock_timeout = '1s'; {}; ALTER PUBLICATION {} DROP TABLE ONLY {table}",
            lock(&table),
            quote(publication)
        ));
    }
    Ok(())
}

/// Guards the publications of a stopped job, until each is gone or has the event trigger. It keeps no connection, which would
/// delay a smart shutdown.
pub fn stand_by(mut publications: Vec<(Allowed, String)>) {
    let is_needed = |(allowed, publication): &(Allowed, String)| {
        let mut session = Session::open(allowed, "", false)?;
        unpublish(&mut session, publication)?;
        let query = format!(
            "SELECT FROM pg_publication WHERE pubname = {} AND NOT EXISTS ({TRIGGER} AND evtenabled = 'A')",
            literal(publication)
        );
        session.row::<0>(&query).map(|row| row.is_some())
    };
    loop {
        let mut pause = STOPPED_EVERY;
        publications.retain(|own| is_needed(own).inspect_err(|_| pause = ERROR_PAUSE).unwrap_or(true));
        if publications.is_empty() {
            return;
        }
        clock::sleep(pause);
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_script_for_administrators_is_the_one_that_jobs_run() {
        let file = include_str!("../../../examples/cdc/guard.sql");
        let statements = file.split_inclusive('\n').skip_while(|line| line.starts_with("--"));
        assert!(String::from_iter(statements) == super::script(), "expected:\n{}", super::script());
    }
}
