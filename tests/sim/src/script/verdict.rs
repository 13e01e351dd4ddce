//! A response in one line, for scripts about rights: its error codes, and what it reveals.

use super::value::Value;
use std::collections::BTreeSet;

/// The error codes of a response, its sets of allowed operations, and those names of the script that the request did not have.
pub(super) fn verdict(request: &str, response: &Value) -> String {
    let mut parts = BTreeSet::new();
    collect(request, ("", response), &mut parts);
    if parts.is_empty() { "ok".to_owned() } else { Vec::from_iter(parts).join(", ") }
}

fn collect(request: &str, (field, value): (&str, &Value), parts: &mut BTreeSet<String>) {
    match value {
        Value::List(elements) => {
            elements.iter().for_each(|element| collect(request, (field, element), parts))
        }
        Value::Struct(fields) => {
            fields.iter().for_each(|(field, value)| collect(request, (field, value), parts))
        }
        Value::Word(code) if field.ends_with("error_code") => parts.extend([code.clone()]),
        Value::Int(code) if field.ends_with("error_code") => parts.extend([format!("error {code}")]),
        Value::Int(bits) if field.ends_with("authorized_operations") => {
            parts.extend([format!("operations {bits}")])
        }
        Value::Text(name) if name.starts_with('$') && !request.contains(&format!("\"{name}\"")) => {
            parts.extend([format!("shows {name}")])
        }
        _ => {}
    }
}
