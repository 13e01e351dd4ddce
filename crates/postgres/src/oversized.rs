//! Names the row of a change that is too large to be read. The server finds it, and sends only its key.

use super::quoting::{literal, quote_all};
use super::server::Allowed;
use crate::session::Session;
use std::time::Duration;
use worker_base::clock;
use worker_base::stop::Stop;

/// In the error of pg_walstream for a message above its limit.
pub(crate) const OVERSIZED: &str = "exceeds maximum";
/// That limit, less the header of a frame.
const CHANGE_BYTES_MAX: usize = (128 << 20) - 32;
/// The slot stays active for a moment after its WAL sender has lost its client.
const ATTEMPTS: usize = 25;
const PAUSE: Duration = Duration::from_millis(200);

/// The cause for a job's failure.
pub(crate) fn explain(allowed: &Allowed, slot: &str, publications: &[String]) -> String {
    let attempt = |_| find(allowed, slot, publications).inspect_err(|_| clock::sleep(PAUSE)).ok();
    let row = (0..ATTEMPTS).find_map(attempt).flatten().map(|row| format!(" of {row}"));
    format!(
        "a change{} has more than 128 MiB, and cannot be read: shrink or delete that row",
        row.unwrap_or_default()
    )
}

/// The server stores all changes that it is asked for, so their number grows step by step.
fn find(allowed: &Allowed, slot: &str, publications: &[String]) -> Result<Option<String>, Stop> {
    let (mut session, mut count) = (Session::open(allowed, "", false)?, 1_i32);
    loop {
        let [seen, table, key] = session.row(&query(slot, publications, count))?.unwrap_or_default();
        if !table.is_empty() {
            return Ok(Some(if key.is_empty() { table } else { format!("the row ({key}) of {table}") }));
        } else if seen.parse().unwrap_or(0) < count || count == i32::MAX {
            return Ok(None);
        }
        count = count.saturating_mul(8);
    }
}

/// A change has its table's oid at byte 1, and the columns of its first tuple from byte 8 on. Each is `t`, a length and a text,
/// or one other letter.
fn query(slot: &str, publications: &[String], count: i32) -> String {
    let integer = |at: &str| format!("('x' || encode(substr(data, {at} + 1, 4), 'hex'))::bit(32)::int8");
    let (oid, length) = (integer("1"), format!("{}::int", integer("at + 1")));
    format!(
        "WITH RECURSIVE changes AS (
           SELECT CASE WHEN length(data) > {CHANGE_BYTES_MAX} THEN data END AS data
           FROM pg_logical_slot_peek_binary_changes({}, NULL, {count}, 'proto_version', '1', 'publication_names', {})),
         large AS (SELECT data FROM changes WHERE data IS NOT NULL LIMIT 1),
         owner AS (SELECT {oid}::oid AS id FROM large),
         columns AS (
           SELECT attnum, attname, row_number() OVER (ORDER BY attnum) AS place FROM pg_attribute JOIN owner ON attrelid = id
           WHERE attnum > 0 AND NOT attisdropped
             AND (attgenerated = '' OR attgenerated = 's' AND current_setting('server_version_num')::int >= 180000)),
         key AS (SELECT * FROM columns WHERE attnum = ANY ((
           SELECT indkey::int2[] FROM pg_index JOIN owner ON indrelid = id WHERE indisreplident OR indisprimary
           ORDER BY indisreplident DESC LIMIT 1)::int2[])),
         walk(place, at) AS (
           VALUES (1, 8) UNION ALL
           SELECT place + 1, at + CASE chr(get_byte(data, at)) WHEN 't' THEN 5 + {length} ELSE 1 END
           FROM walk, large WHERE place < (SELECT max(place) FROM key))
         SELECT (SELECT count(*) FROM changes), (SELECT id::regclass FROM owner), (
           SELECT string_agg(attname || ' = ' || encode(substr(data, at + 6, least({length}, 80)), 'escape'), ', ' ORDER BY place)
           FROM key JOIN walk USING (place), large WHERE chr(get_byte(data, at)) = 't')",
        literal(slot),
        literal(&quote_all(publications))
    )
}
