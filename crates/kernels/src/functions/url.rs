//! Functions of URLs. Java returns their parts as they are written, which the crate `url` would normalize.

use super::rows::{Overload, Text, overloads};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b' ').remove(b'*').remove(b'-').remove(b'.').remove(b'_');
/// Java rejects a URL whose protocol it has no handler for.
const PROTOCOLS: [&str; 5] = ["http", "https", "ftp", "file", "mailto"];

pub(super) const OVERLOADS: &[Overload] = overloads! {
    "URL_ENCODE" (text: Text) -> Text: Some(utf8_percent_encode(text, ESCAPED).to_string().replace(' ', "+"));
    "URL_DECODE" (text: Text) -> Text: decode(text);
    "PARSE_URL" (url: Text, name: Text) -> Text: part(url, name);
    "PARSE_URL" (url: Text, name: Text, key: Text) -> Text: parameter(url, key).filter(|_| name == "QUERY");
};

fn decode(text: &str) -> Option<String> {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    let is_valid = text.split('%').skip(1).all(is_escape);
    is_valid.then(|| percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned())
}

fn parameter<'a>(url: &'a str, key: &str) -> Option<&'a str> {
    part(url, "QUERY")?.split('&').find_map(|pair| pair.strip_prefix(key)?.strip_prefix('='))
}

fn part<'a>(url: &'a str, name: &str) -> Option<&'a str> {
    let cut =
        |text: &'a str, at: char| text.split_once(at).map_or((text, None), |(head, tail)| (head, Some(tail)));
    let (protocol, rest) = url.trim_matches(|c| c <= ' ').split_once(':')?;
    let protocol = PROTOCOLS.into_iter().find(|known| known.eq_ignore_ascii_case(protocol))?;
    let (rest, fragment) = cut(rest, '#');
    let (authority, file) = rest
        .strip_prefix("//")
        .map(|rest| rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len())))
        .unzip();
    let file = file.unwrap_or(rest);
    let (user, address) = authority.and_then(|authority| authority.split_once('@')).unzip();
    let address = address.or(authority).unwrap_or_default();
    let host_length = if address.starts_with('[') {
        address.find(']')? + 1
    } else {
        address.find(':').unwrap_or(address.len())
    };
    let (host, port) = address.split_at(host_length);
    if !matches!(port, "" | ":") && port.strip_prefix(':')?.parse::<i32>().ok()? < -1 {
        return None;
    }
    match name {
        "PROTOCOL" => Some(protocol),
        "AUTHORITY" => authority,
        "USERINFO" => user,
        "HOST" => Some(host),
        "FILE" => Some(file),
        "PATH" => Some(cut(file, '?').0),
        "QUERY" => cut(file, '?').1,
        "REF" => fragment,
        _ => None,
    }
}
