//! Writes what was refused to clients, and what they have changed, to the log.

use broker::audit::{AuditLog, Change};
use broker::loggers::AUDIT;
use broker::{Caller, Operation, ResourceType};
use std::fmt;
use wire::ErrorCode;

/// One line for each entry. The log bounds the lines of each statement, so refusals and failures displace no real change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AuditLines;

/// Writes a line about a client.
macro_rules! entry {
    ($caller:expr, $($rest:tt)*) => {
        tracing::info!(
            target: AUDIT,
            user = %Quoted::field(&$caller.principal.to_string()),
            host = %$caller.host,
            listener = %$caller.listener,
            client_id = %Quoted::field($caller.client_id.as_deref().unwrap_or("-")),
            $($rest)*
        )
    };
}

impl AuditLog for AuditLines {
    fn refused(&self, caller: &Caller, operation: Operation, resource: ResourceType, name: &str) {
        entry!(caller, "refused: {operation} on {resource} {}", Quoted::text(name, NAME_BYTES_MAX));
    }

    fn changed(&self, caller: &Caller, Change { api, what, outcome }: &Change) {
        // Applications send these all the time, so they have a statement of their own.
        let is_routine = matches!(*api, "DeleteRecords" | "OffsetDelete" | "SchemaRegistry")
            || api.ends_with("DelegationToken");
        if *outcome == ErrorCode::None && is_routine {
            entry!(caller, %outcome, "{api}: {}", Quoted::text(what, CHANGES_BYTES_MAX));
        } else if *outcome == ErrorCode::None {
            entry!(caller, %outcome, "{api}: {}", Quoted::text(what, CHANGES_BYTES_MAX));
        } else {
            entry!(caller, %outcome, "{api}: {}", Quoted::text(what, NAME_BYTES_MAX));
        }
    }
}

const NAME_BYTES_MAX: usize = 300;
const CHANGES_BYTES_MAX: usize = 8 << 10;

/// Text that a client has chosen. It is cut, and quoted if it could pass for a field or for another line.
struct Quoted<'a> {
    text: &'a str,
    separator: char,
}

impl<'a> Quoted<'a> {
    fn text(text: &'a str, bytes_max: usize) -> Self {
        Self { text: &text[..text.floor_char_boundary(bytes_max)], separator: '=' }
    }

    fn field(text: &'a str) -> Self {
        Self { separator: ' ', ..Self::text(text, NAME_BYTES_MAX) }
    }
}

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_special = |sign: char| sign == self.separator || sign == '"' || sign.is_control();
        if self.text.contains(is_special) { write!(f, "{:?}", self.text) } else { f.write_str(self.text) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_cannot_forge_fields_or_lines() {
        assert_eq!(Quoted::field("User:CN=a").to_string(), "User:CN=a");
        assert_eq!(Quoted::field("a outcome=NONE").to_string(), r#""a outcome=NONE""#);
        assert_eq!(Quoted::text("user=admin", 100).to_string(), r#""user=admin""#);
        assert_eq!(Quoted::text("a\nbää", 4).to_string(), r#""a\nb""#);
    }
}
