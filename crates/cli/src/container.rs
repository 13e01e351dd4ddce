//! The defaults of the container image, whose entry point is the binary alone and which has no shell for a start script.
//!
//! They only add to the command line: a command if there is none, and the addresses and the directory that a node needs in a
//! container, unless the user has chosen them.

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};
use cluster::config::Overrides;
use server::settings;
use std::ffi::OsString;
use std::path::PathBuf;

/// The image sets this variable.
const SWITCH: &str = "OTTLA_CONTAINER";
/// The image's own volume.
const VOLUME: &str = "/data";
/// The volume of the image with Kafka's tools.
const TOOLS_VOLUME: &str = "/var/lib/kafka/data";
const KAFKA_DEFAULT: &str = "/tmp/kafka-logs";
/// Where Compose files for Kafka's images mount a volume, and the data directory in it.
const KAFKA_VOLUMES: [(&str, &str); 6] = [
    ("/var/lib/kafka/data", "/var/lib/kafka/data"),
    ("/bitnami/kafka/data", "/bitnami/kafka/data"),
    ("/bitnami/kafka", "/bitnami/kafka/data"),
    ("/bitnami", "/bitnami/kafka/data"),
    ("/tmp/kafka-logs", "/tmp/kafka-logs"),
    ("/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs"),
];
const LISTEN: &str = "0.0.0.0:9092";
/// The host at which published ports are, for clients on the container's machine.
const PUBLISHED: &str = "127.0.0.1";

/// The arguments of this process, in a container with the image's defaults.
pub(crate) fn arguments(command: fn() -> Command) -> Vec<OsString> {
    let given = std::env::args_os().collect();
    if !is_in_image() {
        return given;
    }
    Container::of_process().complete(&command(), given)
}

/// The `log.dirs` of Kafka's tools in an image, for a file that names no data directory. Kafka's own default counts only if it is a
/// volume or has a node.
pub(crate) fn default_for_tools(given: &Overrides) -> Option<(String, String)> {
    if !is_in_image() || server::names_data_dir(given) {
        return None;
    }
    let is_used = is_mounted(KAFKA_DEFAULT) || has_node(KAFKA_DEFAULT);
    Some(("log.dirs".to_owned(), if is_used { KAFKA_DEFAULT } else { TOOLS_VOLUME }.to_owned()))
}

fn is_in_image() -> bool {
    std::env::var_os(SWITCH).is_some_and(|value| !value.is_empty())
}

fn is_mounted(path: &str) -> bool {
    let mounts = std::fs::read("/proc/self/mounts").unwrap_or_default();
    String::from_utf8_lossy(&mounts).lines().any(|line| line.split(' ').nth(1) == Some(path))
}

fn has_node(directory: &str) -> bool {
    std::path::Path::new(directory).join("meta.properties").exists()
}

/// What the defaults depend on.
struct Container {
    variables: Vec<(String, String)>,
    /// An earlier image has created a node in the volume. Those images ran `dev`, whatever the variables were.
    has_earlier_node: bool,
    /// The default data directory of `server`.
    directory: &'static str,
}

impl Container {
    fn of_process() -> Self {
        let variables = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        // A node stays in the image's volume once it is there.
        let mounted = KAFKA_VOLUMES.into_iter().find(|(path, _)| is_mounted(path) && !has_node(VOLUME));
        Self {
            variables: variables.collect(),
            has_earlier_node: server::is_from_earlier_release(VOLUME.as_ref()),
            directory: mounted.map_or(VOLUME, |(_, directory)| directory),
        }
    }

    /// Wrong arguments get no defaults, and the parser reports them afterwards.
    fn complete(&self, command: &Command, given: Vec<OsString>) -> Vec<OsString> {
        let mut arguments = self.with_command(command, given);
        let Ok(matches) = command.clone().try_get_matches_from(&arguments) else { return arguments };
        let defaults = match matches.subcommand() {
            Some(("dev", dev)) => dev_defaults(dev),
            Some(("server", server)) => self.server_defaults(server, "config"),
            Some(("config", config)) => config
                .subcommand_matches("check")
                .map(|check| self.server_defaults(check, "file"))
                .unwrap_or_default(),
            Some(_) | None => Vec::new(),
        };
        arguments.extend(defaults.into_iter().map(OsString::from));
        arguments
    }

    /// Inserts `server` or `dev` if there is no command: the one that the variables suggest, unless only the other has the flags.
    fn with_command(&self, command: &Command, given: Vec<OsString>) -> Vec<OsString> {
        if !lacks_command(given.get(1..).unwrap_or_default()) {
            return given;
        }
        let names = if self.suggests_server() { ["server", "dev"] } else { ["dev", "server"] };
        let [first, second] = names.map(|name| {
            let mut arguments = given.clone();
            arguments.insert(given.len().min(1), name.into());
            arguments
        });
        let parses = |arguments: &[OsString]| command.clone().try_get_matches_from(arguments).is_ok();
        if !parses(&first) && parses(&second) { second } else { first }
    }

    fn suggests_server(&self) -> bool {
        self.has("OTTLA_CONFIG")
            || (settings::has_kafka_variables(self.variables.iter().cloned()) && !self.has_earlier_node)
    }

