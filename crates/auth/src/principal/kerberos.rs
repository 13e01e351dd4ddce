//! Kerberos principals as names of users: `sasl.kerberos.principal.to.local.rules`.
//!
//! A rule is `DEFAULT`, the first component of a principal of the default realm, or `RULE:[COUNT:FORMAT](FILTER)s/FROM/TO/g/L`, as
//! for `auth_to_local` in `krb5.conf`. All parts behind the brackets are optional. The first rule that matches decides.

use super::{Case, RuleError, expand, regex, whole_regex};
use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use regex_lite::{Captures, Regex};

/// The rules of a listener.
#[derive(Clone, Debug)]
pub struct KerberosRules {
    text: String,
    rules: Vec<Rule>,
}

impl PartialEq for KerberosRules {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for KerberosRules {}

#[derive(Clone, Debug)]
enum Rule {
    Default,
    Format {
        /// How many components a principal must have.
        components: usize,
        /// `$0` stands for the realm, `$1` and `$2` for the components.
        format: String,
        filter: Option<Regex>,
        substitution: Option<Substitution>,
        case: Case,
    },
}

#[derive(Clone, Debug)]
struct Substitution {
    from: Regex,
    to: String,
    is_repeated: bool,
}

impl KerberosRules {
    /// Parses rules that are separated by commas.
    ///
    /// # Errors
    /// Names the first rule that cannot be used.
    pub fn parse(text: &str) -> Result<Self, RuleError> {
        let rules = text.split(',').map(str::trim).filter(|rule| !rule.is_empty()).map(Rule::parse);
        Ok(Self { text: text.to_owned(), rules: rules.collect::<Result<_, _>>()? })
    }

    /// The user of `NAME@REALM` or `NAME/HOST@REALM`. `None` if no rule matches, or if the result still has `/` or `@`.
    #[must_use]
    pub fn user(&self, principal: &str, default_realm: Option<&str>) -> Option<String> {
        // An escaped separator would let one principal pass for another.
        let (name, realm) = principal.split_once('@').filter(|_| !principal.contains('\\'))?;
        let parts: Vec<&str> = core::iter::once(realm).chain(name.split('/')).collect();
        if parts.len() > 3 {
            return None;
        }
        let user = self.rules.iter().find_map(|rule| rule.apply(&parts, default_realm))?;
        (!user.is_empty() && !user.contains(['/', '@'])).then_some(user)
    }
}

impl Rule {
    fn parse(text: &str) -> Result<Self, RuleError> {
        if text == "DEFAULT" {
            return Ok(Self::Default);
        }
        let invalid = || {
            RuleError(format!(
                "invalid rule `{text}`: expected DEFAULT, or a rule such as RULE:[1:$1@$0](.*@EXAMPLE.ORG)s/@.*//"
            ))
        };
        let (head, rest) = enclosed(text, "RULE:[", ']');
        let (count, format) = head.and_then(|head| head.split_once(':')).ok_or_else(invalid)?;
        let components: usize = count.parse::<u8>().map_err(|_| invalid())?.into();
        formatted(format, &alloc::vec![""; components + 1]).ok_or_else(invalid)?;
        let (filter, rest) = enclosed(rest, "(", ')');
        let (substitution, rest) = match enclosed(rest, "s/", '/') {
            (Some(from), rest) => {
                let (to, rest) = rest.split_once('/').ok_or_else(invalid)?;
                let substitution = Substitution {
                    from: regex(from)?,
                    to: to.to_owned(),
                    is_repeated: rest.starts_with('g'),
                };
                (Some(substitution), rest.strip_prefix('g').unwrap_or(rest))
            }
            (None, rest) => (None, rest),
        };
        let case = match rest.strip_prefix('/').unwrap_or(rest) {
            "" => Case::Kept,
            "L" => Case::Lower,
            "U" => Case::Upper,
            _ => return Err(invalid()),
        };
        let filter = filter.map(whole_regex).transpose()?;
        Ok(Self::Format { components, format: format.to_owned(), filter, substitution, case })
    }

    /// `parts` has the realm and at least one component.
    fn apply(&self, parts: &[&str], default_realm: Option<&str>) -> Option<String> {
        let Self::Format { components, format, filter, substitution, case } = self else {
            return (default_realm == Some(parts[0])).then(|| parts[1].to_owned());
        };
        let name = formatted(format, parts).filter(|_| parts.len() == components + 1)?;
        if filter.as_ref().is_some_and(|filter| !filter.is_match(&name)) {
            return None;
        }
        let Some(Substitution { from, to, is_repeated }) = substitution else {
            return Some(case.apply(&name));
        };
        let limit = if *is_repeated { usize::MAX } else { 1 };
        Some(case.apply(&from.replacen(&name, limit, |found: &Captures<'_>| expand(to, found))))
    }
}

/// The text between `open` and `close`, if it comes first, and the rest.
fn enclosed<'a>(text: &'a str, open: &str, close: char) -> (Option<&'a str>, &'a str) {
    let split = text.strip_prefix(open).and_then(|rest| rest.split_once(close));
    split.map_or((None, text), |(inner, rest)| (Some(inner), rest))
}

/// Replaces `$N` by a part. `None` if there is no such part.
fn formatted(format: &str, parts: &[&str]) -> Option<String> {
    let mut pieces = format.split('$');
    let mut name = pieces.next()?.to_owned();
    for piece in pieces {
        let (number, rest) = piece.split_at(piece.bytes().take_while(u8::is_ascii_digit).count());
        name.extend([*parts.get(number.parse::<usize>().ok()?)?, rest]);
    }
    Some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_rule_that_matches_makes_the_user() {
        let cases = [
            ("DEFAULT", "alice@HERE", Some("alice")),
            ("DEFAULT", "etl/host.example.org@HERE", Some("etl")),
            ("DEFAULT", "alice@THERE", None),
            ("DEFAULT", "a/b/c@HERE", None),
            ("RULE:[2:$2]", "x\\/admin@HERE", None),
            ("RULE:[1:$1@$0](.*@THERE)s/@.*//, DEFAULT", "bob@THERE", Some("bob")),
            ("RULE:[1:$1@$0](.*@THERE)s/@.*//, DEFAULT", "bob@THERE.TOO", None),
            ("RULE:[1:$1@$0], DEFAULT", "alice@HERE", None),
            ("RULE:[1:one], RULE:[2:$2-$1]/U", "etl/east@THERE", Some("EAST-ETL")),
            ("RULE:[1:$1]s/a/o/", "banana@HERE", Some("bonana")),
            ("RULE:[1:$1]s/A(N)/$1/g/L", "BANANA@HERE", Some("bnna")),
        ];
        for (rules, principal, user) in cases {
            let found = KerberosRules::parse(rules).unwrap().user(principal, Some("HERE"));
            assert_eq!(found.as_deref(), user, "{rules} for {principal}");
        }
    }

    #[test]
    fn wrong_rules_are_refused() {
        for rule in
            ["default", "RULE:[1:$2]", "RULE:[x:$1]", "RULE:[1:$1](a", "RULE:[1:$1]s/a/b", "RULE:[1:$1]([)"]
        {
            assert!(KerberosRules::parse(rule).is_err(), "{rule}");
        }
    }
}
