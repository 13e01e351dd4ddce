//! The interactive shell: reads lines up to a semicolon, and runs them.

use super::worker::Session;
use crate::failure::{Done, Failure};
use crate::output::note;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;

const GREETING: &str =
    "End a statement with ; to run it. Try SHOW TABLES; or DESCRIBE name; Ctrl-C cancels, Ctrl-D exits.";

/// An error ends only its statement.
pub(super) async fn run(mut session: Session<'_>) -> Done {
    let (editor, theirs) = UnixStream::pair()?;
    let mut process = Command::new(session.program()).arg("--edit").stderr(OwnedFd::from(theirs)).spawn()?;
    note(GREETING);
    let outcome = converse(&mut session, editor).await;
    let status = process.wait()?;
    if status.success() {
        outcome
    } else {
        Err(Failure::failed(format!("the terminal cannot be read ({status})")))
    }
}

/// `editor` responds to each prompt with a line (`crates/worker/src/editor.rs`).
async fn converse(session: &mut Session<'_>, editor: UnixStream) -> Done {
    let (mut lines, mut script) = (BufReader::new(&editor).lines(), String::new());
    loop {
        writeln!(&editor, "{}", if script.is_empty() { "sql> " } else { "   > " })?;
        let Some(line) = lines.next().transpose()? else {
            if !script.is_empty() {
                note("the last statement has no semicolon, and was not run");
            }
            return Ok(());
        };
        let Ok(line) = serde_json::from_str::<String>(&line) else {
            script.clear();
            continue;
        };
        let is_word = |word: &str| line.trim().trim_end_matches(';').eq_ignore_ascii_case(word);
        if script.is_empty() && ["exit", "quit", "\\q"].into_iter().any(is_word) {
            return Ok(());
        }
        if script.is_empty() && is_word("help") {
            note(GREETING);
            continue;
        }
        script.extend([&line, "\n"]);
        match last_token(&script) {
            Some(';') => {
                if let Err(failure) = session.run(&std::mem::take(&mut script)).await {
                    note(&format!("error: {failure}"));
                }
            }
            Some(_) => {}
            None => script.clear(),
        }
    }
}

/// The number of the statements of a script. Those in a statement set count too.
pub(super) fn statement_count(script: &str) -> usize {
    tokens(script).split(';').filter(|statement| !statement.is_empty()).count()
}

fn last_token(script: &str) -> Option<char> {
    tokens(script).pop()
}

/// A script without spaces and comments. A quote, or a comment that is not closed, has only its first character.
fn tokens(mut script: &str) -> String {
    const ENCLOSURES: [(&str, &str); 5] = [("--", "\n"), ("//", "\n"), ("/*", "*/"), ("'", "'"), ("`", "`")];
    let mut tokens = String::new();
    while let Some(next) = script.chars().next() {
        let enclosure = ENCLOSURES.into_iter().find(|(open, _)| script.starts_with(open));
        script = match enclosure.map(|(open, close)| script[open.len()..].split_once(close)) {
            Some(Some((_, rest))) => rest,
            Some(None) if matches!(enclosure, Some((_, "\n"))) => break,
            Some(None) => return format!("{tokens}{next}"),
            None => &script[next.len_utf8()..],
        };
        if !next.is_whitespace() && enclosure.is_none_or(|(open, close)| open == close) {
            tokens.push(next);
        }
    }
    tokens
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_semicolon_outside_quotes_and_comments_ends_a_statement() {
        for complete in ["SELECT 1;\n", "SELECT 'it''s;' ; -- why\n", "SELECT 4 / 2 - 1; /* ' */\n"] {
            assert_eq!(last_token(complete), Some(';'), "{complete}");
        }
        for open in
            ["SELECT ';\n", "SELECT 1 -- ;\n", "SELECT `a;`\n", "SELECT 1; /* ;\n", "SELECT 1; SELECT\n"]
        {
            assert!(last_token(open).is_some_and(|last| last != ';'), "{open}");
        }
        assert_eq!(last_token(" -- note\n"), None);
    }
}
