//! Reads the shapes of tables from a source or a target.

use super::database::Database;
use super::halt::Halt;
use super::shape::{Catalog, Name, Shape, UserType};
use postgres::quoting::{HAS_IDENTITY, joined, literal};
use sql::TablePattern;
use std::collections::{HashMap, HashSet};

/// The most tables and partitions in a replication.
const TABLES_MAX: usize = 10_000;
/// PostgreSQL's own objects have lower oids.
pub(super) const FIRST_OID: u32 = 16_384;

/// Its result changes with any DDL that can affect a shape. Temporary tables are left out, because they come and go.
pub(super) const FINGERPRINT: &str = "
    WITH c AS (SELECT oid, xmin FROM pg_catalog.pg_class
               WHERE oid >= 16384 AND relpersistence <> 't' AND relkind IN ('r', 'p', 'f', 'c'))
    SELECT pg_catalog.count(*) || ' ' || pg_catalog.sum(xmin::text::int8) FROM (
      SELECT xmin FROM c
      UNION ALL SELECT a.xmin FROM pg_catalog.pg_attribute a JOIN c ON c.oid = attrelid WHERE attrelid >= 16384 AND attnum > 0
      UNION ALL SELECT i.xmin FROM pg_catalog.pg_index i JOIN c ON c.oid = indrelid
      UNION ALL SELECT t.xmin FROM pg_catalog.pg_trigger t JOIN c ON c.oid = tgrelid
      UNION ALL SELECT xmin FROM pg_catalog.pg_namespace WHERE nspname NOT LIKE 'pg%temp%'
      UNION ALL SELECT xmin FROM pg_catalog.pg_enum
      UNION ALL SELECT xmin FROM pg_catalog.pg_publication
      UNION ALL SELECT xmin FROM pg_catalog.pg_depend WHERE refclassid = 'pg_catalog.pg_publication'::pg_catalog.regclass
      UNION ALL SELECT xmin FROM pg_catalog.pg_publication_rel) versions";

const CLASSES: &str = "pg_class c JOIN pg_namespace n ON n.oid = relnamespace";
/// Whether `c` is a user's table, and no partition.
const IS_ROOT: &str =
    "c.oid >= 16384 AND relkind IN ('r', 'p', 'f') AND relpersistence <> 't' AND NOT relispartition
    AND nspname NOT IN ('_ottla', 'information_schema')
    AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (c.tableoid, c.oid, 'e'))";

/// The attributes of the composite type `t`.
pub(super) const FIELDS: &str = "(
    SELECT string_agg(format('%I %s', attname, format_type(atttypid, atttypmod)), ', ' ORDER BY attnum)
    FROM pg_attribute WHERE attrelid = t.typrelid AND attnum > 0 AND NOT attisdropped)";

