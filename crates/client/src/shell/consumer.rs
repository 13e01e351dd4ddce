//! The consumer's handle.

use super::clock::seed;
use super::driver::{Driven, Driver};
use crate::core::consumer::{
    ConsumedOffsets, Consumer as ConsumerCore, ConsumerEvent, ConsumerRecord, ConsumerSettings, Fetched,
    GroupProtocol, Seek, TopicPartition,
};
use base::EndOffset;
use wire::Str;

impl Driven for ConsumerCore {
    type Waiters = ();

    fn settle(&mut self, (): &mut ()) {}
}

/// Reads records.
///
/// ```no_run
/// use ottla_client::{Consumer, ConsumerSettings, Seek, TopicPartition, core::parse_addresses};
///
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let consumer = Consumer::new(ConsumerSettings::new(parse_addresses("localhost:9092")?));
/// let partition = TopicPartition { topic: "greetings".into(), partition: 0 };
/// consumer.assign(&[(partition, Seek::Beginning)]);
/// loop {
///     for record in consumer.poll(500).await.records {
///         println!("{} {:?}", record.offset, record.value);
///     }
/// }
/// # }
/// ```
pub struct Consumer {
    driver: Driver<ConsumerCore>,
}

/// What a poll brings; at least one of the two is not empty.
#[derive(Debug, Default)]
pub struct Polled {
    /// Records in the order of their partitions.
    pub records: Vec<ConsumerRecord>,
    /// What happened besides.
    pub events: Vec<ConsumerEvent>,
}

impl Consumer {
    /// A consumer on the current runtime; it connects once it has something to read.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    #[must_use]
    pub fn new(settings: ConsumerSettings) -> Self {
        Self::with_protocol(settings, GroupProtocol::Classic)
    }

    /// As [`Consumer::new`], with a choice of the group protocol.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    #[must_use]
    pub fn with_protocol(settings: ConsumerSettings, protocol: GroupProtocol) -> Self {
        let (security, seed) = (settings.cluster.security.clone(), seed(&settings.cluster));
        Self { driver: Driver::spawn(ConsumerCore::with_protocol(settings, protocol, seed), security) }
    }

    /// Reads these partitions from now on and no others; those it read before keep their positions.
    pub fn assign(&self, partitions: &[(TopicPartition, Seek)]) {
        self.driver.act(|core, (), now| core.assign(now, partitions));
    }

    /// The partitions that are read.
    #[must_use]
    pub fn assignment(&self) -> Vec<TopicPartition> {
        self.driver.act_lazily(|core, (), _| core.assignment().cloned().collect())
    }

    /// Goes on reading elsewhere. False if the partition is not assigned.
    pub fn seek(&self, partition: &TopicPartition, seek: Seek) -> bool {
        self.driver.act(|core, (), now| core.seek(now, partition, seek))
    }

    /// Stops handing out records of a partition, or goes on.
    pub fn pause(&self, partition: &TopicPartition, paused: bool) {
        self.driver.act(|core, (), now| core.pause(now, partition, paused));
    }

    /// The offset of the next record that will be handed out, once it is known.
    #[must_use]
    pub fn position(&self, partition: &TopicPartition) -> Option<EndOffset> {
        self.driver.act_lazily(|core, (), _| core.position(partition))
    }

    /// What the latest fetch of a partition has shown. `None` before the first one, and after one has failed.
    #[must_use]
    pub fn fetched(&self, partition: &TopicPartition) -> Option<Fetched> {
        self.driver.act_lazily(|core, (), now| core.fetched(now, partition))
    }

    /// Joins the group of the settings and reads what it assigns.
    pub fn subscribe(&self, topics: &[Str]) {
        self.driver.act(|core, (), now| core.subscribe(now, topics));
    }

    /// Commits offsets: those given, or the positions. The outcome comes with a later poll.
    pub fn commit(&self, offsets: Option<Vec<(TopicPartition, EndOffset)>>) {
        self.driver.act(|core, (), now| core.commit(now, offsets));
    }

    /// Leaves the group, after committing the positions if that is automatic.
    pub async fn leave(&self) {
        self.driver.act(|core, (), now| core.leave(now));
        self.driver.wait(|core, (), _| core.has_left().then_some(())).await;
    }

    /// Waits for records or events and hands out at most `max` records. Dropping the future loses nothing.
    ///
    /// Polling says that everything handed out before has been dealt with: it may be committed, and revoked
    /// partitions may go to others.
    pub async fn poll(&self, max: usize) -> Polled {
        self.poll_and(max, |_| ()).await.0
    }

    /// As [`Consumer::poll`], with the positions after these records for a transaction to commit. They are `None` without a
    /// group in the settings. If the transaction is aborted, seek back or start a new consumer.
    pub async fn poll_with_offsets(&self, max: usize) -> (Polled, Option<ConsumedOffsets>) {
        self.poll_and(max, ConsumerCore::consumed_offsets).await
    }

    async fn poll_and<T>(&self, max: usize, then: impl FnOnce(&ConsumerCore) -> T) -> (Polled, T) {
        self.driver.act(|core, (), now| core.proceed(now));
        self.driver.wait(|core, (), _| (core.has_records() || core.has_events()).then_some(())).await;
        self.driver.act(|core, (), now| {
            let records = core.poll_records(now, max);
            let events = std::iter::from_fn(|| core.poll_event()).collect();
            (Polled { records, events }, then(core))
        })
    }
}
