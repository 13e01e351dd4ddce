//! The position of a change in its database's log.

use super::debezium::member;
use formats::json_text::JsonText;
use sql::Envelope;

/// The members that say where a change is in the log of MySQL, PostgreSQL, Oracle, SQL Server or Db2, the most significant first.
/// Others, such as `sequence`, can differ after a restart of the connector.
const ORDER: [&str; 10] =
    ["file", "pos", "row", "lsn", "scn", "rs_id", "ssn", "commit_lsn", "change_lsn", "event_serial_no"];
/// One of them has to be there.
const REQUIRED: [&str; 5] = ["pos", "lsn", "scn", "commit_lsn", "change_lsn"];
/// A replica of MySQL has the same transaction at another place.
const OF_SERVER: [&str; 2] = ["file", "pos"];
const TABLE: [&str; 4] = ["name", "db", "schema", "table"];

/// The rows of a snapshot share one, and those of a bulk load can.
#[derive(Clone, Default)]
pub(crate) struct Position {
    /// The source table.
    pub(crate) table: String,
    /// It is the same when the event is delivered again, also after a failover.
    pub(crate) identity: String,
    /// It is greater for a later change of a row.
    pub(crate) order: Vec<u8>,
    /// When the connector has processed it, in microseconds. It orders the changes of a compressed transaction of MySQL, which
    /// share their place. Debezium writes it since version 2.6.
    pub(crate) processed: Option<u64>,
    /// Whether nothing orders such changes.
    pub(crate) may_tie: bool,
}

impl Position {
    /// `None` if Debezium's `source` has none.
    pub(super) fn of(source: JsonText<'_>, processed: Option<u64>) -> Option<Self> {
        let members = source.members()?.filter(|(_, value)| !value.is_null());
        let members =
            Vec::from_iter(members.map(|(name, value)| (name.raw().trim_matches('"'), value.raw())));
        let get = |name: &str| members.iter().find(|(own, _)| *own == name).map(|(_, value)| *value);
        REQUIRED.into_iter().find_map(get)?;
        let mut own =
            Self { processed, may_tie: processed.is_none() && get("pos").is_some(), ..Self::default() };
        own.table.extend(TABLE.into_iter().flat_map(|name| [get(name).unwrap_or_default(), ","]));
        for name in ORDER.into_iter().chain(["gtid", "row_id"]) {
            let is_stable = !OF_SERVER.contains(&name) || get("gtid").is_none();
            own.identity.extend([get(name).filter(|_| is_stable).unwrap_or_default(), ","]);
        }
        for value in ORDER.into_iter().map(|name| get(name).unwrap_or_default()) {
            // A longer number is greater.
            own.order.extend([u8::try_from(value.len()).unwrap_or(u8::MAX)].into_iter().chain(value.bytes()));
        }
        Some(own)
    }

    /// That of an event of Canal, GoldenGate or Maxwell, if it has one. It has no order.
    pub(super) fn of_event(envelope: Envelope, event: JsonText<'_>, is_snapshot: bool) -> Option<Self> {
        let get = |name: &&str| member(event, name).map(JsonText::raw);
        let (required, identity): (&[&str], &[&str]) = match envelope {
            _ if is_snapshot => (&[], &[]),
            // Canal has only the time of the change.
            Envelope::Canal => (&["es"], &["es", "gtid"]),
            Envelope::Maxwell => (&["xid"], &["ts", "xid", "xoffset"]),
            Envelope::Ogg => (&["pos"], &["pos"]),
            Envelope::Debezium | Envelope::DebeziumAvro => return None,
        };
        let joined =
            |names: &[&str]| names.iter().flat_map(|name| [get(name).unwrap_or_default(), ","]).collect();
        required.iter().all(|name| get(name).is_some()).then(|| Self {
            table: joined(&["database", "table"]),
            identity: joined(identity),
            ..Self::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(members: &str) -> Position {
        Position::of(JsonText::parse(&format!("{{{members}}}")).unwrap(), None).unwrap()
    }

    #[test]
    fn later_changes_have_a_greater_order_and_another_identity() {
        for sequence in [
            [r#""lsn":99,"ts_ms":5"#, r#""lsn":100,"ts_ms":4"#, r#""lsn":101"#],
            [
                r#""file":"b.9","pos":70,"row":9"#,
                r#""file":"b.9","pos":70,"row":10"#,
                r#""file":"b.10","pos":4,"row":0"#,
            ],
            [
                r#""change_lsn":"0b","commit_lsn":"0c""#,
                r#""change_lsn":"0a","commit_lsn":"0d""#,
                r#""commit_lsn":"10""#,
            ],
        ] {
            assert!(
                sequence
                    .map(of)
                    .is_sorted_by(|one, other| one.order < other.order && one.identity != other.identity)
            );
        }
    }

    #[test]
    fn a_transaction_keeps_its_identity_on_a_replica() {
        let identity = |gtid, pos| of(&format!(r#""gtid":{gtid},"file":"b.1","pos":{pos},"row":0"#)).identity;
        assert_eq!(identity(r#""a:1""#, 4), identity(r#""a:1""#, 9));
        assert_ne!(identity(r#""a:1""#, 4), identity(r#""a:2""#, 4));
        assert_ne!(identity("null", 4), identity("null", 9));
    }
}
