//! The exact digits of JSON numbers, for the integers and decimals of Avro and Protobuf.
//!
//! `serde_json` keeps them only with a feature that would change its numbers for every crate of a program.

use crate::json_text::tokens;
use crate::schema::RecordError;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The most digits of a number, which bounds the time for converting it.
pub(crate) const DIGITS_MAX: usize = 1_000;
/// A double preserves this many decimal digits.
const DOUBLE_DIGITS: usize = 15;

/// The source text of numbers that a `Value` may have rounded, by the address of their node.
#[derive(Debug, Default)]
pub(crate) struct Digits(BTreeMap<*const Value, String>);

impl Digits {
    /// Parses JSON. The value is only lent to `read`, because its nodes must not move.
    pub(crate) fn parse<T>(
        json: &str,
        read: impl FnOnce(&Value, &Self) -> Result<T, RecordError>,
    ) -> Result<T, RecordError> {
        let parse = |text: &str| {
            serde_json::from_str::<Value>(text)
                .map_err(|error| RecordError(format!("the record is not JSON: {error}")))
        };
        let (value, mut digits) = (parse(json)?, Self::default());
        if tokens(json).any(may_be_rounded) {
            let quote = |token| if may_be_rounded(token) { ["\"", token, "\""] } else { ["", token, ""] };
            digits.add(&value, parse(&tokens(json).flat_map(quote).collect::<String>())?);
        }
        read(&value, &digits)
    }

    /// The text of a number.
    pub(crate) fn of(&self, value: &Value) -> Option<Cow<'_, str>> {
        let source = self.0.get(&std::ptr::from_ref(value)).map(Cow::from);
        source.or_else(|| Some(value.as_number()?.to_string().into()))
    }

    /// `quoted` is the same value with long numbers as strings.
    fn add(&mut self, value: &Value, quoted: Value) {
        match (value, quoted) {
            (Value::Number(_), Value::String(text)) => drop(self.0.insert(value, text)),
            (Value::Array(items), Value::Array(quoted)) => {
                items.iter().zip(quoted).for_each(|(value, quoted)| self.add(value, quoted));
            }
            (Value::Object(members), Value::Object(quoted)) => {
                members.values().zip(quoted).for_each(|(value, (_, quoted))| self.add(value, quoted));
            }
            _ => {}
        }
    }
}

fn may_be_rounded(token: &str) -> bool {
    matches!(token.as_bytes(), [b'-' | b'0'..=b'9', ..])
        && (token.len() > DOUBLE_DIGITS || token.contains(['e', 'E']))
        && token.parse::<i64>().is_err()
}

/// A decimal number such as `-12.30` or `1e3`.
pub(crate) struct Exact {
    is_negative: bool,
    /// Without zeros at either end; empty for zero.
    digits: String,
    exponent: i64,
}

impl Exact {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = [whole, fraction].concat();
        if all.is_empty() || !all.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let digits = all.trim_end_matches('0');
        let shift = i64::try_from(whole.len()).ok()? - i64::try_from(digits.len()).ok()?;
        let exponent = i64::from(exponent.parse::<i32>().ok()?) + shift;
        Some(Self {
            is_negative: text.starts_with('-'),
            digits: digits.trim_start_matches('0').to_owned(),
            exponent,
        })
    }

    /// The number times 10^`scale`. `None` unless that is an integer of at most `precision` digits that `T` can hold.
    pub(crate) fn unscaled<T: std::str::FromStr>(&self, precision: usize, scale: usize) -> Option<T> {
        if self.digits.is_empty() {
            return "0".parse().ok();
        }
        let zeros = usize::try_from(self.exponent + i64::try_from(scale).ok()?).ok()?;
        if self.digits.len() + zeros > precision.min(DIGITS_MAX) {
            return None;
        }
        [if self.is_negative { "-" } else { "" }, &self.digits, &"0".repeat(zeros)].concat().parse().ok()
    }
}

/// An integer, which may be written as `1.0` or `1e3`. It is never rounded.
pub(crate) fn integer<T: std::str::FromStr>(text: &str) -> Option<T> {
    text.parse().ok().or_else(|| Exact::parse(text)?.unscaled(DIGITS_MAX, 0))
}
