//! Lints the Python and JavaScript files of the repository, and the Go programs in `tests/interop`. Python and JavaScript files
//! outside a folder `tests` are also type-checked.

use crate::shell::{capture, root, run_quietly, say};
use crate::test::harness::packages::{environment, go, node_project};
use std::path::Path;

const EXEMPT: &str = "tests/interop/lint/exempt.txt";
/// Minified copies of libraries.
const VENDOR: &str = "crates/console/assets/vendor/";

pub(crate) fn check() -> Result<(), String> {
    let listed = capture("git", &["ls-files", "-z", "--cached", "--others", "--exclude-standard"])?;
    let exempt =
        std::fs::read_to_string(root().join(EXEMPT)).map_err(|error| format!("{EXEMPT}: {error}"))?;
    let is_checked = |file: &&str| !file.starts_with(VENDOR) && !exempt.lines().any(|line| line == *file);
    let files: Vec<_> =
        listed.split('\0').filter(is_checked).filter(|file| root().join(file).is_file()).collect();
    check_python(&with_extension(&files, &["py"]))?;
    check_javascript(&with_extension(&files, &["js", "mjs", "cjs"]))?;
    crate::test::harness::needs::require("actionlint")?;
    run_quietly("actionlint", &[])?;
    go(&["vet", "./..."])?;
    match capture("gofmt", &["-l", "tests/interop/go"])?.trim() {
        "" => Ok(()),
        files => Err(format!("not formatted, run `gofmt -w tests/interop/go`: {files}")),
    }
}

fn check_python(files: &[&str]) -> Result<(), String> {
    say(&format!("ruff: {} files; mypy: {}", files.len(), without_tests(files).len()));
    let python = environment("lint-python")?.to_string_lossy().into_owned();
    run_quietly(&python, &[&["-m", "ruff", "check", "--no-cache"], files].concat())?;
    // One at a time, because scripts in different folders may have the same name.
    let mypy = ["-m", "mypy", "--strict", "--ignore-missing-imports", "--cache-dir=target/mypy"];
    without_tests(files).into_iter().try_for_each(|file| run_quietly(&python, &[&mypy[..], &[file]].concat()))
}

fn check_javascript(files: &[&str]) -> Result<(), String> {
    let project = node_project("lint")?;
    let path = |name: &str| project.join(name).to_string_lossy().into_owned();
    let typed = without_tests(files);
    say(&format!("eslint: {} files; tsc: {}, and the console's pages", files.len(), typed.len()));
    let eslint = ["--config", &path("eslint.config.js"), "--max-warnings=0"];
    run_quietly(&path("node_modules/.bin/eslint"), &[&eslint, files].concat())?;
    check_types(&project, &["--project", "crates/console/tests"])?;
    if typed.is_empty() {
        return Ok(());
    }
    let options = "--checkJs --strict false --noEmit --skipLibCheck --target esnext --module preserve --types node --typeRoots";
    check_types(
        &project,
        &[options.split(' ').collect(), vec![path("node_modules/@types").as_str()], typed].concat(),
    )
}

/// `tsc` also checks the libraries that a file imports. Their errors do not count.
fn check_types(project: &Path, arguments: &[&str]) -> Result<(), String> {
    let mut tsc = crate::shell::command(&project.join("node_modules/.bin/tsc").to_string_lossy());
    let output = tsc.args(["--pretty", "false"]).args(arguments).current_dir(root()).output();
    let output = output.map_err(|error| format!("tsc cannot be run: {error}"))?;
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    let errors: Vec<_> =
        printed.lines().filter(|line| !line.starts_with(' ') && !line.starts_with(VENDOR)).collect();
    if errors.is_empty() && (output.status.success() || printed.starts_with(VENDOR)) {
        return Ok(());
    }
    Err(format!("tsc failed: {}\n{}", output.status, errors.join("\n")))
}

fn with_extension<'a>(files: &[&'a str], extensions: &[&str]) -> Vec<&'a str> {
    let has_one = |file: &&str| file.rsplit_once('.').is_some_and(|(_, it)| extensions.contains(&it));
    files.iter().copied().filter(has_one).collect()
}

fn without_tests<'a>(files: &[&'a str]) -> Vec<&'a str> {
    files.iter().copied().filter(|file| !file.split('/').any(|folder| folder == "tests")).collect()
}
