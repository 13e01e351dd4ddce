//! The only binary: the server's modes and the command line.

mod allocator;
mod arguments;
mod clock;
mod commands;
mod connect;
mod container;
mod examples;
mod failure;
mod kafka;
mod output;

use clap::{CommandFactory, Parser, Subcommand};
use commands::{
    acl, backup, cluster, config, consume, group, job, manual, mirror, perf, produce, profile, quota,
    redrive, role, schema, secure, serve, sql, storage, token, topic, txn, user,
};
use failure::{Done, Failure};
use features as _;
use server::Levels;
use std::process::ExitCode;
use std::sync::LazyLock;

/// Ottla: an event streaming platform that speaks Kafka's protocol.
#[derive(Debug, Parser)]
#[command(name = "ottla", version = VERSION.as_str(), propagate_version = true, arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    /// The log level (error, warn, info, debug, trace), optionally per logger: info,ottla.network=debug.
    #[arg(long, global = true, env = "OTTLA_LOG", hide_env_values = true, default_value = "info")]
    log: Levels,
    /// The log format.
    #[arg(long, global = true, value_enum, default_value_t = serve::LogForm::Text)]
    log_format: serve::LogForm,
}

/// Version, commit (the build script finds it), the Kafka release whose protocol is spoken, and the profile.
static VERSION: LazyLock<String> = LazyLock::new(|| {
    let (version, commit) = (env!("CARGO_PKG_VERSION"), env!("OTTLA_COMMIT"));
    format!("{version} (commit {commit}, Kafka protocol 4.4, {} build)", env!("BUILD_PROFILE"))
});

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a local broker or cluster for development, without a config file or a format step.
    Dev(serve::Dev),
    /// Run a node from a config file (Kafka's server.properties syntax) or environment variables.
    Server(serve::Server),
    /// Create, list, describe, alter and delete topics.
    #[command(subcommand)]
    Topic(topic::Topic),
    /// Produce records from standard input or files.
    Produce(produce::Produce),
    /// Consume records from topics and print them.
    Consume(consume::Consume),
    /// Query topics or files with SQL, start SQL jobs, or open a SQL shell.
    Sql(sql::Sql),
    /// List, describe, pause, resume, delete and export SQL jobs.
    #[command(subcommand)]
    Job(job::Job),
    /// Resend records from a dead letter queue to their original topic.
    Redrive(redrive::Redrive),
    /// Manage consumer groups: show lag, reset offsets, delete.
    #[command(subcommand)]
    Group(group::Group),
    /// List and describe transactions, and abort hanging ones.
    #[command(subcommand)]
    Txn(txn::Txn),
    /// Show, change and validate configs.
    #[command(subcommand)]
    Config(config::Config),
    /// Manage permissions with access control lists (ACLs).
    #[command(subcommand)]
    Acl(acl::Acl),
    /// Manage roles: named sets of permissions for users and groups.
    #[command(subcommand)]
    Role(role::Role),
    /// List, create and delete SCRAM users.
    #[command(subcommand)]
    User(user::User),
    /// Manage schemas in the schema registry.
    #[command(subcommand)]
    Schema(schema::Schema),
    /// Create, list, renew and expire delegation tokens.
    #[command(subcommand)]
    Token(token::Token),
    /// Manage client quotas.
    #[command(subcommand)]
    Quota(quota::Quota),
    /// Mirror topics from other Kafka clusters, with failover and failback.
    #[command(subcommand)]
    Mirror(mirror::Mirror),
    /// Set up TLS, SASL and ACLs, and diagnose a connection.
    #[command(subcommand)]
    Secure(secure::Secure),
    /// Manage connection profiles: bootstrap servers and credentials by name.
    #[command(subcommand)]
    Profile(profile::Profile),
    /// Benchmark a cluster's throughput and latency.
    #[command(subcommand)]
    Perf(perf::Perf),
    /// Inspect and manage the cluster.
    #[command(subcommand)]
    Cluster(cluster::Cluster),
    /// Check a cluster, and print a remedy for each finding. Exits with 4 on a fault, and with 1 if a check could not be made.
    Doctor(cluster::Doctor),
    /// Back up a running cluster to a directory, verify the backup, and restore it.
    #[command(subcommand)]
    Backup(backup::Backup),
    /// Verify, dump, repair and import the data directory of a stopped node.
    #[command(subcommand)]
    Storage(storage::Storage),
    /// Print a shell completion script.
    Completions(manual::Completions),
    /// Write a man page for each command.
    Manual(manual::Manual),
}

