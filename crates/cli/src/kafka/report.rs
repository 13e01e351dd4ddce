//! The output that the tools share.

use crate::failure::{Done, Failure};

pub(super) fn joined(items: impl IntoIterator<Item = String>, separator: &str) -> String {
    Vec::from_iter(items).join(separator)
}

/// Each column has a heading and a minimum width. One of width 0 is not padded.
pub(super) fn table(columns: &[(&str, usize)], rows: &[Vec<String>], separator: &str) -> String {
    let heading = Vec::from_iter(columns.iter().map(|(name, _)| (*name).to_owned()));
    let lines = || std::iter::once(&heading).chain(rows);
    let widths = Vec::from_iter(columns.iter().enumerate().map(|(at, (_, least))| match least {
        0 => 0,
        _ => lines().map(|row| row[at].chars().count()).fold(*least, usize::max),
    }));
    let line = |row: &Vec<String>| {
        joined(row.iter().zip(&widths).map(|(cell, &width)| format!("{cell:width$}")), separator)
    };
    joined(lines().map(line), "\n")
}

/// The outcome of a tool that continues after a failure.
pub(super) fn outcome(failures: Vec<Failure>) -> Done {
    if failures.is_empty() {
        return Ok(());
    }
    Err(Failure::failed(joined(failures.iter().map(ToString::to_string), "\n")))
}
