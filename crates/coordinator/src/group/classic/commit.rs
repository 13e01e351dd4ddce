//! Whether a member may commit offsets now.

use super::live::Phase;
use super::turn::Turn;
use crate::group::offsets::{Commit, CommitError};

impl Turn<'_> {
    /// A commit of a member is also a sign that it is alive.
    pub(in crate::group) fn check_commit(
        &mut self,
        Commit { request, producer, .. }: Commit<'_>,
    ) -> Result<(), CommitError> {
        let is_empty = matches!(self.live.phase, Phase::Empty);
        let is_nobody = request.member.is_none() && request.instance.is_none();
        // A transactional producer may leave out the member, as all producers did before KIP-447.
        let is_waived = is_empty || (producer.is_some() && is_nobody);
        if is_waived && !request.generation.is_some() {
            return Ok(());
        }
        self.live.roster.check(request.member.as_ref(), request.instance.as_ref())?;
        if request.generation != self.live.generation {
            return Err(CommitError::IllegalGeneration);
        }
        if producer.is_some() {
            return Ok(());
        }
        if matches!(self.live.phase, Phase::CompletingRebalance { .. }) {
            return Err(CommitError::RebalanceInProgress);
        }
        if let Some(member) = &request.member {
            self.live.renew_session(member, self.now.mono);
        }
        Ok(())
    }
}
