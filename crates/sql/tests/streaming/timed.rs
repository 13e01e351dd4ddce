//! Windows, and joins that time bounds.

use crate::rig::{Rig, Row, bag, inserts};
use base::Rng;
use dataflow::{END, START};
use std::collections::BTreeMap;

/// Abbreviations: `~N` is an interval of N ms, `W` the bounds of a window, and `@` the time column.
pub(crate) const QUERIES: [&str; 28] = [
    "SELECT k, W, COUNT(*), SUM(v), COUNT(DISTINCT v), MIN(v) FROM TUMBLE(TABLE e, @, ~20) GROUP BY k, W",
    "SELECT W, MAX(v) FROM HOP(TABLE e, @, ~5, ~20, ~3) WHERE k > 0 GROUP BY W",
    "SELECT k, W, SUM(v) FROM CUMULATE(TABLE e, @, ~10, ~40) GROUP BY k, W",
    "SELECT k, W, COUNT(*), SUM(v) FROM SESSION(TABLE e PARTITION BY k, @, ~6) GROUP BY k, W",
    "SELECT k, v, ts, W FROM SESSION(TABLE e, @, ~2)",
    "SELECT W, SUM(n), COUNT(*) FROM TUMBLE((SELECT window_time AS ts, COUNT(*) AS n FROM SESSION(TABLE e PARTITION BY k, @, ~4) GROUP BY k, W, window_time), @, ~30) GROUP BY W",
    "SELECT W, COUNT(*) FROM TUMBLE((SELECT k, ts FROM e UNION ALL SELECT k, ts FROM f), @, ~15) GROUP BY W",
    "SELECT * FROM (SELECT k, v, W, ROW_NUMBER() OVER (PARTITION BY W ORDER BY v DESC, k) AS rn FROM TUMBLE(TABLE e, @, ~25)) WHERE rn <= 2",
    "SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY W ORDER BY n, k) AS rn FROM (SELECT k, W, COUNT(*) AS n FROM HOP(TABLE e, @, ~10, ~20) GROUP BY k, W)) WHERE rn = 1",
    "SELECT e.v, f.v FROM e JOIN f ON e.k = f.k AND f.ts BETWEEN e.ts - ~3 AND e.ts + ~8",
    "SELECT e.v, f.v FROM e FULL JOIN f ON e.k = f.k AND e.v <> f.v AND f.ts > e.ts + ~2 AND e.ts >= f.ts - ~9",
    "SELECT k, v FROM e WHERE NOT EXISTS (SELECT 1 FROM f WHERE f.k = e.k AND f.ts BETWEEN e.ts AND e.ts + ~7)",
    "SELECT k, v FROM e WHERE EXISTS (SELECT 1 FROM f WHERE f.k = e.k AND f.ts BETWEEN e.ts - ~7 AND e.ts)",
    "SELECT l.v, r.v, l.window_end FROM TUMBLE(TABLE e, @, ~10) l FULL JOIN TUMBLE(TABLE f, @, ~10) r ON l.k = r.k AND l.window_start = r.window_start AND l.window_end = r.window_end",
    "SELECT l.window_end, COUNT(r.v) FROM TUMBLE(TABLE e, @, ~10) l LEFT JOIN TUMBLE(TABLE f, @, ~10) r ON l.k = r.k AND l.window_start = r.window_start AND l.window_end = r.window_end GROUP BY l.window_start, l.window_end",
    "SELECT e.v, e.ts, f.ts FROM e LEFT JOIN f FOR SYSTEM_TIME AS OF e.ts ON e.k = f.k AND e.v > 0",
    "SELECT W, COUNT(*) FROM TUMBLE((SELECT ts FROM (SELECT ts, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts) AS first_row FROM e) WHERE first_row = 1), @, ~20) GROUP BY W",
    "SELECT W, COUNT(*) FROM TUMBLE((SELECT e.ts FROM e JOIN f FOR SYSTEM_TIME AS OF e.ts ON e.k = f.k), @, ~20) GROUP BY W",
    "SELECT k, TUMBLE_END(ts, ~20), COUNT(*) FROM e GROUP BY k, TUMBLE(ts, ~20)",
    "SELECT k, SESSION_START(ts, ~9), SUM(v) FROM e WHERE v > 0 GROUP BY SESSION(ts, ~9), k",
    "SELECT ts, SUM(v) OVER w, MIN(v) OVER w, COUNT(DISTINCT v) OVER w FROM e WINDOW w AS (PARTITION BY k ORDER BY ts RANGE ~15 PRECEDING)",
    "SELECT ts, MAX(v) OVER w, FIRST_VALUE(v) OVER w, LAST_VALUE(v) OVER w FROM e WINDOW w AS (ORDER BY ts, v ROWS 3 PRECEDING)",
    "SELECT ts, LAG(v, 2, 9) OVER (PARTITION BY k ORDER BY ts, v), COUNT(*) OVER (ORDER BY ts) FROM e",
    "SELECT W, SUM(n) FROM TUMBLE((SELECT ts, COUNT(*) OVER (ORDER BY ts) AS n FROM e), @, ~5) GROUP BY W",
    "SELECT W, COUNT(*) FROM TUMBLE((SELECT e.ts FROM e LEFT JOIN f ON e.k = f.k AND f.ts BETWEEN e.ts AND e.ts + ~30), @, ~5) GROUP BY W",
    "SELECT * FROM e MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts, v MEASURES A.ts AS t, SUM(B.v) AS s PATTERN (A B+ C) DEFINE B AS v >= A.v)",
    "SELECT W, COUNT(*) FROM TUMBLE((SELECT * FROM e MATCH_RECOGNIZE (ORDER BY ts, v MEASURES MATCH_ROWTIME() AS ts \
     AFTER MATCH SKIP PAST LAST ROW PATTERN (A B*? C) WITHIN ~25 DEFINE C AS C.v = A.v)), @, ~5) GROUP BY W",
    "SELECT ts, v FROM e ORDER BY ts",
];

