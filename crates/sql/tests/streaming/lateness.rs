//! Idle partitions, late rows in joins, and windows that do not follow the watermark in UTC.

use crate::rig::{Rig, bag, inserts};
use crate::timed::expand;
use dataflow::{END, Observed, START};

fn step(rig: &mut Rig, table: &str, rows: &[[i64; 3]], watermark: i64) {
    rig.push(table, 0, &inserts(rows));
    rig.commit(watermark, usize::MAX);
}

#[test]
fn a_partition_with_a_declared_watermark_is_idle_after_five_minutes() {
    for (setting, seconds, expected) in [
        ("", 299, 2),
        ("", 300, 70),
        ("SET table.exec.source.idle-timeout = 7 s;", 7, 70),
        ("SET table.exec.source.idle-timeout = 0;", 9_999, 2),
    ] {
        let mut rig =
            Rig::new(&expand(&format!("{setting} SELECT COUNT(*) FROM g GROUP BY TUMBLE(ts, ~60)")));
        rig.watermarks.set_idleness(0, rig.query.sources[0].table.as_ref().unwrap().idleness());
        [(0, 70), (1, 2)]
            .into_iter()
            .for_each(|(partition, time)| rig.push("g", partition, &inserts(&[[0, 0, time]])));
        (0..seconds).for_each(|_| rig.watermarks.observe(1_000, |_| Observed::AtEnd));
        assert_eq!(rig.watermarks.current(), expected, "{setting}");
    }
}

#[test]
fn a_late_row_matches_while_its_interval_is_open_and_an_outer_join_keeps_it() {
    let mut rig = Rig::new(&expand(
        "SELECT e.k, COALESCE(g.v, -1) FROM e LEFT JOIN g ON e.k = g.k AND g.ts BETWEEN e.ts AND e.ts + ~100",
    ));
    step(&mut rig, "e", &[[1, 0, 0]], START);
    step(&mut rig, "g", &[[2, 0, 60]], 60);
    step(&mut rig, "g", &[[1, 7, 50], [9, 9, 40]], 500);
    step(&mut rig, "e", &[[3, 0, 10]], 500);
    assert_eq!(
        (&rig.results.rows, rig.results.late, rig.results.incomplete),
        (&bag(&[[1, 7], [3, -1]]), 1, 2)
    );
}

#[test]
fn a_late_row_gets_its_version_unless_that_is_discarded() {
    let mut rig = Rig::new("SELECT g.v, f.v FROM g JOIN f FOR SYSTEM_TIME AS OF g.ts ON g.k = f.k");
    step(&mut rig, "f", &[[1, 50, 0], [1, 100, 10]], START);
    step(&mut rig, "g", &[[1, 1, 30]], 30);
    step(&mut rig, "g", &[[1, 2, 20], [1, 3, 5]], 30);
    assert_eq!((&rig.results.rows, rig.results.late), (&bag(&[[1, 100], [2, 100]]), 1));
}

#[test]
fn a_window_over_updates_has_their_last_versions() {
    let table = "CREATE TABLE u (k BIGINT PRIMARY KEY NOT ENFORCED, v BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);";
    let mut rig = Rig::new(&expand(&format!(
        "{table} SELECT COUNT(*), MAX(v) FROM TUMBLE(TABLE u, @, ~60) GROUP BY W"
    )));
    step(&mut rig, "u", &[[1, 9, 1], [2, 3, 2]], 2);
    rig.restart();
    rig.push("u", 0, &[([1, 9, 1].map(Some).to_vec(), -1)]);
    step(&mut rig, "u", &[[1, 5, 3]], 60);
    assert_eq!((&rig.results.rows, rig.query.is_updating), (&bag(&[[2, 5]]), false));
}

#[test]
fn processing_time_follows_the_clock_and_counts_each_row_once() {
    for query in [
        "SELECT COUNT(*) FROM e GROUP BY TUMBLE(p, ~100)",
        "SELECT COUNT(*) FROM e GROUP BY SESSION(PROCTIME(), ~100)",
        "SELECT COUNT(*) OVER (ORDER BY p) - 1 FROM e",
    ] {
        let mut rig = Rig::new(&expand(query));
        step(&mut rig, "e", &[[0, 0, 900], [0, 0, 1], [0, 0, 2]], END - 1);
        assert!(rig.results.rows.is_empty(), "{query}");
        rig.restart();
        rig.query.dataflow.state.set_time(END / 4);
        rig.commit(START, usize::MAX);
        assert_eq!(rig.results.log.iter().map(|(row, _)| row[0].unwrap()).sum::<i64>(), 3, "{query}");
    }
}

#[test]
fn a_local_hour_that_repeats_is_one_window() {
    // 2025-10-26 00:00 UTC. In Berlin, it is 02:00 then and an hour later.
    const MIDNIGHT: i64 = 1_761_436_800_000;
    const HOUR: i64 = 3_600_000;
    let mut rig = Rig::new("SET 'table.local-time-zone' = 'Europe/Berlin'; CREATE TABLE z (ts TIMESTAMP_LTZ(3), WATERMARK FOR ts AS ts);
         SELECT HOUR(TUMBLE_START(ts, INTERVAL '1' HOUR)), COUNT(*) FROM z GROUP BY TUMBLE(ts, INTERVAL '1' HOUR)");
    [-1, 0, HOUR - 1, HOUR, 2 * HOUR]
        .into_iter()
        .for_each(|time| step(&mut rig, "z", &[[0, 0, MIDNIGHT + time]], MIDNIGHT + time));
    assert_eq!(
        rig.results.log,
        [
            (vec![Some(1), Some(1)], Some(MIDNIGHT - 1)),
            (vec![Some(2), Some(3)], Some(MIDNIGHT + 2 * HOUR - 1))
        ]
    );
}

#[test]
fn current_watermark_separates_late_rows() {
    let mut rig =
        Rig::new("SELECT v FROM g WHERE CURRENT_WATERMARK(ts) IS NULL OR ts > CURRENT_WATERMARK(ts)");
    step(&mut rig, "g", &[[0, 1, 5], [0, 2, 4], [0, 3, 6]], 6);
    assert_eq!(rig.results.rows, bag(&[[1], [3]]));
}
