//! The operator's decisions about transactions whose markers are lost.

use std::fmt;
use wire::record::EndTxn;

/// What the operator decides about transactions whose outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// Its partition and first offset, as in `orders-0@42`. `None` for all without a decision of their own. In a repair, a commit or
    /// an abort then applies to those that have ended in a gap, and [`Verdict::Continue`] to those that may have.
    pub transaction: Option<String>,
    /// What becomes of it.
    pub verdict: Verdict,
}

/// What a [`Decision`] does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Writes a commit marker into the gap.
    Commit,
    /// Writes an abort marker.
    Abort,
    /// Writes none, so the producer's next marker applies.
    Continue,
}

impl Verdict {
    /// The marker that it writes.
    pub(crate) const fn marker(self) -> Option<EndTxn> {
        match self {
            Self::Commit => Some(EndTxn::Commit),
            Self::Abort => Some(EndTxn::Abort),
            Self::Continue => None,
        }
    }
}

impl Decision {
    /// Whether both cannot apply.
    #[must_use]
    pub fn contradicts(&self, other: &Self) -> bool {
        let have_other_subjects = self.transaction != other.transaction
            || (self.transaction.is_none() && [self.verdict, other.verdict].contains(&Verdict::Continue));
        self.verdict != other.verdict && !have_other_subjects
    }
}

impl fmt::Display for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let option = match self.verdict {
            Verdict::Commit => "--commit",
            Verdict::Abort => "--abort",
            Verdict::Continue => "--continue",
        };
        write!(f, "{option} {}", self.transaction.as_deref().unwrap_or("all"))
    }
}
