//! `kafka-storage`. A node needs no formatting, so `format` only stores its flags as settings for the first start.

use super::connection::read_file;
use super::flags::Flags;
use super::report::joined;
use crate::failure::{Done, Failure};
use crate::output::{note, say};
use base::Uuid;
use cluster::config::{CLUSTER_ID_KEY, INITIAL_USERS_KEY, Overrides, data_dirs, items, review};
use server::settings::formatted::{self, BOOTSTRAP_KEY, VOTERS_KEY};
use std::collections::BTreeSet;
use std::io::Read as _;

pub(super) const FLAGS: &[&str] = &[
    "config|c= cluster-id|t= add-scram|S= ignore-formatted|g release-version|r= feature|f=",
    "standalone|s initial-controllers|I= no-initial-controllers|N",
];

pub(super) fn run(mut flags: Flags) -> Done {
    match flags.subcommand(&["format", "info", "random-uuid"])?.as_str() {
        "format" => format(flags),
        "info" => info(flags),
        _ => random_uuid(flags),
    }
}

fn random_uuid(flags: Flags) -> Done {
    flags.finish()?;
    let mut bytes = [0; 16];
    std::fs::File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    say(&Uuid::random(bytes).to_string())
}

/// Scripts decide by the exit code, or by the words `is not formatted`, whether to format.
fn info(mut flags: Flags) -> Done {
    let dirs = data_dirs(&node_settings(&mut flags)?);
    flags.finish()?;
    match first_formatted(&dirs)? {
        Some((dir, id)) => {
            say(&format!("Found log directory:\n  {dir}\n\nFound metadata: {{cluster.id={id}}}\n"))
        }
        None => {
            let problem = format!("{} is not formatted.", dirs.join(","));
            say(&format!("Found problem:\n  {problem}\n")).and(Err(Failure::failed(problem)))
        }
    }
}

/// The first directory with a cluster id, and that id. The node prepares the other directories itself.
fn first_formatted(dirs: &[String]) -> Done<Option<(&str, String)>> {
    for dir in dirs {
        server::check_data_dir(dir.as_ref()).map_err(|error| Failure::failed(error.0))?;
        if let Some(id) = formatted::cluster_id(dir.as_ref()).map_err(Failure::failed)? {
            return Ok(Some((dir, id)));
        }
    }
    Ok(None)
}

fn node_settings(flags: &mut Flags) -> Done<Overrides> {
    let mut file = read_file(&flags.required("config")?)?;
    // The node reads these variables too, and they may name another directory.
    let own = crate::commands::serve::environment().filter(|(name, _)| name.starts_with("OTTLA_"));
    file.extend(server::settings::in_variables(&Vec::from_iter(own)));
    file.extend(crate::container::default_for_tools(&file));
    server::settings::provide(file).map_err(|error| Failure::usage(error.0))
}

fn format(mut flags: Flags) -> Done {
    let file = node_settings(&mut flags)?;
    let stored = settings(&mut flags, &file)?;
    let may_be_formatted = flags.has("ignore-formatted");
    for (flag, value) in flags.among(&["release-version", "feature"]) {
        note(&format!(
            "warning: --{flag} {value} has no effect: a new cluster has all features of this release"
        ));
    }
    flags.finish()?;
    let dirs = data_dirs(&file);
    if let Some((dir, id)) = first_formatted(&dirs)? {
        if !may_be_formatted {
            return Err(Failure::failed(format!(
                "Log directory {dir} is already formatted. Use --ignore-formatted to keep it as it is."
            )));
        }
        // Scripts for Kafka 3 pass a new random id at each start.
        if id != stored[CLUSTER_ID_KEY] {
            note(&format!("warning: {dir} keeps its cluster id {id}"));
        }
        return say("All of the log directories are already formatted.");
    }
    let first = dirs.first().ok_or_else(|| Failure::usage("log.dirs is empty"))?;
    formatted::write(first.as_ref(), &stored).map_err(Failure::failed)?;
    say(&format!("Formatting metadata directory {first}."))
}

/// The settings that the flags stand for.
fn settings(flags: &mut Flags, file: &Overrides) -> Done<Overrides> {
    let get = |key: &str| file.get(key).map_or("", String::as_str);
    let (id, users) = (flags.required("cluster-id")?, flags.all("add-scram").join(" "));
    if id.trim().is_empty() {
        return Err(Failure::usage("--cluster-id is empty"));
    }
    let mut stored = Overrides::from([(CLUSTER_ID_KEY.to_owned(), id)]);
    let is_controller = get("process.roles") != "broker";
    if is_controller && !users.is_empty() {
        stored.insert(INITIAL_USERS_KEY.to_owned(), users);
    } else if !users.is_empty() {
        note("warning: --add-scram has no effect on a broker: give it to the controllers");
    }
    let voters = BTreeSet::from_iter(items(get(VOTERS_KEY)));
    let own = file.get("node.id").or_else(|| file.get("broker.id")).map_or("1", String::as_str);
    let is_own = |voter: &&str| voter.split('@').next() == Some(own);
    let founds = if flags.has("standalone") {
        if !is_controller || !voters.iter().all(is_own) {
            return Err(Failure::usage(format!(
                "--standalone needs a controller without other nodes in {VOTERS_KEY}"
            )));
        }
        true
    } else if !flags.has("no-initial-controllers")
        && let Some(list) = flags.text("initial-controllers")?
    {
        let initial = items(&list).map(without_directory).collect::<Done<BTreeSet<_>>>()?;
        if !voters.is_empty() && voters != initial {
            return Err(Failure::usage(format!(
                "--initial-controllers differs from {VOTERS_KEY}: remove one of them"
            )));
        }
        stored.insert(VOTERS_KEY.to_owned(), joined(initial.iter().map(ToString::to_string), ","));
        initial.iter().any(is_own)
    } else {
        false
    };
    // With bootstrap servers, the node would wait to join their cluster.
    stored.extend(founds.then(|| (BOOTSTRAP_KEY.to_owned(), String::new())));
    let mut errors = review(&stored).errors;
    errors.retain(|error| error.contains(CLUSTER_ID_KEY) || error.contains(INITIAL_USERS_KEY));
    if errors.is_empty() {
        Ok(stored)
    } else {
        Err(Failure::usage(errors.join("; ").replace(INITIAL_USERS_KEY, "--add-scram")))
    }
}

/// Nodes generate their directory ids, and exchange them when they form the cluster.
fn without_directory(controller: &str) -> Done<&str> {
    let is_valid =
        |(id, address): (&str, &str)| id.parse::<u32>().is_ok() && address.parse::<client::Address>().is_ok();
    match controller.rsplit_once(':') {
        Some((voter, _)) if voter.split_once('@').is_some_and(is_valid) => Ok(voter),
        Some(_) | None => Err(Failure::usage(format!(
            "--initial-controllers {controller}: expected ID@HOST:PORT:DIRECTORY"
        ))),
    }
}
