-- Each auction with its winning bid.
CREATE TABLE answer (
  id BIGINT, item STRING, description STRING, initial_bid BIGINT, reserve BIGINT, opened TIMESTAMP(3),
  expires TIMESTAMP(3), seller BIGINT, category BIGINT, auction_extra STRING, auction BIGINT, bidder BIGINT,
  price BIGINT, ts TIMESTAMP(3), extra STRING, PRIMARY KEY (id) NOT ENFORCED
) WITH ($upsert);

INSERT INTO answer
WITH ranked AS (
  SELECT a.id, a.item, a.description, a.initial_bid, a.reserve, a.ts AS opened, a.expires, a.seller, a.category,
    a.extra AS auction_extra, b.auction, b.bidder, b.price, b.ts, b.extra,
    ROW_NUMBER() OVER (PARTITION BY a.id ORDER BY b.price DESC, b.ts) AS place
  FROM auctions a JOIN bids b ON b.auction = a.id AND b.ts BETWEEN a.ts AND a.expires
)
SELECT id, item, description, initial_bid, reserve, opened, expires, seller, category, auction_extra,
  auction, bidder, price, ts, extra
FROM ranked WHERE place <= 1;
