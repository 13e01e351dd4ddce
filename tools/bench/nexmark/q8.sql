-- The people who registered and opened an auction in the same ten seconds.
CREATE TABLE answer (
  id BIGINT, name STRING, since TIMESTAMP(3)
) WITH ($append);

INSERT INTO answer
WITH newcomers AS (
  SELECT id, name, window_start AS since, window_end AS till
  FROM TABLE(TUMBLE(TABLE people, DESCRIPTOR(ts), INTERVAL '10' SECOND))
  GROUP BY id, name, window_start, window_end
), sellers AS (
  SELECT seller, window_start AS since, window_end AS till
  FROM TABLE(TUMBLE(TABLE auctions, DESCRIPTOR(ts), INTERVAL '10' SECOND))
  GROUP BY seller, window_start, window_end
)
SELECT n.id, n.name, n.since
FROM newcomers n JOIN sellers s ON n.id = s.seller AND n.since = s.since AND n.till = s.till;
