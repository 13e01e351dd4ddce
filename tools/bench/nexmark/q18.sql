-- The last bid of each bidder in each auction.
CREATE TABLE answer (
  auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, ts TIMESTAMP(3), extra STRING,
  PRIMARY KEY (auction, bidder) NOT ENFORCED
) WITH ($upsert);

INSERT INTO answer
WITH ranked AS (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY bidder, auction ORDER BY ts DESC) AS place FROM bids
)
SELECT auction, bidder, price, channel, url, ts, extra FROM ranked WHERE place <= 1;
