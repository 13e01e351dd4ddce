//! Kafka's JAAS strings: `CLASS required KEY=VALUE …;`, and JAAS files, which have named sections of them.
//!
//! Unquoted values may have letters, digits, `.`, `_`, `-`, `*` and `$`. Kafka would read other characters in them in unexpected ways:
//! `/` begins a comment.

mod file;

pub use file::{JaasFile, file_in_java_options, java_property};

use crate::sasl::Account;
use crate::secret::Secret;
use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use core::iter::Peekable;
use core::str::Chars;

/// What a JAAS string configures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoginModule {
    /// The Java class, which stands for a mechanism.
    pub class: String,
    options: BTreeMap<String, Secret>,
}

/// What is wrong with a JAAS string. It does not quote values, which may be passwords.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid JAAS configuration: {0}")]
pub struct JaasError(String);

/// What precedes the name of a user of PLAIN in an option.
const USER_PREFIX: &str = "user_";

impl LoginModule {
    /// An entry with these options.
    #[must_use]
    pub fn new(class: &str, options: impl IntoIterator<Item = (String, Secret)>) -> Self {
        Self { class: class.to_owned(), options: options.into_iter().collect() }
    }

    /// Parses the value of a key such as `sasl.jaas.config`.
    ///
    /// # Errors
    /// When the text is not exactly one entry.
    pub fn parse(text: &str) -> Result<Self, JaasError> {
        let mut tokens = Tokens(text.chars().peekable(), Source::Entry);
        let Some(Token::Word(class)) = tokens.next()? else {
            return Err(error("it does not begin with the class of a login module"));
        };
        let module = tokens.module(class)?;
        match tokens.next()? {
            None => Ok(module),
            Some(_) => Err(error("it has more than one login module")),
        }
    }

    /// The entry as one line that [`LoginModule::parse`] reads. It contains the passwords.
    #[must_use]
    pub fn to_text(&self) -> String {
        let name = |name: &str| {
            let is_bare = !name.is_empty() && name.is_ascii() && name.chars().all(is_word);
            if is_bare { name.to_owned() } else { quote(name) }
        };
        let mut text = name(&self.class) + " required";
        for (key, value) in &self.options {
            text.extend([" ", &name(key), "=", &quote(value.expose_text())]);
        }
        text + ";"
    }

    /// All options, in the order of their names.
    pub fn options(&self) -> impl Iterator<Item = (&str, &Secret)> {
        self.options.iter().map(|(name, value)| (name.as_str(), value))
    }

    /// The account in `username` and `password`, by which this node logs in to others.
    #[must_use]
    pub fn account(&self) -> Option<Account> {
        let user = core::str::from_utf8(self.options.get("username")?.expose()).ok()?.to_owned();
        let is_token = self.options.get("tokenauth");
        let is_token = is_token.is_some_and(|value| value.expose_text().eq_ignore_ascii_case("true"));
        Some(Account { user, password: self.options.get("password")?.clone(), is_token })
    }

    /// The value of an option.
    #[must_use]
    pub fn option(&self, name: &str) -> Option<&Secret> {
        self.options.get(name)
    }

    /// The users of PLAIN and their passwords, from options such as `user_alice`.
    pub fn users(&self) -> impl Iterator<Item = (&str, &Secret)> {
        self.options.iter().filter_map(|(key, password)| Some((key.strip_prefix(USER_PREFIX)?, password)))
    }
}

fn error(text: &str) -> JaasError {
    JaasError(text.into())
}

fn quote(text: &str) -> String {
    let escaped = text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r");
    format!("\"{escaped}\"")
}

fn is_flag(word: &str) -> bool {
    ["required", "requisite", "sufficient", "optional"].iter().any(|flag| flag.eq_ignore_ascii_case(word))
}

enum Token {
    Word(String),
    Equals,
    /// A semicolon.
    End,
    /// A brace. Only files have braces.
    Open,
    Close,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Entry,
    /// Errors quote nothing of a file, because they name the line.
    File,
}

struct Tokens<'a>(Peekable<Chars<'a>>, Source);

