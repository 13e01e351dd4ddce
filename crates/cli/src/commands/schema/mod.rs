//! `ottla schema …`

mod coder;
mod detect;
mod infer;
mod registry;

pub(crate) use coder::{Encoder, Schemas};
pub(crate) use registry::At;

use crate::connect::Connect;
use crate::connect::profiles::ClientConfig;
use crate::failure::{Done, Failure};
use crate::output::{Output, say, table};
use clap::{Args, Subcommand, ValueEnum};
use registry::{Registry, escaped};
use schema_registry::json_text::JsonText;
use serde_json::{Value, json};
use std::io::Read as _;
use std::path::PathBuf;

/// `ottla schema …`
#[derive(Debug, Subcommand)]
pub(crate) enum Schema {
    /// List subjects with their latest versions.
    List(List),
    /// Print a schema.
    Get(Get),
    /// Register a schema, and print its id.
    Register(Register),
    /// Check a schema's compatibility without registering it.
    Check(Register),
    /// Show what has changed between two versions.
    Diff(Diff),
    /// Delete a subject, or one version of it. Stored records can still be read until it is deleted with --permanent.
    Delete(Delete),
    /// Show the compatibility level of a subject or of the whole registry, or set it.
    Config(Config),
    /// Show or set the mode of a subject or of the whole registry.
    Mode(Mode),
    /// Infer a schema from the JSON records of a topic.
    Infer(infer::Infer),
}

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Only subjects with this prefix.
    #[arg(default_value = "")]
    prefix: String,
    /// Include soft-deleted ones.
    #[arg(long)]
    deleted: bool,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    at: At,
    #[command(flatten)]
    config: ClientConfig,
}

#[derive(Debug, Args)]
pub(crate) struct Get {
    /// The subject.
    #[arg(required_unless_present = "id")]
    subject: Option<String>,
    /// The version.
    #[arg(id = "number", value_name = "VERSION", default_value = "latest")]
    version: String,
    /// The id of the schema.
    #[arg(long, conflicts_with = "subject")]
    id: Option<i32>,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    at: At,
    #[command(flatten)]
    config: ClientConfig,
}

/// The format of a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    Avro,
    Json,
    Protobuf,
}

#[derive(Debug, Args)]
pub(crate) struct Register {
    /// The subject: usually TOPIC-value or TOPIC-key.
    subject: String,
    /// The file with the schema; - for standard input.
    file: PathBuf,
    /// The format. Default: by the file's extension (.avsc, .proto) or content.
    #[arg(long = "type", value_enum)]
    format: Option<Format>,
    /// A schema that this one refers to, as NAME=SUBJECT:VERSION. May be repeated.
    #[arg(long, value_name = "NAME=SUBJECT:VERSION", value_parser = reference)]
    reference: Vec<Value>,
    /// Normalize the schema, so that equivalent texts get the same id.
    #[arg(long)]
    normalize: bool,
    #[command(flatten)]
    at: At,
    #[command(flatten)]
    config: ClientConfig,
}

#[derive(Debug, Args)]
pub(crate) struct Diff {
    /// The subject.
    subject: String,
    /// The older version. Default: the one before the newer one.
    #[arg(long, value_name = "VERSION")]
    from: Option<i32>,
    /// The newer version.
    #[arg(long, value_name = "VERSION", default_value = "latest")]
    to: String,
    #[command(flatten)]
    at: At,
    #[command(flatten)]
    config: ClientConfig,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// The subject.
    subject: String,
    /// Only this version.
    #[arg(id = "number", value_name = "VERSION")]
    version: Option<String>,
    /// Permanently delete a soft-deleted subject or version. Records with these schemas cannot be read any more.
    #[arg(long)]
    permanent: bool,
    #[command(flatten)]
    at: At,
    #[command(flatten)]
    config: ClientConfig,
}

#[derive(Debug, Args)]
pub(crate) struct Config {
    /// The subject. Without it, the whole registry.
    subject: Option<String>,
    /// The new level: none, backward, forward, full, or one of the last three with _transitive.
    #[arg(long, value_name = "LEVEL")]
    compatibility: Option<String>,
    /// Remove the subject's own settings.
    #[arg(long, requires = "subject", conflicts_with = "compatibility")]
    unset: bool,
    #[command(flatten)]
    at: At,
    #[command(flatten)]
    config: ClientConfig,
}

#[derive(Debug, Args)]
pub(crate) struct Mode {
    /// The subject. Without it, the whole registry.
    subject: Option<String>,
    /// The new mode: readwrite, readonly or import.
    #[arg(long, value_name = "MODE")]
    set: Option<String>,
    #[command(flatten)]
    at: At,
    #[command(flatten)]
    config: ClientConfig,
}

fn reference(text: &str) -> Result<Value, String> {
    let expected = || "expected NAME=SUBJECT:VERSION".to_owned();
    let (name, rest) = text.split_once('=').ok_or_else(expected)?;
    let (subject, version) = rest.rsplit_once(':').ok_or_else(expected)?;
    let version: i32 = if version == "latest" { -1 } else { version.parse().map_err(|_| expected())? };
    Ok(json!({"name": name, "subject": subject, "version": version}))
}

