//! Starts `ottla-sql` for a script, and handles its events. `crates/worker/src/protocol.rs` describes them.

use super::Sql;
use super::print::Printer;
use crate::connect::{Done, Failure};
use crate::output::note;
use crate::schema::Schemas;
use formats::json_text::JsonText;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{ChildStdin, ChildStdout, Command};

const PROGRAM: &str = "ottla-sql";
/// The most characters of a script's line that an error shows on each side of its cause.
const EXCERPT_CHARS: usize = 60;

/// Scripts that share their definitions. Each runs in a new process, which repeats those of the earlier ones.
pub(super) struct Session<'a> {
    options: &'a Sql,
    program: PathBuf,
    /// Without the script.
    request: Value,
    earlier: Vec<Value>,
    registry: Option<Schemas>,
}

/// What a script has done so far.
#[derive(Default)]
struct Progress {
    succeeded: usize,
    has_defined: bool,
    error: Option<String>,
}

impl<'a> Session<'a> {
    pub(super) fn new(options: &'a Sql) -> Done<Self> {
        let program = std::env::current_exe()?.with_file_name(PROGRAM);
        if !program.is_file() {
            return Err(Failure::failed(format!(
                "SQL needs the program {PROGRAM} beside ottla, at {}. In a checkout, `cargo install --locked --path crates/worker` \
                 installs it, and `cargo build --release --manifest-path crates/worker/Cargo.toml --target-dir target` builds it",
                program.display()
            )));
        }
        let mut inputs = BTreeMap::new();
        if let Some((table, _)) =
            options.input.iter().find(|(table, file)| inputs.insert(table, file).is_some())
        {
            return Err(Failure::usage(format!("--input: the table {table} has two files")));
        }
        let mut request = json!({ "version": env!("CARGO_PKG_VERSION"), "follow": options.follow, "memory_bytes": options.memory, "inputs": inputs });
        if inputs.is_empty() {
            let settings = options.connect.client_settings()?;
            crate::client_settings::warn_of_unused(&settings, &[]);
            let addresses: Vec<String> =
                options.connect.settings()?.bootstrap.iter().map(ToString::to_string).collect();
            let timeout_ms = u64::try_from(options.connect.patience().as_millis()).unwrap_or(u64::MAX);
            request["cluster"] =
                json!({ "bootstrap": addresses.join(","), "settings": settings, "timeout_ms": timeout_ms });
        }
        Ok(Self { options, program, request, earlier: Vec::new(), registry: None })
    }

    pub(super) fn program(&self) -> &Path {
        &self.program
    }

    /// Runs a script until it ends, fails or is interrupted.
    pub(super) async fn run(&mut self, script: &str) -> Done {
        let mut command = Command::new(&self.program);
        // In a process group of its own, it does not get the terminal's Ctrl-C before this process has handled that.
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .kill_on_drop(true);
        let mut child = command
            .spawn()
            .map_err(|error| Failure::failed(format!("{}: {error}", self.program.display())))?;
        let pipes = child.stdin.take().zip(child.stdout.take()).zip(child.stderr.take());
        let ((requests, events), mut errors) =
            pipes.ok_or_else(|| Failure::failed("the worker has no pipes"))?;
        let (mut printer, mut progress, mut crash) =
            (Printer::new(self.options.format), Progress::default(), Vec::new());
        let exchanged = tokio::select! {
            outcome = self.exchange(script, (requests, events), &mut printer, &mut progress) => outcome,
            // It only ends with the worker, whose last events may still be unread.
            never = async { drop(errors.read_to_end(&mut crash).await); std::future::pending().await } => never,
            _ = tokio::signal::ctrl_c() => Err(Failure::interrupted(2)),
        };
        if progress.has_defined {
            self.earlier.push(json!({ "sql": script, "succeeded": progress.succeeded }));
        }
        let flushed = printer.flush();
        exchanged.and(flushed)?;
        errors.read_to_end(&mut crash).await?;
        let status = child.wait().await?;
        match progress.error {
            Some(error) => Err(Failure::failed(error)),
            None if status.success() => Ok(()),
            None => Err(self.crashed(status, &String::from_utf8_lossy(&crash))),
        }
    }

