//! Faults at each step of a commit. Each story passes, and fails with the planted bug that it is there for.

use super::driven::{Job, at_step};
use wire::ApiKey;

const WINDOWS: &str = "SELECT COUNT(*) AS n FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE) GROUP BY window_start, window_end";

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    Kill,
    LoseStore,
    /// The worker continues after another one has replaced it.
    Freeze,
}

/// Each number arrives in two rounds, so lost or outdated state repeats it, and a lost commit leaves it out.
struct Numbers {
    job: Job,
    rounds: usize,
}

impl Numbers {
    fn new(bug: &'static str) -> Self {
        Self { job: Job::new("(n BIGINT)", "SELECT DISTINCT n FROM t", bug), rounds: 0 }
    }

    /// Returns the number of records so far.
    fn write(&mut self) -> usize {
        self.rounds += 1;
        let lines = [self.rounds, self.rounds / 2 + 1].map(|n| format!("{{\"n\":{}}}\n", n.min(self.rounds)));
        self.job.node.say("produce t --timeout 90", &lines.concat());
        2 * self.rounds
    }

    fn is_exact(&self) -> bool {
        self.job.output().lines().eq((1..=self.rounds).map(|n| format!("{{\"n\":{n}}}")))
    }
}

fn survives_at_each_step(fault: Fault, bug: &'static str) -> bool {
    let mut numbers = Numbers::new(bug);
    for step in 0.. {
        let end = numbers.write();
        let worker = numbers.job.start("a", Some(at_step(step)));
        let is_held = worker.until(|seen| seen.is_held || seen.has_read(end));
        if fault == Fault::Freeze {
            let (end, successor) = (numbers.write(), numbers.job.start("b", None));
            successor.until(|seen| seen.has_read(end));
            worker.release();
            let end = numbers.write();
            worker.until(|seen| seen.has_ended || seen.has_read(end));
        }
        drop(worker);
        let store = if fault == Fault::LoseStore { format!("new-{step}") } else { "a".to_owned() };
        let end = numbers.write();
        numbers.job.start(&store, None).until(|seen| seen.has_read(end));
        if !is_held {
            // InitProducerId, Produce and EndTxn, with their responses.
            assert!(step >= 6, "a commit has only {step} steps");
            break;
        }
    }
    numbers.is_exact()
}

#[test]
fn a_worker_is_killed_at_each_step() {
    assert!(survives_at_each_step(Fault::Kill, ""));
    assert!(!survives_at_each_step(Fault::Kill, "G1"));
}

#[test]
fn a_store_is_lost_at_each_step() {
    assert!(survives_at_each_step(Fault::LoseStore, ""));
}

#[test]
fn a_worker_is_frozen_at_each_step() {
    assert!(survives_at_each_step(Fault::Freeze, ""));
}

#[test]
fn a_worker_commits_while_its_successor_starts() {
    let is_exact = |bug| {
        let mut numbers = Numbers::new(bug);
        let (end, worker) = (numbers.write(), numbers.job.start("a", None));
        worker.until(|seen| seen.has_read(end));
        let successor = numbers.job.start("b", Some(at_step(0)));
        successor.until(|seen| seen.is_held);
        let end = numbers.write();
        worker.until(|seen| seen.has_read(end));
        successor.release();
        successor.until(|seen| seen.has_read(end));
        numbers.is_exact()
    };
    assert_eq!(["", "G2"].map(is_exact), [true, false]);
}

fn write_times(job: &Job, times: &[&str]) {
    let lines = times.iter().map(|time| format!("{{\"ts\":\"2026-01-01 00:{time}\"}}\n"));
    job.node.say("produce t --timeout 90", &lines.collect::<Vec<_>>().concat());
}

#[test]
fn a_window_stays_closed_after_a_restart() {
    let output = |bug| {
        let job = Job::new("(ts TIMESTAMP(3), WATERMARK FOR ts AS ts)", WINDOWS, bug);
        write_times(&job, &["00:01", "00:02", "01:00"]);
        job.start("a", None).until(|seen| seen.has_read(3));
        write_times(&job, &["00:03", "01:01"]);
        job.start("a", None).until(|seen| seen.has_read(5));
        job.output()
    };
    assert_eq!(["", "G3"].map(output), ["{\"n\":2}\n", "{\"n\":2}\n{\"n\":1}\n"]);
}

#[test]
fn a_window_stays_open_while_its_partition_is_unreachable() {
    // At most four reports per second make this longer than a partition takes to become idle.
    const REPORTS: usize = 40;
    let output = |bug| {
        let table =
            "(ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('ottla.watermark.advance-when-idle' = 'true')";
        let (job, mut has_fetched) = (Job::new(table, WINDOWS, bug), false);
        write_times(&job, &["00:59.990"]);
        let after_first_record = move |api, frame: &[u8]| {
            let is_held = has_fetched && api == ApiKey::Fetch as i16;
            has_fetched |= frame.windows(6).any(|bytes| bytes == b"59.990");
            is_held
        };
        let worker = job.start("a", Some(Box::new(after_first_record)));
        worker.until(|seen| seen.has_read(1));
        write_times(&job, &["00:59.991", "01:00"]);
        worker.until(|seen| seen.status.rows_out > Some(0) || (bug.is_empty() && seen.reports > REPORTS));
        worker.release();
        // The window closes only some seconds after the stall.
        worker.until(|seen| seen.has_read(3) && seen.status.rows_out > Some(0));
        job.output()
    };
    assert_eq!(["", "G4"].map(output), ["{\"n\":2}\n", "{\"n\":1}\n"]);
}

#[test]
fn a_job_that_has_committed_does_not_start_over_on_an_empty_state() {
    for (bug, rows) in [("", 0), ("G5", 1)] {
        let mut numbers = Numbers::new(bug);
        numbers.job.task.has_committed = true;
        let end = numbers.write();
        numbers.job.start("a", None).until(|seen| seen.has_ended || seen.has_read(end));
        assert_eq!(numbers.job.output().lines().count(), rows);
    }
}
