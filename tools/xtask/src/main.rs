//! The chores of the repository: `cargo xtask CHORE`.
//!
//! Every chore runs the same on a developer's machine and in CI; nothing is done by CI alone.

mod bench;
mod cargo;
mod clock;
mod codegen;
mod fuzz;
mod licences;
mod package;
mod shell;
mod test;
mod tidy;
mod tour;

use std::process::ExitCode;

const USAGE: &str = "usage: cargo xtask CHORE

  codegen [--check]   write crates/wire/src/generated from crates/wire/schema, or fail when it is stale
  test [--install] [--lane NAME]...
                      the tests that need other tools than Rust, or the named lanes; --install gets missing prerequisites
  test --long [--minutes N] [--soak MINUTES] [--lane NAME]...
                      the lanes and their slices with new seeds, for hours; or for N minutes, the slices that have
                      waited longest
  test --prepare      install what all lanes need, and run none
  test --list         the lanes and the slices
  lane NAME           one lane or slice, with the build as it is
  site                the manual as a searchable site in target/site
  cluster [KILLS|PART]
                      only the clusters of the lane `process`: kill -9, pauses, restarts, growth, busy loops, power loss (as
                      root); or one part: `grow`, `starved`, `outage` or `full-disk`
  net [SEED [ROW]]    only the bad network of the lane `process`: cuts, delays, torn frames, from a seed
  grey [NODES MIN_ISR FAULT...]
                      only the half-broken nodes of the lane `process`, with target/debug/ottla as it is (as root)
  metrics | containers
                      Prometheus from the lane `process`, or the lane `containers`, with target/debug/ottla as it is; containers as root
  install [ARGUMENT]...
                      `cargo install` of ottla and ottla-sql
  package [--binary FILE]
                      a tarball and a Debian package in target/packages, of a new binary or of this one
  install-test [tarball] [deb] [cargo] [--binary FILE]
                      the slices `install` and `install-git`, or these parts of them (as root)
  sim [ARGUMENT]...   seeds in the simulator, as `ottla-sim` takes them: --seeds N --from S, --seed S --shrink
                      (docs/internals/recipes/reproduce-a-seed.md)
  lint                the lane `lint`: Python, JavaScript, Go, workflows
  tidy                the rules of the house: edges, fences, sizes
  bench [cluster | sql | ROW]... [--blocks N] [--seconds S] [--kills N] [--rest S] [--report]
                      this broker, Apache Kafka and the floor, interleaved; `cluster` are the rows of three brokers
                      each, and tools/bench/README.md has the options of `sql`; --report writes the last results to the docs
  deny [CHECK]...     cargo-deny: advisories, bans, licenses, sources
  licences            write THIRD-PARTY.md
  tour [--file F] [--key-field N]
                      a real log through a broker, with consumer groups and kills; `-` is standard input
  fuzz [TARGET] [SECONDS]
                      fuzz one target or all, each for so long (tests/fuzz/README.md)";

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let outcome = match args.as_slice() {
        ["codegen"] => codegen::write(),
        ["codegen", "--check"] => codegen::check(),
        ["test", rest @ ..] => test::main(rest),
        ["lane", name] => test::lane(name),
        ["lane", name, "--here"] => test::lane_here(name),
        ["site"] => test::manual::site(),
        ["cluster"] => test::process::cluster::alone(None),
        ["cluster", what] => test::process::cluster::alone(Some(what)),
        ["net", rest @ ..] => test::process::net::alone(rest),
        ["grey", rest @ ..] => test::process::grey::alone(rest),
        ["metrics"] => test::process::metrics::run(),
        ["containers"] => test::install::containers(),
        ["install", rest @ ..] => package::install(rest),
        ["package", rest @ ..] => package::main(rest),
        ["install-test", rest @ ..] => test::install::alone(rest),
        ["sim", rest @ ..] => test::sim::seeds(rest),
        ["deny", checks @ ..] => licences::deny(checks),
        ["licences"] => licences::write(),
        ["lint"] => test::clients::lint::check(),
        ["tidy"] => tidy::check(),
        ["bench", rest @ ..] => bench::main(rest),
        ["tour", rest @ ..] => tour::main(rest),
        ["fuzz", rest @ ..] => fuzz::run(rest),
        _ => Err(USAGE.to_owned()),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            report(&message);
            ExitCode::FAILURE
        }
    }
}

#[expect(clippy::print_stderr, reason = "a command-line tool talks on stderr")]
fn report(message: &str) {
    eprintln!("{message}");
}
