-- Lengths in casts, and implicit conversions.

SELECT id, CAST(s AS VARCHAR(3)) AS v, CAST(s AS CHAR(7)) AS c, CAST(s AS CHAR) AS c1, CAST(n AS VARCHAR(2)) AS nv,
  TRY_CAST(n AS CHAR(4)) AS nc, CAST(y AS BINARY(3)) AS b, CAST(s AS VARBINARY(2)) AS vb, CAST(s AS VARCHAR(2147483647)) AS whole,
  CAST('abcdef' AS VARCHAR(3)) AS lv, CAST('a' AS CHAR(3)) AS lc
FROM texts WHERE id <> 6;

SELECT id, s > 1 AS a, 1 < s AS b, s >= 1.5 AS c, s > 1.5e0 AS d, s < id AS e, s BETWEEN 1 AND 3 AS f, id > '1' AS g,
  id IN ('1', '3') AS h, s <= -2.6 AS i, s BETWEEN 1 AND 1.5e0 AS j
FROM numerals WHERE id IN (1, 2, 3, 4, 5, 15);

SELECT id, s > 3 FROM numerals;

SELECT CONCAT(s, id) FROM numerals;

SELECT s || id FROM numerals;

SELECT d < t3 FROM times;
