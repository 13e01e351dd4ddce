//! Rewrites a regular expression of Java 17 in the syntax of the crates `regex` and `fancy-regex`.
//!
//! Java's classes and case folding are ASCII by default, and it has more line terminators, so flags are applied
//! here.

const TERMINATORS: &str = r"\n\r\x{85}\x{2028}\x{2029}";
/// No line begins or ends between CR and LF.
const OUTSIDE_CRLF: &str = r"(?!(?<=\r)\n)";
const POSIX: &str = "Lower Upper ASCII Alpha Digit Alnum Punct Graph Print Blank Cntrl XDigit Space";

/// Why a pattern has no translation.
pub(super) type Unsupported = &'static str;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    /// For `regex`. It is right for the texts that the pattern's [`Anchors`] name.
    Plain,
    /// For `regex`, with [`Anchors::FinalEnd`]. An additional last group consumes the text's final line terminator.
    Marked,
    /// For `fancy-regex`. It is right for any text.
    Backtracking {
        /// Whether a loop of the pattern can have an empty iteration.
        has_empty_loop: bool,
    },
}

/// The anchors of a pattern that depend on line terminators.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Anchors {
    #[default]
    None,
    /// One `$`, as the last element. It also matches before the text's final terminator.
    FinalEnd,
    /// The same in other places.
    Ends,
    /// Those of the flag `m`. Java has further terminators, and begins no line at the end of the text.
    Lines,
}

#[derive(Default)]
pub(super) struct Translated {
    pub(super) text: String,
    pub(super) anchors: Anchors,
    /// Whether it has lookaround, backreferences, atomic groups or possessive quantifiers.
    pub(super) needs_backtracking: bool,
}

struct Translation<'a> {
    rest: &'a str,
    dialect: Dialect,
    out: Translated,
    /// The letters of the flags that are set.
    flags: String,
    /// The same for the enclosing groups.
    outer: Vec<String>,
    /// The name of each capturing group so far.
    groups: Vec<&'a str>,
}

pub(super) fn translate(pattern: &str, dialect: Dialect) -> Result<Translated, Unsupported> {
    let mut it = Translation {
        rest: &unquoted(pattern),
        dialect,
        out: Translated::default(),
        flags: String::new(),
        outer: Vec::new(),
        groups: Vec::new(),
    };
    while let Some(c) = it.token() {
        let part = it.element(c)?;
        it.out.text += &part;
    }
    Ok(it.out)
}

fn escaped(c: char) -> String {
    format!(r"\x{{{:x}}}", u32::from(c))
}

/// Replaces `\Q…\E`.
fn unquoted(pattern: &str) -> String {
    let (mut chars, mut out) = (pattern.chars(), String::new());
    while let Some(c) = chars.next() {
        if let Some(quoted) = chars.as_str().strip_prefix('Q').filter(|_| c == '\\') {
            let (text, rest) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
            out.extend(text.chars().map(escaped));
            chars = rest.chars();
        } else {
            out.push(c);
            out.extend((c == '\\').then(|| chars.next()).flatten());
        }
    }
    out
}

impl<'a> Translation<'a> {
    fn element(&mut self, c: char) -> Result<String, Unsupported> {
        Ok(match c {
            '(' => self.group()?,
            ')' => {
                self.flags = self.outer.pop().unwrap_or_default();
                // `fancy-regex` would pass a loop without lookaround to `regex`, which skips empty iterations.
                let is_repeated = self.rest.trim_ascii_start().starts_with(['*', '+', '{']);
                let may_be_empty = self.dialect == Dialect::Backtracking { has_empty_loop: true };
                if is_repeated && may_be_empty { "(?=))" } else { ")" }.into()
            }
            '|' => "|".into(),
            '*' | '+' | '?' | '{' => {
                let quantifier = if c == '{' { format!("{{{}}}", self.until('}')?) } else { c.into() };
                if self.eat("+") { self.backtracking(quantifier + "+") } else { quantifier }
            }
            '.' if self.has('s') => "(?s:.)".into(),
            '.' => format!("[^{TERMINATORS}]"),
            '^' | '$' if self.has('m') => self.line_anchor(c),
            '^' => "^".into(),
            '$' => self.end(),
            '\\' if self.eat("Z") => self.end(),
            '\\' if self.eat("R") => format!(r"(?:\r\n|[\v\f{TERMINATORS}])"),
            '\\' if self.rest.starts_with(['A', 'z', 'b', 'B']) => {
                format!(r"\{}", self.next().unwrap_or('A'))
            }
            '\\' if self.rest.starts_with(|c| matches!(c, '1'..='9' | 'k')) => self.backreference()?,
            _ => {
                let flag = if self.has('i') && (self.has('u') || self.has('U')) { "i" } else { "" };
                format!("(?{flag}:[{}])", self.member(c, false)?)
            }
        })
    }

