-- JSON text, arrays, maps and rows.

SELECT id, JSON_VALUE(j, '$.a') AS a, JSON_VALUE(j, '$.b') AS b, JSON_VALUE(j, '$.c') AS c,
  JSON_VALUE(j, '$.c.d[0]') AS d0, JSON_VALUE(j, '$.c.d[2].e') AS e, JSON_VALUE(j, '$.c.d[9]') AS d9,
  JSON_VALUE(j, '$[''k y'']') AS ky, JSON_VALUE(j, '$[''a.b'']') AS ab, JSON_VALUE(j, '$[1]') AS i1,
  JSON_VALUE(j, '$[2][0]') AS i2, JSON_VALUE(j, '$') AS whole, JSON_VALUE(j, 'lax $.a') AS la,
  JSON_VALUE(j, 'strict $.a') AS sa, JSON_VALUE(j, 'lax $.b[0]') AS lb, JSON_VALUE(j, 'strict $.z') AS sz
FROM docs;

SELECT id, JSON_EXISTS(j, '$.a') AS a, JSON_EXISTS(j, '$.c') AS c, JSON_EXISTS(j, '$.c.d') AS d,
  JSON_EXISTS(j, '$.c.d[0]') AS d0, JSON_EXISTS(j, '$[''k y'']') AS ky, JSON_EXISTS(j, '$[1]') AS i1,
  JSON_EXISTS(j, '$') AS whole, JSON_EXISTS(j, 'lax $.a') AS la, JSON_EXISTS(j, 'strict $.a') AS sa,
  JSON_EXISTS(j, 'lax $.z') AS lz, JSON_EXISTS(j, 'strict $.z') AS sz, JSON_EXISTS(j, 'lax $.c.d[9]') AS l9
FROM docs;

SELECT * FROM nested;

SELECT id, a[1] AS a1, a[3] AS a3, a[9] AS a9, a[n] AS an, s[2] AS s2, m['a'] AS m1, m['z'] AS mz, m[k] AS mk,
  r.x, r.y, r.z.v, r.z.tags[2] AS tag, nested.r.z AS z, ar[1].k AS k1, ar[2].v AS v2, ar[2] AS ar2,
  ma['a'][2] AS ma2, r IS NULL AS rn, a IS NULL AS nu, r.x + a[1] AS total
FROM nested;

SELECT id, ARRAY[n, 1] AS c1, ARRAY[k, 'long', NULL] AS c2, ARRAY[n, 2, 3][1] AS c3, CARDINALITY(a) AS n1,
  CARDINALITY(m) AS n2, CARDINALITY(r.z.tags) AS n3, MAP_KEYS(m) AS mk, MAP_VALUES(m) AS mv,
  ARRAY_CONTAINS(a, 2) AS h1, ARRAY_CONTAINS(a, n) AS h2, ARRAY_CONTAINS(s, 'x') AS h3, ARRAY_POSITION(a, 2) AS p1,
  ARRAY_POSITION(a, n) AS p2, ARRAY_POSITION(s, '') AS p3, ARRAY_JOIN(s, ',') AS j1, ARRAY_JOIN(s, ',', '?') AS j2,
  ARRAY_JOIN(s, k) AS j3, ARRAY_JOIN(s, '', k) AS j4
FROM nested;
