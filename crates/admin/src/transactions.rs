//! Ends hanging transactions (KIP-664). [`Admin::list_producers`] decides which ones hang; it is in `client`, because
//! that crate publishes it.

use client::{ActiveProducer, Admin, AdminError, ErrorCode, OpenTransaction, ProducerListing, Transport};
use std::collections::BTreeSet;

/// Open transactions that no coordinator will end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// One for each partition and producer.
    pub hanging: Vec<OpenTransaction>,
}

impl Plan {
    /// The hanging transactions of a topic, or of all topics.
    ///
    /// # Errors
    /// If the topic does not exist, or a leader or a coordinator does not respond in time.
    pub async fn find<T: Transport>(admin: &Admin<T>, topic: Option<&str>) -> Result<Self, AdminError> {
        Ok(Self { hanging: admin.hanging_transactions(topic).await? })
    }

    /// The hanging transactions in a listing, which may lack the partitions of some brokers.
    #[must_use]
    pub fn of(listing: &ProducerListing) -> Self {
        Self { hanging: listing.producers.iter().filter_map(ActiveProducer::hanging).collect() }
    }

    /// Writes a commit marker for each transaction.
    ///
    /// # Errors
    /// The first marker that is rejected.
    pub async fn commit<T: Transport>(&self, admin: &Admin<T>) -> Result<(), AdminError> {
        let mut checked = BTreeSet::new();
        for transaction in &self.hanging {
            admin.commit_hanging(transaction).await?;
            check_ended(admin, transaction, &mut checked).await?;
        }
        Ok(())
    }

    /// Writes an abort marker for each transaction, and calls `done` after each.
    ///
    /// # Errors
    /// The first marker that is rejected, for instance because its producer has a new epoch.
    pub async fn apply<'a, T: Transport>(
        &'a self,
        admin: &Admin<T>,
        mut done: impl FnMut(&'a OpenTransaction),
    ) -> Result<(), AdminError> {
        let mut checked = BTreeSet::new();
        for transaction in &self.hanging {
            admin.abort_hanging(transaction).await?;
            check_ended(admin, transaction, &mut checked).await?;
            done(transaction);
        }
        Ok(())
    }
}

/// A mirror topic acknowledges a marker without storing it, so the first transaction of each topic is looked up again.
async fn check_ended<'a, T: Transport>(
    admin: &Admin<T>,
    transaction: &'a OpenTransaction,
    checked: &mut BTreeSet<&'a str>,
) -> Result<(), AdminError> {
    let topic = &transaction.topic;
    if !checked.insert(topic) || !admin.hanging_transactions(Some(topic)).await?.contains(transaction) {
        return Ok(());
    }
    Err(AdminError::Refused {
        code: ErrorCode::InvalidRequest,
        subject: format!("{topic}-{}", transaction.partition),
        message: Some(format!(
            "The transaction is still open: {topic} takes markers only from its source while it is mirrored. See `ottla mirror list`"
        )),
    })
}
