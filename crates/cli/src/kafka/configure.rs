//! `ottla-configure`, for the start scripts of the image: prints the properties file that the `KAFKA_…` variables stand for.

use super::connection::read_file;
use super::flags::Flags;
use crate::failure::{Done, Failure};
use crate::output::{note, say};
use server::settings::{Rendered, has_kafka_variables, render, to_java_properties};

/// Variables override the file `--base`. `--fallback` is the file for a container that has neither, and `--log-dirs` a
/// default. `--client` prints the settings of Bitnami's console clients instead.
pub(super) const FLAGS: &[&str] = &["base= fallback= log-dirs= client"];

pub(super) fn run(mut flags: Flags) -> Done {
    let variables = Vec::from_iter(crate::commands::serve::environment());
    let fallback = flags.text("fallback")?.filter(|_| !has_kafka_variables(variables.iter().cloned()));
    let base = flags.text("base")?.or(fallback).map(|file| read_file(&file)).transpose()?;
    let (dirs, is_for_client) = (flags.text("log-dirs")?, flags.has("client"));
    flags.finish()?;
    let Rendered { mut node, client, warnings } =
        render(base.unwrap_or_default(), &variables).map_err(Failure::failed)?;
    if is_for_client {
        return say(&to_java_properties(&client));
    }
    warnings.iter().for_each(|warning| note(&format!("warning: {warning}")));
    if let Some(dirs) = dirs.filter(|_| !node.contains_key("log.dir")) {
        node.entry("log.dirs".to_owned()).or_insert(dirs);
    }
    say(&to_java_properties(&node))
}
