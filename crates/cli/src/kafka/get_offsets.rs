//! `kafka-get-offsets`

use super::connection::admin;
use super::flags::{Flags, parse, unsupported};
use super::topics::matching;
use crate::failure::{Done, Failure};
use crate::output::say;
use base::Timestamp;
use client::OffsetSpec;
use cluster::config::items;

pub(super) const FLAGS: &[&str] =
    &["bootstrap-server|broker-list= command-config= topic= partitions= time= exclude-internal-topics"];

pub(super) async fn run(mut flags: Flags) -> Done {
    let spec = match flags.text("time")?.as_deref() {
        None | Some("-1" | "latest") => OffsetSpec::Latest,
        Some("-2" | "earliest") => OffsetSpec::Earliest,
        Some("-3" | "max-timestamp") => OffsetSpec::MaxTimestamp,
        Some(other) if other.starts_with('-') => return Err(unsupported("--time", other)),
        Some(millis) => OffsetSpec::At(Timestamp(parse("--time", millis)?)),
    };
    let wanted = flags.text("partitions")?.unwrap_or_default();
    let wanted = items(&wanted).map(|index| parse("--partitions", index)).collect::<Done<Vec<i32>>>()?;
    let (pattern, excludes_internal) = (flags.text("topic")?, flags.has("exclude-internal-topics"));
    let admin = admin(flags).await?;
    let mut topics = matching(&admin, pattern.as_deref()).await?;
    topics.retain_mut(|topic| {
        topic.partitions.retain(|partition| wanted.is_empty() || wanted.contains(&partition.index));
        !(topic.partitions.is_empty() || (excludes_internal && topic.is_internal))
    });
    if topics.is_empty() {
        return Err(Failure::not_found("no partition matches"));
    }
    for topic in topics {
        let indexes = Vec::from_iter(topic.partitions.iter().map(|partition| partition.index));
        for found in admin.list_offsets(&topic.name, Some(&indexes), spec).await? {
            if let Some(offset) = found.offset {
                say(&format!("{}:{}:{}", topic.name, found.partition, offset.0))?;
            }
        }
    }
    Ok(())
}
