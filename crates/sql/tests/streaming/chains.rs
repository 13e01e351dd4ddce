//! For input that is in order within its delay, two chained jobs equal one query that runs to its end. Partitions pause,
//! either job falls behind or restarts, and the second learns of the first one's commits late.

use crate::rig::{Rig, Row};
use crate::timed::{expand, partition};
use base::Rng;
use base::plant::{Bug, assert_caught};
use dataflow::{Barrier, END, Observed, Promise, START};
use std::collections::{BTreeMap, VecDeque};

/// Each has the columns `k`, `v` and `ts`. With `true`, the second job reads the record timestamps in place of `ts`.
const FIRST: [(&str, bool); 6] = [
    ("SELECT k, v, ts FROM e UNION ALL SELECT k, v, ts FROM f", false),
    (
        "SELECT k, COUNT(*) AS v, window_time AS ts FROM HOP(TABLE e, @, ~5, ~10) GROUP BY k, W, window_time",
        true,
    ),
    ("SELECT e.k, e.v, e.ts FROM e JOIN f FOR SYSTEM_TIME AS OF e.ts ON e.k = f.k", true),
    (
        "SELECT k, v, ts FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k, v ORDER BY ts) AS n FROM f) WHERE n = 1",
        true,
    ),
    (
        "SELECT e.k, f.v, e.ts FROM e LEFT JOIN f ON e.k = f.k AND f.ts BETWEEN e.ts - ~5 AND e.ts + ~40",
        false,
    ),
    ("SELECT k, SUM(v) OVER (PARTITION BY k ORDER BY ts RANGE ~20 PRECEDING) AS v, ts FROM e", true),
];
const SECOND: [&str; 2] = [
    "SELECT W, COUNT(*), SUM(v) FROM TUMBLE(TABLE g, @, ~10) GROUP BY W",
    "SELECT k, W, COUNT(*) FROM SESSION(TABLE g PARTITION BY k, @, ~7) GROUP BY k, W",
];

/// A job, with its position in each partition, now and at its last commit.
struct Job {
    rig: Rig,
    positions: [usize; 4],
    committed: [usize; 4],
}

impl Job {
    fn new(sql: &str) -> Self {
        Self { rig: Rig::new(sql), positions: [0; 4], committed: [0; 4] }
    }

    fn read(&mut self, table: &str, lane: usize, log: &[Row], count: usize) {
        let rows: Vec<_> =
            log.iter().skip(self.positions[lane]).take(count).map(|row| (row.clone(), 1)).collect();
        self.positions[lane] += rows.len();
        self.rig.push(table, i32::from(lane % 2 == 1), &rows);
    }

    fn commit(&mut self, watermark: i64) {
        assert!(self.rig.commit(watermark, usize::MAX));
        self.committed = self.positions;
    }

    fn restart(&mut self) {
        self.rig.restart();
        self.positions = self.committed;
    }

    /// Its output in two partitions.
    fn topic(&self, uses_timestamps: bool) -> [Vec<Row>; 2] {
        let rows =
            self.rig.results.log.iter().map(|(row, timestamp)| {
                vec![row[0], row[1], if uses_timestamps { *timestamp } else { row[2] }]
            });
        rows.partition(|row| row[0] > Some(0)).into()
    }
}