/// Its `FROM` has to be completed with a column `fields`.
const TYPES: &str = "
    parts(id, part) AS (
      SELECT t.oid, part FROM pg_type t, LATERAL (
        VALUES (t.typbasetype), (t.typelem)
        UNION SELECT atttypid FROM pg_attribute WHERE attrelid = t.typrelid AND attnum > 0
        UNION SELECT rngsubtype FROM pg_range WHERE rngtypid = t.oid
        UNION SELECT rngtypid FROM pg_range WHERE rngmultitypid = t.oid) p(part)
      WHERE t.oid >= 16384 AND part >= 16384),
    used(id) AS (SELECT atttypid FROM pg_attribute JOIN chosen ON attrelid = id WHERE atttypid >= 16384
                 UNION SELECT part FROM used JOIN parts USING (id))
    SELECT json_build_object('oid', t.oid::int8, 'name', format_type(t.oid, NULL), 'schema', nspname,
      'parts', ARRAY(SELECT part::int8 FROM parts WHERE id = t.oid ORDER BY 1),
      'base', CASE typtype WHEN 'd' THEN json_build_array(typbasetype::int8, format_type(typbasetype, typtypmod)) END,
      'labels', ARRAY(SELECT json_build_array(oid::int8, enumlabel) FROM pg_enum WHERE enumtypid = t.oid ORDER BY enumsortorder),
      'label_versions', ARRAY(SELECT json_build_array(oid::int8, xmin::text) FROM pg_enum WHERE enumtypid = t.oid ORDER BY oid),
      'fields', fields, 'last_field', (SELECT relnatts FROM pg_class WHERE oid = typrelid),
      'equality', (SELECT min(format('OPERATOR(%s.=)', oprnamespace::regnamespace)) FROM pg_operator
                   WHERE (oprname, oprleft, oprright) = ('=', t.oid, t.oid)),
      'definition', coalesce(
        (SELECT format('CREATE EXTENSION IF NOT EXISTS %I SCHEMA %I CASCADE', extname, nspname)
         FROM pg_depend JOIN pg_extension e ON e.oid = refobjid WHERE (classid, objid, deptype) = (t.tableoid, t.oid, 'e')),
        CASE typtype
          WHEN 'e' THEN format('CREATE TYPE %s AS ENUM (%s)', t.oid::regtype,
            (SELECT string_agg(quote_literal(enumlabel), ', ' ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = t.oid))
          WHEN 'd' THEN concat(own.definition || '; ',
            format('CREATE DOMAIN %s AS %s', t.oid::regtype, format_type(typbasetype, typtypmod)), ' COLLATE ' || own.name)
          WHEN 'r' THEN (SELECT format('CREATE TYPE %s AS RANGE (subtype = %s)', t.oid::regtype, rngsubtype::regtype)
                         FROM pg_range WHERE rngtypid = t.oid)
          WHEN 'c' THEN (SELECT format('CREATE TYPE %s AS (%s)', t.oid::regtype, fields)
                         FROM pg_class WHERE oid = typrelid AND relkind = 'c') END))
    FROM used JOIN pg_type t ON t.oid = id JOIN pg_namespace n ON n.oid = typnamespace
      LEFT JOIN collations own ON own.oid = t.typcollation";

/// The name of each collation but the default, and a statement that creates a user's if it is missing. The column with ICU's
/// locale has another name in each of several releases.
const COLLATIONS: &str = "
    collations AS NOT MATERIALIZED (
      SELECT k.oid, name, CASE WHEN k.oid >= 16384 THEN format('DO %L', format(
        'BEGIN IF to_regcollation(%L) IS NULL THEN CREATE SCHEMA IF NOT EXISTS %s; CREATE COLLATION %s (%s, deterministic = %s%s); END IF; END',
        name, collnamespace::regnamespace, name,
        CASE collprovider WHEN 'c' THEN format('lc_collate = %L, lc_ctype = %L', collcollate, collctype)
          ELSE format('provider = %s, locale = %L', CASE collprovider WHEN 'i' THEN 'icu' ELSE 'builtin' END,
            coalesce(to_jsonb(k) ->> 'colllocale', to_jsonb(k) ->> 'colliculocale', collcollate::text)) END,
        collisdeterministic::text, ', rules = ' || quote_literal(to_jsonb(k) ->> 'collicurules'))) END AS definition
      FROM pg_collation k, format('%s.%I', collnamespace::regnamespace, collname) name WHERE collprovider <> 'd')";

const COLUMNS: &str = "
    ARRAY(SELECT json_build_object('number', attnum, 'name', attname, 'type_oid', atttypid::int8,
      'type_name', format_type(atttypid, atttypmod), 'version', a.xmin::text, 'has_missing', atthasmissing,
      'has_default', atthasdef AND attgenerated = '',
      'collation', (SELECT format('%s.%I', collnamespace::regnamespace, collname) FROM pg_collation k
        WHERE k.oid = attcollation AND k.oid <> (SELECT typcollation FROM pg_type t WHERE t.oid = atttypid)),
      'collation_definition', (SELECT definition FROM collations WHERE oid = attcollation AND attcollation >= 16384),
      'is_required', attnotnull, 'is_always', attidentity = 'a', 'is_virtual', attgenerated = 'v',
      'generated', CASE WHEN attgenerated <> '' THEN (
        SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE (adrelid, adnum) = (attrelid, attnum)) END)
    FROM pg_attribute a WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum)";

/// The index that identifies the rows of `c`. Changes lack the values of generated columns.
const KEY: &str = "
    SELECT indexrelid, names FROM pg_index, LATERAL (
      SELECT array_agg(attname ORDER BY place), bool_or(attgenerated <> '')
      FROM unnest(indkey::int2[]) WITH ORDINALITY k(number, place) JOIN pg_attribute ON (attrelid, attnum) = (c.oid, number)
      WHERE place <= indnkeyatts) own(names, is_generated)
    WHERE indrelid = c.oid AND indisvalid AND indimmediate AND (indisreplident OR indisprimary) AND NOT is_generated
    ORDER BY indisreplident DESC LIMIT 1";

/// The condition that a table with `nspname` and `relname` matches one of some patterns.
fn matches(patterns: &[TablePattern]) -> String {
    let like = |parts: &Vec<String>| {
        let escape = |part: &String| part.replace('\\', r"\\").replace('%', r"\%").replace('_', r"\_");
        literal(&joined(parts.iter().map(escape), "%"))
    };
    let one = |TablePattern([schema, table]): &TablePattern| {
        format!(" OR nspname LIKE {} AND relname LIKE {}", like(schema), like(table))
    };
    format!("(false{})", joined(patterns.iter().map(one), ""))
}

/// A query for the oids of the tables that match, and of their partitions.
fn selection(tables: &[TablePattern], excluded: &[TablePattern]) -> String {
    let (tables, excluded) = (matches(tables), matches(excluded));
    format!(
        "SELECT c.oid FROM {CLASSES} WHERE {IS_ROOT} AND {tables} AND NOT {excluded}
         UNION SELECT c.oid FROM {CLASSES} JOIN pg_inherits ON inhrelid = c.oid JOIN chosen ON id = inhparent
         WHERE relispartition AND NOT {excluded}"
    )
}

/// The oids of the tables and partitions that are declared to get only insertions.
pub(super) fn append_only(source: &Database<'_>) -> Result<HashSet<u32>, Halt> {
    let chosen = selection(&source.cx.options.append_only, &[]);
    source
        .json(&format!("WITH RECURSIVE chosen(id) AS ({chosen}) SELECT id::int8 FROM chosen"))
        .map(HashSet::from_iter)
}

/// A query for the places of the patterns that select nothing.
pub(super) fn unmatched(patterns: &[TablePattern]) -> String {
    let one = |(at, own)| {
        format!("SELECT {at} WHERE NOT EXISTS (SELECT FROM {CLASSES} WHERE {IS_ROOT} AND {})", matches(own))
    };
    joined(patterns.chunks(1).enumerate().map(one), " UNION ALL ")
}

/// A query for the oids of the tables and partitions that match, whatever their roots are.
pub(super) fn matching(patterns: &[TablePattern]) -> String {
    format!("SELECT c.oid::int8 FROM {CLASSES} WHERE {}", matches(patterns))
}

/// A query for the oids of some tables.
pub(super) fn named<'a>(names: impl IntoIterator<Item = &'a Name>) -> String {
    format!(
        "SELECT c.oid FROM json_array_elements({}) given, pg_class c JOIN pg_namespace n ON n.oid = relnamespace
         WHERE nspname = (given ->> 0)::name AND relname = (given ->> 1)::name AND relkind IN ('r', 'p')",
        literal(&serde_json::json!(Vec::from_iter(names)).to_string())
    )
}

