//! The JSON text of schemas. Avro's own parser accepts comments, so they are accepted here too.

use serde_json::Value;

use crate::schema::{DEPTH_MAX, SchemaError};

/// A nullable field with a record adds four levels of JSON: the record, its list of fields, the field and the union.
pub(super) const JSON_DEPTH_MAX: usize = 2 * DEPTH_MAX;

pub(super) fn parse(text: &str) -> Result<Value, SchemaError> {
    if text.trim().is_empty() {
        return Err(SchemaError::new("the schema is empty"));
    }
    let text = without_comments(text)?;
    let mut json = serde_json::Deserializer::from_str(&text);
    // `without_comments` has checked the depth.
    json.disable_recursion_limit();
    let mut values = json.into_iter::<Value>();
    let value = values.next().unwrap_or(Ok(Value::Null)).map_err(|e| syntax_error(&e))?;
    match values.next() {
        None => Ok(value),
        Some(Ok(_)) => Err(SchemaError::new("there is more text after the end of the schema")),
        Some(Err(rest)) => Err(syntax_error(&rest)),
    }
}

/// Replaces comments by spaces, so that the positions in errors stay right, and checks how deep the text is nested.
fn without_comments(text: &str) -> Result<String, SchemaError> {
    let mut bytes = text.as_bytes().to_vec();
    let (mut at, mut depth) = (0, 0_usize);
    while let Some(rest) = bytes.get(at..).filter(|rest| !rest.is_empty()) {
        let end = at + token_length(rest);
        match rest[0] {
            b'/' if end > at + 1 => {
                bytes[at..end].iter_mut().filter(|byte| **byte != b'\n').for_each(|byte| *byte = b' ');
            }
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth = depth.saturating_sub(1),
            _ => {}
        }
        if depth > JSON_DEPTH_MAX {
            let message = format!("the schema is nested more than {JSON_DEPTH_MAX} levels deep");
            return Err(SchemaError { message, position: Some(position(&bytes[..at])) });
        }
        at = end;
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// The length of the string, of the comment, or of the single byte with which `text` begins.
fn token_length(text: &[u8]) -> usize {
    match text {
        [b'"', ..] => {
            let mut escaped = false;
            let end = text[1..].iter().position(|&byte| {
                let ends = byte == b'"' && !escaped;
                escaped = byte == b'\\' && !escaped;
                ends
            });
            end.map_or(text.len(), |end| end + 2)
        }
        [b'/', b'/', ..] => text.iter().position(|&byte| byte == b'\n').unwrap_or(text.len()),
        [b'/', b'*', rest @ ..] => {
            rest.windows(2).position(|pair| pair == b"*/").map_or(text.len(), |end| end + 4)
        }
        _ => 1,
    }
}

fn position(before: &[u8]) -> (usize, usize) {
    let line = before.iter().filter(|&&byte| byte == b'\n').count() + 1;
    (line, before.iter().rev().take_while(|&&byte| byte != b'\n').count() + 1)
}

fn syntax_error(error: &serde_json::Error) -> SchemaError {
    let message = error.to_string();
    let message = message.rsplit_once(" at line ").map_or(message.as_str(), |(message, _)| message);
    SchemaError { message: format!("not JSON: {message}"), position: Some((error.line(), error.column())) }
}
