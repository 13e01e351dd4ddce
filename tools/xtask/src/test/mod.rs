//! `cargo xtask test`: everything, in lanes that also run alone, and a table of how long each took.

pub(crate) mod clients;
pub(crate) mod cluster;
mod console;
mod differential;
mod failing_disk;
mod full_disk;
pub(crate) mod grey;
mod grow;
pub(crate) mod install;
mod journal;
mod kafka;
mod lanes;
mod leaders;
mod load;
pub(crate) mod members;
pub(crate) mod metrics;
mod mirrors;
pub(crate) mod net;
pub(crate) mod node;
mod outage;
mod packages;
mod power;
mod process;
mod queries;
mod script;
pub(crate) mod sim;
mod soak;
mod sql;
mod starved;
mod streams;
mod unit;
mod uses;

use crate::shell::{has, run, say};
use lanes::{Lane, LaneResult, Schedule};
use std::time::Duration;

const USAGE: &str = "usage: cargo xtask test [--install] [--long] [--soak MINUTES] [--lane NAME]...";
/// Default duration of the soak test.
const SOAK: Duration = Duration::from_secs(3_600);

/// How much a run does of what can be done for any length of time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Extent {
    is_long: bool,
    soak: Duration,
}

impl Extent {
    /// What an ordinary run does.
    pub(crate) const ORDINARY: Self = Self { is_long: false, soak: SOAK };

    /// The count for this run.
    const fn choose(self, ordinary: usize, long: usize) -> usize {
        if self.is_long { long } else { ordinary }
    }
}

/// Every lane compiles the program with the feature `gssapi`.
const COMPILER_NEEDS: &[(&str, &str)] =
    &[("clang", "clang"), ("krb5-config", "libkrb5-dev"), ("pkg-config", "pkg-config")];

const CLIENT_NEEDS: &[(&str, &str)] = &[
    ("krb5kdc", "krb5-kdc"),
    ("kadmin.local", "krb5-admin-server"),
    ("kinit", "krb5-user"),
    // It has only a library, in a folder that depends on the processor.
    ("/usr/share/doc/libsasl2-modules-gssapi-mit/copyright", "libsasl2-modules-gssapi-mit"),
    ("openssl", "openssl"),
    ("ip", "iproute2"),
    ("unshare", "util-linux"),
    ("go", "golang-go"),
    ("kcat", "kcat"),
    ("java", "default-jdk-headless"),
    ("mvn", "maven"),
    ("python3", "python3-venv"),
    ("npm", "npm"),
];