impl Schema {
    pub(crate) fn run(self) -> Done {
        match self {
            Self::List(list) => list.run(),
            Self::Get(get) => get.run(),
            Self::Register(register) => register.run(),
            Self::Check(register) => register.check(),
            Self::Diff(diff) => diff.run(),
            Self::Delete(delete) => delete.run(),
            Self::Config(config) => config.run(),
            Self::Mode(mode) => mode.run(),
            Self::Infer(infer) => infer.run(),
        }
    }
}

impl ClientConfig {
    fn open(&self, at: &At) -> Done<Registry> {
        at.open(&self.read(registry::URL_KEY, at.registry.as_deref())?)
    }
}

impl At {
    /// The registry for commands that also connect to the cluster.
    pub(crate) fn open_with(&self, connect: &Connect) -> Done<Schemas> {
        let registry = match self.registry {
            Some(_) => connect.config.open(self),
            None => self.open(&connect.client_settings()?),
        };
        registry.map(Schemas::new)
    }
}

fn shown(value: &Value, field: &str) -> String {
    match value.get(field) {
        Some(Value::String(text)) => text.clone(),
        Some(value) => value.to_string(),
        None => String::new(),
    }
}

impl List {
    fn run(self) -> Done {
        let registry = self.config.open(&self.at)?;
        let prefix = escaped(&format!(":*:{}", self.prefix));
        let path = format!("/schemas?latestOnly=true&subjectPrefix={prefix}&deleted={}", self.deleted);
        let mut all = Vec::new();
        loop {
            let page = registry.get(&format!("{path}&offset={}", all.len()))?;
            let page = page.as_array().cloned().unwrap_or_default();
            if page.is_empty() {
                break;
            }
            all.extend(page);
        }
        if self.output == Output::Json {
            return say(&Value::Array(all).to_string());
        }
        let row = |schema: &Value| {
            ["subject", "version", "id", "schemaType"].map(|field| shown(schema, field)).to_vec()
        };
        say(&table(&["subject", "version", "id", "type"], all.iter().map(row)))
    }
}

impl Get {
    fn run(self) -> Done {
        let registry = self.config.open(&self.at)?;
        let found = match (self.id, &self.subject) {
            (Some(id), _) => registry.get(&format!("/schemas/ids/{id}"))?,
            (None, subject) => {
                let subject = escaped(subject.as_deref().unwrap_or_default());
                registry.get(&format!("/subjects/{subject}/versions/{}", escaped(&self.version)))?
            }
        };
        match self.output {
            Output::Json => say(&found.to_string()),
            Output::Table => say(&pretty(&shown(&found, "schema"))),
        }
    }
}

/// JSON over several lines; other schemas as they are.
fn pretty(schema: &str) -> String {
    JsonText::parse(schema).map_or_else(|_| schema.to_owned(), JsonText::pretty)
}

impl Register {
    fn body(&self) -> Done<Value> {
        let name = self.file.display().to_string();
        let read = if name == "-" {
            let mut bytes = Vec::new();
            std::io::stdin().read_to_end(&mut bytes).map(|_| bytes)
        } else {
            std::fs::read(&self.file)
        };
        let bytes = read.map_err(|error| Failure::not_found(format!("{name}: {error}")))?;
        let schema =
            input::text::decode(&bytes).map_err(|error| Failure::failed(format!("{name}: {error}")))?;
        // The registry would take an empty schema for its latest version.
        if schema.trim().is_empty() {
            return Err(Failure::failed(format!("{name}: the file is empty")));
        }
        let format = self.format.unwrap_or_else(|| detect::format(&self.file, &schema));
        let format = format!("{format:?}").to_uppercase();
        Ok(json!({"schema": schema, "schemaType": format, "references": self.reference}))
    }

    fn run(self) -> Done {
        let (registry, body) = (self.config.open(&self.at)?, self.body()?);
        let path = format!("/subjects/{}/versions?normalize={}", escaped(&self.subject), self.normalize);
        let registered =
            registry.send("POST", &path, Some(&body)).map_err(|failure| self.explain(failure))?;
        say(&format!(
            "{}, version {}: id {}",
            self.subject,
            shown(&registered, "version"),
            shown(&registered, "id")
        ))
    }

    /// Names the file of an invalid schema, whose format may have been guessed wrongly.
    fn explain(&self, failure: Failure) -> Failure {
        if !failure.to_string().contains("Invalid schema of type") {
            return failure;
        }
        let hint = if self.format.is_none() { "; if the file has another format, set --type" } else { "" };
        Failure::failed(format!("{}: {failure}{hint}", self.file.display()))
    }

