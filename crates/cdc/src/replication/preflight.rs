//! Checks the settings and privileges of both databases before a replication changes anything.

use super::catalog;
use super::context::Context;
use super::database::{Database, settings};
use super::feed::is_intact;
use super::halt::Halt;
use super::monitor::GUARD_OPTION;
use super::shape::{Catalog, Shape};
use super::source::Source;
use super::{target, topics};
use postgres::guard::{self, CAN_GUARD, IS_GUARDED, IS_SYNCHRONOUS, UNGUARDED};
use postgres::quoting::{joined, literal, quote};
use postgres::server::Server;
use std::collections::BTreeSet;
use worker_base::stop::Stop;

const VERSION: (&str, &str) =
    ("current_setting('server_version_num')::int >= 140000", "needs PostgreSQL 14 or later");
const PRIMARY: (&str, &str) = ("NOT pg_is_in_recovery()", "is a standby: connect to its primary");
const CREATE: (&str, &str) = (
    "has_database_privilege(current_database(), 'CREATE')",
    "needs GRANT CREATE ON DATABASE {database} TO {user}",
);
/// A condition, and what is missing without it.
const OF_SOURCE: [(&str, &str); 6] = [
    VERSION,
    PRIMARY,
    ("current_setting('wal_level') = 'logical'", "needs ALTER SYSTEM SET wal_level = logical, and a restart"),
    (
        "current_setting('max_replication_slots')::int - count(*) >= 2 FROM pg_replication_slots WHERE slot_name <> {slot}",
        "needs two free replication slots: raise max_replication_slots, and restart it",
    ),
    (
        "current_setting('max_wal_senders')::int - count(*) >= 2 FROM pg_stat_replication
         WHERE pid NOT IN (SELECT active_pid FROM pg_replication_slots WHERE slot_name = {slot} AND active)",
        "needs two free WAL senders: raise max_wal_senders, and restart it",
    ),
    (
        "rolsuper OR rolreplication OR EXISTS (SELECT FROM pg_roles WHERE rolname = 'rds_replication' AND pg_has_role(oid, 'USAGE'))
         FROM pg_roles WHERE rolname = current_user",
        "needs ALTER USER {user} REPLICATION",
    ),
];
const OF_TARGET: [(&str, &str); 3] = [VERSION, PRIMARY, CREATE];
const TABLES_SHOWN: usize = 10;

/// A definition that has passed is not checked again, so that its job waits for an outage instead of failing.
pub(super) fn check_once<'a>(cx: &'a Context<'a>) -> Result<(), Halt> {
    let (hash, head) = (dataflow::encoding::hash(&cx.task.definition), cx.state.borrow().head.clone());
    if head.checked != Some(cx.generation) || head.checked_definition.is_some_and(|checked| checked != hash) {
        check(cx)?;
    }
    let head = &mut cx.state.borrow_mut().head;
    (head.checked, head.checked_definition) = (Some(cx.generation), Some(hash));
    Ok(())
}

/// Fails with a list of all that is missing.
fn check<'a>(cx: &'a Context<'a>) -> Result<(), Halt> {
    let (mut missing, mut tables, mut identity) = (Vec::new(), Catalog::new(), String::new());
    let source = Source::connect(cx).and_then(|Source(source)| {
        missing.extend(unmet(&source, &cx.source.server, &OF_SOURCE)?);
        if source.holds(IS_SYNCHRONOUS)? {
            missing.push(format!("{} needs the names of its standbys instead of * in synchronous_standby_names, or its commits may wait for this job", source.subject));
        }
        if cx.options.needs_guard && !source.holds(&format!("{IS_GUARDED} OR {CAN_GUARD}"))? {
            missing.push(match source.texts(guard::MISSING_GRANT)?.pop() {
                Some(grant) => format!("{} needs {grant}, so that the event trigger ottla_guard may alter the job's publications", source.subject),
                None => format!("{} {UNGUARDED}: {}", source.subject, guard::remedy(GUARD_OPTION)),
            });
        }
        let all = catalog::of_source(&source)?;
        if all.is_empty() {
            missing.push("no table of the source matches 'tables'; names are case-sensitive".to_owned());
        }
        tables = all.into_iter().filter(|(_, shape)| shape.unsupported.is_none()).collect();
        let (user, leaves) = (&cx.source.server.user, tables.values().filter(|shape| shape.is_leaf()));
        if let Some(publication) = &cx.options.publication {
            missing.extend(unpublished(&source, publication, leaves.clone())?);
            missing.extend(unreadable(&source, user, leaves));
        } else {
            missing.extend(unmet(&source, &cx.source.server, &[CREATE])?);
            missing.extend(denied(&source, user, leaves.clone()));
            if leaves.clone().any(|shape| !shape.is_owned) {
                let other = ". Without ownership, name an administrator's publication in 'source.publication'";
                missing.last_mut().into_iter().for_each(|last| last.push_str(other));
            }
        }
        missing.extend(without_identity(&source, &tables)?);
        missing.extend(
            cx.options.topic_prefix.as_ref().and_then(|prefix| topics::check_names(prefix, &tables).err()),
        );
        source.text(target::IDENTITY).map(|text| identity = text)
    });
    let target = cx.target.as_ref().map_or(Ok(()), |allowed| {
        let target = Database::connect(cx, "target", allowed)?;
        missing.extend(unmet(&target, &allowed.server, &OF_TARGET)?);
        if target.text(target::IDENTITY)? == identity {
            missing.push(target::IS_SOURCE.to_owned());
        }
        check_target(&target, &allowed.server.user, &tables).map(|own| missing.extend(own))
    });
    let topics =
        cx.options.topic_prefix.as_ref().map_or(Ok(()), |prefix| topics::check_permissions(cx, prefix));
    for halt in [source, target, topics].into_iter().filter_map(Result::err) {
        let Halt::Wait(cause) = halt else { return Err(halt) };
        missing.push(cause);
    }
    if missing.is_empty() {
        return Ok(());
    }
    let list = joined((1..).zip(missing).map(|(number, text)| format!("({number}) {text}")), "; ");
    Err(Stop::fail(format!(
        "it cannot start: {list}. Then run `ottla job resume {}`, or CREATE OR REPLACE REPLICATION",
        cx.task.name
    ))
    .into())
}