    /// `file` is the id of the argument that names the config file.
    fn server_defaults(&self, server: &ArgMatches, file: &str) -> Vec<String> {
        let file = server.get_one::<PathBuf>(file).map(|file| settings::read_file(file));
        // A default would override the keys of a file that cannot be read here.
        let Ok(mut given) = file.unwrap_or_else(|| Ok(Overrides::new())) else { return Vec::new() };
        let sets = server.get_many::<String>("set").into_iter().flatten();
        given.extend(sets.filter_map(|set| settings::parse_set(set).ok()));
        given.extend(settings::in_variables(&self.variables));
        let is_given = |key: &str| given.get(key).is_some_and(|value| !value.trim().is_empty());
        let mut defaults = Vec::new();
        if !is_given("log.dirs") && !is_given("log.dir") {
            defaults.push(format!("--set=log.dirs={}", self.directory));
        }
        if !is_given("listeners") && !is_given("advertised.listeners") {
            defaults.push(format!("--set=listeners=PLAINTEXT://{LISTEN}"));
            defaults.push(format!("--set=advertised.listeners=PLAINTEXT://{}", published(LISTEN)));
        }
        defaults
    }

    fn has(&self, variable: &str) -> bool {
        self.variables.iter().any(|(name, value)| name == variable && !value.trim().is_empty())
    }
}

/// True if nothing, or a flag of a command, follows the flags that all commands share.
fn lacks_command(arguments: &[OsString]) -> bool {
    let Some((first, rest)) = arguments.split_first() else { return true };
    match &*first.to_string_lossy() {
        "--log" | "--log-format" => lacks_command(rest.get(1..).unwrap_or_default()),
        flag if flag.starts_with("--log=") || flag.starts_with("--log-format=") => lacks_command(rest),
        "-h" | "--help" | "-V" | "--version" => false,
        word => word.starts_with('-'),
    }
}

fn dev_defaults(dev: &ArgMatches) -> Vec<String> {
    let is_given = |flag: &str| dev.value_source(&flag.replace('-', "_")) == Some(ValueSource::CommandLine);
    let listen = dev.get_one::<String>("listen").map_or(LISTEN, String::as_str);
    let advertise = published(listen);
    [("data-dir", VOLUME), ("listen", LISTEN), ("advertise", &advertise), ("http", "0.0.0.0:8080")]
        .into_iter()
        .filter(|(flag, _)| !is_given(flag))
        .map(|(flag, value)| format!("--{flag}={value}"))
        .collect()
}

/// The address for clients of a listener.
fn published(listen: &str) -> String {
    match listen.rsplit_once(':') {
        Some(("" | "0.0.0.0" | "[::]", port)) => format!("{PUBLISHED}:{port}"),
        Some(_) | None => listen.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory as _;

    const DEV: &str = "--data-dir=/data --listen=0.0.0.0:9092 --advertise=127.0.0.1:9092 --http=0.0.0.0:8080";
    const KAFKA: &str = "KAFKA_LISTENERS=PLAINTEXT://:9092";

    fn completed(variables: &str, has_earlier_node: bool, line: &str) -> String {
        let variables = variables.split(' ').filter_map(|pair| pair.split_once('='));
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let container = Container { variables, has_earlier_node, directory: VOLUME };
        let given = std::iter::once("ottla").chain(line.split_whitespace()).map(OsString::from).collect();
        container.complete(&crate::Cli::command(), given)[1..].join(" ".as_ref()).into_string().unwrap()
    }

    #[test]
    fn leading_flags_reach_dev() {
        assert_eq!(completed("", false, ""), format!("dev {DEV}"));
        assert_eq!(completed("", false, "--log debug --set a=b"), format!("dev --log debug --set a=b {DEV}"));
        assert_eq!(
            completed(KAFKA, false, "--listen 0.0.0.0:1"),
            "dev --listen 0.0.0.0:1 --data-dir=/data --advertise=127.0.0.1:1 --http=0.0.0.0:8080"
        );
    }

    #[test]
    fn other_commands_and_wrong_ones_stay_as_they_are() {
        for line in ["--help", "-V", "topic list", "--log=debug topic list", "sever", "dev --wrong"] {
            assert_eq!(completed(KAFKA, false, line), line);
        }
    }

    #[test]
    fn variables_of_kafka_select_server_unless_an_earlier_image_has_used_the_volume() {
        assert_eq!(completed(KAFKA, false, "--set a=b"), "server --set a=b --set=log.dirs=/data");
        assert_eq!(completed(KAFKA, true, ""), format!("dev {DEV}"));
        assert_eq!(completed(KAFKA, false, "config check"), "config check --set=log.dirs=/data");
    }

    #[test]
    fn defaults_of_server_override_no_source() {
        assert_eq!(completed(&format!("{KAFKA} KAFKA_CFG_LOG_DIR=/x"), false, ""), "server");
        assert_eq!(completed(KAFKA, false, "server --set log.dirs=/x"), "server --set log.dirs=/x");
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "log.dirs=/x\nlisteners=PLAINTEXT://:1").unwrap();
        let line = format!("--config {}", file.path().display());
        assert_eq!(completed("", false, &line), format!("server {line}"));
    }
}