/// Returns whether a window has closed before the end.
fn run(seed: u64) -> bool {
    let mut rng = Rng::new(seed);
    let ((first, uses_timestamps), second) =
        (FIRST[usize::try_from(seed % 6).unwrap()], expand(SECOND[rng.index(2)]));
    let (inputs, tables, first) =
        ([(); 4].map(|()| partition(&mut rng)), ["e", "e", "f", "f"], expand(first));
    let (mut writer, mut reader, mut barrier) = (Job::new(&first), Job::new(&second), Barrier::default());
    let (mut topic, mut promises) = (<[Vec<Row>; 2]>::default(), VecDeque::new());
    for now in 0..150 {
        reader.rig.watermarks.set_limit(barrier.limit());
        match (rng.below(60), rng.index(4)) {
            (0, _) => writer.restart(),
            (1, _) => {
                reader.restart();
                barrier = Barrier::default();
            }
            (2..22, lane) => writer.read(tables[lane], lane, &inputs[lane], rng.index(12)),
            (22..28, _) => {
                let watermark = writer.rig.watermarks.current();
                writer.commit(watermark);
                topic = writer.topic(uses_timestamps);
                promises.push_back(Promise::Watermark(writer.rig.query.dataflow.output_watermark(watermark)));
            }
            (28..34, _) => {
                let lanes: BTreeMap<_, _> = writer.rig.watermarks.lanes().collect();
                (0..rng.below(20)).for_each(|_| {
                    writer.rig.watermarks.observe(1_000, |lane| {
                        if lanes[&lane] > START { Observed::AtEnd } else { Observed::Busy }
                    })
                });
            }
            (34..42, _) => {
                if let Some(promise) = promises.pop_front().filter(|_| !barrier.is_in_round()) {
                    let ends =
                        (0..).zip(&topic).map(|(index, log)| ((0, index), i64::try_from(log.len()).unwrap()));
                    barrier.begin(&[promise], ends.collect(), now, reader.rig.watermarks.unlimited());
                }
            }
            (42..56, lane) => reader.read("g", lane % 2, &topic[lane % 2], rng.index(15)),
            _ => reader.commit(reader.rig.watermarks.current()),
        }
        if barrier.advance(|(_, index)| i64::try_from(reader.positions[usize::from(index == 1)]).unwrap()) {
            reader.rig.watermarks.set_floor(0, barrier.limit());
        }
    }
    let has_progressed = !reader.rig.results.rows.is_empty();
    (0..4).for_each(|lane| writer.read(tables[lane], lane, &inputs[lane], usize::MAX));
    writer.commit(END);
    reader.rig.watermarks.set_limit(barrier.limit());
    writer
        .topic(uses_timestamps)
        .iter()
        .enumerate()
        .for_each(|(lane, log)| reader.read("g", lane, log, usize::MAX));
    reader.commit(END);
    let all = [("e", inputs[..2].concat()), ("f", inputs[2..].concat())].into();
    assert_eq!(
        reader.rig.results.rows,
        Rig::snapshot(&format!("WITH g AS ({first}) {second}"), &all),
        "seed {seed}: {first}"
    );
    assert_eq!(
        [writer, reader].map(|job| job.rig.results.late + job.rig.results.incomplete),
        [0; 2],
        "seed {seed}"
    );
    has_progressed
}

#[test]
fn a_chain_equals_one_query() {
    assert!(base::seeds(base::rounds(24)).map(run).filter(|has_progressed| *has_progressed).count() > 0);
}

#[test]
fn its_planted_bugs_are_caught() {
    assert_caught(Bug::G16, a_burst_after_idleness_waits_for_the_other_partitions);
    [Bug::G9, Bug::G10].into_iter().for_each(|bug| {
        assert_caught(bug, || {
            assert!((0..200).map(|seed| run(6 * seed)).filter(|has_progressed| *has_progressed).count() > 0)
        })
    });
}

#[test]
fn a_proposal_holds_once_the_writer_has_processed_the_input_of_its_time() {
    let mut barrier = Barrier::default();
    for (now, complete, unlimited, limit) in
        [(100, 90, 7, START), (110, 99, 8, START), (120, 100, 9, 7), (130, 119, 10, 7), (140, 135, 11, 9)]
    {
        barrier.begin(&[Promise::CompleteUntil(complete)], vec![((0, 0), now)], now, unlimited);
        assert!(!barrier.advance(|_| now - 1) && barrier.advance(|_| now));
        assert_eq!(barrier.limit(), limit);
    }
}

#[test]
fn a_burst_after_idleness_waits_for_the_other_partitions() {
    let mut watermarks = dataflow::Watermarks::new(START, false);
    watermarks.set_idleness(0, dataflow::Idleness::LONG);
    (0..3).for_each(|index| watermarks.advance((0, index), START));
    let steps = [
        (0, START, 9, START),
        (0, 90, 4, START),
        (1, 80, 4, START),
        (1, 80, 1, 80),
        (1, 85, 300, 90),
        (1, 200, 4, 90),
        (0, 150, 1, 150),
    ];
    for (index, time, seconds, expected) in steps {
        watermarks.advance((0, index), time);
        (0..seconds).for_each(|_| watermarks.observe(1_000, |_| Observed::AtEnd));
        assert_eq!(watermarks.current(), expected, "after {time}");
    }
}

#[test]
fn empty_partitions_are_awaited_while_others_get_their_first_records() {
    let mut watermarks = dataflow::Watermarks::new(START, false);
    watermarks.set_idleness(0, dataflow::Idleness::LONG);
    (0..6).for_each(|index| watermarks.advance((0, index), START));
    (0..12).for_each(|_| watermarks.observe(1_000, |_| Observed::AtEnd));
    for index in 0..5 {
        watermarks.advance((0, index), 100);
        (0..4).for_each(|_| watermarks.observe(1_000, |_| Observed::AtEnd));
        assert_eq!(watermarks.current(), START, "after partition {index}");
    }
    // Further records do not prolong the wait for the last one.
    watermarks.advance((0, 0), 200);
    watermarks.observe(1_000, |_| Observed::AtEnd);
    assert_eq!(watermarks.current(), 100);
}
