//! Change events find their rows, above all in tables without a primary key, or stop the query or the job.

use super::keys::TABLE;
use super::node::Node;
use crate::harness::eventually;

#[test]
fn change_events_may_share_a_record_key() {
    let node = Node::new(&[]);
    let debezium = [
        r#"{"op":"c","after":{"id":1,"v":1}}"#,
        r#"{"op":"c","after":{"id":2,"v":2}}"#,
        r#"{"op":"c","after":{"id":3,"v":3}}"#,
        r#"{"op":"d","before":{"id":1}}"#,
        "",
        r#"{"op":"u","before":{"id":2},"after":{"id":4,"v":5}}"#,
    ];
    let canal = [
        r#"{"type":"INSERT","data":[{"id":"1","v":"1"},{"id":"2","v":null},{"id":"3","v":"3"}]}"#,
        r#"{"type":"ALTER","data":null}"#,
        r#"{"type":"DELETE","data":[{"v":"1","id":"1"}]}"#,
        r#"{"type":"UPDATE","data":[{"id":"4","v":"5"}],"old":[{"id":"2","v":null}]}"#,
    ];
    let ogg = [
        r#"{"op_type":"I","after":{"id":3,"v":3}}"#,
        r#"{"op_type":"I","after":{"id":2,"v":5}}"#,
        r#"{"op_type":"U","before":{"id":2,"v":5},"after":{"id":4,"v":5}}"#,
    ];
    let maxwell = [
        r#"{"type":"insert","data":{"id":3,"v":3}}"#,
        r#"{"type":"insert","data":{"id":4,"v":1}}"#,
        r#"{"type":"update","data":{"id":4,"v":5},"old":{"v":1}}"#,
    ];
    for (name, events) in
        [("debezium", &debezium[..]), ("canal", &canal), ("ogg", &ogg), ("maxwell", &maxwell)]
    {
        node.topics(name, 1);
        let with = format!("WITH ('topic' = '{name}', 'format' = '{name}-json')");
        node.start(&format!("{TABLE} {with}; CREATE TABLE {name}2 (PRIMARY KEY (id) NOT ENFORCED) WITH ('format' = '{name}-json') AS SELECT * FROM t"));
        node.write(name, &Vec::from_iter(events.iter().map(|event| format!(r#"0|1|{{"cust":7}}|{event}"#))));
        assert_eq!(node.query(&format!("{TABLE} {with}; SELECT * FROM t ORDER BY id")), "3,3 4,5", "{name}");
        node.shows(&format!("SELECT * FROM {name}2 ORDER BY id"), "3,3 4,5");
        let (_, unkeyed) = node.script(
            &format!("CREATE TABLE t (id INT, v INT) {with}; SELECT * FROM t ORDER BY id"),
            &["--format", "csv"],
        );
        assert!(
            unkeyed.contains(if name == "debezium" {
                "PRIMARY KEY (`cust`) NOT ENFORCED"
            } else {
                "id,v\n3,3\n4,5\n"
            }),
            "{unkeyed}"
        );
    }
}

#[test]
fn change_events_without_a_primary_key_find_their_rows() {
    let mut node = Node::new(&[]);
    node.topics("t", 1);
    let table = "CREATE TABLE t (id INT, v INT) WITH ('format' = 'debezium-json')";
    node.start(&format!("{table}; CREATE TABLE o WITH ('format' = 'debezium-json') AS SELECT * FROM t"));
    let check = |node: &Node, events: &[&str], rows: &str| {
        node.write("t", &Vec::from_iter(events.iter().map(|event| format!("0|1|{event}"))));
        node.shows("SELECT * FROM o ORDER BY id", rows);
        let (_, said) = node.script(&format!("{table}; SELECT * FROM t ORDER BY id"), &["--format", "csv"]);
        assert!(said.contains(&format!("id,v\n{}\n", rows.replace(' ', "\n"))), "{said}");
    };
    let (first, update) = (
        r#"7|{"op":"r","after":{"id":1,"v":1}}"#,
        r#"7|{"op":"u","before":{"id":1,"v":1},"after":{"id":1,"v":5}}"#,
    );
    check(&node, &[first, r#"7|{"op":"c","after":{"id":2,"v":2}}"#, update], "1,5 2,2");
    node.restart(|_| ());
    // A tombstone follows the deletion of one row.
    check(&node, &[r#"7|{"op":"d","before":{"id":2,"v":2}}"#, "7|"], "1,5");
    node.write("t", &[r#"0|1|{"id":1}|{"op":"u","after":{"id":1,"v":6}}"#]);
    node.becomes("o", "failed", "PRIMARY KEY (`id`) NOT ENFORCED");
    assert_eq!((node.query("SELECT * FROM o"), &node.job("o")["dead_letters"]), ("1,5".into(), &0.into()));
}

#[test]
fn an_ambiguous_event_stops_a_job_until_it_has_a_primary_key_or_skips_such_events() {
    let node = Node::new(&[]);
    node.topics("t", 1);
    let events = [
        r#"0|1||{"op":"c","after":{"id":1,"v":5}}"#,
        r#"0|1||{"op":"c","after":{"id":2,"v":6}}"#,
        r#"0|1||{"op":"d","before":{"id":1,"v":7},"source":{"connector":"postgresql"}}"#,
    ];
    node.write("t", &events);
    let job = |key| {
        format!(
            "CREATE TABLE t (id INT {key}, v INT) WITH ('format' = 'debezium-json'); CREATE OR REPLACE TABLE o AS SELECT SUM(v) s FROM t"
        )
    };
    let (exit, said) = node.script(&job(""), &["--wait"]);
    assert!(exit == 1 && said.contains("is no row of the table") && said.contains("PRIMARY KEY"), "{said}");
    node.start(&format!("SET 'ottla.on-error' = 'skip'; {}", job("")));
    assert_eq!((node.query("SELECT * FROM o"), &node.job("o")["dead_letters"]), ("11".into(), &1.into()));
    assert_eq!(node.script(&job("PRIMARY KEY NOT ENFORCED"), &["--rebuild", "--wait"]).0, 0);
    assert_eq!(node.query("SELECT * FROM o"), "6");
}

#[test]
fn an_old_row_that_is_in_no_partition_stops_a_job_whatever_its_source() {
    let node = Node::new(&[]);
    let sources = ["", r#","source":{"lsn":1}"#, r#","source":{"connector":"sqlserver"}"#];
    for (at, (source, partitions)) in sources.into_iter().flat_map(|own| [(own, 1), (own, 2)]).enumerate() {
        node.topics(&format!("t{at}"), partitions);
        let event = |partition, change| format!("{partition}|1||{{{change}{source}}}");
        // The default of `v` is 7, and only `id` tells the last deletion from one of the first row.
        let events = [
            event(0, r#""op":"d","before":{"id":3,"v":1}"#),
            event(partitions - 1, r#""op":"c","after":{"id":1,"v":7}"#),
            event(partitions - 1, r#""op":"c","after":{"id":2,"v":5}"#),
            event(partitions - 1, r#""op":"c","after":{"id":3,"v":1}"#),
            event(0, r#""op":"d","before":{"id":2,"v":7}"#),
        ];
        node.write(&format!("t{at}"), &events);
        let table = format!(
            "CREATE TABLE t{at} (v INT) WITH ('format' = 'debezium-json', 'scan.bounded.mode' = 'latest-offset')"
        );
        let (exit, said) = node.script(&format!("{table}; SELECT * FROM t{at}"), &[]);
        assert!(exit != 0 && said.contains("is no row of the table"), "{at}: {said}");
        node.script(&format!("{table}; CREATE TABLE o{at} AS SELECT SUM(v) s FROM t{at}"), &[]);
        node.becomes(&format!("o{at}"), "failed", "is no row of the table");
    }
}

#[test]
fn an_event_finds_its_row_after_its_key_has_moved_to_another_partition() {
    let node = Node::new(&[]);
    node.topics("t", 2);
    let events = [
        r#"1|1|{"id":1}|{"op":"c","after":{"id":1,"v":5}}"#,
        r#"0|2|{"id":1}|{"op":"u","before":{"id":1,"v":5},"after":{"id":1,"v":6}}"#,
        "0|3||",
    ];
    node.write("t", &events);
    for option in ["", ", 'debezium-json.ignore-record-key' = 'true'"] {
        let table = format!("CREATE TABLE t (id INT, v INT) WITH ('format' = 'debezium-json'{option})");
        assert_eq!(node.query(&format!("{table}; SELECT * FROM t")), "1,6");
    }
}

/// Each event is its record key, `op`, `before` and `after`. A row is `id` and the one letter of `s`, and only `s` is declared.
#[test]
fn events_that_could_change_another_row_or_count_twice_are_refused() {
    let node = Node::new(&[]);
    let (postgres, incremental) = (r#"{"connector":"postgresql"}"#, r#"{"snapshot":"incremental"}"#);
    // Each event of `moving` has a position of its own.
    let (fixed, moving) =
        (r#"{"connector":"postgresql","lsn":7}"#, r#"{"connector":"mysql","pos":4,"row":#}"#);
    let (absent, snapshot, repeated) =
        ("is no row of the table", "second or incremental snapshot", "delivered twice");
    let cases = [
        ("a c - 1a, z d 1z -", postgres, absent),
        ("a c - 1a, z d 2z -", moving, absent),
        ("z c - 1z, a c - 2a, z d 2z -", postgres, absent),
        ("- c - 1a, - c - 2b, - d 1? -", postgres, absent),
        ("a c - 1a, a u - 1b", postgres, "has no `before`"),
        ("a c - 1a, a c - 2c, b u 1a 1b", postgres, "b c"),
        ("a c - 1a, a u 1a 1?", postgres, "a"),
        ("a r - 1a, a r - 2b", r#"{"db":"shop"}"#, "a b"),
        ("- r - 1a, - r - 2a, - c - 2a", postgres, "a a a"),
        ("- c - 1a, - r - 1b", postgres, snapshot),
        ("a r - 1a", incremental, snapshot),
        ("a r - 1a, b r - 2b", moving, snapshot),
        ("- r - 1a, - r - 2b", fixed, "a b"),
        ("- r - 1a, - r - 1a", fixed, repeated),
        ("a c - 1a, a c - 1a", fixed, repeated),
        ("- c - 1a, - u 1a 1b, - c - 1a", fixed, repeated),
        ("a c - 1a, a d 1a -, a c - 1a", fixed, repeated),
        ("- c - 1a, - c - 2a, - d 1a -", fixed, "a"),
        ("- c - 1a, - c - 1a, - c - 1a, - d 1a -", moving, "a a"),
    ];
    let row = |text: &str| match text.split_at(1) {
        ("-", _) => "null".to_owned(),
        (id, s) => format!(r#"{{"id":{id},"s":"{}"}}"#, s.replace('?', "__debezium_unavailable_value")),
    };
    for (at, (events, source, expected)) in cases.into_iter().enumerate() {
        let line = |(number, event): (usize, &str)| {
            let [key, op, before, after] = Vec::from_iter(event.split(' ')).try_into().unwrap();
            let (key, before, after) = (key.replace('-', ""), row(before), row(after));
            let source = source.replace('#', &number.to_string());
            format!(r#"0|1|{key}|{{"op":"{op}","before":{before},"after":{after},"source":{source}}}"#)
        };
        node.topics(&format!("t{at}"), 1);
        node.write(&format!("t{at}"), &Vec::from_iter(events.split(", ").enumerate().map(line)));
        let said = node.query(&format!(
            "CREATE TABLE t{at} (s STRING) WITH ('format' = 'debezium-json'); SELECT * FROM t{at} ORDER BY s"
        ));
        assert!(said == expected || (expected.len() > 9 && said.contains(expected)), "{events}: {said}");
    }
}

/// Each case is two events that insert the same row.
#[test]
fn repeated_events_of_the_other_formats_are_refused_too() {
    let node = Node::new(&[]);
    let (repeated, snapshot) =
        ("delivered twice. Add the source table's key", "second or incremental snapshot");
    let canal = |rest| format!(r#""type":"INSERT","data":[{{"n":"1"}}],{rest}"#);
    let ogg = |pos| format!(r#""op_type":"I","after":{{"n":1}},"primary_keys":["n"],"pos":"{pos}""#);
    let maxwell = |rest| format!(r#""type":"insert","data":{{"n":1}},"ts":5,{rest}"#);
    let bootstrap = |ts| format!(r#""type":"bootstrap-insert","data":{{"n":1}},"ts":{ts}"#);
    let cases = [
        (
            "canal",
            [r#""pkNames":["n"],"es":5,"id":1,"ts":6"#, r#""pkNames":["n"],"es":5,"id":2,"ts":9"#].map(canal),
            repeated,
        ),
        ("canal", [r#""pkNames":null,"es":5"#; 2].map(canal), repeated),
        ("canal", [r#""es":5"#, r#""es":6"#].map(canal), "1 1"),
        ("ogg", [7, 7].map(ogg), repeated),
        ("ogg", [7, 8].map(ogg), "1 1"),
        ("maxwell", [r#""xid":3,"commit":true"#; 2].map(maxwell), repeated),
        ("maxwell", [r#""xid":3,"xoffset":0"#, r#""xid":3,"commit":true"#].map(maxwell), "1 1"),
        ("maxwell", [5, 9].map(bootstrap), repeated),
        ("maxwell", [maxwell(r#""xid":3"#), bootstrap(9)], snapshot),
    ];
    for (at, (format, events, expected)) in cases.into_iter().enumerate() {
        let key = if events[0].contains(r#"["n"]"#) { "" } else { r#"{"table":"t","pk.n":1}"# };
        node.topics(&format!("t{at}"), 1);
        node.write(&format!("t{at}"), &events.each_ref().map(|event| format!("0|1|{key}|{{{event}}}")));
        let query = |clause| {
            node.query(&format!(
                "CREATE TABLE t{at} (n INT{clause}) WITH ('format' = '{format}-json'); SELECT * FROM t{at}"
            ))
        };
        let (said, clause) = (query(""), ", PRIMARY KEY (`n`) NOT ENFORCED");
        assert!(
            said == expected || (said.contains(expected) && said.contains(&clause[2..])),
            "{events:?}: {said}"
        );
        assert_eq!(query(clause), "1");
    }
}

#[test]
fn a_column_that_change_events_have_lost_is_reported() {
    let node = Node::new(&[]);
    node.topics("t", 2);
    let table = "CREATE TABLE t (id INT PRIMARY KEY NOT ENFORCED, v INT, unused INT) WITH ('format' = 'debezium-json')";
    let write =
        |place: &str, row: &str| node.write("t", &[format!(r#"{place}|k|{{"op":"c","after":{row}}}"#)]);
    // The source has added the column, whichever partition is read last.
    write("0|1", r#"{"id":1}"#);
    write("1|2", r#"{"id":2,"v":null}"#);
    write("0|1", r#"{"id":3}"#);
    node.start(&format!("{table}; CREATE TABLE o AS SELECT id, v FROM t"));
    let is_warned =
        || node.script(&format!("{table}; SELECT id, v FROM t"), &[]).1.contains("lacks the column");
    let has_no_warning =
        || eventually(|| node.job("o")["warnings"].clone(), |all| *all == serde_json::json!([]));
    assert!(!is_warned());
    has_no_warning();
    write("0|3", r#"{"id":4,"renamed":4}"#);
    node.warns("o", "schema-change", "lacks the column `v`");
    assert!(is_warned());
    write("1|4", r#"{"id":5,"v":5}"#);
    has_no_warning();
}

#[test]
fn events_find_their_rows_after_the_source_has_dropped_a_column_unless_that_is_declared() {
    let node = Node::new(&[]);
    node.topics("t", 1);
    let events = [
        r#"0|1||{"type":"INSERT","data":[{"id":1,"gone":1},{"id":2,"gone":2}]}"#,
        r#"0|1||{"type":"DELETE","data":[{"id":1}]}"#,
    ];
    node.write("t", &events);
    let ids = |columns| {
        node.query(&format!("CREATE TABLE t ({columns}) WITH ('format' = 'canal-json'); SELECT id FROM t"))
    };
    assert_eq!(ids("id INT"), "2");
    assert!(ids("id INT, gone INT").contains("is no row of the table"));
}

#[test]
fn a_topic_of_keyless_events_gives_the_rows_of_its_database_in_any_order() {
    let (node, mut rng) = (Node::new(&[]), base::Rng::new(base::seed(1)));
    node.topics("t", 3);
    let table = "CREATE TABLE t (id INT, v INT) WITH ('format' = 'debezium-json')";
    node.start(&format!("{table}; CREATE TABLE o WITH ('format' = 'debezium-json') AS SELECT * FROM t"));
    let (mut rows, mut partitions) = ([None; 12], [const { Vec::new() }; 3]);
    for time in 1..200 {
        let (id, partition) = (if time <= 12 { time - 1 } else { rng.index(12) }, rng.index(3));
        let (old, new) = (rows[id], Some(rng.index(3)).filter(|v| *v < 2 || rows[id].is_none()));
        let [before, after] =
            [old, new].map(|v| v.map_or("null".to_owned(), |v| format!(r#"{{"id":{id},"v":{v}}}"#)));
        let op = new.map_or("d", |_| old.map_or("c", |_| "u"));
        partitions[partition]
            .push(format!(r#"{partition}|{{"op":"{op}","before":{before},"after":{after}}}|{time}"#));
        rows[id] = new;
    }
    for events in partitions.iter().rev() {
        node.say(r"produce t --timeout 90 -f %p|%v|%T\n", &(events.join("\n") + "\n"));
    }
    let expected =
        Vec::from_iter((0..).zip(rows).filter_map(|(id, v)| Some(format!("{id},{}", v?)))).join(" ");
    assert_eq!(node.query(&format!("{table}; SELECT * FROM t ORDER BY id")), expected);
    node.shows("SELECT * FROM o ORDER BY id", &expected);
}

#[test]
fn a_change_event_without_a_key_finds_its_row_by_values_in_any_partition() {
    let node = Node::new(&[]);
    node.topics("t", 3);
    let table = "CREATE TABLE t (id INT) WITH ('format' = 'debezium-json')";
    node.start(&format!("{table}; CREATE TABLE o AS SELECT COUNT(*) n, SUM(id) s FROM t"));
    let change = |partition: u32, before: &str, after: &str| {
        let op = if before == "null" {
            "c"
        } else if after == "null" {
            "d"
        } else {
            "u"
        };
        format!(r#"1|{partition}|{{"op":"{op}","before":{before},"after":{after}}}"#)
    };
    let write = |events: &[String], sums: &str| {
        node.say(r"produce t --timeout 90 -f %T|%p|%v\n", &(events.join("\n") + "\n"));
        node.shows("SELECT n, s FROM o", sums);
    };
    let check = |events: &[String], sums: &str| {
        write(events, sums);
        assert_eq!(node.query(&format!("{table}; SELECT COUNT(*) n, SUM(id) s FROM t")), sums);
    };
    // The text of one row begins with that of another.
    write(&[change(0, "null", r#"{"id":12}"#), change(0, r#"{"id":1}"#, "null")], "1,12");
    // That deletion has overtaken its insertion.
    check(&[change(1, "null", r#"{"id":1}"#), change(2, r#"{"id":12}"#, r#"{"id":13}"#)], "1,13");
    eventually(|| node.job("o")["warnings"].clone(), |all| *all == serde_json::json!([]));
    // An update that changes no declared column is read after the deletion of its row.
    check(
        &[
            change(0, "null", r#"{"id":7}"#),
            change(0, r#"{"id":7}"#, "null"),
            change(1, r#"{"id":7}"#, r#"{"id":7}"#),
            change(1, "null", r#"{"id":0}"#),
        ],
        "2,13",
    );
}

#[test]
fn an_update_that_overtakes_the_snapshot_is_no_second_snapshot() {
    let node = Node::new(&[]);
    node.topics("t", 2);
    let (read, update) = (
        r#"{"op":"r","after":{"id":ID},"source":{"lsn":1}}"#,
        r#"{"op":"u","before":{"id":ID},"after":{"id":ID}}"#,
    );
    let events =
        [(0, 1, read, "1"), (0, 2, update, "2"), (0, 1, update, "3"), (1, 1, read, "2"), (1, 1, read, "3")];
    node.write(
        "t",
        &events
            .map(|(partition, time, event, id)| format!("{partition}|{time}||{}", event.replace("ID", id))),
    );
    assert_eq!(
        node.query("CREATE TABLE t (id INT) WITH ('format' = 'debezium-json'); SELECT * FROM t ORDER BY id"),
        "1 2 3"
    );
    // The deletion is read first, and cancels one of two snapshots.
    node.topics("twice", 2);
    let deletion = r#"0|2||{"op":"d","before":{"id":1}}"#.to_owned();
    node.write(
        "twice",
        &[deletion, format!("1|1||{read}").replace("ID", "1"), format!("1|1||{read}").replace("ID", "1")],
    );
    let said =
        node.query("CREATE TABLE twice (id INT) WITH ('format' = 'debezium-json'); SELECT * FROM twice");
    assert!(said.contains("delivered twice"), "{said}");
}

#[test]
fn an_old_row_may_have_another_spelling_and_an_added_column() {
    let node = Node::new(&[]);
    node.topics("t", 1);
    let table =
        "CREATE TABLE t (seen TIMESTAMP(3), r ROW<a INT, b INT>, m MAP<STRING, INT>, added INT, id INT)
        WITH ('format' = 'debezium-json')";
    let (row, respelled) = (
        r#"{"id":100,"seen":"2026-01-01 10:00:00","r":{"a":1,"b":2,"c":3},"m":{"a":1,"b":2}}"#,
        r#"{"m":{"b":2,"a":1},"r":{"b":2,"a":1},"seen":"2026-01-01 10:00:00.000","id":100,"added":null,"undeclared":0}"#,
    );
    let update = format!(r#"0|1||{{"op":"u","before":{respelled},"after":{{"id":200}}}}"#);
    node.write("t", &[format!(r#"0|1||{{"op":"c","after":{row}}}"#), update]);
    assert_eq!(node.query(&format!("{table}; SELECT id FROM t")), "200");
}
