//! The clients of other people, from their registries into `target/clients`: fetched once for as long as the list of what is
//! wanted stays the same.

use crate::shell::{capture, root};
use std::fs::File;
use std::path::{Path, PathBuf};

/// A lane fetches what it needs itself if this has not run.
pub(crate) fn fetch_all() -> Result<(), String> {
    let fetched = [
        jars("kafka.xml", "kafka").map(drop),
        jars("tools.xml", "tools").map(drop),
        jars("pom.xml", "java").map(drop),
        jars("streams.xml", "streams").map(drop),
        environment("confluent").map(drop),
        environment("kafka-python").map(drop),
        environment("schemas").map(drop),
        package("kafkajs_client.js").map(drop),
        environment("kafka-python-2.0").map(drop),
        environment("aiokafka").map(drop),
        environment("faust").map(drop),
        environment("differential").map(drop),
        environment("postgres").map(drop),
        environment("lint-python").map(drop),
        node_project("lint").map(drop),
        go_programs().map(drop),
        console().map(drop),
    ];
    fetched.into_iter().collect()
}

/// Held while a folder is filled: two lanes at once would write to the same files.
fn lock(name: &str) -> Result<File, String> {
    let folder = root().join("target/clients");
    let file =
        std::fs::create_dir_all(&folder).and_then(|()| File::create(folder.join(format!("{name}.lock"))));
    file.and_then(|file| file.lock().map(|()| file)).map_err(|error| format!("{}: {error}", folder.display()))
}

/// The jars of a Maven project in `tests/interop/java`, as a class path.
pub(crate) fn jars(pom: &str, name: &str) -> Result<String, String> {
    let project = format!("tests/interop/java/{pom}");
    let target = fetched(name, &project, |dir| {
        let output = format!("-DoutputDirectory={}", dir.display());
        capture(
            "env",
            &[
                "JDK_JAVA_OPTIONS=-XX:TieredStopAtLevel=1",
                "mvn",
                "-q",
                "-B",
                "-f",
                &project,
                "dependency:copy-dependencies",
                &output,
            ],
        )
        .map(drop)
    })?;
    Ok(format!("{}/*", target.display()))
}

/// A Python with the packages of a list in `tests/interop/python`.
pub(crate) fn environment(name: &str) -> Result<PathBuf, String> {
    let requirements = format!("tests/interop/python/{name}.txt");
    let environment = fetched(name, &requirements, |dir| {
        capture("python3", &["-m", "venv", &dir.to_string_lossy()])?;
        let python = dir.join("bin/python");
        capture(&python.to_string_lossy(), &["-m", "pip", "install", "-q", "-r", &requirements]).map(drop)
    })?;
    Ok(environment.join("bin/python"))
}

/// A program of `tests/interop/js`, beside the packages that it needs: node looks for them there.
pub(crate) fn package(script: &str) -> Result<PathBuf, String> {
    Ok(node_project("js")?.join(script))
}

/// A copy of a folder of `tests/interop` with the packages of its `package.json`.
pub(crate) fn node_project(name: &str) -> Result<PathBuf, String> {
    let list = format!("tests/interop/{name}/package.json");
    let project = fetched(name, &list, |dir| {
        copy(&root().join(&list), &dir.join("package.json"))?;
        let prefix = dir.to_string_lossy();
        capture("npm", &["install", "--silent", "--no-audit", "--no-fund", "--prefix", &prefix]).map(drop)
    })?;
    let _alone = lock(name)?;
    let files =
        std::fs::read_dir(root().join("tests/interop").join(name)).map_err(|error| error.to_string())?;
    for file in files.filter_map(Result::ok) {
        let target = project.join(file.file_name());
        // A file that is up to date may be in use.
        if std::fs::read(&target).ok() != std::fs::read(file.path()).ok() {
            copy(&file.path(), &target)?;
        }
    }
    Ok(project)
}

/// Builds the programs of `tests/interop/go`, and returns their folder.
pub(crate) fn go_programs() -> Result<PathBuf, String> {
    let dir = root().join("target/clients/go");
    go(&["build", "-o", &format!("{}/", dir.display()), "./sarama", "./kafka-go"])?;
    go(&["build", "-modfile=sarama-1.38.mod", "-o", &dir.join("sarama-1.38").to_string_lossy(), "./sarama"])?;
    Ok(dir)
}

/// Runs Go in `tests/interop/go`. From 1.21 on, Go downloads the toolchain that `go.mod` names.
pub(crate) fn go(arguments: &[&str]) -> Result<String, String> {
    capture(
        "env",
        &[&["GOTOOLCHAIN=auto", "CGO_ENABLED=0", "go", "-C", "tests/interop/go"], arguments].concat(),
    )
    .map_err(|error| format!("{error}\nThe Go clients need Go 1.21 or later."))
}

/// The console's tests, beside the packages that they need.
pub(crate) fn console() -> Result<PathBuf, String> {
    let tests = root().join("crates/console/tests");
    let target = fetched("console", "crates/console/tests/package-lock.json", |dir| {
        for name in ["package.json", "package-lock.json"] {
            copy(&tests.join(name), &dir.join(name))?;
        }
        capture("npm", &["ci", "--silent", "--no-audit", "--no-fund", "--prefix", &dir.to_string_lossy()])
            .map(drop)
    })?;
    for file in std::fs::read_dir(&tests).map_err(|error| error.to_string())?.filter_map(Result::ok) {
        if file.path().extension().is_some_and(|extension| extension == "mjs") {
            copy(&file.path(), &target.join(file.file_name()))?;
        }
    }
    Ok(target)
}

/// The folder of this name, filled by `fetch` unless it was filled for the same list before.
fn fetched(name: &str, list: &str, fetch: impl Fn(&Path) -> Result<(), String>) -> Result<PathBuf, String> {
    let _alone = lock(name)?;
    let dir = root().join("target/clients").join(name);
    let filled_for = dir.with_file_name(format!("{name}.fetched"));
    let wanted = std::fs::read_to_string(root().join(list)).map_err(|error| format!("{list}: {error}"))?;
    if std::fs::read_to_string(&filled_for).is_ok_and(|earlier| earlier == wanted) && dir.is_dir() {
        return Ok(dir);
    }
    if dir.exists() {
        std::fs::remove_dir_all(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    }
    std::fs::create_dir_all(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    // A download can fail for a moment.
    fetch(&dir).or_else(|_| fetch(&dir))?;
    std::fs::write(&filled_for, wanted).map_err(|error| format!("{}: {error}", filled_for.display()))?;
    Ok(dir)
}

fn copy(from: &Path, to: &Path) -> Result<(), String> {
    std::fs::copy(from, to).map(drop).map_err(|error| format!("{}: {error}", from.display()))
}
