-- The highest bids of every ten seconds.
CREATE TABLE answer (
  auction BIGINT, bidder BIGINT, price BIGINT, ts TIMESTAMP(3), extra STRING
) WITH ($append);

INSERT INTO answer
WITH highest AS (
  SELECT window_end AS till, MAX(price) AS price
  FROM TABLE(TUMBLE(TABLE bids, DESCRIPTOR(ts), INTERVAL '10' SECOND))
  GROUP BY window_start, window_end
)
SELECT b.auction, b.bidder, b.price, b.ts, b.extra
FROM bids b JOIN highest h ON b.price = h.price AND b.ts BETWEEN h.till - INTERVAL '10' SECOND AND h.till;
