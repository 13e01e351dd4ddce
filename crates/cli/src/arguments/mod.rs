//! The values and the options that several commands take.

pub(crate) mod decisions;
pub(crate) mod format;
pub(crate) mod position;

/// `key=value` of the command line.
pub(crate) fn key_value(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or_else(|| format!("{text:?} is not KEY=VALUE"))?;
    if key.is_empty() { Err(format!("{text:?} has no key")) } else { Ok((key.to_owned(), value.to_owned())) }
}

/// A principal, whose type is `User` by default.
pub(crate) fn principal(text: &str) -> Result<String, String> {
    match text.split_once(':') {
        _ if text.is_empty() => Err("expected a name".into()),
        Some(_) => Ok(text.to_owned()),
        None => Ok(format!("User:{text}")),
    }
}
