//! Prints results as they arrive: as a table, as JSON lines or as CSV.

use crate::failure::Done;
use crate::output::note;
use clap::ValueEnum;
use formats::files::csv_cell;
use formats::json_text::JsonText;
use jobs::protocol::Column;
use serde_json::Value;
use std::borrow::Cow;
use std::io::{self, BufWriter, IsTerminal as _, Stdout, Write as _};

/// A table holds so many rows back to find the widths of its columns.
const ALIGNED_ROWS: usize = 1_000;
/// A longer value does not widen its column.
const WIDTH_MAX: usize = 80;
/// The first column of an updating result: `+` for an inserted row, `-` for a deleted one.
const CHANGE: &str = "$op";

/// `--format`
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(super) enum Format {
    /// Aligned columns.
    #[default]
    Table,
    /// One object per row.
    Json,
    /// A header, and one line per row.
    Csv,
}

pub(super) struct Printer {
    format: Format,
    out: BufWriter<Stdout>,
    names: Vec<String>,
    is_updating: bool,
    /// The lines of a table that are not printed yet.
    held: Vec<Vec<String>>,
    widths: Vec<usize>,
}

impl Printer {
    pub(super) fn new(format: Format) -> Self {
        let out = BufWriter::with_capacity(64 << 10, io::stdout());
        Self { format, out, names: Vec::new(), is_updating: false, held: Vec::new(), widths: Vec::new() }
    }

    /// Begins a result with the worker's description of it.
    pub(super) fn begin(&mut self, columns: &[Column], is_updating: bool) -> Done {
        let is_first = self.names.is_empty();
        self.is_updating = is_updating;
        let names = columns.iter().map(|column| column.name.as_str());
        self.names = self.is_updating.then_some(CHANGE).into_iter().chain(names).map(str::to_owned).collect();
        self.widths = vec![0; self.names.len()];
        if !is_first && self.format != Format::Json {
            writeln!(self.out)?;
        }
        match self.format {
            Format::Table => self.held.push(self.names.iter().map(|name| visible(name)).collect()),
            Format::Csv => writeln!(
                self.out,
                "{}",
                self.names.iter().map(|name| csv_cell(Some(name))).collect::<Vec<_>>().join(",")
            )?,
            Format::Json => self.names.iter_mut().for_each(|name| *name = Value::from(&**name).to_string()),
        }
        Ok(())
    }

    /// `values` is an array.
    pub(super) fn row(&mut self, is_insert: bool, values: JsonText<'_>) -> Done {
        let change = self.is_updating.then_some(if is_insert { "+" } else { "-" });
        let values = values.items().into_iter().flatten();
        match self.format {
            Format::Table => {
                let cell = |value: JsonText<'_>| {
                    if value.is_null() { "NULL".to_owned() } else { visible(&text(value)) }
                };
                self.held.push(change.map(str::to_owned).into_iter().chain(values.map(cell)).collect());
                if self.held.len() >= ALIGNED_ROWS {
                    self.align()?;
                }
            }
            Format::Csv => {
                let cell = |value: JsonText<'_>| match value.raw().bytes().next() {
                    Some(b'n') => csv_cell(None),
                    Some(b'"' | b'[' | b'{') => csv_cell(Some(&text(value))),
                    _ => value.raw().to_owned(),
                };
                writeln!(
                    self.out,
                    "{}",
                    change
                        .map(str::to_owned)
                        .into_iter()
                        .chain(values.map(cell))
                        .collect::<Vec<_>>()
                        .join(",")
                )?;
            }
            Format::Json => {
                let change = change.map(|change| Cow::Owned(format!("\"{change}\"")));
                let members =
                    self.names.iter().zip(change.into_iter().chain(values.map(|value| value.raw().into())));
                writeln!(
                    self.out,
                    "{{{}}}",
                    members.map(|(name, value)| format!("{name}:{value}")).collect::<Vec<_>>().join(",")
                )?;
            }
        }
        Ok(())
    }

    /// Ends a result that has so many rows.
    pub(super) fn end(&mut self, rows: u64) -> Done {
        self.flush()?;
        if self.format == Format::Table && io::stdout().is_terminal() {
            note(&format!("({rows} {})", if rows == 1 { "row" } else { "rows" }));
        }
        Ok(())
    }

    pub(super) fn flush(&mut self) -> Done {
        self.align()?;
        Ok(self.out.flush()?)
    }

    /// Prints the held lines of a table. Its columns only become wider.
    fn align(&mut self) -> Done {
        for line in &self.held {
            for (width, length) in self.widths.iter_mut().zip(line.iter().map(|cell| cell.chars().count())) {
                *width = (*width).max(if length <= WIDTH_MAX { length } else { 0 });
            }
        }
        for line in self.held.drain(..) {
            let Some((last, others)) = line.split_last() else { continue };
            for (cell, width) in others.iter().zip(&self.widths) {
                write!(self.out, "{cell:width$}  ")?;
            }
            writeln!(self.out, "{last}")?;
        }
        Ok(())
    }
}

/// A string's content, or the JSON of another value.
fn text(value: JsonText<'_>) -> Cow<'_, str> {
    value.string().unwrap_or_else(|| value.raw().into())
}

/// Escapes control characters, which would break a line or command the terminal.
pub(crate) fn visible(text: &str) -> String {
    text.chars().fold(String::with_capacity(text.len()), |mut visible, c| {
        if c.is_control() {
            visible.extend(c.escape_default());
        } else {
            visible.push(c);
        }
        visible
    })
}
