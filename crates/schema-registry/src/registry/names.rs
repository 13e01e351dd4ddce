//! Names of subjects. `:.CONTEXT:NAME` is a subject of a context, `NAME` one of the default context `.`, and `:.CONTEXT:` the
//! context itself.

/// The default context.
pub const DEFAULT_CONTEXT: &str = ".";
/// The settings that hold for all contexts without their own.
pub const ALL_CONTEXTS: &str = ":.__GLOBAL:";
/// Names with a meaning of their own.
const RESERVED: [&str; 2] = ["__GLOBAL", "__EMPTY"];

/// The context of a subject, and its name there.
#[must_use]
pub fn split(subject: &str) -> (&str, &str) {
    let qualified = subject.strip_prefix(':').filter(|rest| rest.starts_with('.'));
    let parts = qualified.map(|rest| rest.split_once(':').unwrap_or((rest, "")));
    parts.unwrap_or((DEFAULT_CONTEXT, subject))
}

/// The full name of a subject in a context.
#[must_use]
pub fn join(context: &str, name: &str) -> String {
    if context == DEFAULT_CONTEXT { name.to_owned() } else { format!(":{context}:{name}") }
}

/// The usual spelling: subjects of the default context do not name it.
#[must_use]
pub fn normalized(subject: &str) -> String {
    let (context, name) = split(subject);
    join(context, name)
}

/// The full name of a subject that a schema of `parent` names. Without a context, it is that of `parent`.
#[must_use]
pub fn relative(parent: &str, subject: &str) -> String {
    if subject.starts_with(":.") { normalized(subject) } else { join(split(parent).0, subject) }
}

/// Whether schemas can be registered under the name.
#[must_use]
pub fn is_valid(subject: &str) -> bool {
    let (context, name) = split(subject);
    let is_reserved = |text: &str| RESERVED.contains(&text.trim_start_matches('.'));
    !name.is_empty() && !is_reserved(name) && !is_reserved(context) && !subject.chars().any(char::is_control)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_may_have_a_context() {
        assert_eq!(split("a:b"), (".", "a:b"));
        assert_eq!(split(":.c:a:b"), (".c", "a:b"));
        assert_eq!(split(":.c:"), (".c", ""));
        assert_eq!(normalized(":.:a"), "a");
        assert_eq!(relative(":.c:a", "b"), ":.c:b");
        assert_eq!(relative(":.c:a", ":.:b"), "b");
    }

    #[test]
    fn reserved_names_are_refused() {
        for name in ["", "__GLOBAL", "__EMPTY", ":.__GLOBAL:a", ":.c:", "a\nb"] {
            assert!(!is_valid(name), "{name}");
        }
        assert!(is_valid("a/b c:%ü"));
    }
}
