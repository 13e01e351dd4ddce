//! Flink's `//` comments, which the tokenizer lacks.

use std::borrow::Cow;

const ENCLOSURES: [(&str, &str); 6] =
    [("//", "\n"), ("--", "\n"), ("/*", "*/"), ("'", "'"), ("\"", "\""), ("`", "`")];

/// The script with `--` at the start of each such comment. All positions stay the same.
pub(super) fn with_dashes(script: &str) -> Cow<'_, str> {
    let (mut replaced, mut rest) = (Cow::from(script), script);
    while let Some(at) = rest.find(['/', '-', '\'', '"', '`']) {
        rest = &rest[at..];
        let (open, close) =
            ENCLOSURES.into_iter().find(|(open, _)| rest.starts_with(open)).unwrap_or((&rest[..1], ""));
        if open == "//" {
            let at = script.len() - rest.len();
            replaced.to_mut().replace_range(at..at + open.len(), "--");
        }
        rest = rest[open.len()..].split_once(close).map_or("", |(_, after)| after);
    }
    replaced
}

#[cfg(test)]
mod tests {
    #[test]
    fn slashes_begin_a_comment_only_outside_of_quotes() {
        let script = "SELECT 4 / 2, 'a''//' // it's; é\n, /* ' */ `//` //";
        assert_eq!(super::with_dashes(script), "SELECT 4 / 2, 'a''//' -- it's; é\n, /* ' */ `//` --");
        assert_eq!(crate::parser::parse(script).ok().map(|all| all.len()), Some(1));
    }
}
