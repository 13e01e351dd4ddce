//! Builds the programs of earlier releases from the repository's history.

use crate::shell::{root, run};

/// Builds a binary of a folder in `crates` as of a commit, and returns its path.
pub(crate) fn build_release(commit: &str, folder: &str, binary: &str) -> Result<String, String> {
    let build = format!(
        "mkdir -p target/{commit} && git archive {commit} | tar -x -C target/{commit} && cd target/{commit}/crates/{folder} \
         && CARGO_PROFILE_DEV_DEBUG=0 CARGO_INCREMENTAL=0 cargo build --quiet --locked --bin {binary} --target-dir ../../target"
    );
    run("sh", &["-c", &build])?;
    Ok(root().join(format!("target/{commit}/target/debug/{binary}")).display().to_string())
}
