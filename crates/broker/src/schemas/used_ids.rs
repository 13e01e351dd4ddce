//! Copies the highest schema ids to the metadata, so that none is assigned again after `_schemas` has lost records.
//!
//! Registrations do not wait for the copy, and so work without a quorum. The margin of [`SchemaIds`] covers its delay.

use super::machine::log_start;
use super::{SHARD, Schemas};
use crate::monitoring::health::{Check, Finding};
use crate::owner::Owner;
use crate::owner::effects::Effects;
use crate::owner::mail::MetadataMail;
use crate::protocol::schema_ids;
use base::{EndOffset, Instant, Now, Span};
use cluster::SCHEMAS_TOPIC;
use cluster::config::SchemaIds;
use replica::Isolation;

/// When a copy that has not arrived in the metadata is sent again.
const RETRY_AFTER: Span = Span::from_secs(10);
/// How often the log start offset is checked while retention applies to the topic.
const WATCH_EVERY: Span = Span::from_secs(1);
pub(super) const TICKET: u64 = 1;

#[derive(Debug, Default)]
pub(super) struct UsedIds {
    /// Committed ids that the metadata may lack. They outlive the topic and the leadership.
    unsaved: SchemaIds,
    /// The value that is on its way, and when to give up waiting for it.
    sent: Option<(String, Instant)>,
    /// The last skip that was noted as a loss.
    skipped: SchemaIds,
    /// The same for the log start offset.
    deleted_before: Option<EndOffset>,
}

impl Schemas {
    pub(super) fn save_used_ids(&mut self, now: Now, fx: &mut Effects) {
        self.take_committed_ids();
        let UsedIds { unsaved, sent, .. } = &mut self.used_ids;
        if unsaved.0.is_empty() {
            return;
        }
        let saved = SchemaIds::of(&self.view.image);
        let (present, wanted) = (saved.encode(), saved.merged(unsaved.clone()).encode());
        if present == wanted {
            (*unsaved, *sent) = Default::default();
            return;
        }
        sent.take_if(|(value, until)| *value == present || *until <= now.mono);
        let (_, until) = sent.get_or_insert_with(|| {
            let command = schema_ids::command(wanted.clone());
            fx.send(MetadataMail::Command { from: Owner::Schemas, ticket: TICKET, command });
            (wanted, now.mono + RETRY_AFTER)
        });
        fx.wake(*until);
    }

    /// The registry's leader reports lost schemas until its next write skips their ids. If the topic is deleted, the first broker does.
    pub(super) fn report_lost_schemas(&mut self, now: Now, fx: &mut Effects) {
        let used = SchemaIds::of(&self.view.image);
        if !used.0.is_empty() {
            self.start(now, fx);
        }
        let (image, own) = (&self.view.image, self.view.node.config.node_id);
        let (stored, remedy) = match image.topic(SCHEMAS_TOPIC) {
            Some(_) => (
                self.runtime.states().next().map(|(stored, _)| stored.ids()),
                "Import them with their ids, from a backup or from their producers. New schemas get higher ids",
            ),
            None => (
                image.brokers().find(|it| !it.fenced).filter(|it| it.id == own).map(|_| SchemaIds::default()),
                "The topic is deleted: run `ottla topic restore _schemas`, or restore it from a backup",
            ),
        };
        let lost = stored.map(|stored| used.lost_from(&stored)).unwrap_or_default();
        self.shared.health.set_part(Check::Damage, SCHEMAS_TOPIC, loss(&lost, remedy));
        self.note_skip();
        self.report_retention(now, fx);
    }

    /// The registry serves the schemas of deleted records until it is loaded again, and the ids show only the loss of the newest.
    fn report_retention(&mut self, now: Now, fx: &mut Effects) {
        let (memory, start) = (self.runtime.states().next().map(|(_, memory)| memory), log_start(&self.view));
        let policy = memory.and_then(|memory| memory.unsafe_topic.clone());
        if policy.is_some() {
            fx.wake(now.mono + WATCH_EVERY);
        }
        let deleted = start
            .filter(|start| memory.and_then(|memory| memory.loaded_from).is_some_and(|from| from < *start));
        let fault = deleted.map(|start| {
            let what = format!("The records of {SCHEMAS_TOPIC} before offset {start} were deleted, and with them schemas");
            let import = "Import them with their ids, from a backup or from their producers";
            if self.used_ids.deleted_before.replace(start) != Some(start) {
                self.shared.health.note_loss(Check::Damage, SCHEMAS_TOPIC.to_owned(), Finding::warning(&what, import));
            }
            Finding::fault(
                what,
                "This node still has them in memory. Save `GET /schemas?deleted=true` of the registry now, restart the node, and import them with their ids",
            )
        });
        self.shared.health.set_part(Check::Damage, "_schemas retention", fault.into_iter().chain(policy));
    }

    /// After a skip, the ids no longer show the loss.
    fn note_skip(&mut self) {
        let remedy = "New schema ids have skipped them. Import them with their ids, from a backup or from their producers";
        if let Some((_, memory)) = self.runtime.states().next()
            && memory.skipped != self.used_ids.skipped
            && let Some(finding) = loss(&memory.skipped, remedy)
        {
            self.used_ids.skipped = memory.skipped.clone();
            self.shared.health.note_loss(Check::Damage, memory.skipped.encode(), finding);
        }
    }

    /// An id that is not committed would look like a loss after an ordinary failover.
    fn take_committed_ids(&mut self) {
        let Some((stored, _)) = self.runtime.states().next() else { return };
        let Some(topic) = self.view.image.topic(SCHEMAS_TOPIC) else { return };
        let Some(replica) = self.view.replica(topic.id, SHARD) else { return };
        let end = replica.extent().1;
        if replica.latest(Isolation::ReadUncommitted, false).is_ok_and(|latest| latest.offset.0 == end.0) {
            self.used_ids.unsaved = core::mem::take(&mut self.used_ids.unsaved).merged(stored.ids());
        }
    }
}

fn loss(lost: &SchemaIds, remedy: &str) -> Option<Finding> {
    let (context, id) = lost.0.first_key_value()?;
    let place = if context == "." { String::new() } else { format!(" in the context {context}") };
    let what = format!(
        "{SCHEMAS_TOPIC} may have lost schemas with ids up to {id}{place}, and records that use them cannot be decoded"
    );
    Some(Finding::warning(what, remedy))
}
