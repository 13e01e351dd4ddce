//! Starts `ottla-sql` for a script, and handles its events.

use super::Sql;
use super::print::{Printer, visible};
use super::shell::statement_count;
use crate::commands::schema::Schemas;
use crate::connect::Connect;
use crate::failure::{Done, Failure};
use crate::output::{note, say};
use formats::json_text::JsonText;
use jobs::process::{Crash, PROGRAM, Worker};
use jobs::protocol::{Cluster, Earlier, Event, Request, SchemaReply, VERSION};
use serde_json::json;
use std::path::{Path, PathBuf};

/// The most characters of a script's line that an error shows on each side of its cause.
const EXCERPT_CHARS: usize = 60;
const EXPORT_MEMORY_BYTES: u64 = 512 << 20;

/// Scripts that share their definitions. Each runs in a new process, which repeats those of the earlier ones.
pub(super) struct Session<'a> {
    options: &'a Sql,
    program: PathBuf,
    /// Without the script.
    request: Request,
    registry: Option<Schemas>,
}

/// What a script has done so far.
#[derive(Default)]
struct Progress {
    succeeded: usize,
    has_defined: bool,
    error: Option<String>,
}

fn cluster(connect: &Connect) -> Done<Cluster> {
    let settings = connect.client_settings()?;
    crate::connect::client_settings::warn_of_unused(&settings, &[]);
    let addresses: Vec<String> = connect.settings()?.bootstrap.iter().map(ToString::to_string).collect();
    let timeout_ms = u64::try_from(connect.patience().as_millis()).unwrap_or(u64::MAX);
    Ok(Cluster { bootstrap: addresses.join(","), settings, timeout_ms, socket: None })
}

/// Prints the script with which Flink runs a job.
pub(crate) async fn export(
    job: &str,
    allows_differences: bool,
    connect: &Connect,
    registry: &crate::commands::schema::At,
) -> Done {
    jobs::describe_one(&connect.admin()?, job).await?;
    let (version, cluster) = (VERSION.to_owned(), Some(cluster(connect)?));
    let request = Request {
        version,
        cluster,
        export: Some(job.to_owned()),
        allows_differences,
        registry: Some(registry.public_url(&connect.client_settings()?)),
        memory_bytes: EXPORT_MEMORY_BYTES,
        ..Request::default()
    };
    let mut worker = Worker::start(&request).await.map_err(Failure::failed)?;
    let (mut schemas, mut has_script) = (None, false);
    while let Some(event) = worker.next().await.and_then(|line| Event::parse(&line)) {
        if let Event::Error { message, .. } = &event {
            return Err(Failure::failed(visible(message)));
        } else if let Event::Warning(warning) = &event {
            note(&format!("warning: {}", visible(warning)));
        } else if let Event::Schema(path) = &event {
            worker.send(&schema(opened(&mut schemas, registry, connect), path)).await;
        } else if let Event::Notice(text) = &event {
            // The steps of the cut-over follow the script.
            if std::mem::replace(&mut has_script, true) {
                note(&visible(text));
            } else {
                say(text.trim_end())?;
            }
        }
    }
    worker.finish().await.map_err(|crash| crashed(crash, EXPORT_MEMORY_BYTES))
}

impl<'a> Session<'a> {
    pub(super) fn new(options: &'a Sql) -> Done<Self> {
        let program = jobs::process::program().map_err(Failure::failed)?;
        let Sql { follow, wait, rebuild, memory, .. } = *options;
        let mut request = Request {
            version: VERSION.to_owned(),
            follow,
            wait,
            rebuild,
            memory_bytes: memory,
            ..Request::default()
        };
        if let Some((table, _)) = options
            .input
            .iter()
            .find(|(table, file)| request.inputs.insert(table.clone(), file.clone()).is_some())
        {
            return Err(Failure::usage(format!("--input: the table {table} has two files")));
        }
        request.cluster = request.inputs.is_empty().then(|| cluster(&options.connect)).transpose()?;
        Ok(Self { options, program, request, registry: None })
    }

    pub(super) fn program(&self) -> &Path {
        &self.program
    }

    /// Runs a script until it ends, fails or is interrupted.
    pub(super) async fn run(&mut self, script: &str) -> Done {
        let request = Request { sql: script.to_owned(), ..self.request.clone() };
        let mut worker = Worker::start(&request).await.map_err(Failure::failed)?;
        let (mut printer, mut progress) = (Printer::new(self.options.format), Progress::default());
        let exchanged = tokio::select! {
            outcome = self.exchange(script, &mut worker, &mut printer, &mut progress) => outcome,
            _ = tokio::signal::ctrl_c() => Err(Failure::interrupted(2)),
        };
        if progress.has_defined {
            self.request.session.push(Earlier { sql: script.to_owned(), succeeded: progress.succeeded });
        }
        let flushed = printer.flush();
        let outcome = match exchanged {
            Ok(()) => worker.finish().await.map_err(|crash| crashed(crash, self.options.memory)),
            Err(failure) if failure.is_silent() && progress.succeeded + 1 < statement_count(script) => {
                Err(Failure::failed("the output was closed, so later statements may not have run"))
            }
            failed => failed,
        };
        progress.error.map_or_else(|| outcome.and(flushed), |error| Err(Failure::failed(error)))
    }

