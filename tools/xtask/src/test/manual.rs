//! Lane `manual`, and the manual as a site. The checks are in `tests/manual`.

use super::harness::{needs, packages};
use crate::shell::{self, say};

pub(super) fn run() -> Result<(), String> {
    check_links()?;
    site()?;
    let python = packages::environment("confluent")?;
    ["tests/manual/site_links.py", "tests/manual/functions.py", "tests/manual/tutorials.py"]
        .iter()
        .try_for_each(|script| shell::run(&python.to_string_lossy(), &["-B", script]))
}

pub(super) fn check_links() -> Result<(), String> {
    shell::run("python3", &["-B", "tests/manual/links.py"])
}

/// `cargo xtask site`.
pub(crate) fn site() -> Result<(), String> {
    needs::require("mdbook")?;
    shell::run("mdbook", &["build"])?;
    say("The manual is at target/site/index.html");
    Ok(())
}