/// The budgets are those of docs/internals/testing.md and ARCHITECTURE.md, for a run of all lanes on two cores.
const LANES: &[Lane] = &[
    Lane {
        name: "build",
        what: "format, generated files, tidy, lints; compiles everything that the other lanes run; the released interface; in long runs the public crates as packages",
        needs: &[],
        minutes: 22,
        schedule: Schedule::First,
        run: unit::build,
    },
    Lane {
        name: "process",
        what: "real processes under kill -9, power loss, a full disk, clusters under faults and on bad networks, the tour, Prometheus, containers",
        needs: &[
            ("kcat", "kcat"),
            ("java", "default-jdk-headless"),
            ("mvn", "maven"),
            ("python3", "python3-venv"),
            ("npm", "npm"),
            ("mkfs.ext4", "e2fsprogs"),
            ("fstrim", "util-linux"),
            ("bindfs", "bindfs"),
            ("mount", "mount"),
            ("prometheus", "prometheus"),
            ("promtool", "prometheus"),
            ("strace", "strace"),
            ("nft", "nftables"),
            ("faketime", "faketime"),
            ("ip", "iproute2"),
            ("unshare", "util-linux"),
            ("go", "golang-go"),
        ],
        minutes: 8,
        schedule: Schedule::Waiting,
        run: process::run,
    },
    Lane {
        name: "clients",
        what: "real clients, content checked",
        needs: CLIENT_NEEDS,
        minutes: 6,
        schedule: Schedule::Waiting,
        run: clients::run,
    },
    Lane {
        name: "streams",
        what: "Kafka Streams with exactly_once_v2, while nodes and instances are killed",
        needs: &[("java", "default-jdk-headless"), ("mvn", "maven")],
        minutes: 2,
        schedule: Schedule::Waiting,
        run: streams::run,
    },
    Lane {
        name: "script",
        what: "scripts against the machine, our server and Apache Kafka",
        needs: &[("java", "default-jdk-headless"), ("mvn", "maven")],
        minutes: 8,
        schedule: Schedule::Waiting,
        run: script::run,
    },
    Lane {
        name: "differential",
        what: "random topic settings and operations against our server and Apache Kafka",
        needs: &[("java", "default-jdk-headless"), ("mvn", "maven"), ("python3", "python3-venv")],
        minutes: 1,
        schedule: Schedule::Waiting,
        run: differential::run,
    },
    Lane {
        name: "console",
        what: "the console's pages in Chromium and Firefox, beside Kafka clients",
        needs: &[("chromium", "chromium"), ("firefox-esr", "firefox-esr"), ("npm", "npm")],
        minutes: 1,
        schedule: Schedule::Waiting,
        run: console::run,
    },
    Lane {
        name: uses::NAME,
        what: "the examples with their real peers, while nodes and peers are killed; in long runs also those with a JVM",
        needs: uses::NEEDS,
        minutes: 1,
        schedule: Schedule::Waiting,
        run: uses::run,
    },
    Lane {
        name: "mirrors",
        what: "topics copied from Apache Kafka, byte for byte, while our node is killed",
        needs: &[("kcat", "kcat"), ("java", "default-jdk-headless"), ("mvn", "maven")],
        minutes: 2,
        schedule: Schedule::Waiting,
        run: mirrors::run,
    },
    Lane {
        name: "unit",
        what: "all unit tests and documentation examples",
        needs: &[],
        minutes: 6,
        schedule: Schedule::Computing,
        run: unit::tests,
    },
    Lane {
        name: "sql",
        what: "SQL against Flink's recorded answers, queries and jobs on real nodes and PostgreSQL; in long runs against Flink itself",
        needs: &[("java", "default-jdk-headless"), ("mvn", "maven"), ("psql", "postgresql")],
        minutes: 3,
        schedule: Schedule::Computing,
        run: sql::lane,
    },
    Lane {
        name: "fuzz",
        what: "messages, batches, codecs and the log's files, damaged by a fixed generator; in long runs the schema formats against libraries",
        needs: &[],
        minutes: 1,
        schedule: Schedule::Computing,
        run: unit::fuzz,
    },
    Lane {
        name: "sim",
        what: "nodes and clusters in the simulator",
        needs: &[],
        minutes: 9,
        schedule: Schedule::Computing,
        run: sim::lane,
    },
    Lane {
        name: "install",
        what: "the tarball, the Debian package and `cargo install`: installed, then produce and consume",
        needs: &[
            ("python3", "python3-venv"),
            ("ip", "iproute2"),
            ("unshare", "util-linux"),
            ("dpkg-shlibdeps", "dpkg-dev"),
            ("xz", "xz-utils"),
            ("mandb", "man-db"),
            ("systemd-analyze", "systemd"),
        ],
        minutes: 30,
        schedule: Schedule::OnlyLong,
        run: install::lane,
    },
    Lane {
        name: "soak",
        what: "one node under load for an hour: memory, descriptors and threads must not grow",
        needs: &[("prlimit", "util-linux")],
        minutes: 65,
        schedule: Schedule::OnlyLong,
        run: soak::run,
    },
];

/// Runs the lanes that the arguments name, or all.
pub(crate) fn main(arguments: &[&str]) -> Result<(), String> {
    let selection = Selection::parse(arguments)?;
    provide(&selection)?;
    let ended = match selection.lanes.as_slice() {
        [lane] => vec![lane.run_here(selection.extent)],
        lanes => lanes::run_all(lanes, selection.extent)?,
    };
    print_table(&ended);
    let failed: Vec<&LaneResult> = ended.iter().filter(|ended| ended.outcome.is_err()).collect();
    for ended in failed.iter().filter(|_| selection.lanes.len() > 1) {
        say(&format!("\nlane {} failed: {}", ended.lane.name, ended.failure().unwrap_or_default()));
    }
    say(&format!("{} passed, {} failed", ended.len() - failed.len(), failed.len()));
    if failed.is_empty() { Ok(()) } else { Err(format!("{} of {} lanes failed", failed.len(), ended.len())) }
}

struct Selection {
    installs: bool,
    extent: Extent,
    lanes: Vec<&'static Lane>,
}

