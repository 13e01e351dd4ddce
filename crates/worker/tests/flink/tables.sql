-- The tables of all scripts. The rows of each are in the file NAME.jsonl.

-- Small enough that no product of two columns overflows. Only k holds zeros.
CREATE TABLE nums (
  id INT, t TINYINT, s SMALLINT, i INT, b BIGINT, f FLOAT, d DOUBLE, m DECIMAL(10, 2), n DECIMAL(5, 3),
  w DECIMAL(38, 10), k INT
);

CREATE TABLE extremes (id INT, t TINYINT, s SMALLINT, i INT, b BIGINT, f FLOAT, d DOUBLE, w DECIMAL(38, 10));

CREATE TABLE reals (id INT, x DOUBLE, y DOUBLE);

CREATE TABLE flags (id INT, p BOOLEAN, q BOOLEAN, a INT, b INT);

CREATE TABLE texts (id INT, s STRING, u STRING, n INT, k INT, y BYTES);

CREATE TABLE patterns (id INT, s STRING, p STRING);

CREATE TABLE lines (id INT, s STRING);

-- Text to be cast or parsed.
CREATE TABLE numerals (id INT, s STRING);

CREATE TABLE datelines (id INT, s STRING);

CREATE TABLE times (
  id INT, d DATE, t0 TIMESTAMP(0), t3 TIMESTAMP(3), t6 TIMESTAMP(6), l0 TIMESTAMP_LTZ(0), l3 TIMESTAMP_LTZ(3),
  l6 TIMESTAMP_LTZ(6), n INT, e BIGINT
);

CREATE TABLE docs (id INT, j STRING);

CREATE TABLE nested (
  id INT, a ARRAY<INT>, s ARRAY<STRING>, m MAP<STRING, INT>, r ROW<x INT, y STRING, z ROW<v DOUBLE, tags ARRAY<STRING>>>,
  ar ARRAY<ROW<k STRING, v INT>>, ma MAP<STRING, ARRAY<INT>>, n INT, k STRING
);

CREATE TABLE sales (
  id INT, shop STRING, item STRING, qty INT, price DECIMAL(8, 2), weight DOUBLE, paid BOOLEAN, sold TIMESTAMP(3)
);

CREATE TABLE computed (
  id INT,
  total AS qty * price,
  qty INT,
  price DECIMAL(6, 2),
  name STRING,
  loud AS UPPER(name) || '!',
  ms BIGINT,
  seen AS TO_TIMESTAMP_LTZ(ms, 3)
);

-- No two events of a user have the same time or the same amount.
CREATE TABLE events (
  id INT, who STRING, page STRING, amount INT, ts TIMESTAMP(3), ms BIGINT, lt AS TO_TIMESTAMP_LTZ(ms, 3),
  WATERMARK FOR ts AS ts - INTERVAL '1' MINUTE
);

CREATE TABLE replies (id INT, who STRING, score INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' MINUTE);

-- Lengths and constraints that do not restrict the values.
CREATE TABLE declared (
  id INT, t TIME, t9 TIMESTAMP(9), b BINARY(2), r ROW<s VARCHAR(2) NOT NULL 'a code', a ARRAY<ARRAY<INT NOT NULL>> NULL>
);
