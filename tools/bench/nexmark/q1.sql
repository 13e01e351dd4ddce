-- Bids with their prices in euros.
CREATE TABLE answer (
  auction BIGINT, bidder BIGINT, euros DECIMAL(23, 3), ts TIMESTAMP(3), extra STRING
) WITH ($append);

INSERT INTO answer
SELECT auction, bidder, price * 0.908, ts, extra FROM bids;
