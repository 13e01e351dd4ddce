-- Each bid with its bidder, and with each auction that the bidder has opened.
CREATE TABLE answer (
  bidder BIGINT, price BIGINT, channel STRING, url STRING, extra STRING, person BIGINT, name STRING, email STRING,
  credit_card STRING, city STRING, state STRING, person_extra STRING, item STRING, description STRING,
  initial_bid BIGINT, reserve BIGINT, opened TIMESTAMP(3), expires TIMESTAMP(3), seller BIGINT, category BIGINT,
  auction_extra STRING
) WITH ($append);

INSERT INTO answer
SELECT b.bidder, b.price, b.channel, b.url, b.extra, p.id, p.name, p.email, p.credit_card, p.city, p.state, p.extra,
  a.item, a.description, a.initial_bid, a.reserve, a.ts, a.expires, a.seller, a.category, a.extra
FROM bids b JOIN people p ON p.id = b.bidder JOIN auctions a ON a.seller = b.bidder;
