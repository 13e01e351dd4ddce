//! JAAS files, as Java's `ConfigFile` reads them: `NAME { ENTRY; ENTRY; };`.
//!
//! Java replaces `${name}` in a value by a system property. Here such a value is refused, so that the placeholder never becomes a
//! password.

use super::{JaasError, LoginModule, Source, Token, Tokens, error};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// The sections of a JAAS file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JaasFile(BTreeMap<String, Vec<LoginModule>>);

impl JaasFile {
    /// Parses the text of a file.
    ///
    /// # Errors
    /// When the text is no JAAS file. The error names the line.
    pub fn parse(text: &str) -> Result<Self, JaasError> {
        let text = text.trim_start_matches('\u{feff}').trim_end();
        let mut tokens = Tokens(text.chars().peekable(), Source::File);
        sections(&mut tokens).map(Self).map_err(|JaasError(why)| {
            // The last character that was read belongs to the faulty line, also if it ends that line.
            let before = (text.chars().count() - tokens.0.count()).saturating_sub(1);
            let line = 1 + text.chars().take(before).filter(|character| *character == '\n').count();
            JaasError(format!("line {line}: {why}"))
        })
    }

    /// The login modules of a section such as `KafkaClient`, in the file's order. As in Java, an empty section counts as missing.
    #[must_use]
    pub fn section(&self, name: &str) -> Option<&[LoginModule]> {
        self.0.get(name).map(Vec::as_slice).filter(|modules| !modules.is_empty())
    }

    /// The names of the sections.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }
}

/// The path in `-Djava.security.auth.login.config=FILE`, within a value such as that of `KAFKA_OPTS`.
#[must_use]
pub fn file_in_java_options(options: &str) -> Option<String> {
    let value = java_property(options, "java.security.auth.login.config")?;
    // A second `=` makes Java ignore its default files.
    let value = value.strip_prefix('=').unwrap_or(&value);
    let path = value.strip_prefix("file://").or_else(|| value.strip_prefix("file:")).unwrap_or(value);
    (!path.is_empty()).then(|| path.into())
}

/// The value in `-DNAME=VALUE` within options of Java. The last one counts.
#[must_use]
pub fn java_property(options: &str, name: &str) -> Option<String> {
    let prefix = format!("-D{name}=");
    arguments(options).iter().rev().find_map(|argument| argument.strip_prefix(&prefix).map(String::from))
}

pub(super) fn refers_to_property(value: &str) -> bool {
    value.split("${").skip(1).any(|rest| !rest.starts_with('{') && rest.contains('}'))
}

fn sections(tokens: &mut Tokens<'_>) -> Result<BTreeMap<String, Vec<LoginModule>>, JaasError> {
    let mut sections = BTreeMap::new();
    while let Some(first) = tokens.next()? {
        let (Token::Word(name), Some(Token::Open)) = (first, tokens.next()?) else {
            return Err(error("a section has to begin with a name and a brace, such as `KafkaClient {`"));
        };
        if sections.contains_key(&name) {
            return Err(error("an earlier section has the same name"));
        }
        sections.insert(name, modules(tokens)?);
    }
    Ok(sections)
}

/// The rest of a section after its opening brace.
fn modules(tokens: &mut Tokens<'_>) -> Result<Vec<LoginModule>, JaasError> {
    let mut modules = Vec::new();
    loop {
        match tokens.next()? {
            Some(Token::Word(class)) => modules.push(tokens.module(class)?),
            Some(Token::Close) if matches!(tokens.next()?, Some(Token::End)) => return Ok(modules),
            Some(Token::Close) | None => return Err(error("a section does not end with `};`")),
            Some(Token::Equals | Token::End | Token::Open) => {
                return Err(error("an entry does not begin with the class of a login module"));
            }
        }
    }
}

/// Splits at white space outside quotes, and removes the quotes. An option within quotes also begins an argument, because
/// Docker's env files keep the quotes around a whole value.
fn arguments(options: &str) -> Vec<String> {
    let (mut all, mut current, mut open) = (Vec::new(), String::new(), None);
    for (at, character) in options.char_indices() {
        let is_before_option = || options.get(at..).is_some_and(|rest| rest.trim_start().starts_with('-'));
        match character {
            _ if open == Some(character) => open = None,
            '"' | '\'' if open.is_none() => open = Some(character),
            _ if character.is_whitespace() && (open.is_none() || is_before_option()) => {
                all.push(core::mem::take(&mut current));
            }
            _ => current.push(character),
        }
    }
    all.push(current);
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    const FILE: &str = "\u{feff}// the nodes\r
sasl_ssl.KafkaServer {\r
    a.PlainLoginModule required username=admin password=\"a \\\"b\\\"\\\\;\\n}\" /* } */\r
    \"user_a@b\"=\"${{x}} ${\";\r
    a.Krb5LoginModule optional principal=* useKeyTab=true;\r
};\r
Empty {};KafkaClient{a.ScramLoginModule required;};";

    #[test]
    fn a_file_has_sections_whose_entries_can_be_written_and_read_again() {
        let file = JaasFile::parse(FILE).unwrap();
        let [plain, kerberos] = file.section("sasl_ssl.KafkaServer").unwrap() else { panic!() };
        assert_eq!(plain.account().unwrap().password.expose_text(), "a \"b\"\\;\n}");
        assert_eq!(plain.users().next().unwrap().0, "a@b");
        assert_eq!(kerberos.to_text(), "a.Krb5LoginModule required principal=\"*\" useKeyTab=\"true\";");
        assert_eq!(&LoginModule::parse(&plain.to_text()).unwrap(), plain);
        assert_eq!(file.section("KafkaClient").unwrap()[0].class, "a.ScramLoginModule");
        assert_eq!((file.section("Empty"), file.section("kafkaclient")), (None, None));
    }

    #[test]
    fn errors_name_the_line_and_no_value() {
        let cases = [
            ("A required p=secret;", "line 1: a section has to begin"),
            ("S {\nA required\np=\"secret\n;};", "line 3: a quote is not closed"),
            ("S {\nA required p=se cret;\n};", "line 2: an option has no value"),
            ("S {\nA required p=se@cret;\n};", "line 2: values with special"),
            ("S {\nA required p=\"${secret}\";\n};", "line 2: a value refers"),
            ("S {\nA required p=secret\n};", "line 3: the login module does not end"),
            ("S {\nA required;\n}\n", "line 3: a section does not end"),
            ("S {};\nS {};", "line 2: an earlier section"),
        ];
        for (text, why) in cases {
            let error = JaasFile::parse(text).unwrap_err().to_string();
            assert!(
                error.contains(why) && !error.contains("cret") && !error.contains('@'),
                "{text}: {error}"
            );
        }
    }

    #[test]
    fn the_file_is_found_among_other_options() {
        for (options, path) in [
            ("-Xmx1G KEY=/a/j.conf -Dx=y", Some("/a/j.conf")),
            ("KEY==/a/j.conf", Some("/a/j.conf")),
            ("KEY=\"/a b/j.conf\"\n-Dx=y", Some("/a b/j.conf")),
            ("'KEY=/a b/j.conf'", Some("/a b/j.conf")),
            ("\"-Dx=y KEY=/a/j.conf -Dz=1\"", Some("/a/j.conf")),
            ("KEY=old KEY=file:/a/j.conf", Some("/a/j.conf")),
            ("KEY= KEY.x=y", None),
            ("", None),
        ] {
            let options = options.replace("KEY", "-Djava.security.auth.login.config");
            assert_eq!(file_in_java_options(&options).as_deref(), path, "{options}");
        }
    }
}
