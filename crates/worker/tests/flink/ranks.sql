-- Top-N and deduplication.

SELECT who, id, rn FROM (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY who ORDER BY amount DESC) AS rn FROM events
) WHERE rn <= 2;

SELECT who, id FROM (
  SELECT who, id, ROW_NUMBER() OVER (PARTITION BY who ORDER BY ts DESC) AS rn FROM events WHERE page <> '/'
) WHERE rn = 1;

SELECT id, rn FROM (SELECT id, ROW_NUMBER() OVER (ORDER BY amount, id DESC) AS rn FROM events) WHERE 4 > rn AND rn > 1;

SELECT * FROM (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY page ORDER BY total DESC, who) AS rn
  FROM (SELECT page, who, SUM(amount) AS total FROM events GROUP BY page, who)
) WHERE rn <= 2;

SELECT window_end, who, n, rn FROM (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY n DESC, who NULLS LAST) AS rn
  FROM (
    SELECT window_start, window_end, who, COUNT(*) AS n
    FROM TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '20' SECOND) GROUP BY window_start, window_end, who
  )
) WHERE rn < 3;

SELECT page, window_start, id FROM (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY window_start, window_end, page ORDER BY ts) AS rn
  FROM TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '20' SECOND)
) WHERE rn = 1;

SELECT COUNT(*) AS n FROM (
  SELECT PROCTIME() AS seen, ROW_NUMBER() OVER (PARTITION BY who ORDER BY id) AS rn FROM events
) WHERE rn = 1;
