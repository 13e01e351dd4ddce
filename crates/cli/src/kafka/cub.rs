//! `cub kafka-ready BROKERS SECONDS` of Confluent's image, which later releases call `ub`.

use super::connection::Connection;
use super::flags::{Flags, parse};
use crate::failure::Done;
use std::time::Duration;

pub(super) const FLAGS: &[&str] =
    &["bootstrap-server|b|bootstrap_broker_list|bootstrap-servers= command-config|config|c="];

pub(super) async fn run(mut flags: Flags) -> Done {
    flags.subcommand(&["kafka-ready"])?;
    let brokers = parse("the number of brokers", &flags.word("the number of brokers")?)?;
    let seconds: u32 = parse("the timeout", &flags.word("the timeout in seconds")?)?;
    let connection = Connection { timeout: Duration::from_secs(seconds.into()), ..Connection::new(flags)? };
    connection.wait_for(brokers).await.map(drop)
}
