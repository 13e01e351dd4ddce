-- Aggregate functions and grouping.

SELECT COUNT(*) AS c, COUNT(t) AS ct, SUM(t) AS st, SUM(s) AS ss, SUM(i) AS si, SUM(b) AS sb, SUM(f) AS sf,
  SUM(d) AS sd, SUM(m) AS sm, SUM(w) AS sw, AVG(t) AS vt, AVG(s) AS vs, AVG(i) AS vi, AVG(b) AS vb, AVG(f) AS vf,
  AVG(d) AS vd, AVG(m) AS vm, AVG(n) AS vn, AVG(w) AS vw
FROM nums;

SELECT MIN(t) AS t1, MAX(t) AS t2, MIN(s) AS s1, MAX(s) AS s2, MIN(i) AS i1, MAX(i) AS i2, MIN(b) AS b1, MAX(b) AS b2,
  MIN(f) AS f1, MAX(f) AS f2, MIN(d) AS d1, MAX(d) AS d2, MIN(w) AS w1, MAX(w) AS w2
FROM extremes;

SELECT MIN(d) AS d1, MAX(d) AS d2, MIN(t0) AS a1, MAX(t3) AS a2, MIN(t6) AS a3, MAX(l0) AS z1, MIN(l3) AS z2,
  MAX(l6) AS z3, COUNT(DISTINCT d) AS cd, COUNT(DISTINCT l3) AS cl, MAX(t3) FILTER (WHERE n < 0) AS f
FROM times;

SELECT shop, COUNT(*) AS c, COUNT(qty) AS cq, SUM(qty) AS sq, AVG(qty) AS aq, SUM(price) AS sp, AVG(price) AS ap,
  AVG(weight) AS aw, MIN(item) AS i1, MAX(item) AS i2, MIN(paid) AS p1, MAX(paid) AS p2, MIN(price) AS m1,
  MAX(sold) AS t2, SUM(qty * price) AS total, SUM(price) / COUNT(*) AS mean, MAX(qty) - MIN(qty) AS spread,
  SUM(CASE WHEN paid THEN 1 ELSE 0 END) AS np
FROM sales GROUP BY shop;

SELECT shop, COUNT(DISTINCT item) AS ci, COUNT(DISTINCT paid) AS cp,
  SUM(DISTINCT qty) AS sq, AVG(DISTINCT qty) AS aq, SUM(DISTINCT price) AS sp, AVG(DISTINCT price) AS ap,
  SUM(DISTINCT weight) AS sw, MAX(DISTINCT qty) AS mq, COUNT(*) FILTER (WHERE paid) AS f1,
  SUM(qty) FILTER (WHERE NOT paid) AS f2, AVG(price) FILTER (WHERE qty > 0) AS f3,
  MIN(item) FILTER (WHERE weight < 1) AS f4, COUNT(DISTINCT qty) FILTER (WHERE paid) AS f5
FROM sales GROUP BY shop;

SELECT shop, FIRST_VALUE(item) AS fi, LAST_VALUE(item) AS li, FIRST_VALUE(qty) AS fq, LAST_VALUE(qty) AS lq,
  FIRST_VALUE(price) AS fp, LAST_VALUE(weight) AS lw, FIRST_VALUE(paid) AS fb,
  LAST_VALUE(id) FILTER (WHERE NOT paid) AS lf
FROM sales GROUP BY shop;

-- Empty input gives one row without GROUP BY, and none with it.
SELECT COUNT(*) AS c, COUNT(DISTINCT item) AS ci, SUM(qty) AS s, AVG(price) AS a, MIN(item) AS mi, MAX(sold) AS ma,
  COALESCE(SUM(price), 0) AS z, FIRST_VALUE(qty) AS f
FROM sales WHERE id > 100;

SELECT shop, COUNT(*) AS c FROM sales WHERE id > 100 GROUP BY shop;

SELECT CAST(sold AS DATE) AS d, qty > 2 AS many, MOD(id, 2) + 1 AS odd, COUNT(*) AS c
FROM sales GROUP BY CAST(sold AS DATE), qty > 2, MOD(id, 2) HAVING MAX(id) > 1;

-- In HAVING, qty is the column and not the alias.
SELECT shop, SUM(qty) AS qty FROM sales GROUP BY shop HAVING SUM(qty) > 1 AND MAX(qty) < 10;

SELECT -qty AS qty, COUNT(*) AS c FROM sales GROUP BY qty HAVING qty > 1;

-- Whether 0.0 and -0.0 are one group, and all NaNs.
SELECT z, COUNT(*) AS c FROM (SELECT SQRT(x) AS z FROM reals) GROUP BY z;