/// A query for what publishes all rows and columns of `c` in an administrator's publication: it, an ancestor, a schema or all tables.
fn membership(publication: &str) -> String {
    let entries = "pg_publication_rel r WHERE prpubid = p.oid AND (prrelid = c.oid OR prrelid IN (SELECT pg_partition_ancestors(c.oid)))";
    format!(
        "(SELECT concat_ws(' ', p.oid, p.xmin, ARRAY(SELECT r.oid FROM {entries} ORDER BY 1), ARRAY(
            SELECT objid FROM pg_depend WHERE (refclassid, refobjid) = (p.tableoid, p.oid) AND classid <> 'pg_publication_rel'::regclass ORDER BY 1))
          FROM pg_publication p WHERE pubname = {0}
            AND (nspname, relname) IN (SELECT schemaname, tablename FROM pg_publication_tables WHERE pubname = {0})
            AND NOT EXISTS (SELECT FROM {entries} AND coalesce(to_jsonb(r) ->> 'prqual', to_jsonb(r) ->> 'prattrs') IS NOT NULL))",
        literal(publication)
    )
}

/// The shapes of the selected tables of the source. With an administrator's publication, the job acts as the owner of none.
pub(super) fn of_source(source: &Database<'_>) -> Result<Catalog, Halt> {
    let options = &source.cx.options;
    let mut catalog = read(source, &selection(&options.tables, &options.excluded))?;
    catalog.values_mut().for_each(|shape| shape.is_owned &= options.publication.is_none());
    Ok(catalog)
}

