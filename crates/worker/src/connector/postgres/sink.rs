//! The connector `jdbc`, for PostgreSQL: upserts and deletions by key. The rows of a statement are one JSON parameter.

use crate::connector::interface::{Message, Sent, Sink, excerpt};
use crate::connector::postgres::quoting::{SESSION, quote};
use crate::connector::targets::Targets;
use crate::stop::Stop;
use arrow::datatypes::{DataType, Schema};
use formats::json_text::JsonText;
use sql::{Error, Result, Table};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio_postgres::config::SslMode;
use tokio_postgres::{Client, Config, Statement};
use tokio_postgres_rustls::MakeRustlsConnect;
use ureq::http::Uri;

const TIMEOUT: Duration = Duration::from_secs(30);
/// Without a length or a precision, so that a cast cuts nothing off, and the column rejects what does not fit.
const TYPES: &str = "SELECT attname::text, format_type(atttypid, -1) FROM pg_attribute WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped";

/// A table of a database.
pub(super) struct Destination {
    host: String,
    port: u16,
    config: Config,
    /// With its quotes, and after its schema if it has one.
    table: String,
}

pub(super) struct PostgresSink {
    destination: Destination,
    targets: Targets,
    columns: Vec<(String, DataType)>,
    key: Vec<String>,
    /// The name of the lock that keeps two workers of a job from writing at once.
    lock: String,
    runtime: Runtime,
    connection: Option<Connection>,
}

struct Connection {
    client: Client,
    upsert: Statement,
    delete: Option<Statement>,
}

fn has_null(object: &[u8]) -> bool {
    let members = std::str::from_utf8(object).ok().and_then(|text| JsonText::parse(text).ok()?.members());
    members.into_iter().flatten().any(|(_, value)| value.is_null())
}

/// The server's own message, or else that of the connection.
fn explain(error: &tokio_postgres::Error) -> String {
    let cause = std::error::Error::source(error).map_or_else(String::new, |cause| format!(": {cause}"));
    excerpt(&error.as_db_error().map_or_else(|| format!("{error}{cause}"), ToString::to_string))
}

impl Destination {
    pub(super) fn new(table: &Table) -> Result<Self> {
        let url = table.option("url").strip_prefix("jdbc:").and_then(|url| url.parse::<Uri>().ok());
        let url = url.filter(|url| {
            url.scheme_str() == Some("postgresql") && url.host().is_some() && url.path().len() > 1
        });
        let url = url.ok_or_else(|| Error::new("expected a 'url' such as jdbc:postgresql://HOST:5432/DATABASE; other databases are not supported"))?;
        let mode = match url.query() {
            None | Some("sslmode=disable") => SslMode::Disable,
            Some("sslmode=require" | "sslmode=verify-ca" | "sslmode=verify-full" | "ssl=true") => {
                SslMode::Require
            }
            Some(other) => {
                return Err(Error::new(format!(
                    "'{other}' in the 'url' is not supported: expected sslmode=disable or sslmode=verify-full"
                )));
            }
        };
        let (host, port) = (
            url.host().unwrap_or_default().trim_matches(['[', ']']).to_owned(),
            url.port_u16().unwrap_or(5_432),
        );
        let mut config = Config::new();
        config
            .dbname(&url.path()[1..])
            .user(table.option("username"))
            .application_name("ottla-sql")
            .ssl_mode(mode)
            .port(port);
        if let Some(password) = table.options.get("password") {
            config.password(password);
        }
        Ok(Self {
            host,
            port,
            config,
            table: table.option("table-name").splitn(2, '.').map(quote).collect::<Vec<_>>().join("."),
        })
    }

    pub(super) fn describe(&self) -> String {
        format!(
            "postgresql://{}:{}/{} {}",
            self.host,
            self.port,
            self.config.get_dbname().unwrap_or_default(),
            self.table
        )
    }

