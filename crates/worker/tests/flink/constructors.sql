-- Values of nested types: constructors, casts, and functions of whole arrays.

SELECT id, ROW(n, k) AS r, (id, 'x') AS p, MAP['a', n, 'b', 2.5] AS m, MAP['a', 1, COALESCE(k, 'z'), 2] AS twice,
  CAST(ROW(n, k) AS ROW<a BIGINT 'a count', b VARCHAR(9)>) AS named, CAST(a AS ARRAY<STRING>) AS texts,
  CAST(m AS MAP<VARCHAR(9), DOUBLE>) AS doubles, CAST(ar AS ARRAY<ROW<p STRING, q DECIMAL(5, 1)>>) AS deep,
  CAST(ARRAY[1] AS ARRAY<BIGINT NOT NULL>) AS required, CAST(a AS INT ARRAY) AS postfix,
  TRY_CAST(s AS ARRAY<INT>) AS tried, CAST(a AS STRING) AS sa, CAST(r AS STRING) AS sr, CAST(ma AS STRING) AS sm,
  CASE WHEN n > 1 THEN a ELSE ARRAY[3000000000] END AS wide, CAST(s AS ARRAY<CHAR(1)>) AS cut
FROM nested;

SELECT id, ar[1] AS r FROM nested UNION ALL SELECT 0, ROW('z', 3000000000);

SELECT id, CAST(s AS ARRAY<INT>) FROM nested;

SELECT id, ARRAY_DISTINCT(a) AS d, ARRAY_REVERSE(s) AS r, ARRAY_APPEND(a, n) AS ap, ARRAY_PREPEND(s, k) AS pr,
  ARRAY_CONCAT(a, ARRAY[n], a) AS c, ARRAY_UNION(a, ARRAY[n, 9]) AS u, ARRAY_REMOVE(a, n) AS rm, ARRAY_MIN(a) AS lo,
  ARRAY_MAX(a) AS hi, ARRAY_SORT(a) AS s1, ARRAY_SORT(a, FALSE) AS s2, ARRAY_SORT(a, TRUE, FALSE) AS s3,
  ARRAY_SLICE(a, n) AS l1, ARRAY_SLICE(a, -9, n) AS l2, ARRAY_SLICE(a, 2, 9) AS l3, ARRAY_SLICE(a, 1, -9) AS l4,
  ARRAY_EXCEPT(a, ARRAY[2, n]) AS e, ARRAY_INTERSECT(a, ARRAY[2, n, 1]) AS i, ARRAY_INTERSECT(a, a) AS ii,
  ELEMENT(ARRAY_SLICE(a, 1, 1)) AS el
FROM nested;

SELECT id, ELEMENT(a) FROM nested;
