-- The forms of a query, and the names of its columns.

SELECT id, id, id + 1, sales.shop, UPPER(shop), 'x', qty AS `two words`, price AS `ID`, item shop, CAST(id AS INT)
FROM sales WHERE id < 3;

SELECT DISTINCT shop, paid FROM sales;

CREATE VIEW paid_sales AS SELECT shop, qty * price AS total FROM sales WHERE paid;

CREATE VIEW shop_totals (place, amount) AS SELECT shop, SUM(total) FROM paid_sales GROUP BY shop;

WITH known AS (SELECT * FROM shop_totals WHERE place <> ''), doubled (p, a) AS (SELECT place, amount * 2 FROM known)
SELECT x.*, a > 0 FROM (SELECT p, a FROM doubled) AS x;

SELECT t AS a, i AS b, m AS c, f AS d, i AS e, 'first' AS g FROM nums WHERE id < 3
UNION ALL
SELECT b, n, n, d, d, 'x' FROM nums WHERE id IN (1, 6);

SELECT qty FROM sales UNION SELECT b FROM nums WHERE id > 2 UNION ALL SELECT 3;

VALUES (1, 'a', 1.5, DATE '2026-12-26'), (2, 'long', 10, CAST(NULL AS DATE)),
  (CAST(NULL AS INT), '', -0.25, DATE '1969-12-31');

SELECT v.b, a + 1 FROM (VALUES (1, 'x'), (2, 'yy'), (2, 'yy')) AS v (a, b) WHERE a > 1;

-- NULL is the smallest value.
SELECT shop, qty, id FROM sales ORDER BY shop, qty DESC, id;

SELECT id, item FROM sales ORDER BY paid DESC NULLS FIRST, item NULLS LAST, 1 DESC;

-- In ORDER BY, qty is the alias and not the column.
SELECT id, -qty AS qty FROM sales ORDER BY qty, id LIMIT 5 OFFSET 1;

SELECT shop, COUNT(*) FROM sales GROUP BY shop ORDER BY SUM(price) DESC, 1 OFFSET 1 ROWS FETCH NEXT 3 ROWS ONLY;

SELECT id FROM (SELECT id, weight FROM sales ORDER BY weight DESC, id LIMIT 4) WHERE id > 2
UNION ALL
SELECT a FROM flags
ORDER BY id DESC FETCH FIRST 6 ROWS ONLY;
