//! Checks that PostgreSQL publishes all changes of a table, and that its declaration identifies its rows.

use super::database::Database;
use super::storage::leaves;
use postgres::guard;
use postgres::quoting::{HAS_IDENTITY, literal, quote};
use postgres::session::{Session, generated_columns};
use worker_base::stop::Stop;

/// Whether tables inherit from `c` that are not its partitions.
const HAS_HEIRS: &str = "(relkind = 'r' AND EXISTS (SELECT FROM pg_inherits WHERE inhparent = c.oid))";

/// A table that can be captured.
#[derive(Clone)]
pub(super) struct Checked {
    pub(super) oid: u32,
    /// What `FROM` needs to read the rows whose changes are published.
    pub(super) relation: String,
    /// The name in PostgreSQL of each declared column.
    pub(super) columns: Vec<String>,
}

impl Database {
    /// The job waits for what can be changed in PostgreSQL.
    fn lacks(&self, what: &str) -> Stop {
        Stop::Retry(format!("{}: {what}", self.table.topic))
    }

    pub(super) fn check(&self, session: &mut Session) -> Result<Checked, Stop> {
        if session.row("SHOW wal_level")?.is_none_or(|[level]| level != "logical") {
            return Err(self.lacks("set wal_level = logical in PostgreSQL, and restart it"));
        }
        let name = self.table_name();
        let class = format!(
            "SELECT oid, relkind, {HAS_HEIRS} FROM pg_class c WHERE oid = to_regclass({}) AND relkind IN ('r', 'p')",
            literal(&name)
        );
        let Some([oid, kind, has_heirs]) = session.row(&class)? else {
            return Err(self.lacks("there is no such table; its name is case-sensitive"));
        };
        if has_heirs == "t" {
            return Err(self.lacks("other tables inherit from it, and their rows would be missing"));
        }
        let columns = self.columns(session, &oid)?;
        self.check_key(session, &oid, &columns)?;
        let relation = if kind == "p" { name } else { format!("ONLY {name}") };
        let table = Checked { oid: oid.parse().unwrap_or_default(), relation, columns };
        self.require_identity(session, &table).map(|()| table)
    }

    /// PostgreSQL rejects the application's updates of a published table without a replica identity.
    pub(super) fn require_identity(&self, session: &mut Session, table: &Checked) -> Result<(), Stop> {
        let query = format!("SELECT c.oid::regclass FROM {} AND NOT {HAS_IDENTITY}", leaves(table.oid));
        session.row(&query)?.map_or(Ok(()), |[name]| {
            Err(self.lacks(&format!(
                "{name} has no usable replica identity: give it a primary key, with REPLICA IDENTITY DEFAULT"
            )))
        })
    }

