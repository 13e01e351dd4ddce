-- Functions on text. The rows that a WHERE leaves out are in defects.sql.

SELECT id, s || u AS c1, s || '-' || u AS c2, CONCAT(s, u, '!') AS c3, CONCAT(s) AS c4, CONCAT_WS('-', s, u, 'z') AS w1,
  CONCAT_WS(u, s, 'z') AS w2, UPPER(s) AS up, LOWER(s) AS lo, INITCAP(s) AS ic, CHAR_LENGTH(s) AS l1,
  CHARACTER_LENGTH(u) AS l2, REVERSE(s) AS rv, s < u AS lt, s = u AS eq, u = '' AS em,
  u IN ('o', 'aa', '') AS i, GREATEST(s, u) AS gr, LEAST(s, u) AS ls, s || 'x' = 'x' AS p
FROM texts;

SELECT id, TRIM(s) AS t1, TRIM(LEADING FROM s) AS t2, TRIM(TRAILING FROM s) AS t3, TRIM(BOTH 'a' FROM s) AS t4,
  TRIM(LEADING 'a' FROM s) AS t5, TRIM(TRAILING ',' FROM s) AS t6, TRIM('a' FROM s) AS t7, TRIM(BOTH u FROM s) AS t8,
  TRIM(BOTH 'dh' FROM s) AS t9, BTRIM(s) AS b1, BTRIM(s, u) AS b2, BTRIM(s, 'a,😀') AS b3, LTRIM(s) AS l1,
  LTRIM(s, 'eha') AS l2, LTRIM(s, u) AS l3, RTRIM(s) AS r1, RTRIM(s, u) AS r2
FROM texts;

SELECT id, SUBSTRING(s, n) AS s1, SUBSTRING(s, n, k) AS s2, SUBSTRING(s FROM n) AS s3, SUBSTRING(s FROM 2 FOR k) AS s4,
  SUBSTRING(s, 0, 2) AS s5, SUBSTRING(s, -3, 2) AS s6, SUBSTRING(s, 2, n) AS s7, SUBSTR(s, n) AS s8,
  SUBSTR(s, n, k) AS s9, LEFT(s, n) AS l1, LEFT(s, 2) AS l2, RIGHT(s, n) AS r1, RIGHT(s, 2) AS r2
FROM texts;

SELECT id, OVERLAY(s PLACING 'XY' FROM n) AS o1, OVERLAY(s PLACING 'XY' FROM n FOR k) AS o2,
  OVERLAY(s PLACING u FROM 1 FOR 1) AS o3, OVERLAY(s PLACING '' FROM 4 FOR 2) AS o4, LPAD(s, n, '*') AS l1,
  LPAD(s, 12, 'xy') AS l2, LPAD(s, 14, u) AS l3, LPAD(u, 4, '0') AS l4, RPAD(s, n, '*') AS r1, RPAD(s, 12, 'xy') AS r2,
  RPAD(s, 14, u) AS r3, SPLIT(s, '') AS s1
FROM texts WHERE id <> 6;

SELECT id, POSITION(u IN s) AS p1, POSITION('c' IN s) AS p2, LOCATE(u, s) AS l1, LOCATE(u, s, n) AS l2,
  LOCATE('o', s, 6) AS l3, LOCATE('c', s, 2) AS l4, INSTR(s, u) AS i1, INSTR(s, 'c') AS i2, REPLACE(s, u, '_') AS r1,
  REPLACE(s, 'a', u) AS r2, REPLACE(s, ' ', '') AS r3, STARTSWITH(s, u) AS s1, STARTSWITH(s, 'a') AS s2,
  ENDSWITH(s, u) AS e1, ENDSWITH(s, '') AS e2
FROM texts;

SELECT id, REPEAT(u, 2) AS p1, REPEAT(u, n) AS p2, ASCII(s) AS a1, ASCII(u) AS a2, CHR(n + 64) AS c1, CHR(n) AS c2,
  CHR(k + 229) AS c3, TO_BASE64(s) AS b1, TO_BASE64(u) AS b2
FROM texts;

SELECT id, SPLIT(s, u) AS s1, SPLIT(s, ',') AS s2, SPLIT(s, ' ') AS s3, SPLIT(s, u)[2] AS s5,
  SPLIT_INDEX(s, u, 0) AS i1, SPLIT_INDEX(s, u, 1) AS i2, SPLIT_INDEX(s, ',', 2) AS i3, SPLIT_INDEX(s, ',', 4) AS i4,
  SPLIT_INDEX(s, ' ', n) AS i5, SPLIT_INDEX(s, ',', -1) AS i6
FROM texts;

SELECT id, s LIKE 'a%' AS l1, s LIKE '%c' AS l2, s LIKE '%b%' AS l3, s LIKE 'a_c' AS l4, s LIKE '' AS l5,
  s LIKE '%' AS l6, s NOT LIKE 'a%c' AS l7, s LIKE 'a.c' AS l8, s LIKE '%[b]%' AS l9, s LIKE '___' AS l10,
  s LIKE '%!%' ESCAPE '!' AS e1, s LIKE 'a!_c' ESCAPE '!' AS e2, s LIKE 'a\_c' ESCAPE '\' AS e3,
  s LIKE '%\\%' ESCAPE '\' AS e4, s LIKE 'a\_c' AS b1, s LIKE '%\%' AS b2, s LIKE 'a\\bc' AS b3, s LIKE 'a\bc' AS b4,
  s LIKE p AS p1
FROM patterns;

SELECT id, REGEXP(s, 'b') AS m1, REGEXP(s, '^a.c$') AS m2, REGEXP(s, '\d+$') AS m3, REGEXP(s, '(?i)abc') AS m4,
  REGEXP(s, '') AS m5, REGEXP(s, '^\w') AS m6, REGEXP(s, '\\') AS m7, REGEXP(s, '(?s)a.c') AS m8,
  REGEXP(s, '(?m)^c') AS m9, REGEXP_EXTRACT(s, '\d+') AS x1, REGEXP_EXTRACT(s, '(\w+)=(\d+)', 0) AS x2,
  REGEXP_EXTRACT(s, '(\w+)=(\d+)', 2) AS x3, REGEXP_EXTRACT(s, 'a(b)?', 1) AS x4, REGEXP_EXTRACT(s, 'a(.)') AS x5,
  REGEXP_EXTRACT(s, 'z*') AS x6, REGEXP_EXTRACT(s, '.+') AS x7, REGEXP_EXTRACT(s, '(a)', 2) AS x8
FROM patterns;

SELECT id, REGEXP_REPLACE(s, '[ac]', '#') AS r1, REGEXP_REPLACE(s, '(\w)=(\d+)', '$2:$1') AS r2,
  REGEXP_REPLACE(s, '(a)', '\1') AS r3, REGEXP_REPLACE(s, 'a', '\\') AS r4, REGEXP_REPLACE(s, 'a', '$') AS r5,
  REGEXP_REPLACE(s, 'b*', '-') AS r6, REGEXP_REPLACE(s, '', '-') AS r7, REGEXP_REPLACE(s, '\s+', '') AS r8,
  REGEXP_REPLACE(s, '.', 'x') AS r9, REGEXP_REPLACE(s, '$', '!') AS r10, REGEXP_REPLACE(s, '^', '>') AS r11,
  REGEXP_REPLACE(s, '\d', '0') AS r12, REGEXP_REPLACE(s, 'a', p) AS r13
FROM patterns WHERE id <> 7;
