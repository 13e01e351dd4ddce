-- The input of all queries. The benchmark fills in the options of the tables for each engine.
CREATE TABLE events (
  kind INT,
  ts TIMESTAMP(3),
  person ROW<id BIGINT, name STRING, email STRING, credit_card STRING, city STRING, state STRING, extra STRING>,
  auction ROW<id BIGINT, item STRING, description STRING, initial_bid BIGINT, reserve BIGINT, expires TIMESTAMP(3),
    seller BIGINT, category BIGINT, extra STRING>,
  bid ROW<auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, extra STRING>,
  WATERMARK FOR ts AS ts - INTERVAL '4' SECOND
) WITH ($source);

CREATE VIEW people AS
SELECT person.id AS id, person.name AS name, person.email AS email, person.credit_card AS credit_card,
  person.city AS city, person.state AS state, ts, person.extra AS extra
FROM events WHERE kind = 0;

CREATE VIEW auctions AS
SELECT auction.id AS id, auction.item AS item, auction.description AS description, auction.initial_bid AS initial_bid,
  auction.reserve AS reserve, ts, auction.expires AS expires, auction.seller AS seller, auction.category AS category,
  auction.extra AS extra
FROM events WHERE kind = 1;

CREATE VIEW bids AS
SELECT bid.auction AS auction, bid.bidder AS bidder, bid.price AS price, bid.channel AS channel, bid.url AS url, ts,
  bid.extra AS extra
FROM events WHERE kind = 2;