    fn check(self) -> Done {
        let (registry, body) = (self.config.open(&self.at)?, self.body()?);
        let subject = escaped(&self.subject);
        let path =
            format!("/compatibility/subjects/{subject}/versions?verbose=true&normalize={}", self.normalize);
        let checked = registry.send("POST", &path, Some(&body))?;
        if checked.get("is_compatible") == Some(&Value::Bool(true)) {
            return say("The schema can be registered.");
        }
        let messages = checked.get("messages").and_then(Value::as_array).into_iter().flatten();
        let lines: Vec<String> =
            messages.filter_map(Value::as_str).map(|line| format!("\n  {line}")).collect();
        Err(Failure::failed(format!("the schema cannot be registered:{}", lines.concat())))
    }
}

impl Diff {
    fn run(self) -> Done {
        let registry = self.config.open(&self.at)?;
        let subject = escaped(&self.subject);
        let version =
            |version: &str| registry.get(&format!("/subjects/{subject}/versions/{version}?deleted=true"));
        let newer = version(&escaped(&self.to))?;
        let number = newer.get("version").and_then(Value::as_i64).unwrap_or_default();
        let before = || {
            let all = registry.get(&format!("/subjects/{subject}/versions"))?;
            let earlier = all
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(Value::as_i64)
                .filter(|at| *at < number)
                .max();
            earlier
                .ok_or_else(|| Failure::not_found(format!("{} has no version before {number}", self.subject)))
        };
        let older = version(&self.from.map_or_else(before, |from| Ok(i64::from(from)))?.to_string())?;
        let [older, newer] = [&older, &newer].map(|found| pretty(&shown(found, "schema")));
        for line in differing_lines(&older, &newer) {
            say(&line)?;
        }
        Ok(())
    }
}

/// The lines of both texts in order: those of the older one alone with `-`, of the newer one alone with `+`.
fn differing_lines(older: &str, newer: &str) -> Vec<String> {
    let (old, new): (Vec<&str>, Vec<&str>) = (older.lines().collect(), newer.lines().collect());
    // The length of the longest common part of the rests that begin at each pair of lines.
    let mut common = vec![vec![0_u32; new.len() + 1]; old.len() + 1];
    for (i, line) in old.iter().enumerate().rev() {
        for (j, other) in new.iter().enumerate().rev() {
            common[i][j] =
                if line == other { common[i + 1][j + 1] + 1 } else { common[i + 1][j].max(common[i][j + 1]) };
        }
    }
    let (mut i, mut j, mut lines) = (0, 0, Vec::new());
    while i < old.len() || j < new.len() {
        if i < old.len() && j < new.len() && old[i] == new[j] {
            lines.push(format!("  {}", old[i]));
            (i, j) = (i + 1, j + 1);
        } else if j == new.len() || (i < old.len() && common[i + 1][j] >= common[i][j + 1]) {
            lines.push(format!("- {}", old[i]));
            i += 1;
        } else {
            lines.push(format!("+ {}", new[j]));
            j += 1;
        }
    }
    lines
}

impl Delete {
    fn run(self) -> Done {
        let registry = self.config.open(&self.at)?;
        let mut path = format!("/subjects/{}", escaped(&self.subject));
        if let Some(version) = &self.version {
            path.push_str("/versions/");
            path.push_str(&escaped(version));
        }
        let deleted = registry.send("DELETE", &format!("{path}?permanent={}", self.permanent), None)?;
        say(&format!("deleted {} {deleted}", self.subject))
    }
}

impl Config {
    fn run(self) -> Done {
        let registry = self.config.open(&self.at)?;
        let path = scope("/config", self.subject.as_deref());
        let (method, body) = match &self.compatibility {
            Some(level) => ("PUT", Some(json!({ "compatibility": level }))),
            None if self.unset => ("DELETE", None),
            None => ("GET", None),
        };
        let all = if method == "GET" { "?defaultToGlobal=true" } else { "" };
        say(&registry.send(method, &format!("{path}{all}"), body.as_ref())?.to_string())
    }
}

impl Mode {
    fn run(self) -> Done {
        let registry = self.config.open(&self.at)?;
        let path = scope("/mode", self.subject.as_deref());
        let changed = match &self.set {
            Some(mode) => registry.send("PUT", &path, Some(&json!({ "mode": mode })))?,
            None => registry.get(&format!("{path}?defaultToGlobal=true"))?,
        };
        say(&shown(&changed, "mode"))
    }
}

fn scope(path: &str, subject: Option<&str>) -> String {
    subject.map_or_else(|| path.to_owned(), |subject| format!("{path}/{}", escaped(subject)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_keeps_the_common_lines() {
        assert_eq!(differing_lines("a\nb\nc", "a\nx\nc\nd"), ["  a", "- b", "+ x", "  c", "+ d"]);
        assert_eq!(differing_lines("", "a"), ["+ a"]);
    }

    #[test]
    fn a_reference_names_a_version() {
        assert_eq!(
            reference("a.proto=:.c:a:2").unwrap(),
            json!({"name": "a.proto", "subject": ":.c:a", "version": 2})
        );
        assert_eq!(reference("a=b:latest").unwrap()["version"], -1);
        assert!(reference("a=b").is_err() && reference("b:1").is_err());
    }
}
