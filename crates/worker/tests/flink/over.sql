-- OVER windows and group windows. Rows with equal times are in the order of the file.
SET 'execution.runtime-mode' = 'streaming';
SELECT id, COUNT(*) OVER w AS n, SUM(amount) OVER w AS s, AVG(amount) OVER w AS a, MIN(amount) OVER w AS lo, MAX(page) OVER w AS hi,
  COUNT(DISTINCT page) OVER w AS pages, FIRST_VALUE(amount) OVER w AS f, LAST_VALUE(amount) OVER w AS l
FROM events WINDOW w AS (PARTITION BY who ORDER BY ts ROWS BETWEEN 2 PRECEDING AND CURRENT ROW);
SELECT id, COUNT(amount) OVER w AS n, amount - SUM(amount) OVER w AS rest, MAX(amount) OVER w AS hi, FIRST_VALUE(page) OVER w AS f
FROM events WINDOW w AS (ORDER BY ts RANGE BETWEEN INTERVAL '5' SECOND PRECEDING AND CURRENT ROW);
SELECT id, SUM(amount) OVER (ORDER BY ts), LISTAGG(who) OVER (ORDER BY ts) FROM events WHERE id <> 3;
SELECT id, SUM(amount) OVER (PARTITION BY page ORDER BY ts ROWS UNBOUNDED PRECEDING) AS s FROM events;
SELECT id, LAG(amount) OVER w AS a, LAG(page, 2) OVER w AS b, LAG(amount, 1, 77) OVER w AS c
FROM events WINDOW w AS (PARTITION BY who ORDER BY ts);
SELECT id, ts FROM events ORDER BY ts, id DESC;
SELECT who, TUMBLE_START(ts, INTERVAL '10' SECOND), TUMBLE_END(ts, INTERVAL '10' SECOND) AS e, TUMBLE_ROWTIME(ts, INTERVAL '10' SECOND) AS r,
  COUNT(*) AS n FROM events GROUP BY TUMBLE(ts, INTERVAL '10' SECOND), who HAVING COUNT(*) > 1;
SELECT HOP_START(ts, INTERVAL '4' SECOND, INTERVAL '10' SECOND) AS s, HOP_END(ts, INTERVAL '4' SECOND, INTERVAL '10' SECOND) AS e, SUM(amount) AS a
FROM events GROUP BY HOP(ts, INTERVAL '4' SECOND, INTERVAL '10' SECOND);
SELECT who, SESSION_START(ts, INTERVAL '6' SECOND) AS s, SESSION_END(ts, INTERVAL '6' SECOND) AS e, COUNT(*) AS n
FROM events WHERE id <> 3 GROUP BY who, SESSION(ts, INTERVAL '6' SECOND);
SELECT TUMBLE_END(e.ts, INTERVAL '20' SECOND) AS t, COUNT(*) AS n
FROM events e JOIN replies r ON e.who = r.who AND r.ts BETWEEN e.ts AND e.ts + INTERVAL '10' SECOND GROUP BY TUMBLE(e.ts, INTERVAL '20' SECOND);
SELECT * FROM (SELECT who, SUM(amount) AS s, ROW_NUMBER() OVER (ORDER BY SUM(amount) DESC) AS place FROM events GROUP BY who) WHERE place <= 2;
SET 'execution.runtime-mode' = 'batch';
SET 'table.local-time-zone' = 'Asia/Kolkata';
SELECT window_start, window_end, COUNT(*) AS n FROM TUMBLE(TABLE events, DESCRIPTOR(lt), INTERVAL '1' DAY) GROUP BY window_start, window_end;
