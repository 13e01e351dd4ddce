//! Exact decimal numbers for `multipleOf`: 0.3 is a multiple of 0.1, although their binary forms say otherwise.

/// `digits` times ten to the power of `exponent`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Decimal {
    digits: i128,
    exponent: i64,
}

impl Decimal {
    /// Reads a JSON number. `None`: it has more digits than fit.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let fraction = fraction.trim_end_matches('0');
        let digits = if fraction.is_empty() {
            whole.parse().ok()?
        } else {
            [whole, fraction].concat().parse().ok()?
        };
        let exponent = i64::from(exponent.parse::<i32>().ok()?) - i64::try_from(fraction.len()).ok()?;
        Some(Self { digits, exponent })
    }

    pub(super) fn is_zero(self) -> bool {
        self.digits == 0
    }

    /// Whether the number is `unit` times an integer. False if that takes more than 38 digits to find out.
    pub(super) fn is_multiple_of(self, unit: Self) -> bool {
        if self.digits == 0 || unit.digits == 0 {
            return self.digits == 0;
        }
        let lowest = self.exponent.min(unit.exponent);
        let aligned = |number: Self| {
            let zeros = u32::try_from(number.exponent - lowest).ok()?;
            number.digits.checked_mul(10_i128.checked_pow(zeros)?)
        };
        match (aligned(self), aligned(unit)) {
            (Some(value), Some(unit)) => value.checked_rem(unit) == Some(0),
            // The value is larger than the unit by more than 38 digits: its zeros decide.
            (None, Some(unit)) => unit_divides_power_of_ten(self.digits, unit),
            (_, None) => false,
        }
    }
}

/// Whether `unit` divides `digits` followed by very many zeros: what is left of it without the factors 2 and 5 has to
/// divide `digits`.
fn unit_divides_power_of_ten(digits: i128, mut unit: i128) -> bool {
    for factor in [2, 5] {
        while unit % factor == 0 {
            unit /= factor;
        }
    }
    digits.checked_rem(unit) == Some(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn multiples_are_exact() {
        let cases = [
            ("0.3", "0.1", true),
            ("0.35", "0.1", false),
            ("10", "0.5", true),
            ("-7.5", "2.5", true),
            ("0", "3", true),
            ("1e300", "3", false),
            ("3e300", "12", true),
            ("1e-300", "1", false),
            ("1", "0", false),
            ("4.00", "2", true),
        ];
        for (value, unit, expected) in cases {
            let [value, unit] = [value, unit].map(|text| Decimal::parse(text).unwrap());
            assert_eq!(value.is_multiple_of(unit), expected, "{value:?} {unit:?}");
        }
        assert_eq!(Decimal::parse(&"9".repeat(50)), None);
    }
}
