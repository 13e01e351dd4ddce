//! Reads the text files of a broker, also after an editor has saved them.

use backup::{BackupError, Outcome, at};
use std::io::ErrorKind;
use std::path::Path;

/// Decodes one of a broker's text files. `None` if it is missing or empty.
pub(crate) fn read_text<T>(path: &Path, decode: fn(&[u8]) -> Option<T>) -> Outcome<Option<T>> {
    let text = match std::fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        read => read.map_err(at(path))?,
    };
    let damaged = || {
        BackupError::Damaged(format!(
            "{} is not as brokers write it: copy it again byte for byte, or import a copy of the directory without it",
            path.display()
        ))
    };
    (!text.is_empty())
        .then(|| decode(&text).or_else(|| decode(&normalized(&text)?)).ok_or_else(damaged))
        .transpose()
}

/// Without the byte order mark and the white space that an editor may have added.
pub(crate) fn normalized(text: &[u8]) -> Option<Vec<u8>> {
    let lines = str::from_utf8(text).ok()?.trim_start_matches('\u{feff}').split_inclusive(['\r', '\n']);
    let lines = lines.filter(|line| !line.trim().is_empty());
    Some(
        lines
            .flat_map(|line| line.trim().bytes().chain(line.ends_with(['\r', '\n']).then_some(b'\n')))
            .collect(),
    )
}
