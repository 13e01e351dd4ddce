//! The parts of statements for PostgreSQL.

/// The server notices within a minute that a worker's machine is gone, and frees its lock.
pub const SESSION: &str = "SET TIME ZONE 'UTC'; SET tcp_keepalives_idle = 30; SET tcp_keepalives_interval = 10; SET tcp_keepalives_count = 3";

/// Values have the same text whatever the server's defaults are, and row security fails a query that it would filter.
pub const SETTINGS: &str = "SET DateStyle = ISO; SET IntervalStyle = postgres; SET extra_float_digits = 3; SET bytea_output = hex; \
    SET row_security = off; SET quote_all_identifiers = off; SET search_path = pg_catalog; SET statement_timeout = 0; SET lock_timeout = 0; \
    SET idle_in_transaction_session_timeout = 0; SET idle_session_timeout = 0";

/// For a source. A commit that waited for a synchronous standby would keep its lock on the application's table.
pub const COMMIT_LOCALLY: &str = "SET synchronous_commit = local";

/// Lifts the `transaction_timeout` of PostgreSQL 17 and later, which a snapshot may exceed.
pub fn without_transaction_timeout(is_local: bool) -> String {
    format!(
        "SELECT set_config('transaction_timeout', '0', {is_local}) WHERE current_setting('transaction_timeout', true) <> '0'"
    )
}

/// Whether PostgreSQL accepts updates of the table `c` while they are published, and they identify their rows.
/// Virtual columns are never published, and other generated ones only from version 18 on.
pub const HAS_IDENTITY: &str = "CASE c.relreplident
    WHEN 'f' THEN NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated = 'v' AND NOT attisdropped)
    ELSE EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisvalid AND indimmediate
      AND CASE c.relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END
      AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated <> ''
        AND attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1]))) END";

/// Whether another session has been waiting for a second for a lock of the session `pid`. All later queries of that
/// table queue behind it, so a snapshot gives way.
pub const IS_BLOCKING: &str = "pid IN (SELECT unnest(pg_blocking_pids(waiting.pid)) FROM pg_locks waiting
    WHERE NOT granted AND locktype = 'relation' AND waitstart < now() - interval '1 s')";

/// The items, with a separator between them.
pub fn joined(items: impl IntoIterator<Item = String>, separator: &str) -> String {
    Vec::from_iter(items).join(separator)
}

/// Names as a list of identifiers.
pub fn quote_all<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    joined(names.into_iter().map(|name| quote(name)), ", ")
}

/// The key of the advisory lock with a name.
pub fn lock_key(name: &str) -> String {
    format!("hashtextextended({}, 0)", literal(name))
}

/// A query that ends the session of an earlier worker, which may be frozen while it holds the lock with a name.
pub fn evict(lock: &str, condition: &str) -> String {
    format!(
        "SELECT pg_terminate_backend(pid) FROM pg_locks JOIN pg_stat_activity USING (pid)
         WHERE locktype = 'advisory' AND (classid::int8 << 32 | objid::int8) = {} AND datname = current_database()
           AND usename = session_user AND pid <> pg_backend_pid() AND {condition}", lock_key(lock))
}

/// A name as an identifier.
pub fn quote(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Text as a string constant, whatever `standard_conforming_strings` is.
pub fn literal(text: &str) -> String {
    format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}
