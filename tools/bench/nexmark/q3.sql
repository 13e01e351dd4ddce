-- The sellers of category 10 in three states.
CREATE TABLE answer (
  name STRING, city STRING, state STRING, auction BIGINT
) WITH ($append);

INSERT INTO answer
SELECT p.name, p.city, p.state, a.id
FROM auctions a JOIN people p ON p.id = a.seller
WHERE a.category = 10 AND p.state IN ('or', 'id', 'ca');
