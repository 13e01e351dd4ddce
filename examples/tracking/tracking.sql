CREATE TABLE views (id STRING, visitor STRING, page STRING);

-- The page repeats a request that gets no response, so a view can arrive twice. The job remembers each id for an hour.
SET 'table.exec.state.ttl' = '1 h';

CREATE VIEW unique_views AS
SELECT visitor, page, received
FROM (SELECT *, $rowtime AS received, ROW_NUMBER() OVER (PARTITION BY id ORDER BY $rowtime) AS n FROM views)
WHERE n = 1;

-- The windows use the broker's clock, because that of a browser can be wrong.
CREATE TABLE traffic AS
SELECT window_start, page, COUNT(*) AS views, COUNT(DISTINCT visitor) AS visitors
FROM TUMBLE(TABLE unique_views, DESCRIPTOR(received), INTERVAL '5' SECOND)
GROUP BY window_start, window_end, page;