    /// The condition that the [guard] has removed the table from the job's own publication.
    pub(super) fn is_unpublished(&self, table: &Checked) -> String {
        format!(
            "EXISTS (SELECT FROM pg_publication p, pg_class c WHERE pubname = {} AND c.oid = {}
                       AND NOT EXISTS (SELECT FROM pg_publication_rel WHERE prpubid = p.oid))",
            literal(self.own_publication().unwrap_or_default()),
            table.oid
        )
    }

    /// A name matches the column with that name, or else the one in lower case.
    fn columns(&self, session: &mut Session, oid: &str) -> Result<Vec<String>, Stop> {
        let all = format!(
            "SELECT attname, attgenerated FROM pg_attribute WHERE attrelid = {oid} AND attnum > 0 AND NOT attisdropped"
        );
        let all: Vec<[String; 2]> = session.rows(&all)?;
        let column = |name: &String| {
            let find = |name: &str| all.iter().find(|[own, _]| own == name);
            match find(name).or_else(|| find(&name.to_lowercase())) {
                Some([own, generated]) if generated.is_empty() => Ok(own.clone()),
                Some(_) => Err(self.lacks(&format!("{name} is a generated column, which is not replicated"))),
                None => Err(self.lacks(&format!("the table has no column {name}"))),
            }
        };
        self.table.fields().iter().map(|field| column(field.name())).collect()
    }

    /// This comes before the publication: PostgreSQL rejects updates of a published table without a replica identity.
    fn check_key(&self, session: &mut Session, oid: &str, columns: &[String]) -> Result<(), Stop> {
        let key = self
            .table
            .fields()
            .iter()
            .zip(columns)
            .filter(|(field, _)| self.table.key.contains(field.name()));
        let key = key.map(|(_, column)| literal(column)).collect::<Vec<_>>().join(", ");
        // Each partition has a replica identity of its own.
        let without_key = format!(
            "SELECT c.oid::regclass FROM pg_class c
             WHERE (c.oid = {oid} OR c.oid IN (SELECT relid FROM pg_partition_tree({oid}))) AND NOT EXISTS (
               SELECT FROM pg_index i, LATERAL (
                 SELECT array_agg(attname::text) AS names, bool_and(attnotnull) AS are_required FROM pg_attribute
                 WHERE attrelid = c.oid AND attnum = ANY ((i.indkey::int2[])[0:i.indnkeyatts - 1])) k
               WHERE i.indrelid = c.oid AND i.indisunique AND i.indimmediate AND i.indisvalid AND i.indpred IS NULL
                 AND i.indexprs IS NULL AND k.are_required AND k.names @> ARRAY[{key}] AND k.names <@ ARRAY[{key}]
                 AND (c.relreplident = 'f' OR (c.relreplident = 'd' AND i.indisprimary)
                   OR (c.relreplident = 'i' AND i.indisreplident)))"
        );
        session.row(&without_key)?.map_or(Ok(()), |[table]| {
            Err(self.lacks(&format!(
                "the declared PRIMARY KEY has to be the replica identity of {table}, which by default is its primary key. \
                 With REPLICA IDENTITY FULL, any unique key will do that is NOT NULL and not deferrable"
            )))
        })
    }

    /// Creates the job's own publication, unless it exists or the declaration names one.
    pub(super) fn publish(&self, session: &mut Session, table: &Checked) -> Result<(), Stop> {
        let Some(name) = self.own_publication().map(quote) else { return Ok(()) };
        guard::install(session)?;
        // DDL may remove the replica identity until the table and its partitions are locked.
        session.run(&format!("DROP PUBLICATION IF EXISTS {name}"))?;
        session.run(&format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED; LOCK TABLE {} IN ACCESS SHARE MODE",
            table.relation
        ))?;
        self.require_identity(session, table)?;
        let create = format!(
            "CREATE PUBLICATION {name} FOR TABLE {} WITH (publish_via_partition_root{}); COMMIT",
            table.relation,
            generated_columns(session)
        );
        session.run(&create).map(drop).map_err(|stop| {
            let cause = sql::Error::from(stop).message;
            let is_denied = cause.contains("SQLSTATE 42501");
            let remedy = ". Name an existing publication with 'debezium.publication.name'";
            Stop::Retry(cause + if is_denied { remedy } else { "" })
        })
    }

    /// An expression whose text changes if another table or column takes a name, or the publication is altered for the table.
    pub(super) fn shape(&self, table: &Checked) -> String {
        let columns: Vec<_> = table.columns.iter().map(|column| literal(column)).collect();
        format!(
            "(SELECT concat_ws(' ', c.oid, {HAS_HEIRS},
               (SELECT array_agg(attnum ORDER BY attname) FROM pg_attribute WHERE attrelid = c.oid AND attname IN ({})),
               (SELECT concat_ws(' ', p.oid, p.xmin, r.oid) FROM pg_publication p
                  LEFT JOIN pg_publication_rel r ON prpubid = p.oid AND prrelid = c.oid WHERE pubname = {}))
             FROM pg_class c WHERE c.oid = to_regclass({}))",
            columns.join(", "),
            literal(&self.publication),
            literal(&self.table_name())
        )
    }

    /// The condition that all changes of a table are published.
    pub(super) fn is_published(&self, table: &Checked) -> String {
        let (oid, columns) = (table.oid, literal(&serde_json::json!(table.columns).to_string()));
        format!(
            "EXISTS (SELECT FROM pg_publication p JOIN pg_publication_tables t USING (pubname)
               WHERE pubname = {} AND pubinsert AND pubupdate AND pubdelete AND pubtruncate
                 AND to_jsonb(t) ->> 'rowfilter' IS NULL AND coalesce(to_jsonb(t) -> 'attnames' @> {columns}, true)
                 AND (t.schemaname, t.tablename) = (
                   SELECT nspname, relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid = {oid}))",
            literal(&self.publication)
        )
    }

    pub(super) fn check_published(&self, session: &mut Session, table: &Checked) -> Result<(), Stop> {
        if session.row(&format!("SELECT {}", self.is_published(table)))?.is_some_and(|[is]| is == "t") {
            return Ok(());
        }
        Err(self.lacks(&format!(
            "the publication {} has to publish all changes of the declared columns, without a row filter, and those of partitions via their root",
            self.publication
        )))
    }
}
