CREATE TABLE views (id STRING, visitor STRING, page STRING);

-- The windows use the broker's clock, because that of a browser can be wrong.
-- The page repeats a request that gets no response, so a view can arrive twice. It counts once in each window.
CREATE TABLE traffic AS
SELECT window_start, page, COUNT(DISTINCT id) AS views, COUNT(DISTINCT visitor) AS visitors
FROM TUMBLE(TABLE views, DESCRIPTOR($rowtime), INTERVAL '5' SECOND)
GROUP BY window_start, window_end, page;
