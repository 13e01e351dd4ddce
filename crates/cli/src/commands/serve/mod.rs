//! `dev`, `server` and `config check`: running a node.

mod nodes;

use super::secure;
use clap::{Args, ValueEnum};
use cluster::config::{KAFKA_ENVIRONMENT_KEY, Overrides};
use nodes::Common;
use server::settings::{Sources, Validation};
use server::{Announced, Levels, LogFormat, Logging, Options, settings};
use std::error::Error;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The key of the addresses for health and metrics.
const HTTP: &str = "ottla.http.listeners";

/// Where `ottla dev` listens by default.
const DEV_LISTEN: &str = "127.0.0.1:9092";

type Done = Result<(), Box<dyn Error>>;

/// The log format.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum LogForm {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

impl From<LogForm> for LogFormat {
    fn from(form: LogForm) -> Self {
        match form {
            LogForm::Text => Self::Text,
            LogForm::Json => Self::Json,
        }
    }
}

/// `ottla dev`.
#[derive(Debug, Args)]
pub(crate) struct Dev {
    /// The data directory; created if missing [default: ./ottla-data, with --brokers ./ottla-cluster]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// The number of nodes: 1, 3 or 5. In a cluster, each is a separate process, on the ports after that of --listen.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = node_count)]
    brokers: u16,
    /// Require TLS and authentication. Certificates, an admin user and client config files are created at the
    /// first start, beside the data directory.
    #[arg(long, conflicts_with = "brokers")]
    secure: bool,
    /// With --brokers: do not restart a node that exits.
    #[arg(long)]
    no_restart: bool,
    /// Where Kafka clients connect; port 0 lets the system choose [default: 127.0.0.1:9092]
    #[arg(long, value_name = "HOST:PORT")]
    listen: Option<String>,
    /// The address that is advertised to clients, if it differs from --listen.
    #[arg(long, value_name = "HOST:PORT")]
    advertise: Option<String>,
    /// Where health and metrics are served; port 0 lets the system choose.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:8080")]
    http: String,
    /// Where the schema registry is served [default: the port after that of --http]
    #[arg(long, value_name = "HOST:PORT")]
    schema_registry: Option<String>,
    /// A setting, by Kafka's key: --set num.partitions=3. May be repeated.
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// How long requests in flight may take after a signal. A bare number is seconds.
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = input::seconds)]
    shutdown_timeout: Duration,
}

/// `ottla server`.
#[derive(Debug, Args)]
pub(crate) struct Server {
    /// The config file. KAFKA_… and OTTLA_… variables override it, or replace it.
    #[arg(long, value_name = "FILE", env = "OTTLA_CONFIG", hide_env_values = true)]
    config: Option<PathBuf>,
    /// Where health and metrics are served.
    #[arg(long, value_name = "HOST:PORT")]
    http: Option<String>,
    /// A setting that overrides the file. May be repeated.
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// How long requests in flight may take after a signal. A bare number is seconds.
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = input::seconds)]
    shutdown_timeout: Duration,
    /// Exit when this parent process exits.
    #[arg(long, value_name = "PID", hide = true)]
    ends_with: Option<u32>,
}

fn node_count(text: &str) -> Result<u16, String> {
    let count = text.parse().ok().filter(|count| matches!(count, 1 | 3 | 5));
    count.ok_or_else(|| "expected 1, 3 or 5: the controller quorum needs a majority of the nodes".to_owned())
}

impl Dev {
    /// Whether it runs processes of its own, which log.
    pub(crate) const fn is_several(&self) -> bool {
        self.brokers > 1
    }

