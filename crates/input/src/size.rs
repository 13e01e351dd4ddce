//! Numbers of bytes.

/// Reads a size such as `4096`, `1.5K`, `10MB` or `10 MiB`. K, M, G and T are powers of 1024 in every spelling.
///
/// # Errors
/// Says what is expected.
pub fn size(text: &str) -> Result<u64, String> {
    let text = text.trim();
    let number = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = &text[number.len()..];
    if matches!(unit, "Kb" | "Mb" | "Gb" | "Tb") {
        return Err(format!("{unit} may mean bits; write {} for bytes", unit.to_ascii_uppercase()));
    }
    let bytes = factor(unit).and_then(|factor| scaled(number.trim_end(), factor));
    bytes.ok_or_else(|| "expected a number of bytes, such as 4096, 1.5K or 10MiB".to_owned())
}

/// Reads bytes per second: a [`size`] above zero, which `/s` may follow.
///
/// # Errors
/// Says what is expected.
pub fn rate(text: &str) -> Result<u64, String> {
    let text = text.trim();
    match size(text.strip_suffix("/s").unwrap_or(text))? {
        0 => Err("expected at least 1 byte per second".to_owned()),
        bytes => Ok(bytes),
    }
}

fn factor(unit: &str) -> Option<u64> {
    let unit = unit.to_ascii_lowercase();
    match unit.strip_suffix('b').unwrap_or(&unit) {
        "" => Some(1),
        "k" | "ki" => Some(1 << 10),
        "m" | "mi" => Some(1 << 20),
        "g" | "gi" => Some(1 << 30),
        "t" | "ti" => Some(1 << 40),
        _ => None,
    }
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the range is checked")]
fn scaled(number: &str, factor: u64) -> Option<u64> {
    if let Ok(whole) = number.parse::<u64>() {
        return whole.checked_mul(factor);
    }
    // Without a unit, 500.000 is half a million to some and five hundred to others.
    if factor == 1
        && number.split_once('.').is_some_and(|(_, rest)| rest.len() == 3 && rest.parse::<u16>().is_ok())
    {
        return None;
    }
    let bytes = number.parse::<f64>().ok()? * factor as f64;
    (0.0..u64::MAX as f64).contains(&bytes).then(|| bytes.round() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_powers_of_1024() {
        for text in ["10485760", "10M", "10m", "10MB", "10Mi", "10 MiB", "10240k"] {
            assert_eq!(size(text), Ok(10 << 20), "{text}");
        }
        assert_eq!(["1.5K", "1.5e3", "2GB", "0"].map(size), [1536, 1500, 2 << 30, 0].map(Ok));
        assert_eq!(rate("1MiB/s"), Ok(1 << 20));
    }

    #[test]
    fn ambiguous_and_impossible_sizes_are_rejected() {
        for text in ["", "M", "-1", "1,5M", "500.000", "10Mb", "10Mbit", "inf", "99999999999T", "1e30"] {
            assert!(size(text).is_err(), "{text}");
        }
        assert!(rate("0").is_err());
    }
}