    pub(super) fn open(
        self,
        (table, columns): (&Table, &Schema),
        job_id: &str,
        targets: Targets,
    ) -> Result<PostgresSink, Stop> {
        targets.check(&self.host, self.port)?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| Stop::Retry(error.to_string()))?;
        let columns =
            columns.fields().iter().map(|field| (field.name().clone(), field.data_type().clone())).collect();
        Ok(PostgresSink {
            destination: self,
            targets,
            columns,
            key: table.key.clone(),
            lock: format!("ottla {job_id}"),
            runtime,
            connection: None,
        })
    }
}

impl PostgresSink {
    async fn connect(&self, addresses: Vec<std::net::SocketAddr>) -> Result<Connection, String> {
        let Destination { host, config, table, .. } = &self.destination;
        let mut config = config.clone();
        addresses.iter().for_each(|address| _ = config.host(host).hostaddr(address.ip()));
        let mut roots = rustls::RootCertStore::empty();
        if config.get_ssl_mode() != SslMode::Disable {
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
        let tls = rustls::ClientConfig::builder_with_provider(Arc::new(
            rustls::crypto::aws_lc_rs::default_provider(),
        ));
        let tls = tls
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let failed = |error| explain(&error);
        let (client, connection) = config.connect(MakeRustlsConnect::new(tls)).await.map_err(failed)?;
        tokio::spawn(connection);
        client.batch_execute(SESSION).await.map_err(failed)?;
        if !client
            .query_one("SELECT pg_try_advisory_lock(hashtextextended($1, 0))", &[&self.lock])
            .await
            .map_err(failed)?
            .get::<_, bool>(0)
        {
            return Err("the previous worker of the job is still connected".to_owned());
        }
        let types = client
            .query(TYPES, &[table])
            .await
            .map_err(failed)?
            .iter()
            .map(|row| (row.get(0), row.get(1)))
            .collect();
        let (upsert, delete) = self.statements(&types)?;
        let delete =
            if self.key.is_empty() { None } else { Some(client.prepare(&delete).await.map_err(failed)?) };
        let upsert = client.prepare(&upsert).await.map_err(failed)?;
        // Only planning finds out that the key has no unique index.
        client.execute(&upsert, &[&"[]"]).await.map_err(failed)?;
        Ok(Connection { client, upsert, delete })
    }

    /// A name matches the column with that name, or else the one in lower case, as if it had no quotes.
    fn statements(&self, types: &BTreeMap<String, String>) -> Result<(String, String), String> {
        let (mut fields, mut values) = (Vec::new(), BTreeMap::new());
        for (name, data_type) in &self.columns {
            let found = types.get_key_value(name).or_else(|| types.get_key_value(&name.to_lowercase()));
            let (column, target) =
                found.ok_or_else(|| format!("the table {} has no column {name}", self.destination.table))?;
            let field = format!("new.{}", quote(name));
            let is_bytes_array = *data_type == sql::types::array(DataType::Binary) && target == "bytea[]";
            if target == "bytea[]" && data_type.is_nested() && !is_bytes_array {
                return Err(format!("the column {name} has to be ARRAY<BYTES>"));
            }
            fields.push(format!(
                "{} {}",
                quote(name),
                if [DataType::Utf8, DataType::Binary].contains(data_type) {
                    "text"
                } else if is_bytes_array {
                    "text[]"
                } else {
                    target
                }
            ));
            let value = if *data_type == DataType::Binary {
                format!("decode({field}, 'base64')")
            } else if is_bytes_array {
                format!(
                    "CASE WHEN {field} IS NOT NULL THEN ARRAY(SELECT decode(one, 'base64') FROM unnest({field}) one) END"
                )
            } else {
                format!("CAST({field} AS {target})")
            };
            values.insert(name, (quote(column), value));
        }
        let rows = format!("json_to_recordset($1::text::json) AS new({})", fields.join(", "));
        let list = |is_key: Option<bool>, item: &dyn Fn(&str, &str) -> String, separator: &str| {
            let chosen = values
                .iter()
                .filter(|(name, _)| is_key.is_none_or(|is_key| self.key.contains(name) == is_key));
            chosen.map(|(_, (column, value))| item(column, value)).collect::<Vec<_>>().join(separator)
        };
        let (table, columns) =
            (&self.destination.table, |is_key| list(is_key, &|column, _| column.to_owned(), ", "));
        let updates = list(Some(false), &|column, _| format!("{column} = excluded.{column}"), ", ");
        let conflict = match (self.key.is_empty(), updates.is_empty()) {
            (true, _) => String::new(),
            (false, true) => format!("ON CONFLICT ({}) DO NOTHING", columns(Some(true))),
            (false, false) => format!("ON CONFLICT ({}) DO UPDATE SET {updates}", columns(Some(true))),
        };
        let upsert = format!(
            "INSERT INTO {table} ({}) SELECT {} FROM {rows} {conflict}",
            columns(None),
            list(None, &|_, value| value.to_owned(), ", ")
        );
        Ok((
            upsert,
            format!(
                "DELETE FROM {table} AS old USING {rows} WHERE {}",
                list(Some(true), &|column, value| format!("old.{column} = {value}"), " AND ")
            ),
        ))
    }
}

impl Connection {
    /// Deletions come first, because they may free a unique value.
    async fn write(&mut self, messages: &[Message]) -> Result<(), tokio_postgres::Error> {
        let array = |rows: Vec<&[u8]>| {
            (!rows.is_empty()).then(|| format!("[{}]", String::from_utf8_lossy(&rows.join(&b','))))
        };
        let deleted = array(
            messages.iter().filter(|message| message.value.is_none()).map(|message| &*message.key).collect(),
        );
        let upserted = array(messages.iter().filter_map(|message| message.value.as_deref()).collect());
        let transaction = self.client.transaction().await?;
        for (statement, rows) in
            self.delete.as_ref().zip(deleted).into_iter().chain(upserted.map(|rows| (&self.upsert, rows)))
        {
            transaction.execute(statement, &[&rows]).await?;
        }
        transaction.commit().await
    }