fn unmet(database: &Database<'_>, server: &Server, all: &[(&str, &str)]) -> Result<Vec<String>, Halt> {
    let mut missing = Vec::new();
    for (condition, remedy) in all {
        if !database.holds(&condition.replace("{slot}", &literal(&database.cx.slot)))? {
            let remedy = remedy
                .replace("{user}", &quote(&server.user))
                .replace("{database}", &quote(&server.database));
            missing.push(format!("{} {remedy}", database.subject));
        }
    }
    Ok(missing)
}

/// The first of some tables, if there are any.
fn names<'a>(mut tables: impl Iterator<Item = &'a Shape>) -> Option<String> {
    let first = joined(tables.by_ref().take(TABLES_SHOWN).map(|shape| shape.name.to_string()), ", ");
    match tables.count() {
        0 => Some(first).filter(|names| !names.is_empty()),
        more => Some(format!("{first} and {more} more")),
    }
}

/// The copy of such a table would keep its deleted rows. Until the option that accepts that can be stored, the job only warns.
fn without_identity(source: &Database<'_>, tables: &Catalog) -> Result<Option<String>, Halt> {
    let append_only = catalog::append_only(source)?;
    let lacks = |shape: &&Shape| shape.is_leaf() && !shape.has_identity && !append_only.contains(&shape.oid);
    Ok(names(tables.values().filter(lacks)).filter(|_| source.cx.task.level >= jobs::REVISION_LEVEL).map(|names| {
        format!(
            "the updates and deletions of {names} cannot be replicated without a replica identity: add a primary key, \
             run ALTER TABLE … REPLICA IDENTITY FULL, or name the table in 'tables.append-only' or 'tables.exclude'"
        )
    }))
}

/// What a user lacks for some tables.
fn denied<'a>(
    database: &Database<'_>,
    user: &str,
    tables: impl Iterator<Item = &'a Shape> + Clone,
) -> Vec<String> {
    let (subject, role) = (&database.subject, quote(user));
    let foreign = names(tables.clone().filter(|shape| !shape.is_owned)).map(|names| {
        format!("in {subject}, {user} does not own {names}: run GRANT OWNER_ROLE TO {role}, or ALTER TABLE … OWNER TO {role}")
    });
    foreign.into_iter().chain(unreadable(database, user, tables.filter(|shape| shape.is_owned))).collect()
}

fn unreadable<'a>(
    database: &Database<'_>,
    user: &str,
    tables: impl Iterator<Item = &'a Shape>,
) -> Option<String> {
    names(tables.filter(|shape| !shape.is_readable)).map(|names| {
        let remedy = "it needs USAGE on the schema, SELECT, and BYPASSRLS if row security applies";
        format!("in {}, {user} cannot read all rows of {names}: {remedy}", database.subject)
    })
}

/// What an administrator's publication lacks.
fn unpublished<'a>(
    source: &Database<'_>,
    publication: &str,
    tables: impl Iterator<Item = &'a Shape>,
) -> Result<Option<String>, Halt> {
    let subject = &source.subject;
    if source
        .texts(&format!("{} INTERSECT {}", is_intact(publication, 0), is_intact(publication, 1)))?
        .is_empty()
    {
        return Ok(Some(format!(
            "{subject} has no publication {publication} with insert, update, delete and truncate"
        )));
    }
    Ok(names(tables.filter(|shape| shape.published[0].is_none())).map(|names| {
        format!(
            "in {subject}, the publication {publication} lacks {names}: add them without a row filter, a column list or \
             publish_via_partition_root, or leave them out of 'tables'"
        )
    }))
}

fn check_target(target: &Database<'_>, user: &str, tables: &Catalog) -> Result<Vec<String>, Halt> {
    let (mut missing, role) = (Vec::new(), quote(user));
    if target.run(&format!("BEGIN; {}", target::AS_REPLICA)).is_err() {
        let grant = format!("GRANT SET ON PARAMETER session_replication_role TO {role}");
        missing.push(format!("{} needs {grant}, or before version 15 a superuser", target.subject));
    }
    target.run(&format!("ROLLBACK; BEGIN; {}", settings("SET LOCAL")))?;
    let existing = catalog::read(target, &catalog::named(tables.keys()))?;
    missing.extend(denied(target, user, existing.values()));
    // Existing tables need it too, for new partitions and keys.
    let types = tables.values().flat_map(|shape| &shape.types).filter(|own| own.definition.is_some());
    let mut schemas = BTreeSet::from_iter(tables.keys().map(|name| &name.0));
    for own in types {
        if !schemas.contains(&own.schema)
            && target.holds(&format!("to_regtype({}) IS NULL", literal(&own.name)))?
        {
            schemas.insert(&own.schema);
        }
    }
    for schema in schemas {
        let is_denied = format!(
            "NOT has_schema_privilege(oid, 'CREATE') FROM pg_namespace WHERE nspname = {}",
            literal(schema)
        );
        if target.holds(&is_denied)? {
            missing.push(format!(
                "{} needs GRANT USAGE, CREATE ON SCHEMA {} TO {role}",
                target.subject,
                quote(schema)
            ));
        }
    }
    target.run("ROLLBACK").map(|()| missing)
}