/// The shapes of the tables whose oids a query gives.
pub(super) fn read(database: &Database<'_>, chosen: &str) -> Result<Catalog, Halt> {
    let with = format!("WITH RECURSIVE chosen(id) AS ({chosen}), {COLLATIONS}");
    let [inserts, updates] = database.cx.publications.each_ref().map(|name| {
        if database.cx.options.publication.is_some() {
            return membership(name);
        }
        format!(
            "(SELECT r.oid || ' ' || p.xmin FROM pg_publication p JOIN pg_publication_rel r ON prpubid = p.oid
              WHERE pubname = {} AND prrelid = c.oid AND coalesce(to_jsonb(r) ->> 'prqual', to_jsonb(r) ->> 'prattrs') IS NULL)",
            literal(name)
        )
    });
    let shapes: Vec<Shape> = database.json(&format!(
        "{with} SELECT json_build_object('oid', c.oid::int8, 'name', ARRAY[nspname, relname], 'file', relfilenode::int8,
           'columns', {COLUMNS}, 'last_column', relnatts,
           'key', coalesce(k.names, '{{}}'), 'has_identity', {HAS_IDENTITY},
           'key_constraint', (SELECT min(conname::text) FROM pg_constraint
                              WHERE (conrelid, conindid) = (c.oid, k.indexrelid) AND contype <> 'f'),
           'ancestors', ARRAY(SELECT json_build_array(pn.nspname, p.relname)
             FROM pg_inherits JOIN pg_class p ON p.oid = inhparent JOIN pg_namespace pn ON pn.oid = p.relnamespace
             WHERE inhrelid = c.oid AND c.relispartition),
           'bound', pg_get_expr(relpartbound, 0), 'partition_key', CASE relkind WHEN 'p' THEN pg_get_partkeydef(c.oid) END,
           'published', ARRAY[{inserts}, {updates}], 'is_owned', pg_has_role(relowner, 'USAGE'),
           'is_readable', coalesce(has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')
                                   AND NOT row_security_active(c.oid), true),
           'unsupported', CASE WHEN relkind = 'f' THEN 'is a foreign table'
                               WHEN relkind = 'r' AND relpersistence = 'u' THEN 'is unlogged' END,
           'has_triggers', EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgenabled IN ('A', 'R')
                                   UNION ALL SELECT FROM pg_rewrite WHERE ev_class = c.oid AND ev_enabled IN ('A', 'R')))
         FROM (SELECT id FROM chosen LIMIT {}) limited JOIN pg_class c ON c.oid = id JOIN pg_namespace n ON n.oid = relnamespace
           LEFT JOIN LATERAL ({KEY}) k ON true",
        TABLES_MAX + 1
    ))?;
    if shapes.len() > TABLES_MAX {
        return Err(Halt::Wait(format!(
            "more than {TABLES_MAX} tables and partitions match: split them among several replications"
        )));
    }
    let has_types = shapes.iter().flat_map(|shape| &shape.columns).any(|column| column.type_oid >= FIRST_OID);
    let types: Vec<UserType> = if has_types {
        database.json(&format!("{with}, {TYPES}, LATERAL {FIELDS} f(fields)"))?
    } else {
        Vec::new()
    };
    Ok(complete(shapes, &types.into_iter().map(|own| (own.oid, own)).collect()))
}

/// Adds the types and the ancestors above the parents.
fn complete(shapes: Vec<Shape>, types: &HashMap<u32, UserType>) -> Catalog {
    let parent =
        |shape: &Shape| Some((shape.name.clone(), (shape.ancestors.first()?.clone(), shape.bound.clone())));
    let parents: std::collections::BTreeMap<_, _> = shapes.iter().filter_map(parent).collect();
    let complete = |mut shape: Shape| {
        while let Some((above, bound)) = shape.ancestors.last().and_then(|last| parents.get(last)) {
            shape.ancestor_bounds.push(bound.clone());
            shape.ancestors.push(above.clone());
        }
        shape.columns.iter().for_each(|column| add_type(column.type_oid, types, &mut shape.types));
        if shape.stored().next().is_none() {
            shape.unsupported = Some("has no columns".to_owned());
        }
        (shape.name.clone(), shape)
    };
    shapes.into_iter().map(complete).collect()
}

fn add_type(oid: u32, all: &HashMap<u32, UserType>, list: &mut Vec<UserType>) {
    if let Some(own) = all.get(&oid).filter(|_| list.iter().all(|listed| listed.oid != oid)) {
        own.parts.iter().for_each(|part| add_type(*part, all, list));
        list.push(own.clone());
    }
}
