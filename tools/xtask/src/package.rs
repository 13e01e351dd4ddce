//! `cargo xtask package`: a tarball and a Debian package for this machine's architecture, in `target/packages`.
//!
//! The binary writes its own man pages and completions. `crates/cli/Cargo.toml` says where the Debian package puts each file.

use crate::shell::{capture, locate, root, run, run_quietly, say};
use std::path::{Path, PathBuf};

const USAGE: &str = "usage: cargo xtask package [--binary FILE]";
const FOLDER: &str = "target/packages";
const CARGO_DEB: &str = "cargo-deb@3.8.0";
/// Where each shell looks for completions below a prefix.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "share/bash-completion/completions/ottla"),
    ("zsh", "share/zsh/site-functions/_ottla"),
    ("fish", "share/fish/vendor_completions.d/ottla.fish"),
];
const DOCUMENTS: [&str; 3] = ["LICENSE", "THIRD-PARTY.md", "packaging/server.properties"];

/// The files that were built.
pub(crate) struct Packages {
    pub(crate) tarball: String,
    pub(crate) deb: String,
}

pub(crate) fn main(arguments: &[&str]) -> Result<(), String> {
    let packages = match arguments {
        [] => build(None),
        ["--binary", file] => build(Some(file)),
        _ => Err(USAGE.to_owned()),
    }?;
    say(&format!("{}\n{}", packages.tarball, packages.deb));
    Ok(())
}

/// `cargo xtask install`: `cargo install` of both programs, with these further arguments.
pub(crate) fn install(arguments: &[&str]) -> Result<(), String> {
    let install = |path| run("cargo", &[&["install", "--locked", "--path", path], arguments].concat());
    install("crates/cli").and_then(|()| install("crates/worker"))
}

/// Packs this binary and the `ottla-sql` beside it, or new ones of the profile `dist`.
pub(crate) fn build(binary: Option<&str>) -> Result<Packages, String> {
    let binary = match binary {
        Some(file) => std::path::absolute(file).map_err(|error| format!("{file}: {error}"))?,
        None => compile()?,
    };
    let folder = root().join(FOLDER);
    if binary.starts_with(&folder) {
        return Err(format!("{FOLDER} is emptied first: copy the binary to another place"));
    }
    run_quietly("rm", &["-rf", FOLDER])?;
    collect(&binary, &folder)?;
    Ok(Packages { tarball: tarball(&folder)?, deb: deb(&folder)? })
}

fn compile() -> Result<PathBuf, String> {
    run(
        "cargo",
        &["build", "--locked", "--profile=dist", "--target-dir=target", "-p=ottla-cli", "-p=ottla-sql"],
    )?;
    Ok(root().join("target/dist/ottla"))
}

/// Puts the files below `root` as they lie below `/usr/local`, and those that differ for Debian below `debian`.
fn collect(binary: &Path, folder: &Path) -> Result<(), String> {
    let prefix = folder.join("root");
    let ottla = prefix.join("bin/ottla").display().to_string();
    run_quietly("install", &["-D", &binary.to_string_lossy(), &ottla])?;
    let worker = binary.with_file_name("ottla-sql");
    run_quietly("install", &[&worker.to_string_lossy(), &prefix.join("bin").to_string_lossy()])?;
    let pages = prefix.join("share/man/man1").display().to_string();
    run_quietly(&ottla, &["manual", &pages])?;
    run_quietly("gzip", &["-9", "--no-name", "--recursive", &pages])?;
    for (shell, file) in COMPLETIONS {
        write(&prefix.join(file), &capture(&ottla, &["completions", shell])?)?;
    }
    let documents = prefix.join("share/doc/ottla").display().to_string();
    run_quietly("install", &[&["-D", "-m", "644", "-t", &documents], &DOCUMENTS[..]].concat())?;
    let unit = root().join("packaging/ottla.service");
    let unit = std::fs::read_to_string(&unit).map_err(|error| format!("{}: {error}", unit.display()))?;
    write(&prefix.join("lib/systemd/system/ottla.service"), &unit)?;
    write(&folder.join("debian/ottla.service"), &unit.replace("/usr/local/bin/", "/usr/bin/"))
}

fn write(file: &Path, text: &str) -> Result<(), String> {
    let folder = file.parent().map_or(Ok(()), std::fs::create_dir_all);
    folder.and_then(|()| std::fs::write(file, text)).map_err(|error| format!("{}: {error}", file.display()))
}

fn tarball(folder: &Path) -> Result<String, String> {
    let name = format!("ottla-{}-{}-linux", env!("CARGO_PKG_VERSION"), std::env::consts::ARCH);
    let file = folder.join(format!("{name}.tar.gz")).display().to_string();
    let rename = format!("--transform=s/^root/{name}/");
    let uniform = ["--sort=name", "--owner=root:0", "--group=root:0", "--mode=u=rwX,go=rX"];
    run_quietly("tar", &[&["-czf", &file, "-C", FOLDER, &rename], &uniform[..], &["root"]].concat())?;
    Ok(file)
}

fn deb(folder: &Path) -> Result<String, String> {
    let output = format!("--output={}/", folder.display());
    // Its own compression takes minutes, because it is built without optimisation.
    let arguments =
        ["--package=ottla-cli", "--no-build", "--no-strip", "--locked", "--compress-system", &output];
    // The loader may prefer the libgcc of another compiler, which no package has.
    let libraries = format!("LD_LIBRARY_PATH=/lib/{}-linux-gnu", std::env::consts::ARCH);
    let program = cargo_deb()?.display().to_string();
    let package =
        capture("env", &[&[libraries.as_str(), &program][..], &arguments].concat())?.trim().to_owned();
    // cargo-deb only warns of that.
    if capture("dpkg-deb", &["--field", &package, "Depends"])?.trim().is_empty() {
        return Err(format!("{package} has no dependencies: run dpkg-shlibdeps on its programs to see why"));
    }
    Ok(package)
}

/// The one in the path, or one in `target/tools`.
fn cargo_deb() -> Result<PathBuf, String> {
    let own = root().join("target/tools/bin/cargo-deb");
    if let Some(found) = locate("cargo-deb").or_else(|| own.is_file().then(|| own.clone())) {
        return Ok(found);
    }
    run(
        "cargo",
        &["install", "--locked", "--debug", "--no-default-features", "--root=target/tools", CARGO_DEB],
    )?;
    Ok(own)
}
