//! The commands of a binary, with their flags, the values of these and their environment variables, as its help lists them.

use super::Surface;
use std::path::Path;
use std::process::Command;

/// Adds a command and all below it.
pub(super) fn collect(binary: &Path, command: &[&str], surface: &mut Surface) -> Result<(), String> {
    // So wide that each flag has one line.
    let output = Command::new(binary).args(command).arg("-h").env_clear().env("COLUMNS", "10000").output();
    let output = output.map_err(|error| format!("{}: {error}", binary.display()))?;
    let name = [&["cli ottla"], command].concat().join(" ");
    let (help, mut section) = (String::from_utf8_lossy(&output.stdout), "");
    surface.insert(name.clone(), String::new());
    for line in help.lines() {
        let word = line.split_whitespace().next().unwrap_or_default();
        if !line.starts_with(' ') {
            section = line;
        } else if section == "Commands:" && word != "help" {
            collect(binary, &[command, &[word]].concat(), surface)?;
        } else if word.starts_with('-') && !section.starts_with("Example") {
            add_flag(&name, line.trim(), surface);
        }
    }
    Ok(())
}

/// `line` is like `-o, --output <FORM>  Text [env: NAME=] [possible values: a, b]`.
fn add_flag(command: &str, line: &str, surface: &mut Surface) {
    let usage = line.split("  ").next().unwrap_or_default();
    let description = if usage.contains('<') { "takes a value" } else { "" };
    let mut name = String::new();
    for flag in usage.split([' ', ',']).filter(|word| word.starts_with('-')) {
        name = format!("{command} {}", flag.split(['[', '=', '.']).next().unwrap_or(flag));
        surface.insert(name.clone(), description.to_owned());
    }
    let note = |start: &str, end: char| line.split_once(start)?.1.split(end).next();
    for value in note("[possible values: ", ']').into_iter().flat_map(|values| values.split(", ")) {
        surface.insert(format!("{name}={value}"), String::new());
    }
    let variable = note("[env: ", ']').map(|text| text.trim_end_matches('='));
    surface.extend(variable.map(|variable| (format!("{name} from ${variable}"), String::new())));
}
