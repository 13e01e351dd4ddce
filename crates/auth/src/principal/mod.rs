//! Names of certificates as names of users: `ssl.principal.mapping.rules`.
//!
//! A rule is `DEFAULT`, the distinguished name as it is, or `RULE:PATTERN/REPLACEMENT/` with an `L` or `U` for lower or upper
//! case. The first rule whose pattern matches the whole name decides. Patterns take linear time, which is why references and
//! assertions within them are refused.

mod kerberos;

pub use kerberos::KerberosRules;

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use regex_lite::{Captures, Regex};

/// The rules of a listener.
#[derive(Clone, Debug)]
pub struct PrincipalRules {
    text: String,
    rules: Vec<Rule>,
}

impl PartialEq for PrincipalRules {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for PrincipalRules {}

#[derive(Clone, Debug)]
enum Rule {
    Default,
    Replace {
        /// Matches whole names only.
        whole: Regex,
        /// Matches what is replaced.
        pattern: Regex,
        replacement: String,
        case: Case,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Case {
    Kept,
    Lower,
    Upper,
}

/// A rule that cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct RuleError(String);

impl PrincipalRules {
    /// Parses the value of `ssl.principal.mapping.rules`.
    ///
    /// # Errors
    /// When a rule is neither `DEFAULT` nor `RULE:PATTERN/REPLACEMENT/`, or its pattern is not supported.
    pub fn parse(text: &str) -> Result<Self, RuleError> {
        let mut rules = Vec::new();
        let mut rest = skip_blank(text);
        while !rest.is_empty() {
            let rule;
            (rule, rest) = match rest.strip_prefix("RULE:").and_then(split_rule) {
                Some((parts, rest)) => (Rule::replace(parts)?, rest),
                None => (Rule::Default, rest.strip_prefix("DEFAULT").unwrap_or(rest)),
            };
            let (tail, next) = rest.split_once(',').unwrap_or((rest, ""));
            if !tail.trim().is_empty() {
                let expected = "expected DEFAULT or RULE:PATTERN/REPLACEMENT/, with L or U at its end or not";
                return Err(RuleError(format!("invalid rule at `{}`: {expected}", tail.trim())));
            }
            rules.push(rule);
            rest = skip_blank(next);
        }
        Ok(Self { text: text.to_owned(), rules })
    }

    /// The name of the user for a distinguished name in the form of RFC 2253; `None` if no rule matches.
    #[must_use]
    pub fn user(&self, distinguished_name: &str) -> Option<String> {
        self.rules.iter().find_map(|rule| rule.apply(distinguished_name))
    }
}

/// Rules may be empty.
fn skip_blank(text: &str) -> &str {
    text.trim_start_matches(|character: char| character == ',' || character.is_whitespace())
}

struct Parts<'a> {
    pattern: &'a str,
    replacement: &'a str,
    case: Case,
}

/// Splits `PATTERN/REPLACEMENT/CASE` from what follows.
fn split_rule(text: &str) -> Option<(Parts<'_>, &str)> {
    let (pattern, rest) = split_at_slash(text)?;
    let (replacement, rest) = split_at_slash(rest)?;
    let (case, rest) = match rest.as_bytes().first() {
        Some(b'L') => (Case::Lower, &rest[1..]),
        Some(b'U') => (Case::Upper, &rest[1..]),
        _ => (Case::Kept, rest),
    };
    Some((Parts { pattern, replacement, case }, rest))
}

/// Splits at the first slash that has no backslash before it.
fn split_at_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    let at = text.find(|character| {
        let is_end = character == '/' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        is_end
    })?;
    Some((&text[..at], &text[at + 1..]))
}

impl Rule {
    fn replace(Parts { pattern, replacement, case }: Parts<'_>) -> Result<Self, RuleError> {
        let replacement = replacement.to_owned();
        Ok(Self::Replace { pattern: regex(pattern)?, whole: whole_regex(pattern)?, replacement, case })
    }

