-- Queries that fail, while they run or before.

SELECT id, i / k FROM nums;

SELECT id, m / k FROM nums;

SELECT id FROM times WHERE d = t3;

SELECT id, CAST(s AS INT) FROM numerals;

SELECT id, CAST(s AS DATE) FROM datelines;

SELECT id, CAST(e AS TIMESTAMP(3)) FROM times;

SELECT id FROM numerals WHERE s = 1;

SELECT a[0] FROM nested;

SELECT shop, item FROM sales GROUP BY shop;

SELECT shop, COUNT(*) AS c FROM sales GROUP BY shop HAVING c > 1;

SELECT UPPER(shop) AS u, COUNT(*) FROM sales GROUP BY u;

SELECT ID FROM sales;