/// Exit codes: 0 done, 1 failed, 2 wrong usage, 3 not found, 4 timeout or unhealthy.
fn main() -> ExitCode {
    if let Some(exit) = kafka::run_by_program_name() {
        return exit;
    }
    let arguments = container::arguments(Cli::command);
    // Clap returns the help as an error. Only then are the examples needed, so they cost a node's start nothing.
    let cli = Cli::try_parse_from(&arguments)
        .unwrap_or_else(|error| command().try_get_matches_from(&arguments).err().unwrap_or(error).exit());
    match cli.run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            if !failure.is_silent() {
                output::note(&format!("ottla: {failure}"));
            }
            ExitCode::from(failure.exit)
        }
    }
}

/// The command line with its examples.
fn command() -> clap::Command {
    examples::add(Cli::command())
}

impl Cli {
    fn run(self) -> Done {
        match self.command {
            Command::Dev(dev) if dev.is_several() => dev
                .run_several(self.log_format, &self.log)
                .map_err(|error| Failure::failed(error.to_string())),
            Command::Dev(dev) => serve(self.log_format, self.log, |logging| dev.run(logging)),
            Command::Server(server) => serve(self.log_format, self.log, |logging| server.run(logging)),
            Command::Topic(topic) => topic.run(),
            Command::Produce(produce) => produce.run(),
            Command::Consume(consume) => consume.run(),
            Command::Sql(sql) => sql.run(),
            Command::Job(job) => job.run(),
            Command::Redrive(redrive) => redrive.run(),
            Command::Group(group) => group.run(),
            Command::Txn(txn) => txn.run(),
            Command::Config(config) => config.run(),
            Command::Acl(acl) => acl.run(),
            Command::Role(role) => role.run(),
            Command::User(user) => user.run(),
            Command::Schema(schema) => schema.run(),
            Command::Token(token) => token.run(),
            Command::Quota(quota) => quota.run(),
            Command::Mirror(mirror) => mirror.run(),
            Command::Secure(secure) => secure.run(),
            Command::Profile(profile) => profile.run(),
            Command::Perf(perf) => perf.run(),
            Command::Cluster(cluster) => cluster.run(),
            Command::Doctor(doctor) => doctor.run(),
            Command::Backup(backup) => backup.run(),
            Command::Storage(storage) => storage.run(),
            Command::Completions(completions) => completions.run(command()),
            Command::Manual(manual) => manual.run(command()),
        }
    }
}

/// Runs a node; only nodes log.
fn serve(
    form: serve::LogForm,
    levels: Levels,
    run: impl FnOnce(server::Logging) -> Result<(), Box<dyn std::error::Error>>,
) -> Done {
    allocator::configure();
    run(server::start_logging(form.into(), levels)).map_err(|error| Failure::failed(error.to_string()))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_random_generator_is_not_seeded_by_cpu_jitter() {
        assert!(aws_lc_rs::try_fips_cpu_jitter_entropy().is_err(), "see .cargo/config.toml");
    }

    #[test]
    fn no_argument_shows_the_value_of_its_variable() {
        let mut commands = vec![super::command()];
        while let Some(command) = commands.pop() {
            for argument in command.get_arguments().filter(|argument| argument.get_env().is_some()) {
                assert!(argument.is_hide_env_values_set(), "{}", argument.get_id());
            }
            commands.extend(command.get_subcommands().cloned());
        }
    }
}
