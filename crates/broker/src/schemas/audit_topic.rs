//! Writes the records of the audit log to their topic, in the same way as dead letters. One batch is under way at a time;
//! the others wait in [`AuditRecords`](crate::security::audit::AuditRecords).

use super::Schemas;
use super::dead_letters::{Asker, Batch};
use crate::owner::effects::Effects;
use base::{Now, Span};
use cluster::AUDIT_TOPIC;

/// How often records are written.
const INTERVAL: Span = Span::from_millis(100);
/// How long a batch is tried. After that its records are lost, so that one that is never accepted does not keep back the others.
const TIMEOUT: Span = Span::from_secs(300);

impl Schemas {
    pub(super) fn write_audit_records(&mut self, now: Now, fx: &mut Effects) {
        let node = self.view.node.clone();
        let Some(records) = node.audit.records() else { return };
        if self.audit_due <= now.mono {
            self.audit_due = now.mono + INTERVAL;
            records.allow_more();
            let is_busy = self.letters.values().any(|batch| matches!(batch.asker, Asker::Audit { .. }));
            if !is_busy && let Some(batch) = records.take(now.wall.0) {
                let (asker, deadline) = (Asker::Audit { records: batch.records }, now.mono + TIMEOUT);
                self.last += 1;
                let batch = Batch { asker, topic: AUDIT_TOPIC.to_owned(), bytes: batch.bytes, deadline };
                self.letters.insert(self.last, batch);
                self.resting.insert((now.mono, self.last));
            }
        }
        fx.wake(self.audit_due);
    }

    pub(super) fn lose_audit_records(&self, records: u64) {
        if let Some(audit) = self.view.node.audit.records() {
            audit.count_lost(records);
        }
    }
}
