-- All bids with their day and minute. Nexmark writes them to files that are partitioned by these; here they go to a
-- topic.
CREATE TABLE answer (
  auction BIGINT, bidder BIGINT, price BIGINT, ts TIMESTAMP(3), extra STRING, bid_day STRING, bid_minute STRING
) WITH ($append);

INSERT INTO answer
SELECT auction, bidder, price, ts, extra, DATE_FORMAT(ts, 'yyyy-MM-dd'), DATE_FORMAT(ts, 'HH:mm') FROM bids;
