//! Why a command has failed: its message and its exit code.

use client::{AdminError, CallError, ErrorCode, ProduceError};
use mirror::admin::MirrorError;
use rustix::io::Errno;
use std::{fmt, io};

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
            let address = "127.0.0.1:9092".parse().unwrap();
            Failure::from(CallError::Unreachable { address, reason }).to_string().contains("ottla dev")
        };
        assert!(is_advised(io::Error::from(Errno::CONNREFUSED).to_string()));
        assert!(!is_advised("authentication failed".into()) && !is_advised("TLS handshake failed".into()));
    }
}
