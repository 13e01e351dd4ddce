//! A regular expression that matches as in Java. It backtracks only where an automaton would give another result.

use super::backtracking::{Program, is_doubtful_for_boundary};
use super::java_regex::parse;
use super::regex_tree::{Anchor, Node};
use crate::{Error, Result};
use std::fmt;
use std::ops::Range;

const RARE_TERMINATORS: [char; 3] = ['\u{85}', '\u{2028}', '\u{2029}'];
/// For a final `$`: an additional last group that consumes the text's final line terminator.
const MARK: &str = r"((?:(?mR:$)\r?\n?|[\x{85}\x{2028}\x{2029}])\z)";

pub(super) struct Regex {
    pattern: String,
    /// It is right for any text.
    program: Program,
    /// It takes linear time. The next fields say where it is wrong.
    automaton: Option<regex::Regex>,
    anchors: Anchors,
    /// Whether it has `\b` or `\B` without the flag `U`.
    has_boundary: bool,
    /// With such a loop, positions differ, but the same texts match.
    has_empty_loop: bool,
    stale_groups: Vec<usize>,
}

/// The anchors of a pattern that depend on line terminators.
enum Anchors {
    None,
    /// One `$`, as the last element. It also matches before the text's final terminator, as this automaton with [`MARK`] does.
    FinalEnd(regex::Regex),
    /// The same in other places.
    Ends,
    /// Those of the flag `m`. Java has further terminators, and begins no line at the end of the text.
    Lines,
}

