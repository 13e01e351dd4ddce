-- The ten highest bids of each auction.
CREATE TABLE answer (
  auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, ts TIMESTAMP(3), extra STRING,
  place BIGINT, PRIMARY KEY (auction, place) NOT ENFORCED
) WITH ($upsert);

INSERT INTO answer
WITH ranked AS (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY auction ORDER BY price DESC) AS place FROM bids
)
SELECT auction, bidder, price, channel, url, ts, extra, place FROM ranked WHERE place <= 10;
