//! The formats of keys and values, and records that outgrow their columns.

use super::node::Node;

#[test]
fn each_format_reads_what_it_writes() {
    let node = Node::new(&[]);
    let columns = "k_id INT, s STRING, m DECIMAL(9, 2), d DOUBLE, b BOOLEAN, y BYTES, day DATE, ts TIMESTAMP(3), a ARRAY<INT>, r ROW<x INT, z STRING>";
    let values = "(1, 'é, \"q\"', -1.28, 0.5, TRUE, x'00ff', DATE '2026-01-02', TIMESTAMP '2026-01-02 03:04:05.678', ARRAY[1, 2], ROW(3, 'z')),
        (2, '', NULL, NULL, NULL, x'01', NULL, NULL, ARRAY[0], NULL)";
    let read = |format: &str| {
        let key = if format == "json" { "raw" } else { format };
        node.query(&format!("CREATE TABLE t ({columns}) WITH ('connector' = 'kafka', 'topic' = '{format}', 'value.format' = '{format}', 'key.format' = '{key}',
             'key.fields' = 'k_id', 'key.fields-prefix' = 'k_', 'value.fields-include' = 'EXCEPT_KEY');
             INSERT INTO t VALUES {values}; SELECT * FROM t"))
    };
    let expected = read("json");
    assert!(
        expected
            .starts_with(r#"1,"é, ""q""",-1.28,0.5,true,AP8=,2026-01-02,2026-01-02 03:04:05.678,"[1,2]""#),
        "{expected}"
    );
    for format in ["csv", "avro", "avro-confluent", "proto-registry", "json-registry"] {
        assert_eq!(read(format), expected, "{format}");
    }
    assert_eq!(node.records("json", "%k"), "\0\0\0\x01\0\0\0\x02");
    assert!(
        node.records("csv", r"%k:%v\n").starts_with(
            "1:\"é, \"\"q\"\"\",-1.28,0.5,true,AP8=,2026-01-02,2026-01-02 03:04:05.678,1;2,3;z\n"
        )
    );
    assert_eq!(node.records("proto-registry", "%k --schema"), r#"{"id":1}{"id":2}"#);
}

#[test]
fn options_for_bad_records_take_effect() {
    let node = Node::new(&[]);
    node.say("produce j", "{\"a\":1,\"b\":2}\n{\"a\":3}\n{\"a\":\"x\",\"b\":4}\nnot JSON\n");
    node.say("produce c", "1\t'2'\nn/a\t3\n4\n");
    let csv = r"'topic' = 'c', 'format' = 'csv', 'csv.field-delimiter' = '\t', 'csv.quote-character' = '''', 'csv.null-literal' = 'n/a'";
    let cases = [
        ("'json.ignore-parse-errors' = 'true'", "1,2 3, ,4"),
        ("'json.ignore-parse-errors' = 'true', 'value.fields-include' = 'EXCEPT_KEY'", "1,2 3, ,4"),
        ("'json.ignore-parse-errors' = 'false'", "offset 2: `a`"),
        ("'json.fail-on-missing-field' = 'true'", "offset 1: the field `b` is missing"),
        (csv, "offset 2: expected one line of CSV with 2 fields"),
        (&format!("{csv}, 'csv.ignore-parse-errors' = 'true'"), "1,2 ,3 4,"),
    ];
    for (options, expected) in cases {
        let found = node.query(&format!("CREATE TABLE j (a INT, b INT) WITH ({options}); SELECT * FROM j"));
        assert!(found.contains(expected), "{options}: {found}");
    }
}

#[test]
fn csv_with_broken_quotes_is_a_bad_record() {
    let node = Node::new(&[]);
    node.say("produce c", "\"u\"v,1\n2,\"open\n3,x\\\n\"a\"\"\",b\"c\n");
    let table = r"CREATE TABLE c (a STRING, b STRING) WITH ('format' = 'csv', 'csv.escape-character' = '\');";
    assert!(node.query(&format!("{table} SELECT * FROM c")).contains("offset 0: the CSV has an open quote"));
    assert_eq!(
        node.query(&format!("{table} SET 'ottla.on-error' = 'skip'; SELECT * FROM c")),
        r#""a""","b""c""#
    );
}

#[test]
fn avro_is_resolved_and_a_job_follows_a_new_version() {
    let node = Node::new(&[]);
    let write = |fields: &str, record: &str| {
        std::fs::write(
            node.data.path().join("s.avsc"),
            format!(r#"{{"type":"record","name":"P","fields":[{fields}]}}"#),
        )
        .unwrap();
        node.say("schema register p-value s.avsc", "");
        node.say("produce p --schema", record);
    };
    write(r#"{"name":"amt","type":"int"},{"name":"w","type":"float"}"#, r#"{"amt":10,"w":1}"#);
    node.start("CREATE TABLE old AS SELECT * FROM p; CREATE TABLE weights AS SELECT w FROM p");
    write(
        r#"{"name":"amount","type":"long","aliases":["amt"]},{"name":"w","type":"double"},{"name":"currency","type":"string","default":"EUR"}"#,
        r#"{"amount":5,"w":1,"currency":"EUR"}"#,
    );
    let query = "SELECT SUM(amount) AS s, COUNT(*) AS n FROM p WHERE currency = 'EUR'";
    node.start(&format!("CREATE TABLE sums AS {query}"));
    assert_eq!([query, "SELECT * FROM sums"].map(|sql| node.query(sql)), ["15,2"; 2]);
    node.shows("SELECT amt, currency FROM `old`", "10, 5,EUR");
    node.shows("DESCRIBE weights", "w,DOUBLE");
    assert_eq!(node.job("sums")["warnings"], serde_json::json!([]));
    node.start("CREATE TABLE currencies AS SELECT currency FROM p");
    let (exit, _, said) =
        crate::harness::run(&mut node.command(&["job", "export", "currencies", "--timeout", "90"]), "");
    assert!(exit == 1 && said.contains("defaults and aliases"), "{said}");
}

#[test]
fn a_declared_column_does_not_round_a_wider_type_silently() {
    let node = Node::new(&[]);
    node.say("schema config --compatibility NONE", "");
    let decimal =
        |scale: u8| format!(r#"{{"type":"bytes","logicalType":"decimal","precision":10,"scale":{scale}}}"#);
    let times =
        ["millis", "micros"].map(|unit| format!(r#"{{"type":"long","logicalType":"timestamp-{unit}"}}"#));
    for (name, column, kinds, cause) in [
        ("a", "DECIMAL(10, 2)", [decimal(2), decimal(4)], "is DECIMAL(10, 4)"),
        ("b", "TIMESTAMP(3)", times.clone(), "its column is TIMESTAMP(3)"),
        ("c", "BIGINT", times, "counts in the unit"),
        ("d", "FLOAT", ["float", "double"].map(|kind| format!("{kind:?}")), "is DOUBLE"),
    ] {
        for (version, kind) in kinds.iter().enumerate() {
            let schema =
                format!(r#"{{"type":"record","name":"{name}","fields":[{{"name":"x","type":{kind}}}]}}"#);
            std::fs::write(node.data.path().join("s.avsc"), schema).unwrap();
            node.say(&format!("schema register {name}-value s.avsc"), "");
            node.say(&format!("produce {name} --schema"), r#"{"x":1}"#);
            let said = node.start(&format!(
                "CREATE TABLE {name} (x {column}); CREATE TABLE IF NOT EXISTS {name}2 AS SELECT x FROM {name}"
            ));
            assert!(version == 1 || !said.contains("in the schema"), "{said}");
        }
        node.warns(&format!("{name}2"), "schema-change", cause);
    }
}

#[test]
fn avro_times_keep_their_units_and_a_later_version_may_have_a_lower_id() {
    let node = Node::new(&[]);
    let schema =
        |fields: &[&str]| format!(r#"{{"type":"record","name":"R","fields":[{}]}}"#, fields.join(","));
    let write = |topic: &str, fields: &[&str], record: &str| {
        std::fs::write(node.data.path().join("s.avsc"), schema(fields)).unwrap();
        node.say(&format!("schema register {topic}-value s.avsc"), "");
        node.say(&format!("produce {topic} --schema"), record);
    };
    let time = |name: &str, kind: &str| {
        format!(r#"{{"name":"{name}","type":{{"type":"long","logicalType":"{kind}"}}}}"#)
    };
    let (of_day, nanos) = (time("t", "time-micros"), time("n", "timestamp-nanos"));
    write("staging", &[&of_day, &nanos], r#"{"t":0,"n":0}"#);
    write(
        "p",
        &[&of_day, &nanos, r#"{"name":"f","type":"float"}"#],
        r#"{"t":36000000,"n":1000000000,"f":0.1}"#,
    );
    let table = "CREATE TABLE p (t TIME, n TIMESTAMP(3), f DOUBLE)";
    assert_eq!(
        node.query(&format!("{table}; SELECT * FROM p")),
        "00:00:36,1970-01-01 00:00:01.000,0.10000000149011612"
    );
    node.start(&format!("{table}; CREATE TABLE o AS SELECT f FROM p"));
    write("p", &[&of_day, &nanos], r#"{"t":0,"n":0}"#);
    node.warns("o", "schema-change", "the column `f` has gone");
    let given = schema(&[&time("n", "timestamp-micros")]);
    let with = format!("WITH ('format' = 'avro-confluent', 'avro-confluent.schema' = '{given}')");
    let (exit, said) =
        node.script(&format!("{table}; CREATE TABLE wrong {with} AS SELECT n FROM p"), &["--wait"]);
    assert!(exit == 1 && said.contains("another unit of time"), "{said}");
    let given = schema(&[r#"{"name":"t","type":{"type":"int","logicalType":"time-millis"}}"#]);
    node.start(&format!(
        "{table}; CREATE TABLE times WITH ('format' = 'avro-confluent', 'avro-confluent.schema' = '{given}') AS SELECT t FROM p"
    ));
    assert_eq!(node.query("CREATE TABLE times (t INT); SELECT MAX(t) FROM times"), "36000");
}

#[test]
fn the_newest_schema_is_the_highest_version_in_any_order_of_records() {
    let node = Node::new(&[]);
    let kind = |symbols: &str| {
        format!(r#"{{"name":"e","type":{{"type":"enum","name":"E","symbols":[{symbols}],"default":"A"}}}}"#)
    };
    for fields in [kind(r#""A""#) + r#",{"name":"gone","type":"int","default":0}"#, kind(r#""A","B""#)] {
        let schema = format!(r#"{{"type":"record","name":"R","fields":[{fields}]}}"#);
        std::fs::write(node.data.path().join("s.avsc"), schema).unwrap();
        node.say("schema register p-value s.avsc", "");
    }
    node.topics("p", 1);
    // Version 2 with `B`, and then version 1 with `A`.
    node.write("p", &["0|1|k|\0\0\0\0\x02\x02", "0|2|k|\0\0\0\0\x01\0\x02"]);
    assert_eq!(node.query("SELECT e FROM p"), "B A");
    let said = node.start("CREATE TABLE p (gone INT); CREATE TABLE o AS SELECT gone FROM p");
    assert!(said.contains("the column `gone` has gone"), "{said}");
}

#[test]
fn match_rowtime_gives_a_point_in_time_in_utc() {
    let node = Node::new(&[]);
    node.say("produce p", r#"{"s":0}"#);
    let found = node.query(
        "SET 'table.local-time-zone' = 'Asia/Shanghai'; CREATE TABLE p (s INT, ts AS TO_TIMESTAMP_LTZ(s, 0), WATERMARK FOR ts AS ts);
         SELECT * FROM p MATCH_RECOGNIZE (ORDER BY ts MEASURES MATCH_ROWTIME() AS t PATTERN (A) DEFINE A AS s = 0)",
    );
    assert_eq!(found, "1970-01-01 00:00:00.000");
}

#[test]
fn the_id_of_another_registry_is_not_decoded_by_an_unrelated_schema() {
    let node = Node::new(&[]);
    let schema = r#"{"type":"record","name":"Other","fields":[{"name":"n","type":"int"}]}"#;
    std::fs::write(node.data.path().join("s.avsc"), schema).unwrap();
    node.say("schema register other-value s.avsc", "");
    node.say("produce p", "\0\0\0\0\u{1}\u{e}");
    let table = |options: &str| format!("CREATE TABLE p (n INT) WITH ('format' = 'avro-confluent'{options})");
    let (named, cause) =
        (table(", 'avro-confluent.url' = 'http://registry.invalid'"), "is not one of the topic p");
    assert!(node.query(&format!("{named}; SELECT * FROM p")).contains(cause));
    node.start(&format!("{named}; CREATE TABLE o AS SELECT * FROM p"));
    node.warns("o", "dead-letters", cause);
    assert_eq!(node.query(&format!("{}; SELECT * FROM p", table(""))), "7");
    node.say("schema register p-value s.avsc", "");
    assert_eq!(node.query(&format!("{named}; SELECT * FROM p")), "7");
    crate::harness::eventually(
        || {
            node.say("produce p", "\0\0\0\0\u{1}\u{e}");
            node.query("SELECT MAX(n) FROM o")
        },
        |found| found == "7",
    );
}

#[test]
fn milliseconds_that_are_taken_for_seconds_give_the_year_that_flink_gives() {
    assert_eq!(Node::new(&[]).query("SELECT FROM_UNIXTIME(1798600000000, 'yyyy')"), "58965");
}

#[test]
fn an_invalid_byte_or_a_repeated_key_leaves_the_rest_of_a_value() {
    let node = Node::new(&[]);
    node.say("produce p", r#"{"m":{"a":1,"b":3,"a":2}}"#);
    let table = "CREATE TABLE p (m MAP<STRING, INT>)";
    assert_eq!(node.query(&format!("{table}; SELECT CARDINALITY(m), m['a'] FROM p")), "2,2");
    // Its bytes are `caf` and 0xE9.
    node.start(&format!("{table}; CREATE TABLE o WITH ('format' = 'raw') AS SELECT 1667327721 AS n FROM p"));
    node.shows("CREATE TABLE o (s STRING) WITH ('format' = 'raw'); SELECT s FROM o", "caf\u{fffd}");
}

#[test]
fn json_may_have_raw_control_characters_and_integers_with_exponents() {
    let node = Node::new(&[]);
    let rows = ["{\"s\":\"\\\"\t\\\\\",\t\"n\":1.7E9}", r#"{"s":"","n":-9.007199254740993e15}"#];
    node.say("produce plain", &rows.join("\n"));
    node.say("produce events", &rows.map(|row| format!(r#"{{"op":"c","after":{row}}}"#)).join("\n"));
    let query = |name: &str, format: &str| {
        node.query(&format!(
            "CREATE TABLE {name} (s STRING, n BIGINT) WITH ('format' = '{format}');
             SELECT ASCII(SUBSTRING(s, 2)), n FROM {name} ORDER BY n"
        ))
    };
    assert_eq!(
        [query("plain", "json"), query("events", "debezium-json")],
        ["0,-9007199254740993 9,1700000000"; 2]
    );
    node.say("produce plain", r#"{"n":1.75E1}"#);
    assert!(query("plain", "json").contains("1.75E1 is not a valid BIGINT"));
}

#[test]
fn a_nan_in_avro_leaves_the_other_values_of_its_batch() {
    let node = Node::new(&[]);
    let schema = r#"{"type":"record","name":"P","fields":[{"name":"x","type":"float"}]}"#;
    std::fs::write(node.data.path().join("s.avsc"), schema).unwrap();
    node.say("schema register p-value s.avsc", "");
    node.say("produce p --schema", "{\"x\":0.1}\n{\"x\":\"NaN\"}");
    assert_eq!(
        node.query("CREATE TABLE p (x DOUBLE); SELECT x FROM p ORDER BY x"),
        "0.10000000149011612 NaN"
    );
}

#[test]
fn a_job_keeps_headers_and_follows_json_that_outgrows_its_sample() {
    let node = Node::new(&[]);
    node.say("produce p -H traceparent=00-1", r#"{"price":10,"coupon":null}"#);
    node.start("CREATE TABLE copied AS SELECT * FROM p WHERE price > 0");
    assert_eq!(node.records("copied", "%h"), "traceparent=00-1");
    node.say("produce p", "{\"price\":9.99}\n{\"price\":1,\"coupon\":9,\"country\":\"DE\"}\n");
    node.shows("SELECT price, country FROM copied", "10.0, 9.99, 1.0,DE");
    assert_eq!(node.query("SELECT SUM(coupon) FROM copied"), "9");
}

#[test]
fn a_json_array_is_several_rows_and_nested_json_is_minified() {
    let node = Node::new(&[]);
    node.say("produce t", r#"[{"k": 1, "j": {"a b": [1, "\u00e9\n"]}}, {"k": 2, "j": "x"}]"#);
    node.start("CREATE TABLE t (k INT, j STRING); CREATE TABLE o AS SELECT j FROM t");
    assert_eq!(node.records("o", "%v"), r#"{"j":"{\"a b\":[1,\"é\\n\"]}"}{"j":"x"}"#);
}
