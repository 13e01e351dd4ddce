//! Answers ListOffsets: at once, or by a disk task if it searches by timestamp.

use super::Reactor;
use crate::node::effects::Effects;
use crate::node::job::{Job, Search};
use crate::node::request::RawRequest;
use crate::protocol::Malformed;
use crate::protocol::list_offsets::{MAX_TIMESTAMP, respond};
use wire::list_offsets::ListOffsetsRequest;

impl Reactor {
    /// Responds with the offsets that are readable now.
    pub(super) fn list_offsets(
        &mut self,
        raw: RawRequest,
        request: ListOffsetsRequest,
        fx: &mut Effects,
    ) -> Result<(), Malformed> {
        let parts = || request.topics.iter().flat_map(|topic| &topic.partitions);
        if parts().any(|part| part.timestamp >= 0 || part.timestamp == MAX_TIMESTAMP) {
            let view = self.view.clone();
            fx.jobs.push(Job::Search(Box::new(Search { raw: raw.without_body(), view, request, respond })));
            return Ok(());
        }
        let response = respond(&self.view, &raw, request)?;
        self.complete(raw.token, response, fx);
        Ok(())
    }
}
