//! Rewrites a regular expression of Java 17 in the syntax of the crate `regex`.
//!
//! Java's classes and case folding are ASCII by default, and it has more line terminators, so flags are applied
//! here. What the crate lacks, such as lookaround, is rejected.

/// The names of the groups that stand for `$` and for a multiline `^` begin with these. Java allows no such names.
pub(super) const END_MARK: &str = "_end";
pub(super) const START_MARK: &str = "_start";
const TERMINATORS: &str = r"\n\r\x{85}\x{2028}\x{2029}";
const POSIX: &str = "Lower Upper ASCII Alpha Digit Alnum Punct Graph Print Blank Cntrl XDigit Space";

/// Why a pattern has no translation.
pub(super) type Unsupported = &'static str;

struct Translation<'a> {
    rest: &'a str,
    out: String,
    /// The letters of the flags that are set.
    flags: String,
    /// The same for the enclosing groups.
    outer: Vec<String>,
    has_marks: bool,
}

/// Without marks, the result is only right for text that is not empty and does not end with a line terminator.
pub(super) fn translate(pattern: &str, has_marks: bool) -> Result<String, Unsupported> {
    let (pattern, flags) = (unquoted(pattern), String::new());
    let mut it = Translation { rest: &pattern, out: String::new(), flags, outer: Vec::new(), has_marks };
    while let Some(c) = it.token() {
        let part = it.element(c)?;
        it.out += &part;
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
        let (is_multiline, number) = (self.has('m'), self.out.len());
        Ok(match c {
            '(' => self.group()?,
            ')' => {
                self.flags = self.outer.pop().unwrap_or_default();
                ")".into()
            }
            '|' => "|".into(),
            '*' | '+' | '?' | '{' => {
                let quantifier = if c == '{' { format!("{{{}}}", self.until('}')?) } else { c.into() };
                Some(quantifier).filter(|_| !self.eat("+")).ok_or("a possessive quantifier")?
            }
            '.' if self.has('s') => "(?s:.)".into(),
            '.' => format!("[^{TERMINATORS}]"),
            '^' if is_multiline && self.has_marks => format!("(?<{START_MARK}{number}>(?mR:^))"),
            '^' | '$' if is_multiline => format!("(?mR:{c})"),
            '^' => "^".into(),
            '$' => self.end(),
            '\\' if self.eat("Z") => self.end(),
            '\\' if self.eat("R") => format!(r"(?:\r\n|[\v\f{TERMINATORS}])"),
            '\\' if self.rest.starts_with(['A', 'z', 'b', 'B']) => {
                format!(r"\{}", self.next().unwrap_or('A'))
            }
            _ => {
                let flag = if self.has('i') && (self.has('u') || self.has('U')) { "i" } else { "" };
                format!("(?{flag}:[{}])", self.member(c, false)?)
            }
        })
    }

    /// It also matches before a final terminator, which its mark then consumes.
    fn end(&self) -> String {
        match self.has_marks {
            true => format!(
                r"(?<{END_MARK}{}>(?:(?mR:$)\r?\n?|[\x{{85}}\x{{2028}}\x{{2029}}])\z)",
                self.out.len()
            ),
            false => "$".into(),
        }
    }

    fn group(&mut self) -> Result<String, Unsupported> {
        self.outer.push(self.flags.clone());
        if !self.eat("?") {
            return Ok("(".into());
        } else if ["=", "!", "<=", "<!", ">"].iter().any(|start| self.rest.starts_with(start)) {
            return Err("lookaround and atomic groups");
        } else if self.eat("<") || self.eat("P<") {
            return self.until('>').map(|_| "(".into());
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
        const UNKNOWN: Unsupported = "a backreference or an unknown escape sequence";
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
