//! The statements, options and settings around the queries of Flink scripts.

use super::node::Node;
use super::revisions::KEEP;

const INPUT: &str = "CREATE TABLE t (n INT, at TIMESTAMP_LTZ(3) METADATA FROM 'timestamp', h MAP<STRING, BYTES> METADATA FROM 'headers')
    WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json', 'sink.parallelism' = '4');";

fn with_input() -> Node {
    let node = Node::new(&[]);
    node.topics("t", 1);
    node.start(&format!("{INPUT} INSERT INTO t SELECT n, TO_TIMESTAMP_LTZ(n, 0), MAP['a', x'62'] FROM (VALUES (1), (2), (3)) AS v (n)"));
    node
}

#[test]
fn a_closed_output_hides_neither_a_failure_nor_work_that_is_left() {
    let node = with_input();
    let exit = |arguments: &[&str]| {
        let (_, closed) = std::io::pipe().unwrap();
        node.command(arguments).stdout(closed).output().unwrap().status.code()
    };
    assert_eq!(exit(&["sql", "SELECT 1; -- all"]), Some(0));
    assert_eq!(exit(&["sql", "--follow", "SELECT * FROM t"]), Some(0));
    assert_eq!(exit(&["consume", "t"]), Some(0));
    assert_eq!(exit(&["sql", "SELECT * FROM t; CREATE TABLE o AS SELECT * FROM t"]), Some(1));
    node.start("CREATE TABLE quotients AS SELECT 6 / (n - 2) AS n FROM t");
    node.warns("quotients", "dead-letters", "zero");
    assert_eq!(exit(&["redrive", "sql.quotients"]), Some(1));
}

