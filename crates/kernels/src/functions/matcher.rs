//! A regular expression that matches as in Java. It backtracks only where an automaton would give another result.

use super::java_regex::{Anchors, Dialect, translate};
use crate::{Error, Result};
use fancy_regex::Expr;
use std::fmt;
use std::ops::Range;

/// For one match.
const BACKTRACKS_MAX: usize = if cfg!(test) { 100_000 } else { 10_000_000 };
const RARE_TERMINATORS: [char; 3] = ['\u{85}', '\u{2028}', '\u{2029}'];

pub(super) struct Regex {
    pattern: String,
    usual: Engine,
    anchors: Anchors,
    /// Java ends a loop after an empty iteration, and an automaton skips that. So positions differ, but the same texts match.
    has_empty_loop: bool,
    /// For these two cases, if the usual engine is an automaton.
    exact: Option<Engine>,
}

/// One for each [`Dialect`].
enum Engine {
    Plain(regex::Regex),
    Marked(regex::Regex),
    Backtracking(fancy_regex::Regex),
}

impl Regex {
    pub(super) fn new(pattern: &str) -> Result<Self> {
        let unsupported = |cause: &str| {
            Error::new(format!("the regular expression '{pattern}' is invalid or not supported: {cause}"))
        };
        let compile = |dialect| Engine::new(pattern, dialect).map_err(|cause| unsupported(&cause));
        let plain = translate(pattern, Dialect::Plain).map_err(unsupported)?;
        let has_empty_loop =
            Expr::parse_tree(&plain.text).is_ok_and(|tree| tree.expr.has_descendant_or_self(is_empty_loop));
        let backtracking = Dialect::Backtracking { has_empty_loop };
        let (usual, exact) = match plain.anchors {
            _ if plain.needs_backtracking => (backtracking, None),
            Anchors::None if !has_empty_loop => (Dialect::Plain, None),
            Anchors::FinalEnd if !has_empty_loop => (Dialect::Plain, Some(Dialect::Marked)),
            Anchors::None | Anchors::FinalEnd | Anchors::Ends | Anchors::Lines => {
                (Dialect::Plain, Some(backtracking))
            }
        };
        let (usual, exact) = (compile(usual)?, exact.map(compile).transpose()?);
        Ok(Self { pattern: pattern.into(), usual, anchors: plain.anchors, has_empty_loop, exact })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pattern.is_empty()
    }

    pub(super) fn is_match(&self, text: &str) -> Result<bool> {
        match self.engine(self.is_affected(text)) {
            Engine::Plain(regex) | Engine::Marked(regex) => Ok(regex.is_match(text)),
            Engine::Backtracking(regex) => regex.is_match(text).map_err(|_| self.too_expensive()),
        }
    }

    /// A group of the first match.
    pub(super) fn find(&self, text: &str, group: usize) -> Result<Option<Range<usize>>> {
        self.locator(text).find(text, 0, group).map_err(|_| self.too_expensive())
    }

    /// The text around the matches. As in Java, an empty match can directly follow another match.
    pub(super) fn split<'a>(&self, text: &'a str) -> Result<Vec<&'a str>> {
        let (engine, mut parts, mut start, mut from) = (self.locator(text), Vec::new(), 0, 0);
        while from <= text.len()
            && let Some(found) = engine.find(text, from, 0).map_err(|_| self.too_expensive())?
        {
            parts.push(&text[start..found.start]);
            start = found.end;
            from = start
                + if found.is_empty() { text[start..].chars().next().map_or(1, char::len_utf8) } else { 0 };
        }
        parts.push(&text[start..]);
        Ok(parts)
    }

    fn locator(&self, text: &str) -> &Engine {
        self.engine(self.has_empty_loop || self.is_affected(text))
    }

    fn engine(&self, is_exact: bool) -> &Engine {
        self.exact.as_ref().filter(|_| is_exact).unwrap_or(&self.usual)
    }

    /// Whether the anchors of an automaton would match in other places of a text.
    fn is_affected(&self, text: &str) -> bool {
        let ends_line = || text.ends_with(['\n', '\r']) || text.ends_with(RARE_TERMINATORS);
        match self.anchors {
            Anchors::None => false,
            Anchors::FinalEnd | Anchors::Ends => ends_line(),
            Anchors::Lines => text.is_empty() || ends_line() || text.contains(RARE_TERMINATORS),
        }
    }

    fn too_expensive(&self) -> Error {
        Error::new(format!(
            "the regular expression '{self}' backtracks too much for this text: remove its nested repetitions, or shorten the text"
        ))
    }
}

impl Engine {
    fn new(pattern: &str, dialect: Dialect) -> Result<Self, String> {
        let text = translate(pattern, dialect)?.text;
        // The other lines of an error show the translation.
        let automaton = || {
            regex::Regex::new(&text)
                .map_err(|error| error.to_string().rsplit("error: ").next().unwrap_or_default().to_owned())
        };
        match dialect {
            Dialect::Plain => automaton().map(Self::Plain),
            Dialect::Marked => automaton().map(Self::Marked),
            // Its optimizer merges nested loops. That avoids exponential backtracking, but drops an empty iteration.
            Dialect::Backtracking { has_empty_loop } => fancy_regex::RegexBuilder::new(&text)
                .optimize(!has_empty_loop)
                .backtrack_limit(BACKTRACKS_MAX)
                .build()
                .map(Self::Backtracking)
                .map_err(|error| error.to_string().split_once(": ").unwrap_or_default().1.to_owned()),
        }
    }

