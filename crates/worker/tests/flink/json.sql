-- The clauses of the JSON functions, and the functions that write JSON.

SELECT id, JSON_QUERY(j, '$') AS r, JSON_QUERY(j, '$.c') AS c, JSON_QUERY(j, '$.a' WITH CONDITIONAL ARRAY WRAPPER) AS w,
  JSON_QUERY(j, '$.b' WITH UNCONDITIONAL WRAPPER) AS u, JSON_QUERY(j, '$.c.d[*]') AS s, JSON_QUERY(j, 'lax $.c.d[*].e') AS e,
  JSON_QUERY(j, '$.c.d[*].e') AS se, JSON_QUERY(j, 'lax $.a' EMPTY ARRAY ON EMPTY EMPTY OBJECT ON ERROR) AS lax,
  JSON_QUERY(j, '$.a' WITHOUT ARRAY WRAPPER EMPTY ARRAY ON EMPTY EMPTY OBJECT ON ERROR) AS st,
  JSON_QUERY(j, '$.c.d' RETURNING ARRAY<STRING>) AS a
FROM docs;

SELECT id, JSON_VALUE(j, 'lax $.c' DEFAULT 'empty' ON EMPTY DEFAULT 'error' ON ERROR) AS lax,
  JSON_VALUE(j, '$.c.d[0]' DEFAULT 'empty' ON EMPTY DEFAULT 'error' ON ERROR) AS st,
  JSON_VALUE(j, '$.c.d[1]' RETURNING INT) AS i, JSON_VALUE(j, '$.c' RETURNING INTEGER DEFAULT -1 ON ERROR) AS d,
  JSON_VALUE(j, '$[''k y'']' RETURNING BOOLEAN NULL ON EMPTY) AS b, JSON_EXISTS(j, '$.a' TRUE ON ERROR) AS t,
  JSON_EXISTS(j, 'lax $.a' UNKNOWN ON ERROR) AS u, j IS JSON AS v, j IS NOT JSON VALUE AS n, j IS JSON OBJECT AS o,
  j IS JSON ARRAY AS a, j IS JSON SCALAR AS s
FROM docs;

SELECT id, JSON_VALUE(j, '$.a' RETURNING DOUBLE) AS d FROM docs WHERE id IN (2, 3, 4, 5);

SELECT id, JSON_VALUE(j, '$.b' RETURNING INT) AS i FROM docs;

SELECT id, JSON_VALUE(j, '$.a' ERROR ON ERROR) AS a FROM docs;

SELECT id, JSON_OBJECT('n' VALUE n, KEY 'k' VALUE k, 'a' VALUE a) AS o, JSON_OBJECT('z': n, 'z': k ABSENT ON NULL) AS ab,
  JSON_OBJECT() AS eo, JSON_ARRAY() AS ea, JSON_ARRAY(n, k, s) AS a, JSON_ARRAY(n, k NULL ON NULL) AS an,
  JSON_OBJECT('o' VALUE JSON_OBJECT('n' VALUE n), 'a' VALUE JSON_ARRAY(1, JSON_ARRAY(k)), 's' VALUE JSON_STRING(a),
    'j' VALUE JSON('{"b": 1.50, "a": [1, 1e3]}'), 'u' VALUE CAST(NULL AS INT)) AS deep,
  JSON_STRING(r) AS r, JSON_STRING(ma) AS ma, JSON_STRING(ar) AS ar, JSON_STRING(k) AS k
FROM nested;

SELECT nums.id, JSON_ARRAY(t, b, f, nums.d, m, w, nums.d * 1e10, nums.d / 0e0, t > 0) AS n, JSON_ARRAY(t0, t3, t6, l0, l3) AS t,
  JSON_ARRAY(x'00ff', CHR(27) || CHR(9) || '"/\') AS s
FROM nums JOIN times ON nums.id = times.id;

SELECT id, JSON_VALUE(j, '$.a' RETURNING DOUBLE) AS d FROM docs WHERE id = 1;

SELECT id, (j || ' x') IS JSON AS trailer, JSON_VALUE(j, '$.c.d[*]') AS v, JSON_EXISTS(j, '$.c.d[*].x') AS e,
  JSON_QUERY(j, '$.c[*]') AS o, JSON_QUERY(j, '$.a[*]') AS s, JSON_QUERY(j, '$.c' WITH CONDITIONAL WRAPPER) AS w,
  JSON_OBJECT('q' VALUE JSON_QUERY(j, '$.c')) AS q, CAST(MAP['z', id, 'a', 2] AS STRING) AS m
FROM docs WHERE id = 1;

SELECT JSON_OBJECT('a', 1, 'b', 2) AS o;