    async fn exchange(
        &mut self,
        script: &str,
        worker: &mut Worker,
        printer: &mut Printer,
        progress: &mut Progress,
    ) -> Done {
        let malformed = || Failure::failed(format!("{PROGRAM} has sent a malformed event"));
        while let Some(line) = worker.next().await {
            if let Some((is_insert, values)) = row(&line) {
                printer.row(is_insert, values)?;
                continue;
            }
            match Event::parse(&line).ok_or_else(malformed)? {
                Event::Result { columns, updating } => printer.begin(&columns, updating)?,
                Event::Current {} => printer.flush()?,
                Event::Notice(text) => printer.flush().map(|()| note(&visible(&text)))?,
                Event::Warning(text) => {
                    printer.flush().map(|()| note(&format!("warning: {}", visible(&text))))?
                }
                Event::Register { subject, body } => worker.send(&self.register(&subject, &body)).await,
                Event::Schema(path) => worker.send(&schema(self.registry(), &path)).await,
                Event::Error { message, line, column } => {
                    progress.error = Some(explain(&message, line.zip(column), script))
                }
                Event::Done { rows } => {
                    rows.map(|rows| printer.end(rows)).transpose()?;
                    progress.succeeded += 1;
                    progress.has_defined |= rows.is_none();
                }
                Event::Status(_) | Event::Found(_) | Event::Ready {} | Event::Retry(_) => {
                    return Err(malformed());
                }
            }
        }
        Ok(())
    }

    fn registry(&mut self) -> Done<&Schemas> {
        opened(&mut self.registry, &self.options.registry, &self.options.connect)
    }

    fn register(&mut self, subject: &str, body: &str) -> SchemaReply {
        let body = serde_json::from_str(body).unwrap_or_default();
        let posted = self.registry().and_then(|registry| registry.post_version(subject, &body));
        posted.map_or_else(|failure| SchemaReply::Failed(failure.to_string()), SchemaReply::Found)
    }
}

fn opened<'a>(
    known: &'a mut Option<Schemas>,
    at: &crate::commands::schema::At,
    connect: &Connect,
) -> Done<&'a Schemas> {
    let registry = known.take().map_or_else(|| at.open_with(connect), Ok)?;
    Ok(known.insert(registry))
}

fn schema(registry: Done<&Schemas>, path: &str) -> SchemaReply {
    // If its subjects cannot be read, a table that names a registry has to reject the schema.
    let versions = |registry: &Schemas| registry.versions(path).unwrap_or_else(|_| json!([]));
    match registry.and_then(|registry| Ok((registry.source(path)?, versions(registry)))) {
        Ok(((schema_type, text, references), versions)) => {
            let references: Vec<_> =
                references.into_iter().map(|one| json!({ "name": one.name, "schema": one.text })).collect();
            let subjects =
                Vec::from_iter(versions.as_array().into_iter().flatten().map(|one| &one["subject"]));
            SchemaReply::Found(json!({
                "schemaType": schema_type, "schema": text, "references": references, "subjects": subjects, "versions": versions,
            }))
        }
        Err(failure) if failure.is_not_found() => SchemaReply::Missing(failure.to_string()),
        Err(failure) => SchemaReply::Failed(failure.to_string()),
    }
}

/// Whether a line inserts or deletes a row, and its values.
fn row(line: &[u8]) -> Option<(bool, JsonText<'_>)> {
    let (kind, values) = JsonText::parse(std::str::from_utf8(line).ok()?).ok()?.members()?.next()?;
    matches!(kind.raw(), r#""insert""# | r#""delete""#).then(|| (kind.raw() == r#""insert""#, values))
}

fn crashed(crash: Crash, memory_bytes: u64) -> Failure {
    Failure::failed(match crash {
        Crash::Memory => format!(
            "the query needs more than {} MiB of memory: raise --memory, or reduce its groups, its joined or sorted rows or its values",
            memory_bytes >> 20
        ),
        Crash::Other(cause) => cause,
    })
}

/// The message of an error, and below it the line of the script with a mark at the cause.
fn explain(message: &str, position: Option<(u64, u64)>, script: &str) -> String {
    let (message, number) =
        (visible(message), |number: u64| usize::try_from(number).ok().filter(|number| *number > 0));
    let Some((line, column)) = position.and_then(|(line, column)| number(line).zip(number(column))) else {
        return message;
    };
    let skipped = (column - 1).saturating_sub(EXCERPT_CHARS);
    let text = script.lines().nth(line - 1).unwrap_or_default();
    let has_login = text.split_once("://").is_some_and(|(_, rest)| rest.contains('@'));
    if has_login || text.split(['\'', '"', '`', ' ', '=', '(', ',']).any(input::sql_options::is_secret) {
        return format!("line {line}, column {column}: {message}");
    }
    let text = text.chars().skip(skipped).take(2 * EXCERPT_CHARS);
    let excerpt: String = text.map(|c| if c.is_control() { ' ' } else { c }).collect();
    format!("line {line}, column {column}: {message}\n  {excerpt}\n  {:>1$}", "^", column - skipped)
}
