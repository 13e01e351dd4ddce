//! Upper bounds of the sizes of encoded records, which keep a decision within one append.

use crate::Encoded;
use crate::group::record::{CommittedOffset, GroupMetadata, MemberMetadata, OffsetKey, Record};

impl Record {
    /// An upper bound of the bytes that key and value take in a batch.
    #[must_use]
    pub fn size_bound(&self) -> usize {
        /// Lengths, versions and numbers of a record and of a member, generously.
        const FIXED: usize = 128;
        match self {
            Self::GroupMetadata { group, metadata } => {
                let members = metadata.iter().flat_map(|metadata| &metadata.members);
                let names = metadata.as_ref().map_or(0, GroupMetadata::names_len);
                FIXED
                    + group.as_str().len()
                    + names
                    + members.map(|member| FIXED + member.len()).sum::<usize>()
            }
            Self::OffsetCommit { key, value } => {
                FIXED + key.len() + value.as_ref().map_or(0, CommittedOffset::len)
            }
            Self::StagedOffset { key, value, .. } => FIXED + key.len() + value.len(),
            Self::TransactionEnd { .. } => FIXED,
            Self::Consumer { group, record } => FIXED + group.as_str().len() + record.size_bound(),
            Self::Share { .. } | Self::Streams { .. } => match super::encode(self) {
                Ok(Encoded::Plain { key, value }) => FIXED + key.len() + value.map_or(0, |value| value.len()),
                Ok(Encoded::Transactional { .. } | Encoded::Marker { .. }) | Err(_) => usize::MAX,
            },
        }
    }
}

impl GroupMetadata {
    fn names_len(&self) -> usize {
        self.protocol_type.as_ref().map_or(0, |name| name.as_str().len())
            + self.protocol.as_ref().map_or(0, |name| name.as_str().len())
            + self.leader.as_ref().map_or(0, |name| name.as_str().len())
    }
}

impl OffsetKey {
    fn len(&self) -> usize {
        self.group.as_str().len() + self.topic.as_str().len()
    }
}

impl CommittedOffset {
    fn len(&self) -> usize {
        self.metadata.as_str().len()
    }
}

impl MemberMetadata {
    fn len(&self) -> usize {
        let instance = self.instance.as_ref().map_or(0, |name| name.as_str().len());
        let labels = self.client_id.as_str().len() + self.client_host.as_str().len();
        self.member.as_str().len() + instance + labels + self.subscription.len() + self.assignment.len()
    }
}
