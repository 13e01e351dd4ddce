//! What all commands that talk to a cluster share: the address, the runtime, and how a failure is told.

use crate::profile::{BROKERS, ClientConfig};
use base::Span;
use clap::Args;
use client::core::parse_addresses;
use client::{
    Admin, AdminError, CallError, ClusterSettings, Consumer, ConsumerSettings, ErrorCode, ProduceError,
    Producer, ProducerSettings, Security,
};
use cluster::config::Overrides;
use mirror::admin::MirrorError;
use rustix::io::Errno;
use std::fmt;
use std::future::Future;
use std::io;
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

/// Why a command failed, for people, and its exit code.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) exit: u8,
    message: String,
}

pub(crate) type Done<T = ()> = Result<T, Failure>;

const FAILED: u8 = 1;
const USAGE: u8 = 2;
const NOT_FOUND: u8 = 3;
const UNHEALTHY: u8 = 4;

impl Connect {
    /// The settings of a client that gives up soon: somebody is looking at the terminal.
    pub(crate) fn settings(&self) -> Done<ClusterSettings> {
        let file = self.client_settings()?;
        let bootstrap = self.bootstrap_server.as_ref().or_else(|| file.get(BROKERS));
        let bootstrap = parse_addresses(bootstrap.map_or(DEFAULT_ADDRESS, String::as_str))
            .map_err(|error| Failure::usage(format!("--bootstrap-server: {error}")))?;
        crate::client_settings::warn_of_security(&file);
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

impl Failure {
    pub(crate) fn failed(message: impl Into<String>) -> Self {
        Self { exit: FAILED, message: message.into() }
    }

    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self { exit: USAGE, message: message.into() }
    }

    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        Self { exit: NOT_FOUND, message: message.into() }
    }

    pub(crate) fn unhealthy(message: impl Into<String>) -> Self {
        Self { exit: UNHEALTHY, message: message.into() }
    }

    /// The exit code is the one that shells report for a process that this signal has ended.
    pub(crate) fn interrupted(signal: u8) -> Self {
        Self { exit: 128 + signal, message: "interrupted".to_owned() }
    }

    /// Adds how far the command got.
    pub(crate) fn with_progress(self, progress: &str) -> Self {
        Self { message: format!("{} ({progress})", self.message), ..self }
    }

    /// True when the reader of our output has gone: nothing is wrong then.
    pub(crate) const fn is_silent(&self) -> bool {
        self.message.is_empty()
    }

    /// True if what was named does not exist.
    pub(crate) const fn is_not_found(&self) -> bool {
        self.exit == NOT_FOUND
    }

