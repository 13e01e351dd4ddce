-- Hashes, encodings, URLs and tests of text.

SELECT id, MD5(s) AS m, SHA1(s) AS s1, SHA224(s) AS s224, SHA256(s) AS s256, SHA384(s) AS s384, SHA512(s) AS s512,
  SHA2(s, 256) AS s2
FROM texts WHERE id IN (2, 3, 6);

SELECT id, HEX(s) AS h, HEX(n) AS hn, BIN(n) AS b, UNHEX(HEX(s)) AS uh, UNHEX(u) AS uu, FROM_BASE64(TO_BASE64(s)) AS f,
  FROM_BASE64('aGk') AS unpadded, URL_ENCODE(s || '*~') AS ue, URL_DECODE(URL_ENCODE(s)) AS ud, URL_DECODE('%' || u) AS bad,
  ENCODE(s, 'UTF-8') AS e8, ENCODE(u, 'ISO-8859-1') AS e1, ENCODE(u, 'US-ASCII') AS ea, DECODE(y, 'utf-8') AS d8,
  DECODE(y, 'ISO-8859-1') AS d1, DECODE(y, 'US-ASCII') AS da, TRANSLATE(s, 'aol😀', u) AS tr, IS_ALPHA(u) AS al
FROM texts;

SELECT id, IS_DIGIT(s) AS d, IS_DIGIT(s || '٣') AS arabic, IS_DIGIT(s || '²') AS square,
  IS_ALPHA(s) AS a, IS_DECIMAL(s) AS n, STR_TO_MAP(s) AS m,
  STR_TO_MAP('a=1,b,,c=x=y, d=,a=' || s || ',,') AS many, STR_TO_MAP('a:1|b: ' || s, '\|', ': *') AS re
FROM numerals;

SELECT id, PARSE_URL(u, 'HOST') AS h, PARSE_URL(u, 'PATH') AS p, PARSE_URL(u, 'QUERY') AS q, PARSE_URL(u, 'REF') AS r,
  PARSE_URL(u, 'PROTOCOL') AS s, PARSE_URL(u, 'FILE') AS f, PARSE_URL(u, 'AUTHORITY') AS a, PARSE_URL(u, 'USERINFO') AS i,
  PARSE_URL(u, 'QUERY', 'k') AS k, PARSE_URL(u, 'host') AS other
FROM (VALUES (1, 'HTTP://me:x@Shop.example:80/a/../b c?kk=1&k=%20é&k=3#top?'), (2, 'https://shop.example'), (3, '/a?k=1'),
  (4, 'app://shop.example/a'), (5, ' https://[2001:db8::1]:8?k= '), (6, 'http://shop.example:x/'), (7, 'file:/a/b?'),
  (8, CAST(NULL AS STRING))) AS v (id, u);

SELECT id, s SIMILAR TO 'a_c' AS a, s SIMILAR TO '(abc|ABC|[0-9]+%)' AS b, s NOT SIMILAR TO '%[^a-z]%' AS c,
  s SIMILAR TO 'a.c' AS d, s SIMILAR TO '10{2}!%' ESCAPE '!' AS e, s SIMILAR TO '[[:ALPHA:]]*' AS f, s SIMILAR TO 'a\b?c' AS g,
  s SIMILAR TO '^abc' AS h, s SIMILAR TO 'abc$' AS i, s SIMILAR TO '[a-c!_]+' ESCAPE '!' AS j, s SIMILAR TO 'a|%c' AS k
FROM patterns;

SELECT id, RAND() BETWEEN 0 AND 1 AS r, RAND_INTEGER(3) < 3 AS i, RAND_INTEGER(1) AS z, CHAR_LENGTH(UUID()) AS u,
  RAND_INTEGER(ABS(i)) < ABS(i) AS n, UNIX_TIMESTAMP() > 0 AS s, YEAR(CURRENT_ROW_TIMESTAMP()) > 2000 AS t
FROM nums;

SELECT FROM_BASE64(s) FROM texts;
