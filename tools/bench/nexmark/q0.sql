-- All bids, unchanged.
CREATE TABLE answer (
  auction BIGINT, bidder BIGINT, price BIGINT, ts TIMESTAMP(3), extra STRING
) WITH ($append);

INSERT INTO answer
SELECT auction, bidder, price, ts, extra FROM bids;
