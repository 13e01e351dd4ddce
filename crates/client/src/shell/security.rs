//! How connections are secured: encryption by TLS, and a login by SASL before the first request.

mod settings;
mod stores;
mod unused;

use super::dial::{Dial, Stream};
use super::tokens::Tokens;
use crate::core::Address;
use auth::sasl::scram::SaltedPassword;
use auth::sasl::{Account, Client, Extensions, Mechanism};
use bytes::{Bytes, BytesMut};
use rustls::pki_types::ServerName;
use rustls::{CertificateError, ClientConfig, Error};
use settings::Settings;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use wire::api_versions::ApiVersionsRequest;
use wire::sasl_authenticate::SaslAuthenticateRequest;
use wire::sasl_handshake::SaslHandshakeRequest;
use wire::{ErrorCode, Message as _, Reader, Request};

/// The largest response before the login is complete.
const RESPONSE_BYTES_MAX: usize = 64 << 10;
/// The version of SaslHandshake that brokers from 1.0 on serve.
const HANDSHAKE_VERSION: i16 = 1;
/// The version of SaslAuthenticate that has the session lifetime (KIP-368). Brokers before 2.2 have only version 0.
pub(super) const LIFETIME_VERSION: i16 = 1;
/// The correlation id of the requests of a login. No other request has a negative one.
pub(super) const LOGIN_ID: i32 = -1;

/// A connection, and how long its login is valid if it expires.
type Connected = (Box<dyn Stream>, Option<Duration>);

/// How connections are opened and secured. The default is TCP in plaintext, without a login.
#[derive(Clone, Debug, Default)]
pub struct Security {
    dialler: Option<Arc<dyn Dial>>,
    tls: Option<Arc<ClientConfig>>,
    login: Option<Login>,
    /// Of the latest login by SCRAM.
    salted: Arc<Mutex<Option<SaltedPassword>>>,
}

#[derive(Clone, Debug)]
enum Login {
    Password(Mechanism, Account),
    Token(Arc<Tokens>, Extensions),
    /// The client, and the name of the brokers' service.
    Ticket(kerberos::Identity, String),
}

impl Login {
    const fn mechanism(&self) -> Mechanism {
        match self {
            Self::Password(mechanism, _) => *mechanism,
            Self::Token(..) => Mechanism::OAuthBearer,
            Self::Ticket(..) => Mechanism::Gssapi,
        }
    }

    /// The user, if the settings name it.
    fn user(&self) -> Option<&str> {
        match self {
            Self::Password(_, account) => Some(&account.user),
            Self::Token(..) => None,
            Self::Ticket(identity, _) => identity.principal.as_deref(),
        }
    }

    /// Prepares a login at a host, with a token or a ticket if it needs one.
    async fn begin(&self, host: &str) -> Result<Client, String> {
        let account = match self {
            Self::Password(_, account) => account.clone(),
            Self::Token(tokens, extensions) => {
                return Ok(Client::bearer(tokens.token().await?, extensions.clone()));
            }
            Self::Ticket(identity, service) => {
                return with_ticket(identity.clone(), service.clone(), host.to_owned()).await;
            }
        };
        let nonce = tls::nonce().map_err(|error| error.to_string())?;
        Ok(Client::new(self.mechanism(), account, nonce).expect("only logins with tickets have no password"))
    }
}

/// Waits for the KDC on another thread.
async fn with_ticket(identity: kerberos::Identity, service: String, host: String) -> Result<Client, String> {
    let begin = move || {
        let context = kerberos::library()?.initiate(&identity, &service, &host)?;
        Client::kerberos(context)
            .map_err(|refusal| format!("no Kerberos ticket for {service}/{host}: {}", refusal.reason()))
    };
    tokio::task::spawn_blocking(begin).await.map_err(|error| error.to_string())?
}

/// Settings by which no secure connection can be made: one sentence with the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SecurityError(pub String);

impl From<tls::TlsError> for SecurityError {
    fn from(error: tls::TlsError) -> Self {
        Self(error.0)
    }
}

impl Security {
    /// Whether connections are encrypted.
    #[must_use]
    pub const fn is_encrypted(&self) -> bool {
        self.tls.is_some()
    }

    /// True if connections have neither TLS nor a login.
    #[must_use]
    pub const fn is_plain(&self) -> bool {
        self.tls.is_none() && self.login.is_none()
    }