#[test]
fn a_statement_set_starts_a_job_for_each_insert_or_none() {
    let mut node = with_input();
    assert_eq!(node.records("t", "%T,%h,%v;"), r#"1000,a=b,{"n":1};2000,a=b,{"n":2};3000,a=b,{"n":3};"#);
    let script = |column| {
        format!("SET parallelism.default=2; SET 'pipeline.name' = 'My job'; {INPUT} CREATE DATABASE dw; USE dw;
             CREATE TABLE o WITH ('topic' = 'x') LIKE t (EXCLUDING METADATA); ALTER TABLE o SET ('topic' = 'o');
             ALTER TABLE o ADD m INT; CREATE VIEW v AS SELECT t.n FROM default_database.t;
             EXECUTE STATEMENT SET BEGIN INSERT INTO o SELECT v.n, 0 FROM v WHERE n = 1;
             INSERT INTO dw.o (m) SELECT {column} FROM dw.v WHERE n > 2; END")
    };
    let refused = node.query(&script("x"));
    assert!(refused.contains("line 6, column 42: unknown column"), "{refused}");
    assert_eq!(node.query("SHOW JOBS"), "");
    let said = node.start(&script("n"));
    assert!(
        ["'parallelism.default' has no effect", "'sink.parallelism' has no effect", "job My-job-2 created"]
            .iter()
            .all(|part| said.contains(part)),
        "{said}"
    );
    node.restart(|_| ());
    node.say("produce t", r#"{"n":4}"#);
    node.shows("SELECT * FROM o ORDER BY m", "1,0 ,3 ,4");
    let both = "CREATE TABLE b (x INT); CREATE OR REPLACE TABLE b (n INT, origin STRING METADATA FROM 'topic')
        WITH ('topic' = 't;o', 'format' = 'json', 'value.format' = 'raw'); SELECT origin, SUM(n) FROM b GROUP BY origin ORDER BY 1";
    assert_eq!(node.query(both), "o,1 t,10");
}

#[test]
fn a_table_starts_where_its_options_say() {
    let node = with_input();
    node.start(&format!("{INPUT} CREATE TABLE seen AS SELECT n % 2 AS odd, COUNT(*) AS c, NOW() AS at FROM t GROUP BY n % 2 HAVING COUNT(*) < 3"));
    let query = |options: &str| format!("SELECT n FROM t /*+ OPTIONS('scan.startup.mode' = {options}) */");
    node.shows(&(INPUT.to_owned() + &query("'group-offsets', 'properties.group.id' = 'sql.seen'")), "");
    let cases = [
        ("'timestamp', 'scan.startup.timestamp-millis' = '1001'", "2 3"),
        ("'specific-offsets', 'scan.startup.specific-offsets' = 'partition:0,offset:2'", "3"),
        (
            "'group-offsets', 'properties.group.id' = 'new', 'properties.auto.offset.reset' = 'earliest'",
            "1 2 3",
        ),
    ];
    for (at, (options, rows)) in cases.into_iter().enumerate() {
        assert_eq!(node.query(&(INPUT.to_owned() + &query(options))), rows);
        node.start(&format!("{INPUT} CREATE TABLE o{at} AS {}", query(options)));
        assert_eq!(node.query(&format!("SELECT n FROM o{at}")), rows);
    }
    assert!(
        node.query(&(INPUT.to_owned() + &query("'group-offsets', 'properties.group.id' = 'new'")))
            .contains("no valid offset for t-0")
    );
    node.say("produce t", "{\"n\":4}\n{\"n\":5}\n");
    node.shows("SELECT odd, c FROM seen WHERE at IS NOT NULL", "0,2");
}

#[test]
fn a_result_with_another_key_than_its_groups_may_have_the_clock() {
    let node = with_input();
    node.start(&format!("{INPUT} CREATE TABLE o (k BIGINT PRIMARY KEY NOT ENFORCED, c BIGINT, seen TIMESTAMP(3)) WITH ('connector' = 'upsert-kafka');
         INSERT INTO o SELECT SUM(n) + 1, COUNT(*), CURRENT_TIMESTAMP FROM t GROUP BY n % 2"));
    node.say("produce t", r#"{"n":4}"#);
    node.shows("SELECT k, c FROM o WHERE seen IS NOT NULL ORDER BY k", "5,2 7,2");
}

#[test]
fn an_unchanged_statement_keeps_its_job_when_the_script_is_edited() {
    let node = with_input();
    let run = |numbers: [i32; 2]| {
        node.start(&format!(
            "{INPUT} CREATE TABLE o (n INT); {}",
            numbers.map(|n| format!("INSERT INTO o SELECT n FROM t WHERE n = {n};")).concat()
        ))
    };
    node.start(&format!("{INPUT} CREATE TABLE o (n INT); INSERT INTO o SELECT n FROM t WHERE n = 2"));
    assert!(run([1, 2]).contains("job o-2 created"));
    assert!(!run([2, 1]).contains("not in this script"));
    let said =
        node.start(&format!("{INPUT} CREATE TABLE o (n INT); INSERT INTO o SELECT n FROM t WHERE n = 1"));
    assert!(said.contains("the job o is not in this script"), "{said}");
    assert_eq!(node.query("SELECT n FROM o ORDER BY n"), "1 2");
}

#[test]
fn a_rebuild_for_an_edited_statement_does_not_repeat_the_rows_of_the_others() {
    let node = Node::new(&[]);
    for (topic, n) in [("a", 1), ("b", 2), ("c", 3)] {
        node.say(&format!("produce {topic}"), &format!(r#"{{"n":{n}}}"#));
    }
    let run = |second: &str, options: &[&str]| {
        let inserts = ["a", second].map(|topic| format!("INSERT INTO o SELECT n FROM {topic};")).concat();
        node.script(&format!("{KEEP} CREATE TABLE o (n BIGINT); {inserts}"), options)
    };
    assert_eq!(run("b", &["--wait"]).0, 0);
    assert!(run("c", &["--wait"]).1.contains("--rebuild recomputes it"));
    let (exit, said) = run("c", &["--wait", "--rebuild"]);
    assert!(exit == 0 && said.contains("job o is unchanged, and is not rebuilt"), "{said}");
    assert_eq!(node.query("SELECT n FROM o ORDER BY n"), "1 2 3");
    // A rebuild would change the result of a job that has rejected a record.
    node.say("produce a", "not JSON");
    assert_eq!(run("c", &["--wait"]).0, 0);
    let (exit, said) = run("b", &["--wait", "--rebuild"]);
    assert!(exit == 1 && said.contains("are not rebuilt: o. "), "{said}");
    assert_eq!(run("c", &["--wait", "--rebuild"]).0, 1);
    // Either job may be that of the only statement.
    let (exit, said) =
        node.script("CREATE TABLE o (n BIGINT); INSERT INTO o SELECT -n FROM c", &["--rebuild"]);
    assert!(exit == 1 && said.contains("an edit of the job o or o-2"), "{said}");
    // A new target needs the rows of all statements.
    node.say("topic delete o", "");
    assert_eq!(run("b", &["--wait", "--rebuild"]).0, 0);
    assert_eq!(node.query("SELECT n FROM o ORDER BY n"), "1 2");
}

/// A statement set. `3>o` copies the numbers that end in 3 to `o`, `3>o!` is an edit of that, and `=x` and `=`
/// set and reset `pipeline.name`.
fn set_of(statements: &str) -> String {
    let statement = |short: &str| match (short.strip_prefix('='), short.split_once('>')) {
        (Some(""), _) => "RESET 'pipeline.name';".to_owned(),
        (Some(name), _) => format!("SET 'pipeline.name' = '{name}';"),
        (None, parts) => {
            let (digit, target) = parts.unwrap();
            let (target, sign) = target.strip_suffix('!').map_or((target, ""), |target| (target, "-"));
            format!("INSERT INTO {target} SELECT {sign}n FROM t WHERE n % 10 = {digit};")
        }
    };
    format!("EXECUTE STATEMENT SET BEGIN {} END;", String::from_iter(statements.split(' ').map(statement)))
}

const TARGETS: &str =
    "SET 'ottla.old-rows' = 'keep'; CREATE TABLE t (n INT); CREATE TABLE o (n INT); CREATE TABLE q (n INT);";

/// Runs a script that has to be refused, with all jobs as they were.
#[track_caller]
fn refused(node: &Node, script: &str) -> String {
    let revisions = || ["o", "o-2"].map(|name| node.job(name)["revision"].as_i64().unwrap());
    let before = revisions();
    let (exit, said) = node.script(&format!("{TARGETS} {script}"), &[]);
    assert!(exit == 1 && !said.contains("replaced") && !said.contains("created"), "{script}: {said}");
    assert_eq!(revisions(), before, "{script}");
    said
}

#[test]
fn a_changed_statement_never_gets_the_positions_of_another() {
    let node = with_input();
    let run = |statements| node.start(&format!("{TARGETS} {}", set_of(statements)));
    run("1>o 2>o");
    let cases = [
        ("3>q 3>o 1>o 2>o!", "o-2"),
        ("2>o 3>o", "o"),
        ("2>o! 1>o", "o-2"),
        ("2>o!", "o or o-2"),
        ("1>o! 2>o!", "o or o-2"),
        ("3>o =o-2 2>o!", "o"),
    ];
    for (statements, jobs) in cases {
        let (set, expected) = (set_of(statements), format!("an edit of the job {jobs}, so"));
        for script in [set.replace("EXECUTE STATEMENT SET BEGIN", "").replace("END;", ""), set] {
            let said = refused(&node, &script);
            assert!(said.contains(&expected), "{statements}: {said}");
        }
    }
    // A shell sends this much of a set before the rest.
    refused(&node, &set_of("1>o 3>o").replace("END;", ""));
    // Rows without a job are no statement of the family.
    let constants = "INSERT INTO o VALUES (7); INSERT INTO o SELECT 8;";
    assert!(node.start(&format!("{TARGETS} {constants} {}", set_of("1>o! 2>o"))).contains("job o replaced"));
    assert!(run("3>o =o-2 2>o! = 1>o!").contains("job o-3 created"));
    node.say("produce t", "{\"n\":11}\n{\"n\":12}\n{\"n\":13}\n");
    run("3>o 2>o! 1>o!");
    assert_eq!(node.query("SELECT n FROM o ORDER BY n"), "-12 -11 1 2 3 7 8 13");
    // The last statement is in the place of the highest number, which was first in the script.
    assert!(refused(&node, &set_of("1>o! 2>o! 3>o!")).contains("`ottla job delete o-3`"));
    node.say("job delete o-3", "");
    run("1>o! 2>o! 3>o!");
    assert_eq!(node.query("SELECT n FROM o WHERE n < 0 ORDER BY n"), "-13 -12 -11 -3");
    assert!(run("=o 1>o").contains("job o replaced"));
}

#[test]
fn the_statements_of_a_named_set_continue_the_jobs_of_their_targets() {
    let node = with_input();
    let script = |statements| format!("SET 'pipeline.name' = 'p'; {TARGETS} {}", set_of(statements));
    node.start(&script("1>o 2>q"));
    let said = node.start(&script("2>q!"));
    assert!(said.contains("job p-2 replaced") && said.contains("the job p is not in this script"), "{said}");
    assert!(node.start(&script("3>o 1>o 2>q")).contains("job p-3 created"));
    let (exit, said) = node.script(&script("1>o! 2>q"), &[]);
    let remedy =
        "SET 'pipeline.name' = 'p-3' directly before the statement, and SET 'pipeline.name' = 'p' after";
    assert!(exit == 1 && said.contains(remedy), "{said}");
    node.start(&script("=p 1>o! =p 2>q 3>o"));
    node.say("produce t", "{\"n\":11}\n{\"n\":12}\n{\"n\":13}\n");
    node.shows("SELECT n FROM o ORDER BY n", "-11 1 3 13");
    node.shows("SELECT n FROM q ORDER BY n", "2 12");
    let (exit, said) = node.script(&script("1>x").replace("TABLE q", "TABLE x"), &[]);
    assert!(exit == 1 && said.contains("the job p exists, and writes o: SET 'pipeline.name'"), "{said}");
}

#[test]
fn two_tables_do_not_share_a_job() {
    let node = with_input();
    let table = |name| format!("CREATE OR REPLACE TABLE {name} AS SELECT n FROM t;");
    let (exit, said) = node.script(&format!("SET 'pipeline.name' = 'p'; {} {}", table("a"), table("b")), &[]);
    assert!(exit == 1 && said.contains("an earlier statement has the job p for another table"), "{said}");
    assert_eq!(node.query("SHOW JOBS"), "");
}

#[test]
fn a_statement_that_loses_its_name_gets_no_second_job() {
    let node = with_input();
    node.start(&format!("{TARGETS} {}", set_of("1>o 2>o =x 3>o")));
    let (exit, said) = node.script(&format!("{TARGETS} {}", set_of("1>o 2>o 3>o")), &["--wait"]);
    assert!(exit == 1 && said.contains("put SET 'pipeline.name' = 'x' before it"), "{said}");
    assert_eq!(node.query("SELECT n FROM o ORDER BY n"), "1 2 3");
}
