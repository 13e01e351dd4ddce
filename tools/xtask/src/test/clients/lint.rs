//! Lints the Python, JavaScript and Go programs in `tests/interop` and `packaging`.

use crate::shell::{capture, run};
use crate::test::packages::{environment, go, node_project};

pub(super) fn check() -> Result<(), String> {
    run(
        &environment("lint-python")?.to_string_lossy(),
        &["-m", "ruff", "check", "--no-cache", "tests/interop", "packaging"],
    )?;
    let project = node_project("lint")?;
    let (eslint, config) = (project.join("node_modules/.bin/eslint"), project.join("eslint.config.js"));
    run(&eslint.to_string_lossy(), &["--config", &config.to_string_lossy(), "tests/interop"])?;
    go(&["vet", "./..."])?;
    match capture("gofmt", &["-l", "tests/interop/go"])?.trim() {
        "" => Ok(()),
        files => Err(format!("not formatted, run `gofmt -w tests/interop/go`: {files}")),
    }
}
