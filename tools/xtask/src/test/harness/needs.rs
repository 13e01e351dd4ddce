//! What lanes need of the machine, how to detect it, and how `--install` gets it.

use crate::shell::{has, root, run, say, succeeds};

/// A program, a version or a privilege.
pub(crate) struct Need {
    pub(crate) name: &'static str,
    /// A shell command that succeeds if it is there. By default, the name is that of a program.
    probe: Option<&'static str>,
    /// Where it comes from, in the order in which they are tried.
    sources: &'static [Source],
}

#[derive(Clone, Copy)]
enum Source {
    /// Debian packages.
    Apt(&'static str),
    /// A package of conda-forge.
    Conda(&'static str),
    /// The same, outside of the path, where its programs would hide those of the system.
    CondaAside(&'static str),
    /// The path and the version of a Go program.
    Go(&'static str),
    /// A program from crates.io.
    Crate(&'static str),
    /// What the user has to do.
    Manual(&'static str),
}

use Source::{Apt, Conda, CondaAside, Crate, Go, Manual};

const fn program(name: &'static str, sources: &'static [Source]) -> Need {
    Need { name, probe: None, sources }
}

const fn probed(name: &'static str, probe: &'static str, sources: &'static [Source]) -> Need {
    Need { name, probe: Some(probe), sources }
}

/// Each release of Rust formats and lints differently, and warnings are errors.
const LINTERS_PROBE: &str = concat!(
    "cargo fmt --version && cargo clippy --version | grep -F 'clippy 0.",
    env!("CARGO_PKG_RUST_VERSION"),
    " '"
);
const LINTERS_REMEDY: &str = concat!(
    "use rustfmt and clippy of the project's version: `rustup override set ",
    env!("CARGO_PKG_RUST_VERSION"),
    "`"
);

/// A need comes after those that install it.
const NEEDS: &[Need] = &[
    probed(
        "root",
        "test $(id -u) = 0 && unshare --mount --net true",
        &[Manual("run as root, with CAP_SYS_ADMIN")],
    ),
    probed(
        "loop-devices",
        "test -w /dev/loop-control",
        &[Manual("run as root, with access to /dev/loop-control")],
    ),
    probed("open-files", "ulimit -n 20000", &[Manual("raise the hard limit of open files to 20,000")]),
    probed(
        "user-namespaces",
        "unshare --map-root-user --net true",
        &[Manual("allow unprivileged user namespaces")],
    ),
    probed("clippy", LINTERS_PROBE, &[Manual(LINTERS_REMEDY)]),
    probed("gssapi", "command -v clang && pkg-config krb5-gssapi", &[Apt("clang libkrb5-dev pkg-config")]),
    probed(
        "java",
        "javac --release 25 -version && command -v mvn",
        &[Conda("openjdk=25 maven"), Manual("install JDK 25 and Maven, or micromamba")],
    ),
    probed(
        "python",
        "python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 15))'",
        &[Conda("python=3.15"), Manual("install Python 3.15 or later, or micromamba")],
    ),
    probed(
        "node",
        "command -v npm && node -e 'process.exit(+(parseInt(process.versions.node) < 26))'",
        &[Conda("nodejs=26"), Manual("install Node.js 26 or later, or micromamba")],
    ),
    probed(
        "go",
        r"go version | grep -E 'go1\.(2[1-9]|[3-9][0-9])'",
        &[Conda("go-nocgo"), Apt("golang-go"), Manual("install Go 1.21 or later, or micromamba")],
    ),
    probed("postgres", "command -v initdb || ls /usr/lib/postgresql/*/bin/initdb", &[Apt("postgresql")]),
    probed("locales", "ls /usr/share/i18n/locales/de_DE", &[Apt("locales")]),
    probed("java-17", "target/tools/java-17/aside/bin/java -version", &[CondaAside("openjdk=17")]),
    probed("postgres-18", "target/tools/postgres-18/aside/bin/postgres -V", &[CondaAside("postgresql=18")]),
    probed(
        "kerberos",
        "which krb5kdc kadmin.local kinit && find /usr/lib* -maxdepth 3 -name 'libgssapiv2.so*' | grep .",
        &[Apt("krb5-kdc krb5-admin-server krb5-user libsasl2-modules-gssapi-mit")],
    ),
    probed("prometheus", "which prometheus promtool", &[Apt("prometheus")]),
    probed(
        "rsyslog",
        "find /usr/lib* -maxdepth 3 -name omkafka.so | grep .",
        &[Apt("rsyslog rsyslog-kafka")],
    ),
    probed(
        "packaging",
        "which dpkg-shlibdeps xz mandb systemd-analyze",
        &[Apt("dpkg-dev xz-utils man-db systemd")],
    ),
    probed("podman", "which podman buildah debootstrap", &[Apt("podman buildah crun debootstrap")]),
    probed("procps", "which kill ps", &[Apt("procps")]),
    program("aiosmtpd", &[Apt("python3-aiosmtpd")]),
    program("bindfs", &[Apt("bindfs")]),
    program("chromedriver", &[Apt("chromium-driver")]),
    program("chromium", &[Apt("chromium")]),
    program("curl", &[Apt("curl")]),
    program("faketime", &[Apt("faketime")]),
    program("firefox-esr", &[Apt("firefox-esr")]),
    program("ip", &[Apt("iproute2")]),
    program("kcat", &[Apt("kcat")]),
    program("mkfs.ext4", &[Apt("e2fsprogs")]),
    program("nft", &[Apt("nftables")]),
    program("openssl", &[Apt("openssl")]),
    program("pgbouncer", &[Apt("pgbouncer")]),
    program("script", &[Apt("bsdutils")]),
    program("shellcheck", &[Apt("shellcheck")]),
    program("strace", &[Apt("strace")]),
    program(
        "actionlint",
        &[Conda("actionlint=1.7.12"), Go("github.com/rhysd/actionlint/cmd/actionlint@v1.7.12")],
    ),
    program("cargo-deny", &[Conda("cargo-deny"), Crate("cargo-deny")]),
    program("cargo-nextest", &[Conda("cargo-nextest"), Crate("cargo-nextest")]),
    program("etcd", &[Conda("etcd"), Manual("use --install, with micromamba")]),
    program("helm", &[Conda("kubernetes-helm=4.2.0"), Go("helm.sh/helm/v4/cmd/helm@v4.2.0")]),
    program("kube-apiserver", &[Conda("kubernetes-server"), Manual("use --install, with micromamba")]),
    program("mdbook", &[Conda("mdbook=0.5.2"), Crate("mdbook@0.5.2")]),
    program("minio", &[Conda("minio-server=2025.01.20"), Manual("use --install, with micromamba")]),
];

/// Returns those of the named needs that are missing, after an attempt to install them if `installs`.
pub(crate) fn provide(names: &[&str], installs: bool) -> Vec<&'static Need> {
    let mut missing: Vec<_> =
        NEEDS.iter().filter(|need| names.contains(&need.name) && !need.is_met()).collect();
    if installs {
        // One call of apt is much faster than one per package.
        let packages = missing.iter().filter_map(|need| match need.usable_sources().next() {
            Some(Apt(packages)) => Some(packages),
            _ => None,
        });
        report(apt(&Vec::from_iter(packages).join(" ")));
        missing.retain(|need| !need.is_met() && !need.usable_sources().any(|source| need.install(source)));
    }
    missing
}

/// Installs one tool for a chore.
pub(crate) fn require(name: &str) -> Result<(), String> {
    provide(&[name], true).first().map_or(Ok(()), |need| Err(need.remedy()))
}

impl Need {
    fn is_met(&self) -> bool {
        self.probe.map_or_else(|| has(self.name), succeeds)
    }

    fn usable_sources(&self) -> impl Iterator<Item = Source> {
        self.sources.iter().copied().filter(|source| match source {
            Apt(_) => succeeds("test $(id -u) = 0 && command -v apt-get"),
            Conda(_) | CondaAside(_) => has("micromamba"),
            Go(_) => has("go"),
            Crate(_) => true,
            Manual(_) => false,
        })
    }

    /// Returns whether the need is met afterwards. Only Debian packages go outside of `target/tools`.
    fn install(&self, source: Source) -> bool {
        let prefix = root().join("target/tools").join(self.name).display().to_string();
        report(match source {
            Apt(packages) => apt(packages),
            Conda(package) => conda(&prefix, package),
            CondaAside(package) => conda(&format!("{prefix}/aside"), package),
            Go(path) => run(
                "env",
                &["GOTOOLCHAIN=auto", "CGO_ENABLED=0", &format!("GOBIN={prefix}/bin"), "go", "install", path],
            ),
            Crate(name) => {
                run("cargo", &["install", "--quiet", "--locked", "--debug", "--root", &prefix, name])
            }
            Manual(_) => Ok(()),
        });
        self.is_met()
    }

    pub(crate) fn remedy(&self) -> String {
        let remedy = match self.sources.last() {
            Some(Apt(packages)) => format!("as root, run `apt-get install {packages}` or use --install"),
            Some(Manual(remedy)) => (*remedy).to_owned(),
            Some(Go(_)) => "use --install, with Go or micromamba".to_owned(),
            Some(CondaAside(_)) => "use --install, with micromamba".to_owned(),
            Some(Conda(_) | Crate(_)) | None => "use --install".to_owned(),
        };
        format!("{} is missing: {remedy}", self.name)
    }
}

fn conda(prefix: &str, packages: &str) -> Result<(), String> {
    let create = ["create", "-y", "-q", "-p", prefix, "--override-channels", "-c", "conda-forge"];
    run("micromamba", &Vec::from_iter(create.into_iter().chain(packages.split(' '))))
}

fn apt(packages: &str) -> Result<(), String> {
    if packages.is_empty() {
        return Ok(());
    }
    run("apt-get", &["update", "-qq"])?;
    // The packages of Kerberos would ask for a realm.
    let install = "DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends";
    run("env", &Vec::from_iter(install.split(' ').chain(packages.split(' '))))
}

/// A failed installation leaves its need missing, which the caller reports.
fn report(outcome: Result<(), String>) {
    outcome.unwrap_or_else(|error| say(&error));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lanes_name_only_known_needs() {
        for name in crate::test::runner::all_lanes().flat_map(|lane| lane.needs()) {
            assert!(NEEDS.iter().any(|need| need.name == name), "{name}");
        }
    }
}