impl Selection {
    fn parse(arguments: &[&str]) -> Result<Self, String> {
        let mut selection = Self { installs: false, extent: Extent::ORDINARY, lanes: Vec::new() };
        let mut rest = arguments.iter();
        while let Some(argument) = rest.next() {
            match *argument {
                "--install" => selection.installs = true,
                "--long" => selection.extent.is_long = true,
                "--soak" => {
                    let minutes = rest.next().and_then(|text| text.parse::<u64>().ok()).ok_or(USAGE)?;
                    selection.extent.soak = Duration::from_secs(minutes * 60);
                }
                "--lane" => selection.lanes.push(find(rest.next().copied().unwrap_or_default())?),
                other => return Err(format!("test does not know {other}\n{USAGE}")),
            }
        }
        if selection.lanes.is_empty() {
            let is_in = |lane: &&Lane| selection.extent.is_long || lane.schedule != Schedule::OnlyLong;
            selection.lanes = LANES.iter().filter(is_in).collect();
        }
        Ok(selection)
    }

    fn needs(&self) -> impl Iterator<Item = &'static (&'static str, &'static str)> {
        let has_jvm_peers = self.extent.is_long && self.lanes.iter().any(|lane| lane.name == uses::NAME);
        let of_lanes = self.lanes.iter().flat_map(|lane| lane.needs);
        COMPILER_NEEDS.iter().chain(of_lanes).chain(if has_jvm_peers { uses::LONG_NEEDS } else { &[] })
    }
}

fn find(name: &str) -> Result<&'static Lane, String> {
    let names: Vec<&str> = LANES.iter().map(|lane| lane.name).collect();
    let lane = LANES.iter().find(|lane| lane.name == name);
    lane.ok_or_else(|| format!("there is no lane {name:?}; there are {}", names.join(", ")))
}

/// Makes sure that the lanes have the programs they need; a lane is never skipped because one is missing.
fn provide(selection: &Selection) -> Result<(), String> {
    let needs = selection.needs();
    let mut missing: Vec<&str> =
        needs.filter(|(program, _)| !has(program)).map(|(_, package)| *package).collect();
    missing.sort_unstable();
    missing.dedup();
    if missing.is_empty() {
        return Ok(());
    }
    let packages = missing.join(" ");
    if !selection.installs {
        return Err(format!(
            "the tests need more programs: run `apt-get install {packages}`, or `cargo xtask test --install` as root"
        ));
    }
    run("apt-get", &["update", "-qq"])?;
    // The packages of Kerberos would ask for a realm.
    let mut arguments =
        vec!["DEBIAN_FRONTEND=noninteractive", "apt-get", "install", "-y", "-qq", "--no-install-recommends"];
    arguments.extend(missing);
    run("env", &arguments)
}

fn print_table(ended: &[LaneResult]) {
    say("\n| lane | minutes | budget | outcome |\n|---|---:|---:|---|");
    for ended in ended {
        let (name, budget, minutes) = (ended.lane.name, ended.lane.minutes, ended.minutes());
        let outcome = match ended.outcome.is_ok() {
            false => "FAILED",
            true if minutes > f64::from(budget) => "passed, over its budget",
            true => "passed",
        };
        say(&format!("| {name} | {minutes:.1} | {budget} | {outcome} |"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ordinary_run_has_every_lane_but_install_and_soak() {
        let names = |arguments: &[&str]| -> Vec<&str> {
            Selection::parse(arguments).unwrap().lanes.iter().map(|lane| lane.name).collect()
        };
        assert_eq!(names(&[]).len() + 2, LANES.len());
        assert_eq!(names(&["--long"]).len(), LANES.len());
        assert_eq!(names(&["--soak", "3", "--lane", "soak"]), ["soak"]);
        assert!(Selection::parse(&["--soak"]).is_err() && Selection::parse(&["--lane", "none"]).is_err());
    }

    #[test]
    fn the_budgets_are_those_of_the_architecture_page() {
        let page = std::fs::read_to_string(crate::shell::root().join("ARCHITECTURE.md")).unwrap();
        for lane in LANES {
            let row = format!("| `{}` | {} |", lane.name, lane.minutes);
            assert!(page.contains(&row), "ARCHITECTURE.md lacks {row}");
        }
    }
}
