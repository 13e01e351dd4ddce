//! What all commands that talk to a cluster share: the address, the settings of the client, and the runtime.

pub(crate) mod client_settings;
pub(crate) mod profiles;

use crate::failure::{Done, Failure};
use base::Span;
use clap::Args;
use client::core::parse_addresses;
use client::{Admin, ClusterSettings, Consumer, ConsumerSettings, Producer, ProducerSettings, Security};
use client_settings::BROKERS;
use cluster::config::Overrides;
use profiles::ClientConfig;
use std::future::Future;
use std::pin::{Pin, pin};
use std::time::Duration;

/// Where `ottla dev` listens.
const DEFAULT_ADDRESS: &str = "127.0.0.1:9092";

/// How to reach the cluster.
#[derive(Clone, Debug, Args)]
pub(crate) struct Connect {
    /// Bootstrap servers, as HOST:PORT, separated by commas. Default: those of --command-config or the profile, else
    /// 127.0.0.1:9092.
    #[arg(short, long, env = "OTTLA_BOOTSTRAP_SERVER", hide_env_values = true, value_name = "HOST:PORT")]
    bootstrap_server: Option<String>,
    #[command(flatten)]
    pub(crate) config: ClientConfig,
    /// How long to wait for a response, such as 30s or 2m. A bare number is seconds.
    #[arg(long, default_value = "15s", value_name = "DURATION", value_parser = input::seconds)]
    timeout: Duration,
}

impl Connect {
    /// Client settings with short timeouts, for interactive use.
    pub(crate) fn settings(&self) -> Done<ClusterSettings> {
        let file = self.client_settings()?;
        let bootstrap = self.bootstrap_server.as_ref().or_else(|| file.get(BROKERS));
        let bootstrap = parse_addresses(bootstrap.map_or(DEFAULT_ADDRESS, String::as_str))
            .map_err(|error| Failure::usage(format!("--bootstrap-server: {error}")))?;
        crate::connect::client_settings::warn_of_security(&file);
        let security = Security::from_settings(&file).map_err(|error| Failure::usage(error.to_string()))?;
        Ok(ClusterSettings {
            client_id: Some("ottla-cli".to_owned()),
            request_timeout: span(self.timeout),
            connect_timeout: span(self.timeout).min(Span::from_secs(3)),
            fail_fast: true,
            security,
            ..ClusterSettings::new(bootstrap)
        })
    }

    /// How long it is worth asking again.
    pub(crate) const fn patience(&self) -> Duration {
        self.timeout
    }

    /// The settings of the client, for this cluster.
    pub(crate) fn client_settings(&self) -> Done<Overrides> {
        self.config.read(BROKERS, self.bootstrap_server.as_deref())
    }

    /// A consumer and a producer that give up as soon as the other commands. They move committed records between topics,
    /// up to the size that a broker accepts by default.
    pub(crate) fn clients(&self) -> Done<(Consumer, Producer)> {
        let cluster = self.settings()?;
        let bootstrap = cluster.bootstrap.clone();
        let consumer = ConsumerSettings {
            cluster,
            isolation: client::Isolation::ReadCommitted,
            ..ConsumerSettings::new(bootstrap)
        };
        Ok((Consumer::new(consumer), self.producer(client::Codec::default())?))
    }

    /// The producer of [`Self::clients`] with a codec.
    pub(crate) fn producer(&self, codec: client::Codec) -> Done<Producer> {
        const BYTES_MAX: usize = 100 << 20;
        let cluster = self.settings()?;
        let (bootstrap, timeout) = (cluster.bootstrap.clone(), cluster.request_timeout);
        let producer = ProducerSettings {
            cluster,
            codec,
            delivery_timeout: timeout,
            metadata_timeout: timeout,
            request_bytes_max: BYTES_MAX,
            buffer_bytes: BYTES_MAX,
            ..ProducerSettings::new(bootstrap)
        };
        Ok(Producer::new(producer))
    }

    pub(crate) fn admin(&self) -> Done<Admin> {
        Ok(Admin::new(self.settings()?))
    }
}

/// The duration of a flag, for the settings of a client.
pub(crate) fn span(duration: Duration) -> Span {
    u64::try_from(duration.as_nanos()).map_or(Span::MAX, Span::from_nanos)
}

/// Runs a command on a runtime of its own.
pub(crate) fn block_on<T>(work: impl Future<Output = Done<T>>) -> Done<T> {
    block_on_any(pin!(work))
}

/// With a trait object, the runtime is not compiled again for each command.
fn block_on_any<T>(work: Pin<&mut dyn Future<Output = Done<T>>>) -> Done<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Failure::failed(format!("cannot start: {error}")))?;
    let done = runtime.block_on(work);
    // A thread that waits for the terminal must not keep the process.
    runtime.shutdown_background();
    done
}