    /// The user and the password, if the login is by PLAIN or SCRAM and not with a delegation token.
    #[must_use]
    pub fn password(&self) -> Option<(&str, &auth::Secret)> {
        match self.login.as_ref()? {
            Login::Password(_, account) => (!account.is_token).then_some((&account.user, &account.password)),
            Login::Token(..) | Login::Ticket(..) => None,
        }
    }

    /// What a Kafka client's settings say: `security.protocol`, `ssl.…`, `sasl.…`. Other keys are ignored; see
    /// [`Security::warnings`].
    ///
    /// # Errors
    /// Names the setting to change.
    pub fn from_settings(settings: &BTreeMap<String, String>) -> Result<Self, SecurityError> {
        let settings = Settings(settings);
        let (has_tls, has_login) = settings.protocol()?;
        let tls = has_tls.then(|| settings.tls()).transpose()?;
        let login = has_login.then(|| settings.login()).transpose()?;
        Ok(Self { dialler: None, tls, login, salted: Arc::default() })
    }

    /// Opens connections by `dialler` instead of TCP.
    #[must_use]
    pub fn over(self, dialler: Arc<dyn Dial>) -> Self {
        Self { dialler: Some(dialler), ..self }
    }

    /// Begins each TLS session anew instead of resuming an earlier one, as separate clients would.
    #[must_use]
    pub fn with_full_handshakes(mut self) -> Self {
        if let Some(tls) = &mut self.tls {
            Arc::make_mut(tls).resumption = rustls::client::Resumption::disabled();
        }
        self
    }

    /// Connects, encrypts and logs in.
    pub(super) async fn connect(&self, address: &Address) -> Result<Connected, String> {
        self.connect_by_steps(address, &mut |_| {}).await
    }

    /// Opens a connection for a program that encodes its own requests. Its login is not repeated when it expires.
    ///
    /// # Errors
    /// Says which step fails, and what to do.
    pub async fn open(&self, address: &Address) -> Result<Box<dyn Stream>, SecurityError> {
        self.connect(address).await.map(|(stream, _)| stream).map_err(SecurityError)
    }

    /// Connects, and reports each step that succeeds. The connection is closed again.
    ///
    /// # Errors
    /// Says why the next step fails, and what to do.
    pub async fn check(
        &self,
        address: &Address,
        report: &mut (dyn FnMut(String) + Send),
    ) -> Result<(), SecurityError> {
        self.connect_by_steps(address, report).await.map(drop).map_err(SecurityError)
    }

    async fn connect_by_steps(
        &self,
        address: &Address,
        report: &mut (dyn FnMut(String) + Send),
    ) -> Result<Connected, String> {
        let socket = match &self.dialler {
            Some(dialler) => dialler.dial(address).await,
            None => open(address).await,
        };
        let socket = socket.map_err(|error| error.to_string())?;
        report("connected".to_owned());
        let mut stream: Box<dyn Stream> = match &self.tls {
            None => socket,
            Some(config) => {
                let name = ServerName::try_from(address.host.clone()).map_err(|error| error.to_string())?;
                let begun = TlsConnector::from(config.clone()).connect(name, socket).await;
                let begun = begun.map_err(|error| handshake_failed(&error))?;
                let version = begun.get_ref().1.protocol_version();
                report(format!("encrypted by {version:?}").replace("Some(", "").replace(')', ""));
                Box::new(begun)
            }
        };
        let mut lifetime = None;
        if let Some(login) = &self.login {
            let version = authenticate_version(&mut *stream).await?;
            lifetime = self.log_in(&mut *stream, address, version).await?;
            report(format!(
                "{} has logged in by {}",
                login.user().unwrap_or("the client"),
                login.mechanism().name()
            ));
        }
        Ok((stream, lifetime))
    }

    /// Logs in if the settings have a login, and returns how long it is valid if it expires.
    pub(super) async fn log_in(
        &self,
        stream: &mut dyn Stream,
        address: &Address,
        version: i16,
    ) -> Result<Option<Duration>, String> {
        let Some(login) = &self.login else { return Ok(None) };
        let mut client = login.begin(&address.host).await?;
        let known = || self.salted.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(salted) = client.salted_password() {
            salted.clone_from(&known());
        }
        let millis = exchange(stream, login.mechanism(), &mut client, version).await?;
        *known() = client.salted_password().and_then(Option::take);
        Ok(u64::try_from(millis).ok().filter(|millis| *millis > 0).map(Duration::from_millis))
    }
}

