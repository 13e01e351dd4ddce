//! Scripts, output formats, the shell and the limits of the worker.

use crate::harness::{OTTLA, run};
use std::process::Command;

const FILE: &str = r#"{"name":"=1+1","n":-5,"tags":["a"]}
{"name":"two\nlines \u001b[0m","n":12345678901234567}
{"name":""}
"#;

/// Runs `ottla sql` with the table `t`.
fn sql(arguments: &[&str], input: &str) -> (i32, String, String) {
    crate::harness::require_worker();
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("t.jsonl"), FILE).unwrap();
    let script = "\u{feff}-- the count\r\nSELECT COUNT(*) AS n\r\nFROM t;\r\n".encode_utf16();
    std::fs::write(directory.path().join("count.sql"), script.flat_map(u16::to_le_bytes).collect::<Vec<_>>())
        .unwrap();
    run(
        Command::new(OTTLA)
            .current_dir(directory.path())
            .args(["sql", "--input", "t=t.jsonl"])
            .args(arguments),
        input,
    )
}

#[test]
fn text_stays_text_and_numbers_keep_their_digits_in_each_format() {
    let output = |format| sql(&["SELECT * FROM t", "--format", format], "").1;
    let table = r#"name                  n                  tags
=1+1                  -5                 ["a"]
two\nlines \u{1b}[0m  12345678901234567  NULL
                      NULL               NULL
"#;
    assert_eq!(output("table"), table);
    let json = r#"{"name":"=1+1","n":-5,"tags":["a"]}
{"name":"two\nlines \u001b[0m","n":12345678901234567,"tags":null}
{"name":"","n":null,"tags":null}
"#;
    assert_eq!(output("json"), json);
    assert_eq!(
        output("csv"),
        "name,n,tags\n'=1+1,-5,\"[\"\"a\"\"]\"\n\"two\nlines \u{1b}[0m\",12345678901234567,\n\"\",,\n"
    );
}

#[test]
fn a_script_comes_from_a_file_or_standard_input_and_ends_at_its_first_error() {
    assert_eq!(sql(&["-f", "count.sql"], ""), (0, "n\n3\n".to_owned(), String::new()));
    let (exit, output, error) = sql(&[], "SELECT 1 AS a;\nSELECT nam FROM t; SELECT 2");
    assert_eq!((exit, output.as_str()), (1, "a\n1\n"));
    assert_eq!(
        error,
        "ottla: line 2, column 8: unknown column `nam`; did you mean `name`? (columns are inferred from a sample, and \
         CREATE TABLE can declare others)\n  SELECT nam FROM t; SELECT 2\n         ^\n"
    );
    assert_eq!(sql(&["SELECT 1; SELECT ("], "").1, "", "a syntax error runs nothing");
    assert_eq!(sql(&["SELECT 1", "--input", "t=other"], "").0, 2);
}

#[test]
fn a_query_fails_at_its_memory_limit() {
    let query = "SELECT CHAR_LENGTH(REPEAT('x', 40000000)) > 0 AS fits";
    assert_eq!(sql(&[query], "").1, "fits\ntrue\n");
    let (exit, _, error) = sql(&[query, "--memory", "32M"], "");
    assert!(exit == 1 && error.contains("more than 32 MiB of memory"), "{error}");
    assert!(sql(&["SELECT REPEAT('x', 1000000000)"], "").2.contains("more than 512 MiB"));
}

#[test]
#[ignore = "needs script, of util-linux"]
fn the_shell_keeps_definitions_and_continues_after_an_error() {
    crate::harness::require_worker();
    let lines = "CREATE VIEW v AS SELECT n + 1 AS next FROM t; SELECT nope;\nSELECT MIN(next) * 1000 AS least\nFROM v;\nexit\n";
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("t.jsonl"), FILE).unwrap();
    // `script` gives it a terminal.
    let mut terminal = Command::new("script");
    terminal.current_dir(directory.path()).env("OTTLA", OTTLA).args([
        "-qec",
        r#""$OTTLA" sql --input t=t.jsonl"#,
        "/dev/null",
    ]);
    let (exit, screen, _) = run(&mut terminal, lines);
    assert!(
        exit == 0 && screen.contains("unknown column `nope`") && screen.contains("-4000\r\n(1 row)"),
        "{screen}"
    );
}

#[test]
fn a_missing_worker_is_named_with_its_remedy() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let root = directory.path().canonicalize().unwrap();
    let install = format!("`cargo install --locked --path crates/worker --root {}`", root.display());
    for (folder, remedy) in [("bin", &*install), ("quick/deps", "`cargo build --profile quick -p ottla-sql`")]
    {
        std::fs::create_dir_all(root.join(folder)).unwrap();
        let program = root.join(folder.trim_end_matches("/deps")).join("ottla");
        std::fs::hard_link(OTTLA, &program).unwrap();
        let (exit, _, error) = run(Command::new(program).args(["sql", "SELECT 1"]), "");
        assert!(exit == 1 && error.contains(remedy) && error.matches("cargo ").count() == 1, "{error}");
    }
}
