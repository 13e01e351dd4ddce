//! The final table in a topic of results, in a form that does not depend on the engine that wrote it.

use crate::Done;
use crate::reader::{Polled, Reader};
use serde_json::{Map, Value};
use std::collections::HashMap;
use std::hash::Hash;
use std::io::Write as _;
use std::str::FromStr;

const TIMEOUT_MS: i32 = 120_000;

/// How records change the table.
#[derive(Clone, Copy)]
pub enum Encoding {
    Append,
    Upsert,
    Debezium,
}

impl FromStr for Encoding {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        match name {
            "append" => Ok(Self::Append),
            "upsert" => Ok(Self::Upsert),
            "debezium" => Ok(Self::Debezium),
            _ => Err(format!("{name} is not an encoding")),
        }
    }
}

/// Prints the number of rows, and the sum of their hashes.
pub fn digest(node: &str, topic: &str, encoding: Encoding) -> Done {
    let rows = read(node, topic, encoding, |row| hash(&row))?;
    let sum = rows
        .iter()
        .fold(0_u64, |sum, (row, count)| sum.wrapping_add(row.wrapping_mul(count.cast_unsigned())));
    println!("rows={} digest={sum:016x}", rows.values().sum::<i64>());
    Ok(())
}

/// Prints the distinct rows in order, each with its count.
pub fn print(node: &str, topic: &str, encoding: Encoding) -> Done {
    let mut rows = Vec::from_iter(read(node, topic, encoding, |row| row)?);
    rows.sort();
    let mut out = std::io::BufWriter::new(std::io::stdout().lock());
    rows.iter().try_for_each(|(row, count)| writeln!(out, "{row} {count}"))?;
    Ok(out.flush()?)
}

/// How often each row is in the table. `keep` reduces a row to what the caller needs.
fn read<T: Eq + Hash>(
    node: &str,
    topic: &str,
    encoding: Encoding,
    keep: impl Fn(String) -> T,
) -> Done<HashMap<T, i64>> {
    let (mut reader, mut counts, mut by_key) = (Reader::new(node, topic)?, HashMap::new(), HashMap::new());
    let mut add = |row, count| *counts.entry(row).or_default() += count;
    loop {
        let (key, value) = match reader.poll(TIMEOUT_MS)? {
            Polled::Record { key, value } => (key, value),
            Polled::End => break,
            Polled::Timeout => return Err(format!("reading {topic} has timed out").into()),
        };
        let value: Option<Map<String, Value>> =
            value.map(|json| serde_json::from_slice(&json)).transpose()?;
        match (encoding, value) {
            (Encoding::Append, Some(row)) => add(keep(canonical(row)), 1),
            (Encoding::Upsert, Some(row)) => drop(by_key.insert(key, keep(canonical(row)))),
            (Encoding::Upsert, None) => drop(by_key.remove(&key)),
            (Encoding::Debezium, Some(mut change)) => {
                for (field, count) in [("before", -1), ("after", 1)] {
                    if let Some(Value::Object(row)) = change.remove(field) {
                        add(keep(canonical(row)), count);
                    }
                }
            }
            (Encoding::Append | Encoding::Debezium, None) => {
                return Err(format!("{topic} has a tombstone").into());
            }
        }
    }
    by_key.into_values().for_each(|row| add(row, 1));
    counts.retain(|_, count| *count != 0);
    Ok(counts)
}

/// Equal rows get equal text: fields are sorted, the decimal `1E+2` is `100`, and times have no trailing zeros. No
/// result has a decimal of more than 15 digits, so doubles tell them apart.
fn canonical(mut row: Map<String, Value>) -> String {
    for value in row.values_mut() {
        match value {
            Value::Number(number) if number.is_f64() => {
                let whole = number.as_f64().filter(|number| number.fract() == 0.0);
                whole.into_iter().for_each(|whole| *value = Value::from(whole as i64));
            }
            Value::String(text) if is_timestamp_with_fraction(text) => {
                text.truncate(text.trim_end_matches('0').trim_end_matches('.').len());
            }
            _ => {}
        }
    }
    Value::Object(row).to_string()
}

fn is_timestamp_with_fraction(text: &str) -> bool {
    matches!(text.as_bytes().get(10..20), Some([b' ', _, _, b':', _, _, b':', _, _, b'.']))
}

/// FNV-1a with a final mix, because hashes are added. Digests are recorded, so the function must not change.
fn hash(row: &str) -> u64 {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = row.bytes().fold(0xcbf2_9ce4_8422_2325, step);
    let hash = (hash ^ (hash >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    hash ^ (hash >> 32)
}

#[cfg(test)]
mod tests {
    fn canonical(json: &str) -> Option<String> {
        serde_json::from_str(json).ok().map(super::canonical)
    }

    #[test]
    fn the_spelling_of_a_value_does_not_matter() {
        let flink = canonical(r#"{"n":1E+2,"d":0.5,"ts":"2026-01-01 00:00:10"}"#);
        assert!(flink.is_some());
        assert_eq!(flink, canonical(r#"{"ts":"2026-01-01 00:00:10.000","d":0.500,"n":100}"#));
    }

    #[test]
    fn the_type_of_a_value_matters() {
        assert_ne!(canonical(r#"{"n":1}"#), canonical(r#"{"n":"1"}"#));
    }
}
