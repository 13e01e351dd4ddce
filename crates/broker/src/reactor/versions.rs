//! Requests in versions that are not served.

use super::Reactor;
use crate::node::request::{EncodedFrame, RawRequest};
use crate::owner::effects::{Effects, Level};
use crate::protocol::{Row, api_versions, old_records};
use base::hit;
use wire::ApiKey;

impl Reactor {
    pub(super) fn unsupported_version(&mut self, row: &Row, raw: &RawRequest, fx: &mut Effects) {
        if old_records::has_old_records(row, raw.head.version) {
            return self.refuse_old_records(row, raw, fx);
        }
        if row.key != ApiKey::ApiVersions {
            let text = format!("version {} of {} is not served", raw.head.version, row.key.name());
            return self.refuse(raw.token.conn, &text, fx);
        }
        hit!(api_versions_downgraded);
        let correlation_id = raw.head.correlation_id;
        match wire::encode_response(ApiKey::ApiVersions, 0, correlation_id, &api_versions::unsupported(row)) {
            Ok(encoded) => self.complete(raw.token, EncodedFrame::bytes(encoded.bytes), fx),
            Err(error) => self.refuse(raw.token.conn, &format!("{error:?}"), fx),
        }
    }

    fn refuse_old_records(&mut self, row: &Row, raw: &RawRequest, fx: &mut Effects) {
        let (conn, version) = (raw.token.conn, raw.head.version);
        let reason = || {
            format!("version {version} of {} is refused: {}", row.key.name(), old_records::OLD_RECORDS_REMEDY)
        };
        self.begin_charge(&raw.caller);
        let Ok(Some(response)) = old_records::refuse_old_records(row, raw) else {
            return self.refuse(conn, &reason(), fx);
        };
        if let Some(connection) = self.connections.get_mut(&conn)
            && !core::mem::replace(&mut connection.has_logged_old_records, true)
        {
            fx.log(Level::Warn, format!("Request of {}: {}", raw.caller, reason()));
        }
        self.complete(raw.token, EncodedFrame::bytes(response), fx);
    }
}
