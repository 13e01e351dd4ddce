//! The logical type `decimal`: a JSON number, stored as its unscaled value in big-endian two's complement.
//!
//! Avro's own JSON encoding writes these bytes as characters. That form is read as well, unless a person may have meant it as
//! a number.

use super::tree::{Primitive, Shape, Tree, TypeId};
use super::{Misfit, logical};
use crate::digits::{DIGITS_MAX, Digits, Exact};
use num_bigint::{BigInt, Sign};
use serde_json::Value;

#[derive(Clone, Copy, Debug)]
pub(super) struct Decimal {
    precision: usize,
    scale: usize,
    /// That of a `fixed`.
    pub(super) size: Option<usize>,
}

impl Decimal {
    /// `None` for other types, and for an invalid decimal, which Avro treats as its base type.
    pub(super) fn of(tree: &Tree, id: TypeId) -> Option<Self> {
        let (shape, properties) = (tree.shape(id), &tree.types[id].properties);
        let number = |name| usize::try_from(properties.get(name)?.as_u64()?).ok();
        let (precision, scale) = (number("precision")?, number("scale").unwrap_or(0));
        let size = if let Shape::Fixed(fixed) = shape { Some(fixed.size) } else { None };
        let is_valid =
            logical::attributes(shape, &properties.iter().collect::<Vec<_>>()).contains(&"precision");
        (is_valid && scale.max(size.unwrap_or(0)) <= DIGITS_MAX).then_some(Self { precision, scale, size })
    }

    /// The JSON number. `None` if there are no bytes, or too many to convert.
    pub(super) fn decode(self, bytes: &[u8]) -> Option<String> {
        let unscaled = unscaled(bytes)?;
        let digits = format!("{:0>width$}", unscaled.magnitude().to_string(), width = self.scale + 1);
        let (whole, fraction) = digits.split_at(digits.len() - self.scale);
        let sign = if unscaled.sign() == Sign::Minus { "-" } else { "" };
        Some([sign, whole, if fraction.is_empty() { "" } else { "." }, fraction].concat())
    }

    pub(super) fn encode(self, value: &Value, digits: &Digits) -> Result<Vec<u8>, Misfit> {
        let Value::String(text) = value else {
            return self
                .encode_number(&digits.of(value).unwrap_or_else(|| super::parse::shown(value).into()));
        };
        let Some(bytes) = self.characters(text) else { return self.encode_number(text) };
        // Bytes spell a short number by chance, but hardly a longer one.
        if Exact::parse(text).is_some() && text.len() >= if text.contains('.') { 3 } else { 4 } {
            return self.encode_number(text);
        }
        if text.trim().contains(char::is_control) || text.chars().all(char::is_control) {
            return Ok(bytes);
        }
        Err(Misfit::new(format!(
            "{value} may be a number or the bytes of a decimal: write a number without quotes, such as 12.34"
        )))
    }

    /// The bytes of Avro's JSON encoding, if they are a value of this type.
    fn characters(self, text: &str) -> Option<Vec<u8>> {
        let bytes =
            super::encode::bytes(text).filter(|bytes| self.size.is_none_or(|size| size == bytes.len()))?;
        (unscaled(&bytes)?.magnitude().to_string().len() <= self.precision).then_some(bytes)
    }

    fn encode_number(self, text: &str) -> Result<Vec<u8>, Misfit> {
        let Self { precision, scale, size } = self;
        let unscaled: BigInt =
            Exact::parse(text).and_then(|number| number.unscaled(precision, scale)).ok_or_else(|| {
                Misfit::new(format!(
                    "{text:.80} is not a decimal with precision {precision} and scale {scale}"
                ))
            })?;
        let bytes = unscaled.to_signed_bytes_be();
        let sign = if unscaled.sign() == Sign::Minus { 0xff } else { 0 };
        Ok([vec![sign; size.unwrap_or(0).saturating_sub(bytes.len())], bytes].concat())
    }
}

/// For a type that is no [`Decimal`] but is named like one: the characters of `"12.34"` must not become its bytes.
pub(super) fn reject_unconverted(tree: &Tree, id: TypeId, value: &Value) -> Result<(), Misfit> {
    let cause = match tree.types[id].properties.get("logicalType").and_then(Value::as_str) {
        Some("decimal") => "the schema has no valid precision and scale for this decimal",
        Some("big-decimal") => "big-decimal is only supported as bytes",
        Some(_) | None => return Ok(()),
    };
    let is_binary = matches!(tree.shape(id), Shape::Primitive(Primitive::Bytes) | Shape::Fixed(_));
    if is_binary && (value.is_number() || value.as_str().and_then(Exact::parse).is_some()) {
        return Err(Misfit::new(format!("cannot convert {value}: {cause}")));
    }
    Ok(())
}

fn unscaled(bytes: &[u8]) -> Option<BigInt> {
    (1..=DIGITS_MAX).contains(&bytes.len()).then(|| BigInt::from_signed_bytes_be(bytes))
}