    fn backtracking(&mut self, element: String) -> String {
        self.out.needs_backtracking = true;
        element
    }

    fn line_anchor(&mut self, anchor: char) -> String {
        self.out.anchors = Anchors::Lines;
        match self.dialect {
            Dialect::Plain | Dialect::Marked => format!("(?mR:{anchor})"),
            Dialect::Backtracking { .. } if anchor == '^' => {
                format!(r"(?:(?<![^{TERMINATORS}])(?!\z){OUTSIDE_CRLF})")
            }
            Dialect::Backtracking { .. } => format!("(?:(?![^{TERMINATORS}]){OUTSIDE_CRLF})"),
        }
    }

    fn end(&mut self) -> String {
        let is_final = self.out.anchors == Anchors::None && self.rest.chars().all(|c| c == ')');
        self.out.anchors = self.out.anchors.max(if is_final { Anchors::FinalEnd } else { Anchors::Ends });
        match self.dialect {
            Dialect::Plain => "$".into(),
            Dialect::Marked => r"((?:(?mR:$)\r?\n?|[\x{85}\x{2028}\x{2029}])\z)".into(),
            Dialect::Backtracking { .. } => format!(r"(?:(?=(?:\r\n|[{TERMINATORS}])?\z){OUTSIDE_CRLF})"),
        }
    }

    /// As in Java, further digits belong to the number for as long as there is such a group.
    fn backreference(&mut self) -> Result<String, Unsupported> {
        let mut number = if self.eat("k<") {
            let name = self.until('>')?;
            self.groups.iter().position(|own| *own == name).map(|at| at + 1)
        } else {
            let has_group = |digits: &usize| self.number(*digits).is_some_and(|it| it <= self.groups.len());
            let digits = (1..).take_while(has_group).last().unwrap_or(0);
            self.number(digits).filter(|_| self.take(digits).is_some())
        };
        number.take_if(|_| self.has('i'));
        let number = number.ok_or("a backreference with the flag i, or to no earlier group")?;
        Ok(self.backtracking(format!(r"(?:\{number})")))
    }

    fn number(&self, digits: usize) -> Option<usize> {
        self.rest.get(..digits)?.parse().ok()
    }

    fn group(&mut self) -> Result<String, Unsupported> {
        self.outer.push(self.flags.clone());
        if !self.eat("?") {
            self.groups.push("");
            return Ok("(".into());
        } else if let Some(kind) = ["=", "!", "<=", "<!", ">"].into_iter().find(|kind| self.eat(kind)) {
            return Ok(self.backtracking(format!("(?{kind}")));
        } else if self.eat("<") || self.eat("P<") {
            let name = self.until('>')?;
            self.groups.push(name);
            return Ok("(".into());
        }
        let mut is_set = true;
        loop {
            match self.next() {
                Some(':') => return Ok("(?:".into()),
                Some(')') => {
                    self.outer.pop();
                    return Ok(String::new());
                }
                Some('-') => is_set = false,
                Some(flag) if "imsuxUR".contains(flag) && is_set => self.flags.push(flag),
                Some(flag) if "imsuxUR".contains(flag) => self.flags.retain(|other| other != flag),
                Some(_) | None => return Err("flags other than i, m, s, u, x and U"),
            }
        }
    }

    /// What begins with `c`, as a member of a class.
    fn member(&mut self, c: char, in_class: bool) -> Result<String, Unsupported> {
        if c == '[' {
            return self.class();
        } else if c == '\\' && self.rest.starts_with(|c| "dDwWsShHvVpP".contains(c)) {
            return self.named_class();
        }
        let first = self.literal(c)?;
        let is_range =
            in_class && !self.rest.starts_with("-]") && !self.rest.starts_with("-[") && self.eat("-");
        let last = match is_range.then(|| self.token()).flatten() {
            Some(c) => self.literal(c)?,
            None => first,
        };
        let mut members = format!("{}-{}", escaped(first), escaped(last));
        let letters = (first..=last.min('z')).filter(|c| self.has('i') && c.is_ascii_alphabetic());
        members.extend(letters.flat_map(|c| [c.to_ascii_lowercase(), c.to_ascii_uppercase()]));
        Ok(members)
    }

