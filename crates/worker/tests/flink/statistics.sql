-- Aggregates that collect values or measure their spread.

SELECT shop, VAR_POP(weight) AS vp, VAR_SAMP(weight) AS vs, VARIANCE(weight) AS v, STDDEV_POP(weight) AS sp,
  STDDEV_SAMP(weight) AS ss, STDDEV(weight) FILTER (WHERE paid) AS s, VAR_POP(id) AS ip, VAR_SAMP(id) AS iv, STDDEV(id) AS i,
  VAR_POP(price) AS dp, STDDEV_SAMP(price) AS ds, VAR_SAMP(CAST(price AS FLOAT)) AS f, VAR_POP(CAST(id AS TINYINT)) AS t,
  STDDEV_POP(CAST(id AS BIGINT) * 1000) AS b, VAR_SAMP(CAST(price / 7 AS DECIMAL(18, 8))) AS w
FROM sales GROUP BY shop;

SELECT shop, COUNT(DISTINCT (item, price)) AS c, COUNT(DISTINCT ROW(item, qty)) FILTER (WHERE paid) AS f FROM sales GROUP BY shop;

SELECT COUNT(DISTINCT item, price) FROM sales;

-- Batch mode does not keep the order of the rows.
SET 'execution.runtime-mode' = 'streaming';

SELECT shop, LISTAGG(item) AS l, LISTAGG(item, '; ') AS s, LISTAGG(DISTINCT item) AS d, LISTAGG(item) FILTER (WHERE id > 6) AS f,
  ARRAY_AGG(qty) AS a, ARRAY_AGG(qty) IGNORE NULLS AS i, ARRAY_AGG(DISTINCT item) AS ad, ARRAY_AGG(qty) FILTER (WHERE paid) AS af
FROM sales GROUP BY shop;

SELECT LISTAGG(CAST(n AS STRING)) AS l, ARRAY_AGG(n) AS a, VAR_POP(n) AS v
FROM (SELECT shop, COUNT(*) AS n FROM sales WHERE shop = 'north' GROUP BY shop);

SELECT ARRAY_AGG(qty IGNORE NULLS) AS a FROM sales;