pub(crate) fn expand(query: &str) -> String {
    let mut parts = query.split('~');
    let first = parts.next().unwrap().to_owned();
    let sql = parts.fold(first, |sql, part| {
        let (millis, rest) = part.split_at(part.find(|c: char| !c.is_ascii_digit()).unwrap_or(part.len()));
        format!("{sql}INTERVAL '0.{millis:0>3}' SECOND{rest}")
    });
    let both = |after: &str| format!(" window_start, window_end{after}");
    (sql + " ")
        .replace('@', "DESCRIPTOR(ts)")
        .replace(" W,", &both(","))
        .replace(" W)", &both(")"))
        .replace(" W ", &both(" "))
}

/// The records of a partition. None is further behind than the watermark's delay.
pub(crate) fn partition(rng: &mut Rng) -> Vec<Row> {
    let (mut time, count) = (-40, rng.below(40));
    let record = |_| {
        time += rng.below(8).cast_signed();
        let [k, v] = [3, 4].map(|bound| rng.chance(7, 8).then(|| rng.below(bound).cast_signed()));
        vec![k, v, Some(time - rng.below(10).cast_signed())]
    };
    (0..count).map(record).collect()
}

#[test]
fn results_are_those_of_a_select_and_leave_no_state() {
    for (seed, query) in (base::seed(0)..).zip(QUERIES.iter().cycle().take(6 * QUERIES.len())) {
        let (mut rng, sql) = (Rng::new(seed), expand(query));
        let lanes = [("e", 0), ("e", 1), ("f", 0), ("f", 1)]
            .map(|(table, index)| (table, index, partition(&mut rng)));
        let (mut rig, mut positions, mut committed) = (Rig::new(&sql), [0; 4], [0; 4]);
        while lanes.iter().zip(positions).any(|(lane, position)| position < lane.2.len()) {
            let lane = rng.index(4);
            let ((table, index, records), position) = (&lanes[lane], &mut positions[lane]);
            let batch: Vec<_> =
                records[*position..].iter().take(1 + rng.index(6)).map(|row| (row.clone(), 1)).collect();
            *position += batch.len();
            rig.push(table, *index, &batch);
            if rng.chance(1, 20) {
                rig.restart();
                positions = committed;
            } else if rng.chance(1, 3) {
                rig.commit(rig.watermarks.current(), rng.index(2) * usize::MAX);
                committed = positions;
            }
        }
        while !rig.commit(END, 1) {
            rig.restart();
        }
        let mut tables = BTreeMap::<_, Vec<_>>::new();
        lanes.into_iter().for_each(|(table, _, records)| tables.entry(table).or_default().extend(records));
        assert_eq!(rig.results.rows, Rig::snapshot(&sql, &tables), "seed {seed}: {sql}");
        assert_eq!(
            (rig.query.is_updating, rig.results.deletions, rig.results.late),
            (false, 0, 0),
            "seed {seed}: {sql}"
        );
        // A sequence stays, and the latest version of each key, or that it has had its first row.
        // So do the rows of a ROWS frame with their values for MAX, and partial matches without WITHIN.
        let left = [
            ("SESSION", 1),
            ("RANGE", 1),
            ("ROWS 3", 10),
            ("LAG", 17),
            ("(ORDER BY ts)", 2),
            ("e ORDER BY", 1),
            ("MATCH_RECOGNIZE", 2),
            ("B+", 4),
            ("SYSTEM_TIME", 4),
            ("first_row", 5),
        ]
        .map(|(word, count)| count * usize::from(sql.contains(word)));
        let left: usize = left.iter().sum();
        assert!(rig.store.0.borrow().len() <= left, "seed {seed}: {sql}");
    }
}

