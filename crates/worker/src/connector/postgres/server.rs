//! The address of a database and a login, and connections for queries.

use crate::connector::authorities;
use crate::connector::excerpt::excerpt;
use crate::connector::targets::Targets;
use crate::stop::Stop;
use jobs::protocol::Task;
use percent_encoding::percent_decode_str;
use sql::{Error, Result};
use std::sync::Arc;
use tokio::task::AbortHandle;
use tokio_postgres::config::SslMode;
use tokio_postgres::{Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;
use ureq::http::Uri;

#[derive(Clone)]
pub(crate) struct Server {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) database: String,
    pub(crate) user: String,
    pub(crate) password: String,
    pub(crate) has_tls: bool,
    /// As in libpq, the CAs in this file replace those of the system for this server.
    pub(crate) ca_file: Option<String>,
}

/// A server that a job may reach.
#[derive(Clone)]
pub(crate) struct Allowed {
    pub(crate) server: Server,
    pub(super) targets: Targets,
}

/// It closes when it is dropped, also while a query is running.
pub(crate) struct Connection {
    pub(crate) client: Client,
    task: AbortHandle,
}

/// The server's own message, or else that of the connection.
pub(crate) fn explain(error: &tokio_postgres::Error) -> String {
    let cause = std::error::Error::source(error).map_or_else(String::new, |cause| format!(": {cause}"));
    excerpt(&error.as_db_error().map_or_else(|| format!("{error}{cause}"), ToString::to_string))
}

impl Server {
    /// `key` is the option that has the URL.
    pub(crate) fn of_url(key: &str, url: &str, user: &str, password: &str) -> Result<Self> {
        let url = url.strip_prefix("jdbc:").unwrap_or(url).parse::<Uri>().ok();
        let url = url.filter(|url| {
            matches!(url.scheme_str(), Some("postgresql" | "postgres"))
                && url.host().is_some()
                && url.path().len() > 1
        });
        let url =
            url.filter(|url| url.port().is_some() || url.authority().map(|all| all.as_str()) == url.host());
        let url = url.ok_or_else(|| Error::new(format!("expected a '{key}' such as jdbc:postgresql://HOST:5432/DATABASE; other databases are not supported")))?;
        let (mut has_tls, mut ca_file) = (false, None);
        for parameter in url.query().into_iter().flat_map(|query| query.split('&')) {
            match parameter.split_once('=') {
                Some(("sslmode", "disable")) => has_tls = false,
                Some(("sslmode", "require" | "verify-ca" | "verify-full") | ("ssl", "true")) => {
                    has_tls = true
                }
                Some(("sslrootcert", file)) => {
                    ca_file = Some(percent_decode_str(file).decode_utf8_lossy().into_owned())
                }
                Some(_) | None => {
                    return Err(Error::new(format!(
                        "'{parameter}' in the '{key}' is not supported: expected sslmode=disable or sslmode=verify-full"
                    )));
                }
            }
        }
        Ok(Self {
            host: url.host().unwrap_or_default().trim_matches(['[', ']']).to_owned(),
            port: url.port_u16().unwrap_or(5_432),
            database: percent_decode_str(&url.path()[1..]).decode_utf8_lossy().into_owned(),
            user: user.to_owned(),
            password: password.to_owned(),
            has_tls,
            ca_file,
        })
    }

    pub(crate) fn allowed_for(self, task: &Task) -> Result<Allowed, Stop> {
        if self.ca_file.is_some() && !self.has_tls {
            return Err(
                Error::new("sslrootcert has no effect without TLS: set the sslmode to verify-full").into()
            );
        }
        let targets = Targets::of(task)?;
        targets.check(&self.host, self.port).map(|()| Allowed { server: self, targets })
    }
}

impl std::fmt::Display for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "postgresql://{}:{}/{}", self.host, self.port, self.database)
    }
}

impl Allowed {
    pub(crate) async fn connect(&self) -> Result<Connection, String> {
        let (Server { host, port, database, user, password, has_tls, ca_file }, mut config) =
            (&self.server, Config::new());
        config.dbname(database).user(user).password(password).application_name("ottla-sql").port(*port);
        config.ssl_mode(if *has_tls { SslMode::Require } else { SslMode::Disable });
        config
            .keepalives_idle(std::time::Duration::from_secs(30))
            .keepalives_interval(std::time::Duration::from_secs(10));
        for address in self.targets.addresses(host, *port).map_err(|stop| Error::from(stop).message)? {
            config.host(host).hostaddr(address.ip());
        }
        let mut roots = rustls::RootCertStore::empty();
        if *has_tls {
            let trusted =
                ca_file.as_deref().map_or_else(|| Ok(authorities::of_system()), authorities::in_file)?;
            roots.add_parsable_certificates(trusted);
        }
        let tls = rustls::ClientConfig::builder_with_provider(Arc::new(
            rustls::crypto::aws_lc_rs::default_provider(),
        ));
        let tls = tls
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let (client, connection) =
            config.connect(MakeRustlsConnect::new(tls)).await.map_err(|error| explain(&error))?;
        Ok(Connection { client, task: tokio::spawn(connection).abort_handle() })
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}