#[derive(Clone, Copy)]
enum Engine<'a> {
    Plain(&'a regex::Regex),
    Marked(&'a regex::Regex),
    Backtracking,
}

impl Regex {
    pub(super) fn new(pattern: &str) -> Result<Self> {
        Self::compile(pattern).map_err(|cause| {
            // The other lines of an error show the translation.
            let cause = cause.rsplit("error: ").next().unwrap_or_default();
            Error::new(format!("the regular expression '{pattern}' is invalid or not supported: {cause}"))
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pattern.is_empty()
    }

    pub(super) fn is_match(&self, text: &str) -> Result<bool> {
        match self.engine(text) {
            Engine::Plain(regex) | Engine::Marked(regex) => Ok(regex.is_match(text)),
            Engine::Backtracking => Ok(self.find_from(Engine::Backtracking, text, 0, 0)?.is_some()),
        }
    }

    /// A group of the first match.
    pub(super) fn find(&self, text: &str, group: usize) -> Result<Option<Range<usize>>> {
        self.find_from(self.locator(text, group), text, 0, group)
    }

    /// The text around the matches. As in Java, an empty match can directly follow another match.
    pub(super) fn split<'a>(&self, text: &'a str) -> Result<Vec<&'a str>> {
        let (engine, mut parts, mut start, mut from) = (self.locator(text, 0), Vec::new(), 0, 0);
        while from <= text.len()
            && let Some(found) = self.find_from(engine, text, from, 0)?
        {
            parts.push(&text[start..found.start]);
            start = found.end;
            from = start
                + if found.is_empty() { text[start..].chars().next().map_or(1, char::len_utf8) } else { 0 };
        }
        parts.push(&text[start..]);
        Ok(parts)
    }

    fn compile(pattern: &str) -> Result<Self, String> {
        let tree = parse(pattern)?;
        let automaton = |last_line_end| {
            let text = tree.for_automaton(last_line_end);
            text.map(|text| regex::Regex::new(&text).map_err(|error| error.to_string())).transpose()
        };
        let count = |anchor| {
            tree.all().iter().filter(|node| matches!(node, Node::Anchor(own) if *own == anchor)).count()
        };
        let anchors = match count(Anchor::LastLineEnd) {
            _ if count(Anchor::LineStart) + count(Anchor::LineEnd) > 0 => Anchors::Lines,
            0 => Anchors::None,
            1 if tree.ends_with(Anchor::LastLineEnd) => {
                automaton(MARK)?.map_or(Anchors::Ends, Anchors::FinalEnd)
            }
            _ => Anchors::Ends,
        };
        Ok(Self {
            pattern: pattern.into(),
            program: Program::new(&tree)?,
            automaton: automaton("$")?,
            anchors,
            has_boundary: tree
                .has(|node| matches!(node, Node::Anchor(Anchor::Boundary { is_unicode: false, .. }))),
            has_empty_loop: tree.has(Node::is_empty_loop),
            stale_groups: tree.stale_groups(),
        })
    }

    /// The engine that finds the position of a group.
    fn locator(&self, text: &str, group: usize) -> Engine<'_> {
        let differs = self.has_empty_loop || self.stale_groups.contains(&group);
        if differs { Engine::Backtracking } else { self.engine(text) }
    }

    /// The engine that decides whether a text matches.
    fn engine(&self, text: &str) -> Engine<'_> {
        let automaton = self.automaton.as_ref();
        let Some(automaton) = automaton.filter(|_| !(self.has_boundary && is_doubtful_for_boundary(text)))
        else {
            return Engine::Backtracking;
        };
        let ends_line = || text.ends_with(['\n', '\r']) || text.ends_with(RARE_TERMINATORS);
        match &self.anchors {
            Anchors::FinalEnd(marked) if ends_line() => Engine::Marked(marked),
            Anchors::Ends if ends_line() => Engine::Backtracking,
            Anchors::Lines if text.is_empty() || ends_line() || text.contains(RARE_TERMINATORS) => {
                Engine::Backtracking
            }
            Anchors::None | Anchors::FinalEnd(_) | Anchors::Ends | Anchors::Lines => Engine::Plain(automaton),
        }
    }

    /// A group of the first match from an offset on.
    fn find_from(
        &self,
        engine: Engine<'_>,
        text: &str,
        from: usize,
        group: usize,
    ) -> Result<Option<Range<usize>>> {
        Ok(match engine {
            Engine::Plain(regex) if group == 0 => regex.find_at(text, from).map(|found| found.range()),
            Engine::Plain(regex) => {
                regex.captures_at(text, from).and_then(|all| Some(all.get(group)?.range()))
            }
            Engine::Marked(regex) => regex.captures_at(text, from).and_then(|all| {
                let mark = all.len() - 1;
                let (found, end) = (all.get(group).filter(|_| group < mark)?, all.get(mark));
                let end = end.map_or(text.len(), |terminator| terminator.start());
                Some(found.start().min(end)..found.end().min(end))
            }),
            Engine::Backtracking => self.program.find(text, from, group).map_err(|_| self.too_expensive())?,
        })
    }

    fn too_expensive(&self) -> Error {
        Error::new(format!(
            "the regular expression '{self}' backtracks too much for this text: remove its nested repetitions, or shorten the text"
        ))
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

    /// The expected values are those of `replaceAll("#")` and `group(1)` in OpenJDK 17.0.15.
    #[test]
    fn groups_and_loops_have_the_peculiarities_of_java() {
        for (pattern, text, replaced, group) in [
            ("a.+|(b)*+b", "bbab", "bb#", Some("b")),
            ("(?=(a))ab|c", "ac", "a#", Some("a")),
            ("(?!(a))b", "ab", "a#", Some("a")),
            ("(?>(a))b|c", "ac", "a#", Some("a")),
            ("(?:(.)b)*ab", "cbab", "#", Some("a")),
            ("(?:(a)b)+c|d", "abd", "ab#", Some("a")),
            ("(?:([ab])*,)+", "a,b,", "#", Some("a")),
            ("(?:([ab]){1},)+", "a,b,", "#", Some("b")),
            (r"((\1)|b??){2}?a", "ba", "#", Some("")),
            (r"(\b)?+a", "a", "#", Some("")),
            (r"(\b)*+a", "a", "#", Some("")),
            (r"(\b)*a", "a", "#", None),
            ("(?:^|(a)){2}b", "ab", "ab", None),
            (r"(\s??|a){2}?b", " b", "#", Some("")),
            ("(a|ab){2}+", "aba", "aba", None),
            (r"(\R)+\n", "\r\n", "\r\n", None),
            (r"(\R?)\n", "\r\n", "\r#", Some("")),
            (r"(\R)?\n", "\r\n", "#", Some("\r")),
            ("(a{2}{3})", "aaaaaa", "###", Some("aa")),
            ("(?<=(a{1,2}))b", "aab", "aa#", Some("a")),
            (r"(?<=^|\s+)(b)", "ab b", "ab #", Some("b")),
            (r"\B(?=(\d{3})+(?!\d))", "1234567", "1#234#567", Some("567")),
            (r"(.+?)\b", "e\u{301}\u{203f}a", "###", Some("e\u{301}")),
            (r"(?U)(.+?)\b", "e\u{301}\u{203f}a", "#", Some("e\u{301}\u{203f}a")),
            ("(a.)*?(?=é)", "aäaöé", "##é", Some("aö")),
            ("(?x) (a + ?) # comment", "aa", "##", Some("a")),
        ] {
            let regex = Regex::new(pattern).unwrap();
            assert_eq!(regex.split(text).unwrap().join("#"), replaced, "{pattern}");
            assert_eq!(regex.find(text, 1).unwrap().map(|found| &text[found]), group, "{pattern}");
            assert_eq!(regex.is_match(text).unwrap(), replaced != text, "{pattern}");
        }
    }

    #[test]
    fn a_refusal_has_its_cause() {
        let nested = |depth| format!("{}a{}", "(?>".repeat(depth), ")+".repeat(depth));
        assert!(Regex::new(&nested(99)).unwrap().is_match("a").unwrap());
        for (pattern, cause) in [
            (r"(?<=\w+\s+)a", "write a count such as {0,100}"),
            (r"(a)(?<=\1)", "no backreference"),
            ("a{2,1}", "with n up to m"),
            ("+a", "follows no element"),
            ("a)", "without its ("),
            (r"(?=\p{Nothing})", "property not found"),
            (&nested(100), "nested too deeply"),
            (&format!("a{}", "*".repeat(10_000)), "nested too deeply"),
        ] {
            let error = Regex::new(pattern).err().unwrap().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[test]
    fn a_long_text_needs_no_recursion() {
        let text = "ab".repeat(20_000);
        assert_eq!(Regex::new("(?=a)(a|b)*").unwrap().find(&text, 1).unwrap(), Some(39_999..40_000));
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
