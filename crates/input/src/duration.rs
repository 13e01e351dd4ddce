//! Lengths of time.

use std::time::Duration;

/// Longer durations are shortened to this, so that adding one to a clock cannot overflow.
const LONGEST: Duration = Duration::from_secs(200 * 365 * 86_400);

/// Reads a duration with units, such as `500ms`, `1.5s`, `1h 30m` or `2days`.
///
/// # Errors
/// Says what is expected.
pub fn duration(text: &str) -> Result<Duration, String> {
    let parsed = humantime::parse_duration(text.trim()).map(|duration| duration.min(LONGEST));
    parsed.map_err(|_| "expected a duration such as 500ms, 30s, 1h30m or 7d".to_owned())
}

/// Reads a [`duration`], or a bare number of seconds.
///
/// # Errors
/// Says what is expected.
pub fn seconds(text: &str) -> Result<Duration, String> {
    with_default_unit(text, "s").map_err(|expected| format!("{expected}, or a number of seconds"))
}

/// Reads a [`duration`], or a bare number of milliseconds.
///
/// # Errors
/// Says what is expected.
pub fn millis(text: &str) -> Result<Duration, String> {
    with_default_unit(text, "ms").map_err(|expected| format!("{expected}, or a number of milliseconds"))
}

fn with_default_unit(text: &str, unit: &str) -> Result<Duration, String> {
    let is_bare = text.trim().bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    // Where seconds are the scale, `5M` does not mean five months.
    duration(&if is_bare { format!("{}{unit}", text.trim()) } else { text.to_ascii_lowercase() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_number_has_the_unit_of_its_flag() {
        let expected = |all: [u64; 4]| all.map(|millis| Ok(Duration::from_millis(millis)));
        assert_eq!(["30", "0.5", "5ms", "5M"].map(seconds), expected([30_000, 500, 5, 300_000]));
        assert_eq!(["30", "0", "30s", "1m 30s"].map(millis), expected([30, 0, 30_000, 90_000]));
        assert!(duration("30").is_err());
        for text in ["", "-1", "1,5s", "1m30", "soon"] {
            assert!(seconds(text).is_err(), "{text}");
        }
    }
}