#[test]
fn an_interval_join_finds_its_matches_among_many_rows_of_a_key() {
    let joins = QUERIES.iter().filter(|query| query.contains("f.ts BETWEEN") || query.contains("f.ts >"));
    for (seed, query) in (base::seed(0)..).zip(joins.cycle().take(10)) {
        let (mut rng, sql) = (Rng::new(seed), expand(query));
        let mut rows =
            || inserts(&Vec::from_iter((0..100).map(|n| [1, n % 3, n + rng.below(5).cast_signed()])));
        let mut tables = [("e", rows()), ("f", rows())];
        tables.rotate_left(rng.index(2));
        let whole =
            tables.clone().map(|(table, rows)| (table, rows.into_iter().map(|(row, _)| row).collect()));
        let expected = Rig::snapshot(&sql, &whole.into());
        // So many batches are stored in format 2.
        for earlier in [0, 5, 20] {
            let mut rig = Rig::new(&sql);
            let batches =
                tables.iter().flat_map(|(table, rows)| rows.chunks(10).map(move |rows| (table, rows)));
            for (at, (table, rows)) in batches.enumerate() {
                rig.query.dataflow.state.has_format_2 = at < earlier;
                rig.push(table, 0, rows);
            }
            rig.commit(END, usize::MAX);
            assert_eq!(rig.results.rows, expected, "seed {seed}, {earlier}: {sql}");
        }
    }
}

#[test]
fn the_rows_of_sessions_count_towards_the_share_of_a_flush() {
    let mut rig =
        Rig::new(&expand("SELECT k, COUNT(*) FROM SESSION(TABLE e PARTITION BY k, @, ~5) GROUP BY k, W"));
    rig.push("e", 0, &inserts(&Vec::from_iter((0..1_000).map(|n| [n % 10, 0, 1]))));
    rig.commit(START, usize::MAX);
    assert!(!rig.commit(END, 10_000) && rig.store.0.borrow().len() > 700);
    while !rig.commit(END, 10_000) {}
    assert_eq!(rig.results.rows, bag(&Vec::from_iter((0..10).map(|k| [k, 100]))));
}

/// The rows and the number of late records for these times, which are the same for every size of batches.
fn with_times(query: &str, times: &[i64]) -> (crate::rig::Bag, usize) {
    let outcomes = (1..=times.len()).map(|size| {
        let mut rig = Rig::new(&expand(query));
        for batch in times.chunks(size) {
            rig.push("g", 0, &inserts(&batch.iter().map(|time| [0, 0, *time]).collect::<Vec<_>>()));
            rig.commit(rig.watermarks.of((0, 0)), usize::MAX);
        }
        rig.commit(END, usize::MAX);
        (rig.results.rows, rig.results.late)
    });
    let outcomes: Vec<_> = outcomes.collect();
    assert!(outcomes.iter().all(|one| *one == outcomes[0]), "{outcomes:?}");
    outcomes[0].clone()
}

#[test]
fn a_record_is_late_only_if_all_its_windows_are_closed() {
    let (times, count) =
        ([1, 8, 2, 12, 3], |window: &str| format!("SELECT W, COUNT(*) FROM {window} GROUP BY W"));
    assert_eq!(with_times(&count("TUMBLE(TABLE g, @, ~10)"), &times), (bag(&[[0, 10, 3], [10, 20, 1]]), 1));
    assert_eq!(
        with_times(&count("HOP(TABLE g, @, ~10, ~20)"), &times),
        (bag(&[[-10, 10, 3], [0, 20, 5], [10, 30, 1]]), 0)
    );
    assert_eq!(with_times(&count("TUMBLE(TABLE g, @, ~10)"), &[8, 8, 9, 9]), (bag(&[[0, 10, 3]]), 1));
    let sessions = with_times(&count("SESSION(TABLE g, @, ~5)"), &[0, 20, 2, 24, 28, 21, 16]);
    assert_eq!(sessions, (bag(&[[0, 5, 1], [16, 33, 5]]), 1));
}

#[test]
fn a_window_is_emitted_when_the_watermark_reaches_its_last_millisecond() {
    let mut rig = Rig::new(&expand("SELECT window_end, COUNT(*) FROM TUMBLE(TABLE g, @, ~10) GROUP BY W"));
    rig.push("g", 0, &inserts(&[[0, 0, 3]]));
    rig.commit(8, usize::MAX);
    assert!(rig.results.rows.is_empty() && rig.query.dataflow.waits_for_watermark());
    rig.commit(9, usize::MAX);
    assert!(rig.results.rows == bag(&[[10, 1]]) && !rig.query.dataflow.waits_for_watermark());
}