    /// A group of the first match from an offset on.
    fn find(&self, text: &str, from: usize, group: usize) -> fancy_regex::Result<Option<Range<usize>>> {
        Ok(match self {
            Self::Plain(regex) if group == 0 => regex.find_at(text, from).map(|found| found.range()),
            Self::Plain(regex) => regex.captures_at(text, from).and_then(|all| Some(all.get(group)?.range())),
            Self::Marked(regex) => regex.captures_at(text, from).and_then(|all| {
                let mark = all.len() - 1;
                let (found, end) = (all.get(group).filter(|_| group < mark)?, all.get(mark));
                let end = end.map_or(text.len(), |terminator| terminator.start());
                Some(found.start().min(end)..found.end().min(end))
            }),
            Self::Backtracking(regex) => {
                regex.captures_from_pos(text, from)?.and_then(|all| Some(all.get(group)?.range()))
            }
        })
    }
}

fn is_empty_loop(expression: &Expr) -> bool {
    matches!(expression, Expr::Repeat { child, hi: 2.., .. } if may_be_empty(child))
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "a translation has no other element that takes a character"
)]
fn may_be_empty(expression: &Expr) -> bool {
    match expression {
        Expr::Any { .. } | Expr::Literal { .. } | Expr::Delegate { .. } => false,
        Expr::Alt(all) => all.iter().any(may_be_empty),
        Expr::Concat(_) | Expr::Group(_) | Expr::AtomicGroup(_) | Expr::Repeat { lo: 1.., .. } => {
            expression.children_iter().all(may_be_empty)
        }
        _ => true,
    }
}

impl fmt::Display for Regex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.pattern)
    }
}

#[cfg(test)]
mod tests {
    use super::Regex;

    #[test]
    fn matches_are_those_of_java() {
        for (pattern, text, replaced) in [
            ("c$", "abc\r\n", "ab#\r\n"),
            ("$", "a\r\n", "a#\r\n#"),
            (r"\s+$", "a \n", "a#"),
            (r".+\Z", "a\nb\u{2028}", "a\n#\u{2028}"),
            ("(?m)^", "a\nb\n", "#a\n#b\n"),
            (r"\w+", "café", "#é"),
            (r"(?U)\w+", "café", "#"),
            (r"\b\w+\b", "café au", "café #"),
            ("(?i)[^a-cé]", "BÉé", "B#é"),
            ("(?iu)é", "Éé", "##"),
            ("((?i)a)a", "AaAA", "#AA"),
            (r"[\w-.]+\Q+(\E\h\R", "a-b.c+( \r\n", "#"),
            (r"\p{L}+|\p{Punct}", "中é!¡", "##¡"),
            (r"(?x) [a-z&&[^b]] # (", "a b", "# b"),
            ("(?m)^|$", "a\u{2028}b\r\nc", "#a#\u{2028}#b#\r\n#c#"),
            ("(a*|b)*", "ab", "##b#"),
            (r"(?<=a)b(?!c)", "abc ab", "abc a#"),
            (r"(?<x>.)\1\k<x>0", "aaa0 aab0", "# aab0"),
            ("a++a|(?>b+)", "aabb", "aa#"),
            (r"[\u4e00-\u9fa5]{2}", "中文字", "#字"),
        ] {
            assert_eq!(Regex::new(pattern).unwrap().split(text).unwrap().join("#"), replaced, "{pattern}");
        }
        assert_eq!(Regex::new("x|(?<name>b$)").unwrap().find("ab\n", 1).unwrap(), Some(1..2));
        assert_eq!(Regex::new("(a*)+").unwrap().find("aa", 1).unwrap(), Some(2..2));
        for pattern in [r"(a)\2", r"(?i)(a)\1", "[a", "(", "a{", r"\p{Nothing}"] {
            assert!(Regex::new(pattern).is_err(), "{pattern}");
        }
    }

    #[test]
    fn backtracking_is_limited_and_avoided_where_an_automaton_is_exact() {
        let text = "a".repeat(40) + "!\n";
        assert!(!Regex::new("^(a*)*$").unwrap().is_match(text.trim_end()).unwrap());
        assert_eq!(Regex::new("^(a+)+$").unwrap().find(&text, 1).unwrap(), None);
        let scheme = Regex::new(r"([a-z]([a-z0-9]+)+)://(?<!\d)").unwrap();
        assert_eq!(scheme.find(&(text.clone() + "http://a"), 1).unwrap(), Some(42..46));
        let error = Regex::new(r"^(a+)+\1$").unwrap().is_match(&text).unwrap_err();
        assert!(error.to_string().contains("backtracks too much"), "{error}");
    }
}