    async fn exchange(
        &mut self,
        script: &str,
        (mut requests, events): (ChildStdin, ChildStdout),
        printer: &mut Printer,
        progress: &mut Progress,
    ) -> Done {
        let mut request = self.request.clone();
        (request["sql"], request["session"]) = (script.into(), self.earlier.clone().into());
        send(&mut requests, &request).await;
        let (mut events, mut line) = (BufReader::with_capacity(64 << 10, events), Vec::new());
        // A worker that crashes may leave half a line.
        while events.read_until(b'\n', &mut line).await? > 0 && line.ends_with(b"\n") {
            let event = std::str::from_utf8(&line)
                .ok()
                .and_then(|line| JsonText::parse(line).ok()?.members()?.next());
            let (kind, body) =
                event.ok_or_else(|| Failure::failed(format!("{PROGRAM} has sent a malformed event")))?;
            let parsed = || serde_json::from_str::<Value>(body.raw()).unwrap_or_default();
            match kind.string().as_deref() {
                Some(change @ ("insert" | "delete")) => printer.row(change == "insert", body)?,
                Some("result") => printer.begin(&parsed())?,
                Some("current") => printer.flush()?,
                Some("warning") => printer.flush().map(|()| {
                    note(&format!("warning: {}", super::print::visible(&body.string().unwrap_or_default())))
                })?,
                Some("schema") => send(&mut requests, &self.schema(&body.string().unwrap_or_default())).await,
                Some("error") => progress.error = Some(explain(&parsed(), script)),
                Some("done") => {
                    let rows = parsed()["rows"].as_u64();
                    progress.succeeded += 1;
                    progress.has_defined |= rows.is_none();
                    rows.map(|rows| printer.end(rows)).transpose()?;
                }
                _ => {
                    return Err(Failure::failed(format!(
                        "{PROGRAM} has sent the unknown event {}",
                        kind.raw()
                    )));
                }
            }
            line.clear();
        }
        Ok(())
    }

    fn schema(&mut self, path: &str) -> Value {
        let registry =
            self.registry.take().map_or_else(|| self.options.registry.open_with(&self.options.connect), Ok);
        match registry.and_then(|registry| self.registry.insert(registry).source(path)) {
            Ok((schema_type, text, references)) => {
                let references: Vec<_> = references.into_iter().map(|one| (one.name, one.text)).collect();
                json!({ "found": { "type": schema_type, "text": text, "references": references } })
            }
            Err(failure) if failure.is_not_found() => json!({ "missing": failure.to_string() }),
            Err(failure) => json!({ "failed": failure.to_string() }),
        }
    }

    fn crashed(&self, status: ExitStatus, output: &str) -> Failure {
        if ["memory allocation of", "capacity overflow"].iter().any(|text| output.contains(text)) {
            let mebibytes = self.options.memory >> 20;
            return Failure::failed(format!(
                "the query needs more than {mebibytes} MiB of memory: raise --memory, or reduce its groups, its sorted rows or its values"
            ));
        }
        Failure::failed(format!("{PROGRAM} has ended unexpectedly ({status}): {}", output.trim()))
    }
}

/// A worker that has ended is noticed when its output ends.
async fn send(requests: &mut ChildStdin, message: &Value) {
    let _ended = requests.write_all(format!("{message}\n").as_bytes()).await;
}

/// The message of an error, and below it the line of the script with a mark at the cause.
fn explain(error: &Value, script: &str) -> String {
    let message = super::print::visible(error["message"].as_str().unwrap_or_default());
    let number = |name: &str| usize::try_from(error[name].as_u64()?).ok().filter(|number| *number > 0);
    let Some((line, column)) = number("line").zip(number("column")) else { return message };
    let skipped = (column - 1).saturating_sub(EXCERPT_CHARS);
    let text = script.lines().nth(line - 1).unwrap_or_default().chars().skip(skipped).take(2 * EXCERPT_CHARS);
    let excerpt: String = text.map(|c| if c.is_control() { ' ' } else { c }).collect();
    format!("line {line}, column {column}: {message}\n  {excerpt}\n  {:>1$}", "^", column - skipped)
}