#[test]
fn a_temporal_join_takes_the_version_of_the_event_and_a_lookup_the_current_one() {
    let versions = [
        (vec![Some(1), Some(10), Some(100)], 1),
        (vec![Some(1), Some(20), Some(200)], 1),
        (vec![Some(1), Some(20), Some(300)], -1),
    ];
    let events = inserts(&[[1, 1, 99], [1, 2, 100], [1, 3, 199], [1, 4, 200], [1, 5, 300], [2, 6, 300]]);
    let mut rig = Rig::new("SELECT e.v, f.v FROM e JOIN f FOR SYSTEM_TIME AS OF e.ts ON e.k = f.k");
    rig.push("e", 0, &events);
    rig.push("f", 0, &versions);
    rig.commit(END, usize::MAX);
    assert_eq!(rig.results.rows, bag(&[[2, 10], [3, 10], [4, 20]]));
    let mut rig = Rig::new("SELECT e.v, f.v FROM e JOIN f FOR SYSTEM_TIME AS OF e.p ON e.k = f.k");
    for (version, event) in versions.chunks(1).zip(events.chunks(1)) {
        rig.push("f", 0, version);
        rig.push("e", 0, event);
    }
    assert_eq!(rig.results.rows, bag(&[[1, 10], [2, 20]]));
}

#[test]
fn deduplication_keeps_the_first_or_the_last_of_equal_times() {
    for (order, expected, is_updating) in
        [("p", 1, false), ("p DESC", 4, true), ("ts", 2, false), ("ts DESC", 3, true)]
    {
        let mut rig = Rig::new(&format!(
            "SELECT v FROM (SELECT v, ROW_NUMBER() OVER (PARTITION BY k ORDER BY {order}) AS rn FROM e) WHERE rn = 1"
        ));
        for batch in [&[[0, 1, 5], [0, 2, 4]], &[[0, 3, 5], [0, 4, 4]]] {
            rig.push("e", 0, &inserts(batch));
            rig.commit(rig.watermarks.current(), usize::MAX);
        }
        rig.commit(END, usize::MAX);
        assert_eq!((&rig.results.rows, rig.query.is_updating), (&bag(&[[expected]]), is_updating), "{order}");
    }
}

/// The state of every kind of operator. If this changes, stored jobs need a new format and a migration.
#[test]
fn the_bytes_of_the_state_are_stable() {
    let updating = "SELECT l.k, MIN(r.v), SUM(CAST(l.v AS DOUBLE)), MAX(CAST(l.v AS STRING)) FROM e l LEFT JOIN \
        (SELECT * FROM (SELECT k, v, ROW_NUMBER() OVER (ORDER BY v) AS rn FROM a) WHERE rn < 3) r ON l.k = r.k GROUP BY l.k";
    let mut all = String::new();
    for sql in [0, 3, 7, 10, 15]
        .map(|index| expand(QUERIES[index]))
        .into_iter()
        .chain([updating.to_owned(), expand(QUERIES[16])])
    {
        let mut rig = Rig::new(&sql);
        rig.query.dataflow.state.has_format_2 = true;
        ["a", "e", "f"].into_iter().for_each(|table| rig.push(table, 0, &inserts(&[[1, 2, 30]])));
        rig.commit(0, usize::MAX);
        all.extend(rig.store.0.borrow().iter().map(|(key, value)| {
            format!("{} {}", hex::encode(key), hex::encode(value)).trim_end().to_owned() + "\n"
        }));
    }
    assert!(all == include_str!("state-format-1.txt"), "{all}");
}

#[test]
fn a_version_that_joined_rows_have_missed_is_reported() {
    for restarts in [false, true] {
        let mut rig = Rig::new("SELECT e.v, f.v FROM e JOIN f FOR SYSTEM_TIME AS OF e.ts ON e.k = f.k");
        rig.push("e", 0, &inserts(&[[1, 1, 100]]));
        rig.commit(200, usize::MAX);
        if restarts {
            rig.restart();
            rig.commit(200, usize::MAX);
        }
        rig.push("f", 0, &inserts(&[[1, 10, 100], [1, 20, 200]]));
        assert_eq!(rig.results.incomplete, 1);
    }
}

#[test]
fn its_planted_bug_is_caught() {
    base::plant::assert_caught(base::plant::Bug::G15, a_version_that_joined_rows_have_missed_is_reported);
}
