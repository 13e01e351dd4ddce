//! `ottla quota …`

use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, say, show, table};
use clap::{Args, Subcommand, ValueEnum};
use client::{ClientQuota, QuotaEntity};
use cluster::QuotaKey;
use cluster::quota::{CLIENT_ID, IP, USER};

/// `ottla quota …`
#[derive(Debug, Subcommand)]
pub(crate) enum Quota {
    /// List client quotas.
    List(List),
    /// Set client quotas.
    #[command(
        after_help = "Each broker enforces quotas separately: a client that writes to three brokers can write three times as much."
    )]
    Set(Set),
    /// Remove client quotas.
    Remove(Remove),
}

/// The clients.
#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
struct Of {
    /// A user; `*` for the default user quota.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// A client id; `*` for the default client quota.
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// An IP address; `*` for the default IP quota.
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = ["user", "client_id"])]
    ip: Option<String>,
}

/// What can be limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Limit {
    Produce,
    Consume,
    Requests,
    Changes,
    Connections,
}

/// `ottla quota list`
#[derive(Debug, Args)]
pub(crate) struct List {
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla quota set`
#[derive(Debug, Args)]
pub(crate) struct Set {
    #[command(flatten)]
    of: Of,
    /// Bytes per second that the clients may write to a broker, such as `500K` or `10M`.
    #[arg(long, value_name = "BYTES", value_parser = bytes)]
    produce: Option<f64>,
    /// Bytes per second that the clients may read from a broker.
    #[arg(long, value_name = "BYTES", value_parser = bytes)]
    consume: Option<f64>,
    /// The share of a broker's threads that the clients' requests may take; 100 is one thread.
    #[arg(long, value_name = "PERCENT")]
    requests: Option<f64>,
    /// Partitions per second that the clients may create and delete.
    #[arg(long, value_name = "PARTITIONS")]
    changes: Option<f64>,
    /// New connections per second from the address.
    #[arg(long, value_name = "COUNT", requires = "ip")]
    connections: Option<f64>,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla quota remove`
#[derive(Debug, Args)]
pub(crate) struct Remove {
    /// The quotas to remove; all by default.
    #[arg(value_enum)]
    limits: Vec<Limit>,
    #[command(flatten)]
    of: Of,
    #[command(flatten)]
    connect: Connect,
}

/// A number of bytes, with K, M or G for powers of 1024.
fn bytes(text: &str) -> Result<f64, String> {
    input::size(text.strip_suffix("/s").unwrap_or(text)).map(|bytes| bytes as f64)
}

impl Quota {
    pub(crate) fn run(self) -> Done {
        match self {
            Self::List(list) => block_on(list.run()),
            Self::Set(set) => block_on(set.run()),
            Self::Remove(remove) => block_on(remove.run()),
        }
    }
}

impl Of {
    fn entity(&self) -> QuotaEntity {
        let parts = [(USER, &self.user), (CLIENT_ID, &self.client_id), (IP, &self.ip)];
        let name = |name: &String| Some(name.clone()).filter(|name| name != "*");
        let named =
            parts.into_iter().filter_map(|(kind, part)| Some((kind.to_owned(), name(part.as_ref()?))));
        named.collect()
    }
}

impl Limit {
    const fn key(self) -> QuotaKey {
        match self {
            Self::Produce => QuotaKey::ProducerByteRate,
            Self::Consume => QuotaKey::ConsumerByteRate,
            Self::Requests => QuotaKey::RequestPercentage,
            Self::Changes => QuotaKey::ControllerMutationRate,
            Self::Connections => QuotaKey::ConnectionCreationRate,
        }
    }
}

impl List {
    async fn run(self) -> Done {
        let quotas = self.connect.admin()?.client_quotas().await?;
        let name = |quota: &ClientQuota, kind: &str| {
            quota.entity.get(kind).map(|name| name.clone().unwrap_or_else(|| "*".to_owned()))
        };
        let row = |quota: &ClientQuota| {
            let names = [USER, CLIENT_ID, IP].map(|kind| name(quota, kind).unwrap_or_default());
            let limits = Limit::value_variants().iter().map(|limit| quota.limits.get(limit.key().name()));
            let limits = limits.map(|limit| limit.map_or(String::new(), ToString::to_string));
            names.into_iter().chain(limits).collect()
        };
        let json = |quota: &ClientQuota| {
            let limits = quota.limits.iter().map(|(key, value)| (key.clone(), Json::from(*value)));
            Json::Object(vec![
                ("user", name(quota, USER).into()),
                ("client_id", name(quota, CLIENT_ID).into()),
                ("ip", name(quota, IP).into()),
                ("limits", Json::Map(limits.collect())),
            ])
        };
        let columns = ["user", "client id", "ip", "produce", "consume", "requests", "changes", "connections"];
        show(self.output, || table(&columns, quotas.iter().map(row)), || quotas.iter().map(json).collect())
    }
}

impl Set {
    async fn run(self) -> Done {
        let limits = [
            (Limit::Produce, self.produce),
            (Limit::Consume, self.consume),
            (Limit::Requests, self.requests),
            (Limit::Changes, self.changes),
            (Limit::Connections, self.connections),
        ];
        let set: Vec<_> = limits
            .iter()
            .filter(|(_, value)| value.is_some())
            .map(|(limit, value)| (limit.key().name(), *value))
            .collect();
        if set.is_empty() {
            return Err(Failure::usage("specify a quota, such as --produce 10M"));
        }
        self.connect.admin()?.alter_client_quota(&self.of.entity(), &set).await?;
        say("set")
    }
}

impl Remove {
    async fn run(self) -> Done {
        let (admin, entity) = (self.connect.admin()?, self.of.entity());
        let quotas = admin.client_quotas().await?;
        let Some(quota) = quotas.into_iter().find(|quota| quota.entity == entity) else {
            return Err(Failure::not_found("there is no such quota; `ottla quota list` shows all"));
        };
        let is_named = |key: &&String| {
            self.limits.is_empty() || self.limits.iter().any(|limit| limit.key().name() == **key)
        };
        let removed: Vec<_> = quota.limits.keys().filter(is_named).map(|key| (key.as_str(), None)).collect();
        if removed.is_empty() {
            return Err(Failure::not_found("there is no such quota; `ottla quota list` shows all"));
        }
        admin.alter_client_quota(&entity, &removed).await?;
        say("removed")
    }
}

#[cfg(test)]
mod tests {
    use super::bytes;

    #[test]
    fn bytes_may_have_units() {
        let read = ["1000", "1.5K", "10M", "2GB", "M", "-"].map(|text| bytes(text).ok());
        assert_eq!(read, [Some(1e3), Some(1536.0), Some(10_485_760.0), Some(2_147_483_648.0), None, None]);
    }
}
