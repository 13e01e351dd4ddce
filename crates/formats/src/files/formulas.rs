//! Keeps exported text from running as a formula in a spreadsheet: an apostrophe precedes it, and the import removes that.
//!
//! A spreadsheet that splits on semicolons or tabs does not see the quotes of comma-separated cells. For it, a cell also
//! begins after each of these separators and after each line break inside a text.

use std::borrow::Cow;

const CELL_ENDS: [char; 4] = [';', '\t', '\r', '\n'];

pub(super) fn guard(text: &str) -> String {
    let part = |(at, part)| [if is_guarded(at, part) { "'" } else { "" }, part];
    text.split_inclusive(CELL_ENDS).enumerate().flat_map(part).collect()
}

/// The reverse of [`guard`].
pub(super) fn unguard<'a>(text: &'a str) -> Cow<'a, str> {
    if !text.contains('\'') {
        return text.into();
    }
    let part = |(at, part): (usize, &'a str)| {
        part.strip_prefix('\'').filter(|rest| is_guarded(at, rest)).unwrap_or(part)
    };
    text.split_inclusive(CELL_ENDS).enumerate().map(part).collect()
}

/// Whether an apostrophe precedes the part of a text with this index. Those that it begins with itself do not count.
fn is_guarded(index: usize, part: &str) -> bool {
    if index > 0 {
        // Even a negative number: the cells that follow would continue it.
        return part.trim_start_matches(['\'', '"', ' ']).starts_with(['=', '+', '-', '@']);
    }
    let text = part.trim_start_matches('\'');
    let is_number =
        |rest: &str| !rest.is_empty() && rest.chars().all(|letter| letter.is_ascii_digit() || letter == '.');
    text.starts_with(['=', '+', '@', '\t', '\r'])
        || text.starts_with("0x")
        || text.strip_prefix('-').is_some_and(|rest| !is_number(rest))
}