    /// Writes the longest start of the messages that halving finds, or rejects the first.
    async fn write_some(&mut self, mut messages: &[Message]) -> Result<Sent, String> {
        // The classes of cardinality violations, invalid data, violated constraints and exceeded limits.
        const OF_ROWS: [&str; 4] = ["21", "22", "23", "54"];
        loop {
            match self.write(messages).await {
                Ok(()) => return Ok(Sent::Done { count: messages.len(), rejected: Vec::new() }),
                Err(error) if error.code().is_none_or(|code| !OF_ROWS.contains(&&code.code()[..2])) => {
                    return Err(explain(&error));
                }
                Err(error) if messages.len() == 1 => {
                    return Ok(Sent::Done { count: 1, rejected: vec![(0, explain(&error))] });
                }
                Err(_) => messages = &messages[..messages.len() / 2],
            }
        }
    }
}

impl Sink for PostgresSink {
    fn send(&mut self, mut messages: &[Message], _: i64) -> Result<Sent, Stop> {
        // NULL conflicts with nothing, so each update would add a row.
        match messages.iter().position(|message| !self.key.is_empty() && has_null(&message.key)) {
            Some(0) => return Ok(Sent::Done { count: 1, rejected: vec![(0, "its key is NULL".to_owned())] }),
            Some(first) => messages = &messages[..first],
            None => {}
        }
        let (Destination { host, port, .. }, mut connection) = (&self.destination, self.connection.take());
        let addresses = connection.is_none().then(|| self.targets.addresses(host, *port)).transpose()?;
        let attempt = async {
            match &mut connection {
                Some(open) => open.write_some(messages).await,
                None => self
                    .connect(addresses.unwrap_or_default())
                    .await
                    .map(|new| connection = Some(new))
                    .map(|()| Sent::Connected),
            }
        };
        let sent = self
            .runtime
            .block_on(async { tokio::time::timeout(TIMEOUT, attempt).await })
            .unwrap_or_else(|_| Err("it does not respond".to_owned()));
        let sent = sent.inspect(|_| self.connection = connection.take());
        // The task of a dropped connection has to run to close it, and to free the lock.
        drop(connection);
        self.runtime.block_on(tokio::task::yield_now());
        Ok(sent.unwrap_or_else(|cause| Sent::Unavailable(format!("PostgreSQL at {host}:{port}: {cause}"))))
    }
}
