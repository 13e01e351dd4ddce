-- The average winning bid of each category.
CREATE TABLE answer (
  category BIGINT, average BIGINT, PRIMARY KEY (category) NOT ENFORCED
) WITH ($upsert);

INSERT INTO answer
WITH winning AS (
  SELECT a.category, MAX(b.price) AS price
  FROM auctions a JOIN bids b ON b.auction = a.id AND b.ts BETWEEN a.ts AND a.expires
  GROUP BY a.id, a.category
)
SELECT category, AVG(price) FROM winning GROUP BY category;