    fn class(&mut self) -> Result<String, Unsupported> {
        let (mut class, mut depth) = (String::new(), 0);
        let mut next = Some('[');
        loop {
            match next.ok_or("a class without its ]")? {
                '[' => {
                    depth += 1;
                    class += if self.eat("^") { "[^" } else { "[" };
                    class += if self.eat("]") { r"\]" } else { "" };
                }
                ']' if depth == 1 => return Ok(class + "]"),
                ']' => (class, depth) = (class + "]", depth - 1),
                '&' if self.eat("&") => class += "&&",
                c => class += &self.member(c, true)?,
            }
            next = self.token();
        }
    }

    fn named_class(&mut self) -> Result<String, Unsupported> {
        let letter = self.next().unwrap_or('d');
        let members = match letter.to_ascii_lowercase() {
            kind @ ('d' | 'w' | 's') if self.has('U') => format!(r"\{kind}"),
            'd' => "0-9".into(),
            'w' => "[:word:]".into(),
            's' => "[:space:]".into(),
            'h' => r"\t\x{180e}\p{Zs}".into(),
            'v' => format!(r"\v\f{TERMINATORS}"),
            _ => {
                let name =
                    if self.eat("{") { self.until('}')?.into() } else { String::from_iter(self.next()) };
                let is_posix = POSIX.split(' ').any(|known| known == name);
                let is_cased = ["Lower", "Upper", "Ll", "Lu", "Lt"].iter().any(|part| name.contains(part));
                if (is_posix && self.has('U')) || (is_cased && self.has('i')) {
                    return Err("this class with the flag U or i");
                }
                if is_posix { format!("[:{}:]", name.to_lowercase()) } else { format!(r"\p{{{name}}}") }
            }
        };
        Ok(format!("[{}{members}]", if letter.is_ascii_uppercase() { "^" } else { "" }))
    }

    fn literal(&mut self, c: char) -> Result<char, Unsupported> {
        const UNKNOWN: Unsupported = "an unknown escape sequence";
        if c != '\\' {
            return Ok(c);
        }
        let digits = match self.next().ok_or(UNKNOWN)? {
            'x' | 'u' | 'U' if self.eat("{") => Some(self.until('}')?),
            'x' => self.take(2),
            'u' => self.take(4),
            'U' => self.take(8),
            c if c.is_ascii_alphanumeric() => {
                return "tnrfae".find(c).map(|at| char::from(b"\t\n\r\x0c\x07\x1b"[at])).ok_or(UNKNOWN);
            }
            c => return Ok(c),
        };
        digits.and_then(|digits| char::from_u32(u32::from_str_radix(digits, 16).ok()?)).ok_or(UNKNOWN)
    }

    fn has(&self, flag: char) -> bool {
        self.flags.contains(flag)
    }

    /// The next character after the spaces and comments that the flag `x` allows.
    fn token(&mut self) -> Option<char> {
        loop {
            match self.next()? {
                '#' if self.has('x') => self.rest = self.rest.split_once('\n')?.1,
                c if self.has('x') && c.is_ascii_whitespace() => {}
                c => return Some(c),
            }
        }
    }

    fn next(&mut self) -> Option<char> {
        let c = self.rest.chars().next()?;
        self.take(c.len_utf8()).map(|_| c)
    }

    fn eat(&mut self, prefix: &str) -> bool {
        self.rest.starts_with(prefix) && self.take(prefix.len()).is_some()
    }

    fn take(&mut self, bytes: usize) -> Option<&'a str> {
        let (taken, rest) = self.rest.split_at_checked(bytes)?;
        self.rest = rest;
        Some(taken)
    }

    fn until(&mut self, end: char) -> Result<&'a str, Unsupported> {
        let (taken, rest) = self.rest.split_once(end).ok_or("a bracket that is not closed")?;
        self.rest = rest;
        Ok(taken)
    }
}
