//! The figures of `ottla perf` agree with what a node has stored.

use crate::harness::{OTTLA, dev, run};
use serde_json::Value;
use std::process::Command;

#[test]
fn a_consumer_reads_as_many_records_as_the_producer_has_reported() {
    let (_node, _data, [kafka, _]) = dev::start(&[]);
    let perf = |line: &str| {
        let common = ["-b", &kafka, "--warm-up", "0", "--output", "json"];
        let (code, report, error) =
            run(Command::new(OTTLA).arg("perf").args(line.split(' ')).args(common), "");
        assert_eq!(code, 0, "{error}");
        let report: Value = serde_json::from_str(&report).unwrap();
        ["records", "requests"].map(|figure| report[figure].as_u64().unwrap())
    };
    let [written, requests] =
        perf("produce t -p 6 --duration 1 --rate 3000 --idempotent --batch-records 5 --request-batches 3");
    assert_eq!(written, requests * 5 * 3);
    let [read, _] = perf("consume t --duration 60 --fetch-wait 1");
    assert_eq!(read, written);
}