    /// Several nodes on this machine.
    pub(crate) fn run_several(self, form: LogForm, levels: &Levels) -> Done {
        let form = form.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default();
        let timeout = format!("{}ms", self.shutdown_timeout.as_millis());
        let arguments = ["--shutdown-timeout", &timeout, "--log-format", &form, "--log", &spelled(levels)];
        // The same id and ports for all nodes would be of no use.
        if settings::has_kafka_variables(environment()) {
            crate::output::note("warning: KAFKA_… variables have no effect with --brokers; use --set");
        }
        let own_settings = ["--set".to_owned(), format!("{KAFKA_ENVIRONMENT_KEY}=false")];
        let schema_registry = host_port(&self.schema_registry()?, "--schema-registry")?;
        let sets: Result<_, _> = self.set.iter().map(|set| settings::parse_set(set)).collect();
        nodes::run(&Common {
            count: self.brokers,
            data_dir: self.data_dir.clone().unwrap_or_else(|| nodes::default_directory().to_owned()),
            listen: host_port(self.listen(), "--listen")?,
            advertise: self.advertise.as_deref().map(|text| host_port(text, "--advertise")).transpose()?,
            http: host_port(&self.http, "--http")?,
            schema_registry,
            settings: sets?,
            arguments: arguments.map(str::to_owned).into_iter().chain(own_settings).collect(),
            restarts: !self.no_restart,
        })
    }

    fn listen(&self) -> &str {
        self.listen.as_deref().unwrap_or(DEV_LISTEN)
    }

    fn schema_registry(&self) -> Result<String, Box<dyn Error>> {
        let (host, port) = host_port(&self.http, "--http")?;
        let next = || format!("{host}:{}", if port == 0 { 0 } else { port.saturating_add(1) });
        Ok(self.schema_registry.clone().unwrap_or_else(next))
    }

    pub(crate) fn run(self, logging: Logging) -> Done {
        let schema_registry = self.schema_registry()?;
        let is_default = |key: &str| match key {
            "log.dirs" => self.data_dir.is_none(),
            "listeners" => self.listen.is_none(),
            _ => false,
        };
        let data_dir = self.data_dir.clone().unwrap_or_else(|| "./ottla-data".into());
        let mut given = Overrides::from([
            ("log.dirs".to_owned(), data_dir.to_string_lossy().into_owned()),
            ("listeners".to_owned(), format!("PLAINTEXT://{}", self.listen())),
            (HTTP.to_owned(), format!("http://{}", self.http)),
            ("ottla.schema.registry.listeners".to_owned(), format!("http://{schema_registry}")),
        ]);
        if self.secure {
            server::check_data_dir(&data_dir)?;
            let directory = secure_directory(&data_dir.to_string_lossy());
            let settings = secure::dev_settings(Path::new(&directory), self.listen());
            given.extend(settings.map_err(|failure| failure.to_string())?);
        }
        if let Some(advertise) = &self.advertise {
            let listener = if self.secure { "CLIENTS" } else { "PLAINTEXT" };
            given.insert("advertised.listeners".to_owned(), format!("{listener}://{advertise}"));
        }
        let (defaults, flags) = given.into_iter().partition(|(key, _)| is_default(key) && !self.secure);
        let announce = if self.secure { announce_secure } else { announce_dev };
        run(Options {
            settings: Sources { defaults, flags, ..sources(None, &self.set)? },
            has_dev_defaults: !self.secure,
            logging,
            shutdown_timeout: self.shutdown_timeout,
            announce: Box::new(announce),
            trim: crate::allocator::trim,
        })
    }
}

/// Levels as `--log` takes them.
fn spelled(levels: &Levels) -> String {
    let root = levels.root.name().to_ascii_lowercase();
    let own =
        levels.own.iter().map(|(logger, level)| format!("{logger}={}", level.name().to_ascii_lowercase()));
    std::iter::once(root).chain(own).collect::<Vec<_>>().join(",")
}

impl Server {
    pub(crate) fn run(self, logging: Logging) -> Done {
        if let Some(parent) = self.ends_with {
            nodes::end_with(parent)?;
        }
        let mut sources = sources(self.config, &self.set)?;
        if let Some(http) = &self.http {
            host_port(http, "--http")?;
            sources.sets.insert(HTTP.to_owned(), format!("http://{http}"));
        }
        run_server(sources, logging, self.shutdown_timeout, |_| ())
    }
}

/// Runs the node of `ottla server`, and calls `when_ready` once it serves.
pub(crate) fn run_server(
    sources: Sources,
    logging: Logging,
    shutdown_timeout: Duration,
    when_ready: fn(&Announced),
) -> Done {
    let announce = Box::new(move |announced: &Announced| {
        if let Err(error) = settings::formatted::finish(announced.directory.as_ref()) {
            crate::output::note(&format!("warning: {error}"));
        }
        announce(announced);
        when_ready(announced);
    });
    let trim = crate::allocator::trim;
    run(Options { settings: sources, has_dev_defaults: false, logging, shutdown_timeout, announce, trim })
}

