-- The number of bids in each session of a bidder. Nexmark has the old syntax GROUP BY SESSION, which Ottla rejects.
CREATE TABLE answer (
  bidder BIGINT, n BIGINT, since TIMESTAMP(3), till TIMESTAMP(3)
) WITH ($append);

INSERT INTO answer
SELECT bidder, COUNT(*), window_start, window_end
FROM TABLE(SESSION(TABLE bids PARTITION BY bidder, DESCRIPTOR(ts), INTERVAL '10' SECOND))
GROUP BY bidder, window_start, window_end;