async fn open(address: &Address) -> io::Result<Box<dyn Stream>> {
    let socket = TcpStream::connect((address.host.as_str(), address.port)).await?;
    // Small requests must not wait for each other; where this fails they only get slower.
    let _slower = socket.set_nodelay(true);
    Ok(Box::new(socket))
}

/// Why a TLS handshake fails, with the setting to change.
fn handshake_failed(error: &io::Error) -> String {
    let found = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
    let advice = match found {
        Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
            "; ssl.truststore.location must have the certificate of the CA that signed the broker's"
        }
        Some(Error::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        )) => "; connect by a name that the broker's certificate has",
        Some(Error::InvalidMessage(_)) => {
            "; the listener does not use TLS: set security.protocol to PLAINTEXT or SASL_PLAINTEXT"
        }
        Some(Error::AlertReceived(_)) => {
            "; the broker does not accept the certificate in ssl.keystore.location, or demands one"
        }
        Some(_) | None if error.kind() == io::ErrorKind::UnexpectedEof => "; the listener may not use TLS",
        Some(_) | None => "",
    };
    format!("TLS handshake failed: {}{advice}", tls::explained(error))
}

/// The version of SaslAuthenticate to use. Every broker serves ApiVersions before authentication.
async fn authenticate_version(stream: &mut dyn Stream) -> Result<i16, String> {
    let response = call(stream, 0, &ApiVersionsRequest::default()).await?;
    let served = response.api_keys.iter().find(|api| api.api_key == SaslAuthenticateRequest::KEY.code());
    Ok(served.map_or(LIFETIME_VERSION, |api| api.max_version.clamp(0, LIFETIME_VERSION)))
}

/// The messages of a login. Returns `session_lifetime_ms`.
async fn exchange(
    stream: &mut dyn Stream,
    mechanism: Mechanism,
    client: &mut Client,
    version: i16,
) -> Result<i64, String> {
    let request = SaslHandshakeRequest { mechanism: mechanism.name().into() };
    let response = call(stream, HANDSHAKE_VERSION, &request).await?;
    if response.error_code != ErrorCode::None.code() {
        let enabled: Vec<_> = response.mechanisms.iter().map(ToString::to_string).collect();
        return Err(match enabled.as_slice() {
            [] => "the listener does not use SASL: set security.protocol to SSL or PLAINTEXT".to_owned(),
            _ => format!("the broker does not accept {}, only {}", mechanism.name(), enabled.join(", ")),
        });
    }
    let (mut message, mut lifetime) = (Some(client.first()), 0);
    while let Some(auth_bytes) = message {
        let request =
            SaslAuthenticateRequest { auth_bytes: auth_bytes.into(), ..SaslAuthenticateRequest::default() };
        let response = call(stream, version, &request).await?;
        if response.error_code != ErrorCode::None.code() {
            let reason = response.error_message.map(|message| message.to_string());
            return Err(reason.unwrap_or_else(|| "authentication failed".to_owned()));
        }
        message = client.step(&response.auth_bytes).map_err(|error| error.to_string())?;
        lifetime = response.session_lifetime_ms;
    }
    Ok(lifetime)
}

/// One request and its response, with nothing else under way.
async fn call<R: Request>(stream: &mut dyn Stream, version: i16, request: &R) -> Result<R::Response, String> {
    let frame = wire::encode_request(LOGIN_ID, None, version, request).map_err(|error| error.to_string())?;
    stream.write_all(&frame.bytes).await.and(stream.flush().await).map_err(|error| error.to_string())?;
    let mut buffer = BytesMut::new();
    let frame: Bytes = loop {
        if let Some(frame) =
            wire::split_frame(&mut buffer, RESPONSE_BYTES_MAX).map_err(|error| error.to_string())?
        {
            break frame;
        }
        if stream.read_buf(&mut buffer).await.map_err(|error| error.to_string())? == 0 {
            return Err("the broker closed the connection during the login".to_owned());
        }
    };
    let mut reader = Reader::new(frame);
    let head = wire::decode_response_head(&mut reader, R::KEY, version);
    head.and_then(|_| R::Response::decode(&mut reader, version)).map_err(|error| error.to_string())
}
