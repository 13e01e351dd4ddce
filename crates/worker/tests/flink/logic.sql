-- Comparisons, three-valued logic and conditional expressions.

SELECT id, p AND q AS an, p OR q AS o, NOT p AS n, p IS TRUE AS t, p IS NOT TRUE AS nt, p IS FALSE AS f,
  p IS NOT FALSE AS nf, p IS NULL AS nu, p IS NOT NULL AS nn, p = q AS eq, p <> q AS ne, p < q AS lt,
  p OR q AND a > 2 AS p1, NOT p AND q AS p2, NOT a = b AS p3, a = b IS NULL AS p4, NOT p IS NULL AS p5,
  a + b IS NULL AS p6, a > b IS NOT TRUE AS p7
FROM flags;

SELECT id, a BETWEEN 1 AND 5 AS b1, a NOT BETWEEN 1 AND 5 AS b2, a BETWEEN b AND 2 AS b3, a BETWEEN 5 AND 1 AS b4,
  a BETWEEN 1 AND 5 AND p AS b5, a IN (1, 2, 3) AS i1, a NOT IN (1, 2, 3) AS i2, a IN (1, NULL) AS i3,
  a NOT IN (1, NULL) AS i4, a IN (b, 6) AS i5, a NOT IN (b, 6) AS i6,
  a IS DISTINCT FROM b AS d1, a IS NOT DISTINCT FROM b AS d2, a IS DISTINCT FROM b AND p AS d3,
  a IS NOT DISTINCT FROM b OR q AS d4, a IS DISTINCT FROM b + 4 AS d5, b <> 0 AND a / b > 1 AS g1,
  b = 0 OR a / b > 1 AS g2
FROM flags;

SELECT id FROM flags WHERE b <> 0 AND a / b > 1;

SELECT id FROM flags WHERE a NOT IN (1, NULL) OR NOT (p OR a > 0);

SELECT id, t = i AS ti, s < b AS sb, i >= b AS ib, f = d AS fd, f > d AS fg, d = n AS dn, f = m AS fm, m = n AS mn,
  m <= w AS mw, i = m AS im, i <> w AS iw, d = 0.1 AS d1, f = 0.1 AS f1, m = 12.5 AS m1, b > 2147483647 AS b1,
  t < 1000 AS t1, d IN (0.1, 2.5) AS di, m BETWEEN t AND d AS bt
FROM nums;

-- Row 1 compares 0.0 with -0.0. z is NaN where x is negative.
SELECT id, x = y AS eq, x <> y AS ne, x > y AS gt, x <= y AS le, x = 0 AS e0, x IS DISTINCT FROM y AS df, z,
  z = SQRT(x + x) AS ze, z <> y AS zn, z > y AS zg, z <= y AS zl,
  CAST(z AS STRING) AS zs, CAST(x / y AS STRING) AS qs, GREATEST(z, y) AS gr, LEAST(z, y) AS ls, NULLIF(x, y) AS ni
FROM (SELECT id, x, y, SQRT(x) AS z FROM reals);

SELECT id, d = '2024-02-29' AS d1, d > '2000-01-01' AS d2, '1970-01-01' <= d AS d3, t3 > '2023-01-31 12:00:00' AS s1,
  t3 = '2023-01-31 12:00:00' AS s2, t3 >= '2024-02-29' AS s3, l3 < '2023-01-31 12:00:00.001' AS s4,
  t3 = t6 AS tt, t3 < t6 AS tl, l3 = t3 AS lt, l0 < l6 AS ll,
  d BETWEEN DATE '1970-01-01' AND DATE '2024-02-29' AS b1, d BETWEEN '1970-01-01' AND '2024-02-29' AS b2,
  d IN (DATE '1969-12-31', DATE '2026-12-26') AS i1, GREATEST(t0, t3) AS gr, LEAST(d, DATE '2000-01-01') AS ls,
  COALESCE(t0, t3) AS co
FROM times;

SELECT id, CASE WHEN p THEN 'yes' WHEN q THEN 'q' ELSE 'neither' END AS c1, CASE WHEN a > 2 THEN a END AS c2,
  CASE a WHEN 1 THEN 'one' WHEN b THEN 'same' END AS c3, CASE WHEN p THEN a ELSE 0.5 END AS c4,
  CASE WHEN b = 0 THEN NULL ELSE a / b END AS c5, IF(p, a, b) AS f1,
  IF(p, 'long', 'x') AS f2, IF(b <> 0, a / b, -1) AS f3, IFNULL(a, b) AS n1, IFNULL(a, 0) AS n2,
  COALESCE(a, b, -1) AS o1, COALESCE(p, q) AS o2, NULLIF(a, b) AS u1, a / NULLIF(b, 0) AS u2, GREATEST(a, b) AS g1,
  GREATEST(a, b, 3) AS g2, LEAST(a, b, 1) AS l1
FROM flags;

-- The common type of different numbers.
SELECT id, COALESCE(t, s) AS c1, COALESCE(i, b) AS c2, COALESCE(m, n) AS c3, COALESCE(n, i) AS c4,
  COALESCE(d, m) AS c5, COALESCE(f, b) AS c6, COALESCE(m, 0) AS c7, CASE WHEN k > 0 THEN m ELSE w END AS k1,
  CASE WHEN k > 0 THEN f ELSE d END AS k2, CASE WHEN k > 0 THEN f ELSE m END AS k3, IF(k > 0, i, m) AS f1,
  IF(k > 0, t, d) AS f2, IFNULL(s, i) AS n1, IFNULL(n, m) AS n2, NULLIF(m, 100) AS u1, GREATEST(t, b) AS g1,
  GREATEST(COALESCE(m, 0), COALESCE(n, 0)) AS g2, LEAST(i, d) AS l1, LEAST(COALESCE(i, 0), COALESCE(m, 0)) AS l2
FROM nums;
