//! The ways to install Ottla, each followed by producing and consuming. The checks are in `packaging/tests`.

use super::harness::packages;
use crate::cargo::Tests;
use crate::package;
use crate::shell::{locate, root, run};

const USAGE: &str = "usage: cargo xtask install-test [tarball] [deb] [cargo] [--binary FILE]";

/// The named ways, or all.
pub(crate) fn alone(arguments: &[&str]) -> Result<(), String> {
    let (ways, binary) = match arguments {
        [ways @ .., "--binary", file] => (ways, Some(*file)),
        ways => (ways, None),
    };
    if !ways.iter().all(|way| matches!(*way, "tarball" | "deb" | "cargo")) {
        return Err(USAGE.to_owned());
    }
    let is_selected = |way: &str| ways.is_empty() || ways.contains(&way);
    let check = |words: &[&str]| run("python3", &[&["-B", "packaging/tests/install.py"], words].concat());
    if is_selected("tarball") || is_selected("deb") {
        let built = package::build(binary)?;
        let files = [["tarball", &built.tarball], ["deb", &built.deb]];
        files.iter().filter(|[way, _]| is_selected(way)).try_for_each(|words| check(words))?;
    }
    if is_selected("cargo") { check(&["cargo"]) } else { Ok(()) }
}

/// The image, the Compose file and the Helm chart, with the binaries that the lanes share.
pub(crate) fn containers() -> Result<(), String> {
    super::harness::needs::require("helm")?;
    let [python, binary, helm] = [
        packages::environment("containers")?,
        root().join("target/debug/ottla"),
        locate("helm").unwrap_or_default(),
    ]
    .map(|path| path.display().to_string());
    run(&python, &["-B", "packaging/tests/containers.py", &binary, &helm])
}

/// Runs the transcripts of the front ends with Kafka's tools.
pub(super) fn compare_tools() -> Result<(), String> {
    let jars = packages::jars("../../../packaging/tests/kafka-tools.xml", "kafka-tools")?;
    Tests::Ordinary("test(the_tools_have_kafkas_output)").run(&[&format!("TOOLS_CLASS_PATH={jars}")])
}

pub(super) fn images() -> Result<(), String> {
    run("python3", &["-B", "packaging/tests/images.py", "target/debug", "target/tools/debian/bookworm"])
}

pub(super) fn chart() -> Result<(), String> {
    run(&packages::environment("containers")?.to_string_lossy(), &["-B", "packaging/tests/chart.py"])
}