impl Tokens<'_> {
    /// The rest of an entry after its class, with the semicolon.
    fn module(&mut self, class: String) -> Result<LoginModule, JaasError> {
        match self.next()? {
            Some(Token::Word(flag)) if is_flag(&flag) => {}
            _ => return Err(error("`required` has to follow the login module")),
        }
        let mut options = BTreeMap::new();
        loop {
            let key = match self.next()? {
                Some(Token::Word(key)) => key,
                Some(Token::End) => return Ok(LoginModule { class, options }),
                Some(Token::Equals) => return Err(error("an option has no name")),
                None | Some(Token::Open | Token::Close) => {
                    return Err(error("the login module does not end with a semicolon"));
                }
            };
            let value = if matches!(self.next()?, Some(Token::Equals)) { self.next()? } else { None };
            let Some(Token::Word(value)) = value else {
                return Err(match self.1 {
                    Source::Entry => error(&format!("the option {key} has no value")),
                    Source::File => {
                        error("an option has no value, or a semicolon is missing before this line")
                    }
                });
            };
            if self.1 == Source::File && file::refers_to_property(&value) {
                return Err(error(
                    "a value refers to a Java system property with `${…}`; write the value itself",
                ));
            }
            options.insert(key, Secret::from(value.into_bytes()));
        }
    }

    fn next(&mut self) -> Result<Option<Token>, JaasError> {
        loop {
            return Ok(Some(match self.0.next() {
                None => return Ok(None),
                Some(blank) if blank.is_whitespace() => continue,
                Some('/') => {
                    self.skip_comment()?;
                    continue;
                }
                Some('=') => Token::Equals,
                Some(';') => Token::End,
                Some(quote @ ('"' | '\'')) => Token::Word(self.quoted(quote)?),
                Some(first) if is_word(first) => Token::Word(self.word(first)),
                Some('{') if self.1 == Source::File => Token::Open,
                Some('}') if self.1 == Source::File => Token::Close,
                Some(_) if self.1 == Source::File => {
                    return Err(error(
                        "values with special characters have to be in double quotes, and comments begin with `//`",
                    ));
                }
                Some(other) => {
                    return Err(error(&format!("values with `{other}` have to be in double quotes")));
                }
            }));
        }
    }

    fn word(&mut self, first: char) -> String {
        let mut word = String::from(first);
        while let Some(next) = self.0.next_if(|next| is_word(*next)) {
            word.push(next);
        }
        word
    }

    /// The text up to the closing quote, with the escapes of Java.
    fn quoted(&mut self, quote: char) -> Result<String, JaasError> {
        let mut text = String::new();
        loop {
            match self.0.next() {
                Some(end) if end == quote => return Ok(text),
                Some('\\') => text.extend(self.escaped()),
                None | Some('\n') => return Err(error("a quote is not closed")),
                Some(character) => text.push(character),
            }
        }
    }

    fn escaped(&mut self) -> Option<char> {
        Some(match self.0.next()? {
            'n' => '\n',
            't' => '\t',
            'r' => '\r',
            'a' => '\u{7}',
            'b' => '\u{8}',
            'f' => '\u{c}',
            'v' => '\u{b}',
            digit @ '0'..='7' => self.octal(digit),
            other => other,
        })
    }

    /// Up to three digits, of which the first is at most 3.
    fn octal(&mut self, first: char) -> char {
        let mut value = first.to_digit(8).unwrap_or(0);
        for _ in 0..(if first <= '3' { 2 } else { 1 }) {
            let Some(digit) = self.0.next_if(|next| next.is_digit(8)) else { break };
            value = value * 8 + digit.to_digit(8).unwrap_or(0);
        }
        char::from_u32(value).unwrap_or_default()
    }

    /// `// …` to the end of the line, or `/* … */`.
    fn skip_comment(&mut self) -> Result<(), JaasError> {
        match self.0.next() {
            Some('/') => while self.0.next_if(|next| !['\n', '\r'].contains(next)).is_some() {},
            Some('*') => {
                let mut last = ' ';
                for next in self.0.by_ref() {
                    if (last, next) == ('*', '/') {
                        return Ok(());
                    }
                    last = next;
                }
                return Err(error("a comment is not closed"));
            }
            _ => return Err(error("values with `/` have to be in double quotes")),
        }
        Ok(())
    }
}

fn is_word(character: char) -> bool {
    character.is_ascii_alphanumeric() || "._-$*".contains(character) || character >= '\u{a0}'
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;
    use alloc::vec::Vec;

    const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required
        username=\"admin\" // of this node
        password='a \"b\"\\\\;\\101' /* = */ user_admin=\"x\"
        user_bob=b-2.0 ;";

    #[test]
    fn an_entry_has_users_and_the_account_of_the_node() {
        let module = LoginModule::parse(PLAIN).unwrap();
        assert_eq!(module.class, "org.apache.kafka.common.security.plain.PlainLoginModule");
        let mut account =
            Account { user: "admin".into(), password: Secret::from("a \"b\"\\;A"), is_token: false };
        assert_eq!(module.account(), Some(account.clone()));
        account.is_token = true;
        let token = PLAIN.replace("user_bob=b-2.0", "tokenauth=true");
        assert_eq!(LoginModule::parse(&token).unwrap().account(), Some(account));
        let users: Vec<_> = module.users().map(|(name, password)| (name, password.expose())).collect();
        assert_eq!(users, [("admin", &b"x"[..]), ("bob", &b"b-2.0"[..])]);
        assert_eq!(LoginModule::parse("A required;").unwrap().account(), None);
    }

    #[test]
    fn what_kafka_would_not_read_is_refused_and_no_password_is_quoted() {
        let cases = [
            ("", "class"),
            ("A", "required"),
            ("A b c=d;", "required"),
            ("A required", "semicolon"),
            ("A required c=d", "semicolon"),
            ("A required c=;", "option c has no value"),
            ("A required c d;", "option c has no value"),
            ("A required =d;", "no name"),
            ("A required c=\"d;", "not closed"),
            ("A required c=se/cret;", "double quotes"),
            ("A required c=se@cret;", "double quotes"),
            ("A required; B required;", "more than one"),
            ("A required /* c=d;", "not closed"),
        ];
        for (text, why) in cases {
            let error = LoginModule::parse(text).unwrap_err().to_string();
            assert!(error.contains(why) && !error.contains("cret"), "{text}: {error}");
        }
    }
}
