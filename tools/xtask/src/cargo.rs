//! The build of `cargo test --workspace`, which all lanes and chores share, and cargo-nextest, which runs selected tests of it.
//!
//! Every call selects the whole workspace with its development dependencies. Any other selection has other features, and
//! compiles the broker again.

use crate::shell::{capture, root, run};

/// What cargo-nextest needs to run tests without Cargo, whose lock another lane may hold for minutes.
const BINARIES: &str = "target/debug/nextest-binaries.json";
const METADATA: &str = "target/debug/nextest-metadata.json";

/// `ottla` with the feature `gssapi`, which needs clang and MIT Kerberos.
pub(crate) const WITH_KERBEROS: &str = "target/gssapi/debug/ottla";

/// How much is built.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    /// `ottla`, the simulator, and the examples.
    Broker,
    /// Also `ottla-sql`.
    Worker,
    /// Also all tests.
    Tests,
    /// Also [`WITH_KERBEROS`].
    Kerberos,
}

/// Runs a Cargo command on the shared build. Its arguments are separated by spaces.
pub(crate) fn in_workspace(command: &str, arguments: &str) -> Result<(), String> {
    let common = [command, "--quiet", "--locked", "--workspace"];
    run("cargo", &Vec::from_iter(common.into_iter().chain(arguments.split(' '))))
}

pub(crate) fn build(stage: Stage) -> Result<(), String> {
    match stage {
        Stage::Broker => in_workspace("build", "--examples --bin=ottla --bin=ottla-script --bin=ottla-sim"),
        Stage::Worker => in_workspace("build", "--examples --bins"),
        Stage::Tests => in_workspace("build", "--examples --bins --tests").and_then(|()| list_tests()),
        Stage::Kerberos => build(Stage::Tests).and_then(|()| build_with_kerberos()),
    }
}

/// Shares all intermediate files with the other build, whose programs it leaves alone.
fn build_with_kerberos() -> Result<(), String> {
    let directories = "--target-dir=target/gssapi --config=build.build-dir='target'";
    // The example selects the development dependencies.
    in_workspace("build", &format!("--bin=ottla --example=orders --features=ottla-cli/gssapi {directories}"))
}

fn list_tests() -> Result<(), String> {
    let keep = |path: &str, arguments: &str| {
        let json = capture("cargo", &Vec::from_iter(arguments.split(' ')))?;
        std::fs::write(root().join(path), json).map_err(|error| format!("{path}: {error}"))
    };
    keep(METADATA, "metadata --locked --format-version=1")?;
    keep(BINARIES, "nextest list --locked --workspace --list-type=binaries-only --message-format=json")
}

/// A selection of the built tests, in cargo-nextest's filter language. It is an error if none matches.
pub(crate) enum Tests<'a> {
    /// Those that `cargo test` runs too.
    Ordinary(&'a str),
    /// Those that need other tools.
    Ignored(&'a str),
}

impl Tests<'_> {
    /// Runs them after `prefix`, which has variables or a wrapper as `env` takes them.
    pub(crate) fn run(&self, prefix: &[&str]) -> Result<(), String> {
        let (ignored, filter) = match self {
            Self::Ordinary(filter) => ("--run-ignored=default", filter),
            Self::Ignored(filter) => ("--run-ignored=only", filter),
        };
        let nextest = [
            "cargo-nextest",
            "nextest",
            "run",
            "--binaries-metadata",
            BINARIES,
            "--cargo-metadata",
            METADATA,
        ];
        let selection =
            ["--no-fail-fast", "--status-level=fail", "--test-threads=4", ignored, "--filterset", filter];
        run("env", &[prefix, &nextest, &selection].concat())
    }
}
