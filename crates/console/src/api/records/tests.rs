//! Files of records before a cluster in memory, whose topic `orders` has 500 records in each of two partitions.

use crate::Method::Post;
use crate::tests::{Fake, OPEN, ask, events};
use serde_json::{Value, json};
use wire::produce::{
    BatchIndexAndErrorMessage, PartitionProduceResponse, ProduceRequest, ProduceResponse,
    TopicProduceResponse,
};

const TABLE: &str = "partition,timestamp,key,value\r\n";

/// A console whose partitions answer with this error, which concerns the second record.
fn fake(error_code: i16) -> Fake {
    let fake = Fake::new();
    let error = BatchIndexAndErrorMessage {
        batch_index: 1,
        batch_index_error_message: Some("too old".into()),
        ..Default::default()
    };
    let partition = PartitionProduceResponse {
        error_code,
        record_errors: if error_code == 0 { Vec::new() } else { vec![error] },
        ..Default::default()
    };
    let topic = TopicProduceResponse { partition_responses: vec![partition], ..Default::default() };
    fake.prepare::<ProduceRequest>(&ProduceResponse { responses: vec![topic], ..Default::default() });
    fake
}

fn import(fake: &Fake, text: &str, dry_run: bool) -> Value {
    let keep = json!(["partitions", "timestamps"]);
    let body =
        json!({ "format": "csv", "head": TABLE, "line": 2, "text": text, "dry_run": dry_run, "keep": keep });
    let (status, body) = ask(&fake.console(OPEN), Post, "topics/orders/import", &body);
    assert_eq!(status, 200, "{body}");
    body
}

#[test]
fn records_are_exported_as_they_are() {
    let console = Fake::new().console(OPEN);
    let all = events(&console, "topics/orders/export?format=csv&records=0:3,499,500;1:0", 99);
    let lines: Vec<&str> = all.iter().filter_map(|(_, event)| event["line"].as_str()).collect();
    assert_eq!(lines.len(), 4, "offset 500 is not there yet: {all:?}");
    assert_eq!(lines[1], "orders,0,3,2023-11-14T22:13:10.030Z,,\"{\"\"n\"\":3}\",,,\r\n");
    assert_eq!(all[4], ("done".into(), json!({})));
    for wrong in ["format=csv&records=0:a", "format=xml&records=0:1", "format=csv"] {
        let (status, _) =
            ask(&console, crate::Method::Get, &format!("topics/orders/export?{wrong}"), &Value::Null);
        assert_eq!(status, 400, "{wrong}");
    }
}

/// The remarks about records with timestamps in 1970.
fn early(count: u64) -> Value {
    json!([{ "says": "timestamps before 1973 or after 2286 (numbers are milliseconds)", "count": count }])
}

#[test]
fn wrong_lines_are_named_and_nothing_is_written() {
    let fake = fake(0);
    let text = "0,5,k,\"a\nb\"\r\n1,5,k\r\n7,5,k,v\r\n\r\n1,x,k,v\r\n";
    let expected = [
        (4, "expected 4 cells, found 3"),
        (5, "orders has no partition 7"),
        (7, &format!("timestamp: {}", input::date_time("x").unwrap_err())),
    ];
    let expected = expected.map(|(line, why)| json!({ "line": line, "says": why }));
    for dry_run in [true, false] {
        let said = import(&fake, text, dry_run);
        assert_eq!(
            said,
            json!({ "records": i32::from(dry_run), "wrong": expected, "wrong_lines": 3, "remarks": early(2) })
        );
    }
    let many = import(&fake, &"a\r\n".repeat(1_000), true);
    assert_eq!((many["wrong"].as_array().unwrap().len(), &many["wrong_lines"]), (20, &json!(1_000)));
    assert!(fake.sent().is_empty());
}

#[test]
fn records_are_written_to_their_partitions_or_the_lines_are_named() {
    let text = "0,5,k,a\r\n0,6,k,b\r\n1,7,k,c\r\n";
    let written = fake(0);
    assert_eq!(import(&written, text, true)["records"], 3);
    assert!(written.sent().is_empty(), "a trial writes nothing");
    assert_eq!(
        import(&written, text, false),
        json!({ "records": 3, "wrong": [], "wrong_lines": 0, "remarks": early(3) })
    );
    assert_eq!(written.sent().len(), 2, "one request for each leader");
    let refused = import(&fake(32), "0,5,k,a\r\n0,6,k,b\r\n", false);
    let line = |line: i32, why: &str| json!({ "line": line, "says": why });
    assert_eq!(refused["wrong"][1], line(3, "too old"));
    assert_eq!((&refused["records"], &refused["wrong_lines"]), (&json!(0), &json!(2)));
}

#[test]
fn a_value_gets_the_latest_schema_of_its_subject() {
    let fake = fake(0);
    let import = |text: &str| {
        let body = json!({ "format": "json", "text": text });
        ask(&fake.console(OPEN), Post, "topics/orders/import", &body).1
    };
    assert_eq!(import("{\"value\":\"{\\\"n\\\":7}\",\"value_schema\":\"orders-value\"}")["records"], 1);
    assert!(fake.sent()[0].contains("\\0\\0\\0\\0\\x07\\x0e"));
    let unknown = import("{\"value\":\"{\\\"n\\\":7}\",\"value_schema\":\"other\"}");
    assert!(unknown["wrong"][0]["says"].as_str().unwrap().contains("the schema of other"), "{unknown}");
}
