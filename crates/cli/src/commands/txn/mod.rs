//! `ottla txn …`

mod producers;

use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, note, say, show, table};
use admin::transactions::Plan;
use clap::{Args, Subcommand};
use client::{OpenTransaction, TransactionDescription, TransactionListing};
use cluster::config::Mirroring;

/// `ottla txn …`
#[derive(Debug, Subcommand)]
pub(crate) enum Txn {
    /// List transactional ids, or hanging transactions.
    List(List),
    /// Show the latest transaction of a transactional id.
    Describe(Describe),
    /// Show the active producers of each partition of a topic.
    Producers(producers::Producers),
    /// Abort the open transaction of a producer, or hanging transactions.
    Abort(Abort),
    /// Commit a hanging transaction whose producer has committed it, as after an unclean election or the restore of a deleted topic.
    Commit(Commit),
}

/// `ottla txn list`
#[derive(Debug, Args)]
pub(crate) struct List {
    /// List only hanging transactions: no coordinator will end them, and they block read_committed consumers.
    #[arg(long)]
    hanging: bool,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla txn describe`
#[derive(Debug, Args)]
pub(crate) struct Describe {
    /// The transactional id.
    id: String,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla txn abort`
#[derive(Debug, Args)]
pub(crate) struct Abort {
    /// The transactional id. Its producer is fenced and has to restart.
    #[arg(required_unless_present = "hanging", conflicts_with = "hanging")]
    id: Option<String>,
    /// Abort the hanging transactions of this topic instead; `ottla txn list --hanging` shows them.
    #[arg(long, value_name = "TOPIC")]
    hanging: Option<String>,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla txn commit`
#[derive(Debug, Args)]
pub(crate) struct Commit {
    /// The topic in which the transaction hangs.
    #[arg(long, value_name = "TOPIC")]
    hanging: String,
    /// Its producer id; `ottla txn list --hanging` shows it.
    #[arg(long, value_name = "ID")]
    producer: i64,
    #[command(flatten)]
    connect: Connect,
}

impl Txn {
    pub(crate) fn run(self) -> Done {
        match self {
            Self::List(list) => block_on(list.run()),
            Self::Describe(describe) => block_on(describe.run()),
            Self::Producers(producers) => block_on(producers.run()),
            Self::Abort(abort) => block_on(abort.run()),
            Self::Commit(commit) => block_on(commit.run()),
        }
    }
}

impl List {
    async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        if self.hanging {
            let hanging = hanging(&admin).await?;
            return show(
                self.output,
                || hanging_text(&hanging),
                || hanging.iter().map(hanging_json).collect(),
            );
        }
        let all = admin.list_transactions().await?;
        let row = |one: &TransactionListing| {
            vec![one.id.clone(), one.state.clone(), one.producer_id.to_string(), one.coordinator.to_string()]
        };
        show(
            self.output,
            || table(&["transactional id", "state", "producer", "coordinator"], all.iter().map(row)),
            || all.iter().map(|one| Json::Object(listing_json(one))).collect(),
        )
    }
}

/// Without the open transactions of mirror topics, whose coordinators are in the source cluster.
pub(crate) async fn hanging(admin: &client::Admin) -> Result<Vec<OpenTransaction>, client::AdminError> {
    let Plan { mut hanging } = Plan::find(admin, None).await?;
    if !hanging.is_empty() {
        let mirrors = mirror::admin::status(admin).await.map(|status| status.topics).unwrap_or_default();
        hanging
            .retain(|one| mirrors.get(&one.topic).is_none_or(|topic| topic.mirroring != Mirroring::Copies));
    }
    Ok(hanging)
}

fn hanging_text(hanging: &[OpenTransaction]) -> String {
    let row = |one: &OpenTransaction| {
        let OpenTransaction { topic, partition, first_offset, producer_id, epoch, .. } = one;
        vec![
            topic.clone(),
            partition.to_string(),
            first_offset.0.to_string(),
            producer_id.to_string(),
            epoch.to_string(),
        ]
    };
    table(&["topic", "partition", "first offset", "producer", "epoch"], hanging.iter().map(row))
}

fn hanging_json(one: &OpenTransaction) -> Json {
    Json::Object(vec![
        ("topic", one.topic.as_str().into()),
        ("partition", one.partition.into()),
        ("first_offset", one.first_offset.0.into()),
        ("last_write_ms", one.last_write.0.into()),
        ("producer_id", one.producer_id.into()),
        ("producer_epoch", i32::from(one.epoch).into()),
    ])
}

fn listing_json(one: &TransactionListing) -> Vec<(&'static str, Json)> {
    vec![
        ("transactional_id", one.id.as_str().into()),
        ("state", one.state.as_str().into()),
        ("producer_id", one.producer_id.into()),
        ("coordinator", one.coordinator.into()),
    ]
}

impl Describe {
    async fn run(self) -> Done {
        let transaction = self.connect.admin()?.describe_transaction(&self.id).await?;
        show(self.output, || text(&transaction), || json(&transaction))
    }
}

fn text(transaction: &TransactionDescription) -> String {
    let TransactionDescription { listing, epoch, timeout_ms, partitions, .. } = transaction;
    let TransactionListing { id, state, producer_id, coordinator } = listing;
    let row = |(topic, partition): &(String, i32)| vec![topic.clone(), partition.to_string()];
    format!(
        "transactional id {id}  {state}  producer {producer_id}  epoch {epoch}  timeout {} s  coordinator {coordinator}\n{}",
        f64::from(*timeout_ms) / 1_000.0,
        table(&["topic", "partition"], partitions.iter().map(row))
    )
}

fn json(transaction: &TransactionDescription) -> Json {
    let partition = |(topic, partition): &(String, i32)| {
        Json::Object(vec![("topic", topic.as_str().into()), ("partition", (*partition).into())])
    };
    let mut fields = listing_json(&transaction.listing);
    fields.extend([
        ("producer_epoch", i32::from(transaction.epoch).into()),
        ("timeout_ms", transaction.timeout_ms.into()),
        ("started_ms", transaction.started.map(|at| at.0).into()),
        ("partitions", transaction.partitions.iter().map(partition).collect()),
    ]);
    Json::Object(fields)
}

impl Abort {
    async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        if let Some(id) = &self.id {
            admin.fence_producer(id).await?;
            return say(&format!("{id} has no open transaction any more; its producer has to start again"));
        }
        let plan = Plan::find(&admin, self.hanging.as_deref()).await?;
        if plan.hanging.is_empty() {
            note("there is no hanging transaction");
        }
        let mut printed = Ok(());
        let print =
            |OpenTransaction { topic, partition, producer_id, first_offset, .. }: &OpenTransaction| {
                printed = say(&format!(
                    "aborted producer {producer_id} in {topic}-{partition}, from offset {first_offset} on"
                ));
            };
        plan.apply(&admin, print).await?;
        printed
    }
}

impl Commit {
    async fn run(self) -> Done {
        let (admin, topic, producer) = (self.connect.admin()?, &self.hanging, self.producer);
        let mut plan = Plan::find(&admin, Some(topic)).await?;
        plan.hanging.retain(|one| one.producer_id == producer);
        if plan.hanging.is_empty() {
            return Err(Failure::not_found(format!(
                "producer {producer} has no hanging transaction in {topic}: see `ottla txn list --hanging`"
            )));
        }
        plan.commit(&admin).await?;
        plan.hanging.iter().try_for_each(|OpenTransaction { partition, first_offset, .. }| {
            say(&format!(
                "committed producer {producer} in {topic}-{partition}, from offset {first_offset} on"
            ))
        })
    }
}
