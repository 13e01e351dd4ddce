-- Window functions.

SELECT id, window_start, window_end, window_time FROM TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '10' SECOND);

SELECT page, window_start, COUNT(*) AS n, SUM(amount) AS total, COUNT(DISTINCT who) AS people, MAX(who) AS last_name
FROM TABLE(TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '10' SECOND, INTERVAL '-3' SECOND))
GROUP BY page, window_start, window_end;

SELECT window_start, window_end, window_time, COUNT(*) AS n
FROM TUMBLE(TABLE events, DESCRIPTOR(lt), INTERVAL '5' SECOND) GROUP BY window_start, window_end, window_time;

SELECT who, window_start, window_end, COUNT(*) AS n, MIN(amount) AS least_amount
FROM HOP(TABLE events, DESCRIPTOR(ts), INTERVAL '5' SECOND, INTERVAL '15' SECOND) GROUP BY who, window_start, window_end;

SELECT h.window_end, COUNT(*) AS n
FROM HOP(DATA => TABLE events, TIMECOL => DESCRIPTOR(ts), SLIDE => INTERVAL '10' SECOND, SIZE => INTERVAL '20' SECOND,
  `OFFSET` => INTERVAL '1' SECOND) AS h
WHERE h.amount > 10 GROUP BY h.window_start, h.window_end HAVING COUNT(*) > 1;

SELECT window_start, window_end, SUM(amount) AS total
FROM CUMULATE(TABLE events, DESCRIPTOR(ts), INTERVAL '5' SECOND, INTERVAL '20' SECOND) GROUP BY window_start, window_end;

SELECT who, window_start, window_end, COUNT(*) AS n, SUM(amount) AS total
FROM SESSION(TABLE events PARTITION BY who, DESCRIPTOR(ts), INTERVAL '3' SECOND) GROUP BY who, window_start, window_end;

SELECT window_start, window_end, COUNT(*) AS n
FROM SESSION(TABLE events, DESCRIPTOR(ts), INTERVAL '4' SECOND) GROUP BY window_start, window_end;

CREATE VIEW per_five AS SELECT page, window_time AS t, COUNT(*) AS n
FROM TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '5' SECOND) GROUP BY page, window_start, window_end, window_time;

SELECT window_start, SUM(n) AS n, MAX(n) AS peak
FROM TUMBLE(TABLE per_five, DESCRIPTOR(t), INTERVAL '20' SECOND) GROUP BY window_start, window_end;

SELECT DISTINCT who, window_start, window_end FROM TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '30' SECOND);

SELECT window_start, COUNT(*) AS n
FROM HOP(TABLE events, DESCRIPTOR(ts), INTERVAL '4' SECOND, INTERVAL '10' SECOND) GROUP BY window_start, window_end;
