//! The values of `format` that are checked in records, in drafts 4 to 7: dates and addresses. Newer drafts treat the
//! keyword as a comment, and so does Confluent's registry there.

use std::net::{Ipv4Addr, Ipv6Addr};

use super::documents::Draft;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    DateTime,
    Date,
    Time,
    Email,
    Ipv4,
    Ipv6,
    Uri,
    UriReference,
}

impl Format {
    /// `None`: not checked.
    pub(super) fn parse(name: &str, draft: Draft) -> Option<Self> {
        match name {
            _ if draft > Draft::V7 => None,
            "date-time" => Some(Self::DateTime),
            "date" if draft == Draft::V7 => Some(Self::Date),
            "time" if draft == Draft::V7 => Some(Self::Time),
            "email" => Some(Self::Email),
            "ipv4" => Some(Self::Ipv4),
            "ipv6" => Some(Self::Ipv6),
            "uri" => Some(Self::Uri),
            "uri-reference" if draft > Draft::V4 => Some(Self::UriReference),
            _ => None,
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::DateTime => "date-time",
            Self::Date => "date",
            Self::Time => "time",
            Self::Email => "email",
            Self::Ipv4 => "ipv4",
            Self::Ipv6 => "ipv6",
            Self::Uri => "uri",
            Self::UriReference => "uri-reference",
        }
    }

    pub(super) fn accepts(self, text: &str) -> bool {
        match self {
            Self::DateTime => text
                .split_once(['T', 't'])
                .is_some_and(|(date, time)| is_date(date.as_bytes()) && is_time(time.as_bytes())),
            Self::Date => is_date(text.as_bytes()),
            Self::Time => is_time(text.as_bytes()),
            Self::Email => text.rsplit_once('@').is_some_and(|(name, domain)| {
                !name.is_empty()
                    && !domain.is_empty()
                    && !text.contains(char::is_whitespace)
                    && !has_scheme(name)
            }),
            Self::Ipv4 => text.parse::<Ipv4Addr>().is_ok(),
            Self::Ipv6 => text.parse::<Ipv6Addr>().is_ok(),
            Self::Uri => (has_scheme(text) || text.starts_with("//")) && is_uri_reference(text),
            Self::UriReference => is_uri_reference(text),
        }
    }
}

fn has_scheme(text: &str) -> bool {
    text.split_once(':').is_some_and(|(scheme, _)| {
        scheme.starts_with(|first: char| first.is_ascii_alphabetic())
            && scheme.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))
    })
}

/// Checks characters and escapes. Letters beyond ASCII are allowed, as by Java's `URI`.
fn is_uri_reference(text: &str) -> bool {
    let is_escape =
        |rest: &str| rest.as_bytes().get(..2).is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit));
    !text.contains(|char: char| char.is_whitespace() || char.is_control() || "\"<>\\^`{|}".contains(char))
        && text.split('%').skip(1).all(is_escape)
        && text.matches('#').count() <= 1
}

fn two_digits(bytes: &[u8]) -> Option<u8> {
    match bytes {
        [tens @ b'0'..=b'9', ones @ b'0'..=b'9'] => Some((tens - b'0') * 10 + ones - b'0'),
        _ => None,
    }
}

/// `2024-02-29`
fn is_date(text: &[u8]) -> bool {
    let [y1, y2, y3, y4, b'-', m1, m2, b'-', d1, d2] = *text else { return false };
    let [Some(century), Some(year), Some(month), Some(day)] =
        [[y1, y2], [y3, y4], [m1, m2], [d1, d2]].map(|digits| two_digits(&digits))
    else {
        return false;
    };
    let leap = if year == 0 { century % 4 == 0 } else { year % 4 == 0 };
    let days = match month {
        2 => 28 + u8::from(leap),
        4 | 6 | 9 | 11 => 30,
        1..=12 => 31,
        _ => 0,
    };
    (1..=days).contains(&day)
}

/// `23:59:59.123+02:00`
fn is_time(text: &[u8]) -> bool {
    let [h1, h2, b':', m1, m2, b':', s1, s2, rest @ ..] = text else { return false };
    let below = |digits: [u8; 2], limit| two_digits(&digits).is_some_and(|number| number < limit);
    if !(below([*h1, *h2], 24) && below([*m1, *m2], 60) && below([*s1, *s2], 61)) {
        return false;
    }
    let zone = match rest.strip_prefix(b".") {
        Some(fraction) => {
            let digits = fraction.iter().take_while(|byte| byte.is_ascii_digit()).count();
            if digits == 0 {
                return false;
            }
            &fraction[digits..]
        }
        None => rest,
    };
    match zone {
        b"Z" | b"z" => true,
        [b'+' | b'-', h1, h2, b':', m1, m2] => below([*h1, *h2], 24) && below([*m1, *m2], 60),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_and_addresses_are_recognised() {
        let cases = [
            (Format::DateTime, "2024-02-29T23:59:59.123Z", true),
            (Format::DateTime, "2024-02-29T23:59:59+02:00", true),
            (Format::DateTime, "2024-02-29T23:59:59", false),
            (Format::DateTime, "2024-02-29 23:59:59Z", false),
            (Format::DateTime, "2023-02-29T00:00:00Z", false),
            (Format::Date, "1900-02-29", false),
            (Format::Date, "2000-02-29", true),
            (Format::Date, "2000-13-01", false),
            (Format::Time, "24:00:00Z", false),
            (Format::Time, "12:00:00.Z", false),
            (Format::Email, "a@b.c", true),
            (Format::Email, "a b@c", false),
            (Format::Email, "a", false),
            (Format::Ipv4, "10.0.0.1", true),
            (Format::Ipv4, "10.0.0.256", false),
            (Format::Ipv6, "::1", true),
        ];
        for (format, text, accepted) in cases {
            assert_eq!(format.accepts(text), accepted, "{format:?} {text}");
        }
    }
}
