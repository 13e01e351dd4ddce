//! The address of a database and a login, and connections for queries.

use crate::ssl::{Mode, Ssl};
use http::Uri;
use jobs::protocol::Task;
use percent_encoding::percent_decode_str;
use sql::{Error, Result};
use tokio::task::AbortHandle;
use tokio_postgres::{Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;
use worker_base::excerpt::excerpt;
use worker_base::stop::Stop;
use worker_base::targets::Targets;

/// A database and a login.
#[derive(Clone)]
pub struct Server {
    /// A name or an IP address.
    pub host: String,
    /// The TCP port.
    pub port: u16,
    /// The name of the database.
    pub database: String,
    /// The role that logs in.
    pub user: String,
    /// Empty if there is none.
    pub password: String,
    /// How connections are encrypted.
    pub ssl: Ssl,
}

/// A server that a job may reach.
#[derive(Clone)]
pub struct Allowed {
    /// Its address and login.
    pub server: Server,
    pub(crate) targets: Targets,
}

/// It closes when it is dropped, also while a query is running.
pub struct Connection {
    /// What runs its statements.
    pub client: Client,
    task: AbortHandle,
}

/// The server's own message, or else that of the connection.
pub fn explain(error: &tokio_postgres::Error) -> String {
    let cause = std::error::Error::source(error).map_or_else(String::new, |cause| format!(": {cause}"));
    excerpt(&error.as_db_error().map_or_else(|| format!("{error}{cause}"), ToString::to_string))
}

impl Server {
    /// `key` is the option that has the URL.
    pub fn of_url(key: &str, url: &str, user: &str, password: &str) -> Result<Self> {
        let url = url.strip_prefix("jdbc:").unwrap_or(url).parse::<Uri>().ok();
        let url = url.filter(|url| {
            matches!(url.scheme_str(), Some("postgresql" | "postgres"))
                && url.host().is_some()
                && url.path().len() > 1
        });
        let url =
            url.filter(|url| url.port().is_some() || url.authority().map(|all| all.as_str()) == url.host());
        let url = url.ok_or_else(|| Error::new(format!("expected a '{key}' such as jdbc:postgresql://HOST:5432/DATABASE; other databases are not supported")))?;
        let mut ssl = Ssl::default();
        for parameter in url.query().into_iter().flat_map(|query| query.split('&')) {
            match parameter.split_once('=') {
                Some(("sslmode", name)) if let Some(mode) = Mode::named(name) => ssl.mode = mode,
                Some(("ssl", "true")) => ssl.mode = Mode::VerifyFull,
                Some(("sslrootcert", file)) => {
                    ssl.ca_file = Some(percent_decode_str(file).decode_utf8_lossy().into_owned())
                }
                Some(_) | None => {
                    return Err(Error::new(format!(
                        "'{parameter}' in the '{key}' is not supported: expected sslrootcert=FILE, or an sslmode of {}",
                        sql::SSL_MODES.join(", ")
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
            ssl,
        })
    }

    /// Fails unless a job may reach it.
    pub fn allowed_for(self, task: &Task) -> Result<Allowed, Stop> {
        if self.ssl.ca_file.is_some() && [Mode::Disable, Mode::Allow, Mode::Prefer].contains(&self.ssl.mode) {
            return Err(Stop::fail(
                "sslrootcert has no effect with this sslmode: set that to verify-ca or verify-full",
            ));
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
    /// Opens a connection for queries.
    pub async fn connect(&self) -> Result<Connection, String> {
        let (Server { host, port, database, user, password, ssl }, mut config) =
            (&self.server, Config::new());
        config.dbname(database).user(user).password(password).application_name("ottla-sql").port(*port);
        config
            .keepalives_idle(std::time::Duration::from_secs(30))
            .keepalives_interval(std::time::Duration::from_secs(10));
        for address in self.targets.addresses(host, *port).map_err(|stop| Error::from(stop).message)? {
            config.host(host).hostaddr(address.ip());
        }
        let tls = MakeRustlsConnect::new(tls::rustls::ClientConfig::clone(&*ssl.config()?));
        let connect = async |mode| config.clone().ssl_mode(mode).connect(tls.clone()).await;
        let (client, connection) = ssl.negotiate(connect).await.map_err(|error| explain(&error))?;
        Ok(Connection { client, task: tokio::spawn(connection).abort_handle() })
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}
