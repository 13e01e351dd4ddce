//! Compares names, types and rows with Flink's answers, which `tests/interop/flink` has recorded in `flink/*.flink`.
//!
//! `flink/differences.txt` lists each known difference with its reason. The test fails if the list is not exact.

#![expect(clippy::unwrap_used, reason = "a test may stop at the first surprise")]

#[path = "flink/invariants.rs"]
mod invariants;
mod script;

use formats::json_text::JsonText;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/flink")
}

fn read(name: &str) -> String {
    std::fs::read_to_string(directory().join(name)).unwrap()
}

fn scripts() -> Vec<String> {
    let files = std::fs::read_dir(directory())
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap());
    files
        .filter_map(|file| Some(file.strip_suffix(".sql")?.to_owned()))
        .filter(|name| name != "tables")
        .collect()
}

#[test]
fn results_are_those_of_flink() {
    let mut differences = BTreeSet::new();
    for name in scripts() {
        let (mut definitions, script, answers) =
            (read("tables.sql"), read(&format!("{name}.sql")), read(&format!("{name}.flink")));
        let (mut answers, mut number) = (answers.lines(), 0);
        for statement in script.split_inclusive(";\n").filter(|statement| statement.ends_with(";\n")) {
            if statement.lines().any(|line| line.starts_with("CREATE ") || line.starts_with("SET ")) {
                definitions.push_str(statement);
                continue;
            }
            let events = script::events(&format!("{definitions}{statement}"), &directory());
            let found = compare(statement, &events, &serde_json::from_str(answers.next().unwrap()).unwrap());
            number += 1;
            differences.extend(found.into_iter().map(|difference| format!("{name} {number}: {difference}")));
        }
        assert_eq!(answers.next(), None, "{name}.flink has more answers than queries");
    }
    let listed = read("differences.txt");
    let known: BTreeSet<String> =
        listed.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(str::to_owned).collect();
    let [new, gone] =
        [&differences - &known, &known - &differences].map(|lines| Vec::from_iter(lines).join("\n"));
    assert!(differences == known, "new:\n{new}\n\ngone:\n{gone}");
}

#[test]
fn each_function_is_compared() {
    // Their values change.
    const CLOCK: [&str; 6] =
        ["NOW", "CURRENT_TIMESTAMP", "LOCALTIMESTAMP", "CURRENT_DATE", "CURRENT_TIME", "LOCALTIME"];
    let text: String = scripts().iter().map(|name| read(&format!("{name}.sql"))).collect();
    let code = text.lines().filter(|line| !line.starts_with("--"));
    let words: Vec<&str> =
        code.flat_map(|line| line.split(|c: char| !c.is_ascii_alphanumeric() && c != '_')).collect();
    let events = script::events("SHOW FUNCTIONS", &directory());
    let names: Vec<_> =
        script::of_kind(&events, "insert").iter().map(|row| row.trim_matches(['[', '"', ']'])).collect();
    let missing: Vec<_> =
        names.iter().filter(|name| !words.contains(name) && !CLOCK.contains(name)).collect();
    assert!(names.len() > 100 && missing.is_empty(), "{missing:?}");
}

fn compare(statement: &str, events: &[String], flink: &Value) -> Vec<String> {
    match (script::of_kind(events, "error").first(), flink.get("error")) {
        (Some(_), Some(_)) => return Vec::new(),
        (None, None) => {}
        (Some(ours), None) => {
            let error: Value = serde_json::from_str(ours).unwrap();
            return vec![format!("only Ottla fails: {}", error["message"])];
        }
        (None, Some(_)) => return vec!["only Flink fails".to_owned()],
    }
    let result: Value = serde_json::from_str(script::of_kind(events, "result")[0]).unwrap();
    let ours = result["columns"]
        .as_array()
        .unwrap()
        .iter()
        .map(|column| column_of(&column["name"], &column["type"]));
    let theirs = flink["columns"].as_array().unwrap().iter().map(|column| column_of(&column[0], &column[1]));
    let (ours, theirs): (Vec<_>, Vec<_>) = (ours.collect(), theirs.collect());
    let mut rows: Vec<Value> =
        script::of_kind(events, "insert").iter().map(|row| digits(JsonText::parse(row).unwrap())).collect();
    let mut expected: Vec<Value> = flink["rows"]
        .as_array()
        .unwrap()
        .iter()
        .map(|row| digits(JsonText::parse(&row.to_string()).unwrap()))
        .collect();
    if (ours.len(), rows.len()) != (theirs.len(), expected.len()) {
        return vec![format!("{ours:?} {rows:?}, and in Flink {theirs:?} {expected:?}")];
    }
    if !is_ordered(statement) {
        [&mut rows, &mut expected].into_iter().for_each(|rows| rows.sort_by_key(Value::to_string));
    }
    let mut differences = Vec::new();
    for (index, (ours, theirs)) in ours.iter().zip(&theirs).enumerate() {
        differences.extend((ours != theirs).then(|| format!("{ours:?}, and in Flink {theirs:?}")));
        let cells = rows
            .iter()
            .zip(&expected)
            .filter(|(row, expected)| !is_equal(&row[index], &expected[index], &ours.1));
        differences.extend(cells.map(|(row, expected)| {
            format!("{} of {}: {}, and in Flink {}", ours.0, row[0], row[index], expected[index])
        }));
    }
    differences
}

/// Whether it has an `ORDER BY` outside all parentheses.
fn is_ordered(statement: &str) -> bool {
    let is_outside = |before: &str| before.matches('(').count() == before.matches(')').count();
    statement.match_indices("ORDER BY").any(|(at, _)| is_outside(&statement[..at]))
}

/// Ottla's types have no lengths and no `NOT NULL`.
fn column_of(name: &Value, data_type: &Value) -> (String, String) {
    let mut data_type = data_type.as_str().unwrap().replace(" NOT NULL", "");
    for (sized, plain) in
        [("VARCHAR(", "STRING"), ("CHAR(", "STRING"), ("VARBINARY(", "BYTES"), ("BINARY(", "BYTES")]
    {
        while let Some((before, after)) = data_type.split_once(sized) {
            data_type = format!("{before}{plain}{}", after.split_once(')').unwrap().1);
        }
    }
    (name.as_str().unwrap().to_owned(), data_type)
}

/// Numbers become their text, so that all digits are compared.
fn digits(value: JsonText<'_>) -> Value {
    if let Some(items) = value.items() {
        items.map(digits).collect()
    } else if let Some(members) = value.members() {
        members.map(|(key, value)| (key.string().unwrap().into_owned(), digits(value))).collect()
    } else if value.raw().starts_with(|c: char| c == '-' || c.is_ascii_digit()) {
        value.raw().into()
    } else {
        serde_json::from_str(value.raw()).unwrap()
    }
}

/// Java prints some numbers with more digits than they need, and its functions may differ from Rust's in the last bit.
fn is_equal(ours: &Value, theirs: &Value, data_type: &str) -> bool {
    let bits = |value: &Value| match data_type {
        "DOUBLE" => value.as_str()?.parse().ok().map(f64::to_bits),
        "FLOAT" => value.as_str()?.parse().ok().map(f32::to_bits).map(u64::from),
        _ => None,
    };
    ours == theirs
        || bits(ours)
            .zip(bits(theirs))
            .is_some_and(|(a, b)| a.abs_diff(b) <= u64::from(data_type == "DOUBLE"))
}