/// `ottla config check`.
pub(crate) fn check(file: Option<PathBuf>, sets: &[String]) -> Done {
    let name = file.as_ref().map_or_else(|| "the environment".to_owned(), |file| file.display().to_string());
    let Validation { warnings, outcome } = settings::validate(&sources(file, sets)?);
    for warning in &warnings {
        crate::output::note(&format!("warning: {warning}"));
    }
    outcome?;
    match warnings.len() {
        0 => say(&format!("{name}: all keys are known and all values are valid")),
        count => say(&format!("{name}: a node can start with these settings; warnings: {count}")),
    }
    Ok(())
}

fn sources(file: Option<PathBuf>, sets: &[String]) -> Result<Sources, Box<dyn Error>> {
    let sets: Result<_, _> = sets.iter().map(|set| settings::parse_set(set)).collect();
    Ok(Sources { file, environment: environment().collect(), sets: sets?, ..Sources::default() })
}

pub(crate) fn environment() -> impl Iterator<Item = (String, String)> {
    // Names and values that are not Unicode cannot be settings.
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}

fn host_port(text: &str, flag: &str) -> Result<(String, u16), Box<dyn Error>> {
    let wrong = || format!("{flag} {text}: expected HOST:PORT, for instance 127.0.0.1:8080");
    let (host, port) = text.rsplit_once(':').ok_or_else(wrong)?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    Ok((host.to_owned(), port.parse().map_err(|_| wrong())?))
}

fn run(options: Options) -> Done {
    let advice = match env!("BUILD_PROFILE") {
        "quick" | "debug" => ". This build is not fully optimized: for production, use `cargo xtask install`",
        _ => "",
    };
    server::log_version(&format!("{}{advice}", *crate::VERSION));
    server::run(options)?;
    Ok(())
}

/// The actual addresses, one `name=host:port` per line, for scripts.
fn announce(announced: &Announced) {
    say(&format!("kafka={}", announced.kafka));
    if let Some(http) = announced.http {
        say(&format!("http={http}"));
    }
    if let Some(schemas) = announced.schema_registry {
        say(&format!("schemas={schemas}"));
    }
}

/// The addresses, then what to try next.
fn announce_dev(announced: &Announced) {
    announce(announced);
    let broker = &announced.kafka;
    let registry =
        announced.schema_registry.map(|at| format!(", and schemas on http://{at}")).unwrap_or_default();
    let console = match (&announced.console, announced.http) {
        (Some(url), _) => format!("The console is at {url}\n"),
        (None, Some(at)) => format!(
            "The console is off. `--set ottla.console=on` opens it to everybody who can reach port {}.\n",
            at.port()
        ),
        (None, None) => String::new(),
    };
    say(&format!(
        "\nOttla serves Kafka clients on {broker}{registry}; data is in {}.\n{console}Try it:\n  \
         echo hello | kcat -b {broker} -P -t greetings\n  \
         kcat -b {broker} -C -t greetings -e\nStop it with Ctrl-C.",
        announced.directory
    ));
}

/// Where the certificates and client files for a data directory are.
fn secure_directory(data_dir: &str) -> String {
    format!("{}-secure", data_dir.trim_end_matches('/'))
}

/// The addresses, then how to connect as the administrator.
fn announce_secure(announced: &Announced) {
    announce(announced);
    let (broker, directory) = (&announced.kafka, secure_directory(&announced.directory));
    say(&format!(
        "\nOttla serves Kafka clients on {broker}, with TLS and authentication; data is in {}.\nTry it:\n  \
         echo hello | kcat -F {directory}/admin.conf -b {broker} -P -t greetings\n  \
         export OTTLA_COMMAND_CONFIG={directory}/admin.properties\n  \
         ottla secure check -b {broker}\n  \
         ottla user set alice -b {broker}\nStop it with Ctrl-C.",
        announced.directory
    ));
}

/// Prints a line; a reader that has gone away is no reason to stop a server.
fn say(line: &str) {
    let mut out = std::io::stdout().lock();
    let _gone = writeln!(out, "{line}").and_then(|()| out.flush());
}
