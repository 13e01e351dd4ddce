//! Jobs begin on 36dcbf19 or d4fe6076, fail over between that and this release, and are then migrated. Their results equal a query of all input.

use super::driven::Job;
use base::Rng;

const EVENTS: &str =
    "(id INT, k STRING, m DECIMAL(9, 2), a ARRAY<DOUBLE>, r ROW<b BOOLEAN, d DATE, t MAP<STRING, BYTES>>,
    ts AS TO_TIMESTAMP_LTZ(id, 0), WATERMARK FOR ts AS ts)";
const UPSERTS: &str = "(k STRING PRIMARY KEY NOT ENFORCED, id INT, m DECIMAL(9, 2))";
const CHANGES: &str = "(k STRING, id INT, m DECIMAL(9, 2)) WITH ('format' = 'debezium-json')";

/// Each result has the columns `x` and `y`.
const JOBS: [(&str, &str); 10] = [
    (EVENTS, "SELECT k AS x, SUM(m) + COUNT(DISTINCT m) + MIN(id) AS y FROM t GROUP BY k"),
    (
        EVENTS,
        "SELECT MIN(id) AS x, COUNT(*) AS y FROM HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '7' SECOND, INTERVAL '21' SECOND) WHERE id < 99 GROUP BY window_start, window_end, a, r",
    ),
    (
        EVENTS,
        "SELECT MIN(id) AS x, SUM(m) AS y FROM SESSION(TABLE t PARTITION BY k, DESCRIPTOR(ts), INTERVAL '4' SECOND) WHERE id < 99 GROUP BY k, window_start, window_end",
    ),
    (
        EVENTS,
        "SELECT l.id AS x, r.id AS y FROM t l LEFT JOIN t r ON l.k = r.k AND l.m < r.m AND r.ts BETWEEN l.ts AND l.ts + INTERVAL '9' SECOND WHERE l.id < 99",
    ),
    (EVENTS, "SELECT l.id AS x, r.id AS y FROM t l JOIN t FOR SYSTEM_TIME AS OF l.ts r ON l.m + 1 = r.m"),
    (
        EVENTS,
        "SELECT id AS x, m AS y FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY m ORDER BY ts) AS n FROM t) WHERE n = 1",
    ),
    (
        UPSERTS,
        "SELECT n AS x, k AS y FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY m, id) AS n FROM t) WHERE n < 4",
    ),
    (CHANGES, "SELECT m AS x, SUM(id) AS y FROM t GROUP BY m"),
    (UPSERTS, "SELECT m AS x, MAX(id) AS y FROM t GROUP BY m"),
    (UPSERTS, "SELECT l.k AS x, r.k AS y FROM t l JOIN t r ON l.m <= r.m"),
];

#[test]
#[ignore = "needs the worker of d4fe6076: the slice sql-releases"]
fn jobs_fail_over_to_the_previous_release_and_back() {
    keep_state("0.2.0", [(true, 16), (false, 16), (true, 16), (false, 17), (false, 17)]);
}

#[test]
#[ignore = "needs the worker of 36dcbf19: the slice sql-releases"]
fn jobs_of_the_first_format_continue() {
    keep_state("0.1.0", [(true, 8), (true, 8), (false, 16), (false, 17), (false, 17)]);
}

/// Each turn says whether the earlier release runs the job, and at which level.
#[expect(clippy::disallowed_methods, reason = "the slice passes its path")]
fn keep_state(version: &'static str, turns: [(bool, i16); 5]) {
    let earlier = (version, std::env::var(format!("WORKER_{}", version.replace('.', "_"))).unwrap());
    let mut rng = Rng::new(base::seed(1));
    for (table, query) in JOBS {
        let (mut job, mut rows) = (Job::new(table, query, ""), std::collections::BTreeMap::new());
        job.edit(|definition| definition.retain(|key, _| turns[0].1 > 8 || !key.contains("format")));
        for (turn, (is_earlier, level)) in turns.into_iter().enumerate() {
            let line = |id| {
                let (id, k, m) = (if id == 49 { 500 } else { id }, rng.below(6), rng.below(5));
                let row = format!(
                    r#"{{"k":"{k}","id":{id},"m":{m}.5,"a":[0.5,null],"r":{{"b":true,"d":"2026-01-01","t":{{"a":"AA=="}}}}}}"#
                );
                let value = match rows.insert(k, row.clone()) {
                    _ if table != CHANGES => row,
                    Some(old) => format!(r#"{{"op":"u","before":{old},"after":{row}}}"#),
                    None => format!(r#"{{"op":"c","after":{row}}}"#),
                };
                format!("{{\"k\":\"{k}\"}}|{value}\n")
            };
            job.node.say(
                "produce t -K | --timeout 90",
                &(10 * turn..10 * turn + 10).map(line).collect::<String>(),
            );
            (job.earlier, job.task.level) = (is_earlier.then(|| earlier.clone()), level);
            // After a restart, the watermark waits for the backlogs of producers.
            job.start(&format!("node-{is_earlier}"), None).until(|seen| {
                seen.has_read(10 * turn + 10)
                    && (turn < 4 || seen.status.watermark_ms.is_none_or(|at| at >= 500_000))
            });
        }
        let connector = if job.node.records("out", "%k").is_empty() { "kafka" } else { "upsert-kafka" };
        let written = job.node.query(&format!("CREATE TABLE `out` (x STRING, y STRING) WITH ('connector' = '{connector}'); SELECT * FROM `out` ORDER BY 1, 2"));
        let expected = job.node.query(&format!(
            "CREATE TABLE t {table}; SELECT CAST(x AS STRING), CAST(y AS STRING) FROM ({query}) ORDER BY 1, 2"
        ));
        assert!(written == expected && written.contains(','), "{query}:\n{written}\n{expected}");
        job.earlier = Some(earlier.clone());
        job.start("node-true", None).until(|seen| seen.has_ended && seen.status.records_in.is_none());
    }
}
