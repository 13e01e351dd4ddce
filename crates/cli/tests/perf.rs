//! `ottla perf` against a real node.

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

#[test]
fn options_that_cannot_take_effect_are_refused() {
    let (_node, _data, [kafka, _]) = dev::start(&[]);
    for (options, named) in [("--connections 0", "--connections"), ("--idempotent --acks 1", "--acks all")] {
        let line = format!("perf produce t -p 1 --duration 1 --warm-up 0 -b {kafka} {options}");
        let (code, _, error) = run(Command::new(OTTLA).args(line.split(' ')), "");
        assert!(code == 2 && error.contains(named), "{options}: {code}, {error}");
    }
}
