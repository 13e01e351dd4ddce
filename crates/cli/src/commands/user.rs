//! `ottla user …`

use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, note, say, show, table};
use clap::{Args, Subcommand};
use client::{ScramMechanism, ScramUser, Secret};
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use std::io::{self, IsTerminal as _};

/// `ottla user …`
#[derive(Debug, Subcommand)]
pub(crate) enum User {
    /// List users.
    List(List),
    /// Create a user, or change its password, which is read from the terminal or from standard input.
    Set(Set),
    /// Delete users. Their connections, delegation tokens and console logins end.
    Delete(Delete),
}

/// `ottla user list`
#[derive(Debug, Args)]
pub(crate) struct List {
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla user set`
#[derive(Debug, Args)]
pub(crate) struct Set {
    /// The user.
    name: String,
    /// SCRAM-SHA-512 or SCRAM-SHA-256.
    #[arg(long, value_parser = mechanism, default_value = "SCRAM-SHA-512")]
    mechanism: ScramMechanism,
    /// Generate a password and print it.
    #[arg(long)]
    generate: bool,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla user delete`
#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// The users.
    #[arg(required = true)]
    names: Vec<String>,
    #[command(flatten)]
    connect: Connect,
}

fn mechanism(name: &str) -> Result<ScramMechanism, String> {
    let found = ScramMechanism::ALL.into_iter().find(|mechanism| mechanism.name().eq_ignore_ascii_case(name));
    found.ok_or_else(|| "expected SCRAM-SHA-256 or SCRAM-SHA-512".to_owned())
}

impl User {
    pub(crate) fn run(self) -> Done {
        match self {
            Self::List(list) => block_on(list.run()),
            Self::Set(set) => block_on(set.run()),
            Self::Delete(delete) => block_on(delete.run()),
        }
    }
}

impl List {
    async fn run(self) -> Done {
        let users = self.connect.admin()?.scram_users().await?;
        let row = |user: &ScramUser| {
            vec![user.name.clone(), user.mechanism.name().to_owned(), user.iterations.to_string()]
        };
        let json = |user: &ScramUser| {
            Json::Object(vec![
                ("user", user.name.as_str().into()),
                ("mechanism", user.mechanism.name().into()),
                ("iterations", user.iterations.into()),
            ])
        };
        show(
            self.output,
            || table(&["user", "mechanism", "iterations"], users.iter().map(row)),
            || users.iter().map(json).collect(),
        )
    }
}

impl Set {
    async fn run(self) -> Done {
        let password = if self.generate {
            tls::nonce().map_err(|error| Failure::failed(error.0))?
        } else {
            read_password(&self.name)?
        };
        let admin = self.connect.admin()?;
        admin.set_scram_user(&self.name, self.mechanism, &Secret::from(password.as_str())).await?;
        note(&format!("{} can authenticate with {}", self.name, self.mechanism.name()));
        if self.generate { say(&password) } else { Ok(()) }
    }
}

impl Delete {
    async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        let users = admin.scram_users().await?;
        for name in &self.names {
            let own: Vec<_> = users.iter().filter(|user| user.name == *name).collect();
            if own.is_empty() {
                return Err(Failure::not_found(format!(
                    "there is no user {name}; `ottla user list` shows all"
                )));
            }
            for user in own {
                admin.delete_scram_user(name, user.mechanism).await?;
            }
            say(&format!("deleted {name}"))?;
        }
        // Other clusters have no jobs, and the users are deleted in any case.
        for job in jobs::describe(&admin, None).await.unwrap_or_default() {
            if job
                .owner
                .strip_prefix("User:")
                .is_some_and(|owner| self.names.iter().any(|name| name == owner))
            {
                note(&format!(
                    "warning: the job {0} still runs with the permissions of {1}. End it with `ottla job delete {0}`, or replace it as another user",
                    job.name, job.owner
                ));
            }
        }
        Ok(())
    }
}

/// Reads a line; on a terminal, without showing what is typed.
fn read_password(user: &str) -> Done<String> {
    const LINE_BYTES_MAX: usize = 1 << 20;
    let input = io::stdin();
    let shown = if input.is_terminal() { tcgetattr(&input).ok() } else { None };
    if let Some(shown) = &shown {
        let mut hidden = shown.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        tcsetattr(&input, OptionalActions::Now, &hidden).map_err(io::Error::from)?;
        note(&format!("Password of {user}:"));
    }
    let mut lines = input::Lines::of_stream(input.lock(), LINE_BYTES_MAX);
    let read = lines.next_line();
    if let Some(shown) = shown {
        tcsetattr(&input, OptionalActions::Now, &shown).map_err(io::Error::from)?;
    }
    let line = input::text::of_line(read?.unwrap_or_default())
        .map_err(|cause| Failure::usage(format!("the password: {cause}")))?;
    let password = line.trim_end_matches(['\r', '\n']).to_owned();
    if password.is_empty() { Err(Failure::usage("the password is empty")) } else { Ok(password) }
}
