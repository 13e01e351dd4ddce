-- The auctions with the most bids in ten seconds, every two seconds. The result has no key.
CREATE TABLE answer (
  auction BIGINT, n BIGINT
) WITH ($debezium);

INSERT INTO answer
WITH counts AS (
  SELECT auction, window_start AS since, window_end AS till, COUNT(*) AS n
  FROM TABLE(HOP(TABLE bids, DESCRIPTOR(ts), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
  GROUP BY auction, window_start, window_end
), peaks AS (
  SELECT since, till, MAX(n) AS n FROM counts GROUP BY since, till
)
SELECT c.auction, c.n
FROM counts c JOIN peaks p ON c.since = p.since AND c.till = p.till AND c.n >= p.n;