    fn apply(&self, name: &str) -> Option<String> {
        let Self::Replace { whole, pattern, replacement, case } = self else { return Some(name.to_owned()) };
        if !whole.is_match(name) {
            return None;
        }
        let user = pattern.replace_all(name, |captures: &Captures<'_>| expand(replacement, captures));
        Some(case.apply(&user))
    }
}

impl Case {
    fn apply(self, name: &str) -> String {
        match self {
            Self::Kept => name.to_owned(),
            Self::Lower => name.to_lowercase(),
            Self::Upper => name.to_uppercase(),
        }
    }
}

fn regex(pattern: &str) -> Result<Regex, RuleError> {
    Regex::new(pattern).map_err(|error| RuleError(format!("the pattern `{pattern}`: {error}")))
}

/// A pattern that matches whole names only.
fn whole_regex(pattern: &str) -> Result<Regex, RuleError> {
    // The pattern by itself first: it may close more groups than it opens.
    regex(pattern)?;
    regex(&format!("^(?:{pattern})$"))
}

/// Puts groups in the place of `$1`. A number without a group loses its last digits until it has one, and else remains as text.
fn expand(replacement: &str, captures: &Captures<'_>) -> String {
    let mut expanded = String::new();
    let mut rest = replacement;
    while let Some(at) = rest.find(['$', '\\']) {
        expanded.push_str(&rest[..at]);
        let is_group = rest[at..].starts_with('$');
        rest = &rest[at + 1..];
        if let Some((group, after)) = is_group.then(|| group(rest, captures.len())).flatten() {
            expanded.push_str(captures.get(group).map_or("", |found| found.as_str()));
            rest = after;
        } else if is_group {
            expanded.push('$');
        } else if let Some(escaped) = rest.chars().next() {
            expanded.push(escaped);
            rest = &rest[escaped.len_utf8()..];
        }
    }
    expanded + rest
}

/// The longest number of a group at the start of a text, and what follows it.
fn group(text: &str, groups: usize) -> Option<(usize, &str)> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let number = |length: usize| Some((text[..length].parse().ok()?, &text[length..]));
    (1..=digits).rev().filter_map(number).find(|(number, _)| *number < groups)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn user(rules: &str, name: &str) -> Option<String> {
        PrincipalRules::parse(rules).unwrap().user(name)
    }

    #[test]
    fn the_first_rule_that_matches_decides() {
        let rules = "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L, \
            RULE:^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$2/L, \
            RULE:^cn=(.*?),ou=(.*?),dc=(.*?),dc=(.*?)$/$1@$2/U, \
            RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/U, DEFAULT";
        let cases = [
            ("CN=Duke,OU=ServiceUsers,O=Org,C=US", "duke"),
            ("CN=Duke,OU=SME,O=mycp,L=Fulton,ST=MD,C=US", "duke@sme"),
            ("cn=duke,ou=sme,dc=mycp,dc=com", "DUKE@SME"),
            ("cN=duke,OU=JavaSoft,O=Sun Microsystems", "DUKE"),
            ("OU=JavaSoft,O=Sun Microsystems,C=US", "OU=JavaSoft,O=Sun Microsystems,C=US"),
        ];
        for (name, expected) in cases {
            assert_eq!(user(rules, name).as_deref(), Some(expected));
        }
    }

    #[test]
    fn patterns_may_have_commas_slashes_and_blanks() {
        let rules = r"RULE:^CN=((\\, *|\w)+)(,.*|$)/$1/,DEFAULT";
        assert_eq!(user(rules, r"CN=Tkac\, Adam,OU=ITZ,DC=geodis,DC=cz").as_deref(), Some(r"Tkac\, Adam"));
        assert_eq!(user(r" ,, RULE:a\/b/\/$0 /U , ,", "a/b").as_deref(), Some("/A/B "));
        assert_eq!(user("RULE:^CN=([^,DEFAULT,]+)(,.*|$)/$1/", "CN=x,O=y").as_deref(), Some("x"));
    }

    #[test]
    fn a_replacement_keeps_references_to_groups_that_do_not_exist() {
        assert_eq!(user(r"RULE:(a)(b)/$2$1@$4 $23\$1/", "ab").as_deref(), Some("ba@$4 b3$1"));
    }

    #[test]
    fn without_a_matching_rule_there_is_no_user() {
        assert_eq!(user("", "CN=a"), None);
        assert_eq!(user("RULE:CN=b/b/", "CN=bc"), None);
    }

    #[test]
    fn other_rules_are_refused() {
        let cases = [
            "default",
            "DEFAUL",
            "DEFAULT/L",
            "RULE:CN=(.*?),OU=ServiceUsers.*/$1",
            "rule:^CN=(.*?)$/$1/",
            "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L/U",
            "RULE:^CN=(.*?),OU=ServiceUsers.*$/L",
            "RULE:^CN=(.*?),OU=ServiceUsers.*$/LU",
            "RULE:(a/b/",
            "RULE:a)(b/b/",
            "RULE:(?=a)/b/",
        ];
        for rules in cases {
            assert!(PrincipalRules::parse(rules).is_err(), "{rules}");
        }
    }
}