    /// True for a timeout, or a service that cannot be reached.
    pub(crate) const fn is_unhealthy(&self) -> bool {
        self.exit == UNHEALTHY
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl From<CallError> for Failure {
    fn from(error: CallError) -> Self {
        match &error {
            CallError::Unreachable { address, reason } if is_unanswered(reason) => Self::unhealthy(format!(
                "{error}: is `ottla dev` running there? Use -b for an address other than {address}. If you did, correct the broker's advertised.listeners."
            )),
            CallError::Unreachable { .. } => Self::unhealthy(error.to_string()),
            CallError::TimedOut { .. } | CallError::Disconnected { .. } => {
                Self::unhealthy(format!("{error}; --timeout allows more time"))
            }
            CallError::UnknownBroker { .. } => Self::not_found(error.to_string()),
            CallError::UnsupportedVersion { .. } | CallError::Encode(_) | CallError::Decode(_) => {
                Self::failed(error.to_string())
            }
        }
    }
}

/// Whether a connection failed before any server responded, unlike a TLS handshake or an authentication.
pub(crate) fn is_unanswered(reason: &str) -> bool {
    let errors =
        [Errno::CONNREFUSED, Errno::HOSTUNREACH, Errno::NETUNREACH, Errno::TIMEDOUT, Errno::ADDRNOTAVAIL];
    errors.into_iter().any(|error| reason == io::Error::from(error).to_string())
        || reason.starts_with("failed to lookup address")
        || reason == "no response in time"
}

impl From<MirrorError> for Failure {
    fn from(error: MirrorError) -> Self {
        match error {
            MirrorError::NotFound(text) => Self::not_found(text),
            MirrorError::Refused(text) => Self::failed(text),
            MirrorError::Unready(text) => Self::unhealthy(text),
            MirrorError::Admin(error) => error.into(),
            MirrorError::Produce(error) => error.into(),
        }
    }
}

impl From<AdminError> for Failure {
    fn from(error: AdminError) -> Self {
        let not_found = error.is_not_found();
        let message = match &error {
            AdminError::Call(call) => return call.clone().into(),
            AdminError::Refused { code, subject, message } => match hint(*code) {
                Some(hint) => format!("{error}; {hint}"),
                None if subject.is_empty() => message.as_deref().unwrap_or(code.message()).to_owned(),
                None => error.to_string(),
            },
        };
        if not_found { Self::not_found(message) } else { Self::failed(message) }
    }
}

/// What to do about a code.
pub(crate) fn hint(code: ErrorCode) -> Option<&'static str> {
    let hints = [
        (ErrorCode::UnknownTopicOrPartition, "`ottla topic list` lists the topics"),
        (ErrorCode::GroupIdNotFound, "`ottla group list` lists the groups"),
        (
            ErrorCode::SecurityDisabled,
            "set authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer in the nodes' config files",
        ),
        (
            ErrorCode::DelegationTokenAuthDisabled,
            "set delegation.token.secret.key in the nodes' config files, to the same value",
        ),
        (
            ErrorCode::DelegationTokenRequestNotAllowed,
            "authenticate with a password or a certificate (--command-config)",
        ),
        (ErrorCode::KafkaStorageError, "`ottla doctor` names the cause"),
        (ErrorCode::NonEmptyGroup, "stop its members first"),
        (ErrorCode::TopicAlreadyExists, "use --if-not-exists to ignore this"),
        (ErrorCode::InvalidReplicationFactor, "`ottla cluster info` shows how many brokers there are"),
    ];
    hints.iter().find(|(known, _)| *known == code).map(|(_, hint)| *hint)
}

impl From<ProduceError> for Failure {
    fn from(error: ProduceError) -> Self {
        match error {
            ProduceError::Call(call) => call.into(),
            ProduceError::Refused { code: code @ ErrorCode::UnknownTopicOrPartition, message } => {
                let words = message.unwrap_or_else(|| code.message().to_owned());
                Self::not_found(format!("{words} Create the topic with `ottla topic create`."))
            }
            ProduceError::UnknownPartition { .. } => Self::not_found(error.to_string()),
            ProduceError::TimedOut { .. } => Self::unhealthy(format!(
                "{error}; `ottla doctor` checks the leaders and their advertised addresses"
            )),
            ProduceError::Refused { .. } | ProduceError::OutcomeUnknown | ProduceError::Compression(_) => {
                Self::failed(error.to_string())
            }
        }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        let kind = error.kind();
        if kind == io::ErrorKind::BrokenPipe {
            Self { exit: 0, message: String::new() }
        } else if kind == io::ErrorKind::NotFound {
            Self::not_found(error.to_string())
        } else {
            Self::failed(error.to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn starting_a_node_is_advised_only_if_nothing_responds() {
        let is_advised = |reason: String| {
            let address = parse_addresses(DEFAULT_ADDRESS).unwrap().remove(0);
            Failure::from(CallError::Unreachable { address, reason }).to_string().contains("ottla dev")
        };
        assert!(is_advised(io::Error::from(Errno::CONNREFUSED).to_string()));
        assert!(!is_advised("authentication failed".into()) && !is_advised("TLS handshake failed".into()));
    }
}
