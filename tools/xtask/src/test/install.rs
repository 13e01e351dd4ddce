//! The ways to install Ottla, each followed by producing and consuming. The checks are in `packaging/tests`.

use super::{Extent, packages};
use crate::package;
use crate::shell::{has, locate, root, run};
use std::path::PathBuf;

const USAGE: &str = "usage: cargo xtask install-test [tarball] [deb] [cargo] [--binary FILE]";
const HELM: &str = "4.2.0";

/// Lane `install`.
pub(super) fn lane(_: Extent) -> Result<(), String> {
    alone(&[])
}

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
    super::sql::compile()?;
    let [python, binary, helm] =
        [packages::environment("containers")?, root().join("target/debug/ottla"), helm()?]
            .map(|path| path.display().to_string());
    run(&python, &["-B", "packaging/tests/containers.py", &binary, &helm])
}

/// The one in the path, or one in `target/tools`. Debian has no package; conda-forge's saves minutes of compiling.
fn helm() -> Result<PathBuf, String> {
    let prefix = root().join("target/tools/helm");
    let own = prefix.join("bin/helm");
    if let Some(found) = locate("helm").or_else(|| own.is_file().then(|| own.clone())) {
        return Ok(found);
    }
    let prefix = prefix.to_string_lossy();
    if has("micromamba") {
        let package = format!("kubernetes-helm={HELM}");
        run("micromamba", &["create", "-y", "-q", "-p", &prefix, "-c", "conda-forge", &package])?;
    } else {
        let (folder, module) = (format!("GOBIN={prefix}/bin"), format!("helm.sh/helm/v4/cmd/helm@v{HELM}"));
        run("env", &["GOTOOLCHAIN=auto", "CGO_ENABLED=0", &folder, "go", "install", &module])?;
    }
    Ok(own)
}
