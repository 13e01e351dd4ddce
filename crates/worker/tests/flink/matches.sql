-- MATCH_RECOGNIZE: each quantifier, each skip strategy, navigation and aggregates.
SET 'execution.runtime-mode' = 'streaming';
SELECT * FROM events MATCH_RECOGNIZE (PARTITION BY who ORDER BY ts
  MEASURES A.id AS a, B.amount - A.amount AS rise, MATCH_ROWTIME() AS t, TIMESTAMPDIFF(SECOND, A.ts, B.ts) AS d
  ONE ROW PER MATCH PATTERN (A B) DEFINE B AS B.amount > A.amount);
SELECT * FROM events MATCH_RECOGNIZE (ORDER BY ts
  MEASURES A.id AS a, FIRST(B.id) AS f, LAST(B.id) AS l, C.id AS c
  PATTERN (A B+ C) DEFINE B AS B.amount < 40, C AS C.amount > 15);
SELECT * FROM events MATCH_RECOGNIZE (ORDER BY ts
  MEASURES A.id AS a, FIRST(B.id) AS f, LAST(B.id) AS l, C.id AS c
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B+ C) DEFINE B AS B.amount < 40, C AS C.amount > 15);
SELECT * FROM events MATCH_RECOGNIZE (ORDER BY ts
  MEASURES A.id AS a, FIRST(B.id) AS f, LAST(B.id) AS l, C.id AS c
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B* C) DEFINE B AS B.amount < 40, C AS C.amount > 15);
SELECT * FROM events MATCH_RECOGNIZE (ORDER BY ts
  MEASURES A.id AS a, FIRST(B.id) AS f, LAST(B.id) AS l, C.id AS c
  PATTERN (A B*? C) DEFINE B AS B.amount < 40, C AS C.amount > 15);
SELECT * FROM events MATCH_RECOGNIZE (ORDER BY ts
  MEASURES A.id AS a, FIRST(B.id) AS f, LAST(B.id) AS l, C.id AS c
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B+? C) DEFINE B AS B.amount < 40, C AS C.amount > 15);
SELECT * FROM events MATCH_RECOGNIZE (ORDER BY ts
  MEASURES A.id AS a, FIRST(B.id) AS f, LAST(B.id) AS l, C.id AS c
  PATTERN (A B? C) DEFINE B AS B.amount < 40, C AS C.amount > 15);
SELECT * FROM events MATCH_RECOGNIZE (ORDER BY ts
  MEASURES A.id AS a, FIRST(B.id) AS f, LAST(B.id) AS l, C.id AS c
  PATTERN (A B{2} C) DEFINE B AS B.amount < 40, C AS C.amount > 15);
SELECT * FROM events MATCH_RECOGNIZE (ORDER BY ts
  MEASURES A.id AS a, FIRST(B.id) AS f, LAST(B.id) AS l, C.id AS c
  PATTERN (A B{2,} C) DEFINE B AS B.amount < 40, C AS C.amount > 15);
SELECT * FROM events MATCH_RECOGNIZE (ORDER BY ts
  MEASURES A.id AS a, FIRST(B.id) AS f, LAST(B.id) AS l, C.id AS c
  PATTERN (A B{1,2} C) DEFINE B AS B.amount < 40, C AS C.amount > 15);
SELECT * FROM events MATCH_RECOGNIZE (ORDER BY ts
  MEASURES A.id AS a, FIRST(B.id) AS f, LAST(B.id) AS l, C.id AS c
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B{1,3}? C) DEFINE B AS B.amount < 40, C AS C.amount > 15);
SELECT * FROM events MATCH_RECOGNIZE (ORDER BY ts
  MEASURES A.id AS a, FIRST(B.id) AS f, LAST(B.id) AS l, C.id AS c
  AFTER MATCH SKIP TO LAST B PATTERN (A B+ C) DEFINE B AS B.amount < 40, C AS C.amount > 15);
SELECT * FROM events MATCH_RECOGNIZE (ORDER BY ts
  MEASURES A.id AS a, FIRST(B.id) AS f, LAST(B.id) AS l, C.id AS c
  AFTER MATCH SKIP TO FIRST C PATTERN (A B+? C) DEFINE B AS B.amount < 40, C AS C.amount > 15);
SELECT * FROM events MATCH_RECOGNIZE (ORDER BY ts
  MEASURES A.id AS a, FIRST(B.id) AS f, LAST(B.id) AS l, C.id AS c
  PATTERN (A B*? C) WITHIN INTERVAL '5' SECOND DEFINE C AS C.who = A.who);
SELECT * FROM events MATCH_RECOGNIZE (ORDER BY ts
  MEASURES A.id AS a, FIRST(B.id) AS f, LAST(B.id) AS l, C.id AS c
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A B*? C) WITHIN INTERVAL '20' SECOND DEFINE C AS C.who = A.who);
SELECT * FROM events MATCH_RECOGNIZE (ORDER BY ts
  MEASURES FIRST(A.id) AS f, FIRST(A.id, 1) AS g, LAST(A.amount, 1) AS l, COUNT(*) AS n, COUNT(A.amount) AS c, AVG(A.amount) AS a, MAX(amount) AS hi, id AS i
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A+ B) DEFINE A AS SUM(A.amount) < 80);
SELECT * FROM events MATCH_RECOGNIZE (ORDER BY ts
  MEASURES A.id AS a, FIRST(B.id) AS f, LAST(B.id) AS l, C.id AS c
  AFTER MATCH SKIP TO LAST C PATTERN (A B+ C) DEFINE B AS (LAST(B.amount, 1) IS NULL AND B.amount < A.amount) OR B.amount < LAST(B.amount, 1), C AS C.amount > LAST(B.amount));
SELECT * FROM events MATCH_RECOGNIZE (ORDER BY ts
  MEASURES A.id AS a, B.id AS b, C.id AS c
  PATTERN (A* B C?) DEFINE A AS page = '/', B AS amount > 10);
SELECT * FROM events MATCH_RECOGNIZE (ORDER BY ts
  MEASURES A.id AS a
  PATTERN (A B+) DEFINE B AS B.amount > 1);
SELECT m.a, m.t FROM (SELECT id, amount, ts FROM events WHERE amount > 5) MATCH_RECOGNIZE (ORDER BY ts
  MEASURES A.id AS a, B.ts + INTERVAL -'5' SECOND AS t
  PATTERN (A B) DEFINE B AS B.amount > A.amount) AS m;
