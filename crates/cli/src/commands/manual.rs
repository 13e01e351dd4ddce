//! `completions` and `manual`: the help of the commands, for shells and for `man`.

use crate::failure::{Done, Failure};
use clap::{Args, Command};
use clap_complete::Shell;
use std::io::Write as _;
use std::path::PathBuf;

/// `ottla completions`.
#[derive(Debug, Args)]
pub(crate) struct Completions {
    /// The shell. For the current bash: source <(ottla completions bash)
    shell: Shell,
}

/// `ottla manual`.
#[derive(Debug, Args)]
pub(crate) struct Manual {
    /// Where the pages are written, for instance ~/.local/share/man/man1; created if missing.
    directory: PathBuf,
}

impl Completions {
    pub(crate) fn run(self, mut command: Command) -> Done {
        // The generator panics if it cannot write, as into a closed pipe.
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut command, "ottla", &mut script);
        Ok(std::io::stdout().write_all(&script)?)
    }
}

impl Manual {
    pub(crate) fn run(self, command: Command) -> Done {
        // The version is in the footer of each page, which has no room for the commit.
        let command = command.version(env!("CARGO_PKG_VERSION"));
        std::fs::create_dir_all(&self.directory)
            .and_then(|()| clap_mangen::generate_to(command, &self.directory))
            .map_err(|error| {
                Failure::failed(format!("cannot write to {}: {error}", self.directory.display()))
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory as _;

    #[test]
    fn every_command_has_a_page() {
        let home = tempfile::tempdir().unwrap();
        let directory = home.path().join("man1");
        Manual { directory: directory.clone() }.run(crate::command()).unwrap();
        for command in crate::Cli::command().get_subcommands() {
            assert!(directory.join(format!("ottla-{}.1", command.get_name())).exists());
        }
        assert!(
            std::fs::read_to_string(directory.join("ottla-topic-create.1")).unwrap().contains("partitions")
        );
    }
}
