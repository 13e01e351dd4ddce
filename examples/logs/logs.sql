CREATE TABLE syslog (
  logged TIMESTAMP_LTZ(3),
  host STRING,
  app STRING,
  level STRING,
  message STRING,
  WATERMARK FOR logged AS logged - INTERVAL '2' SECOND
) WITH (
  -- An application that logs errors and then stops still causes an alert.
  'ottla.watermark.advance-when-idle' = 'true'
);

CREATE TABLE search (logged TIMESTAMP_LTZ(3), host STRING, app STRING, level STRING, message STRING) WITH (
  'connector' = 'opensearch',
  'hosts' = 'http://${opensearch}',
  'index' = 'logs'
);

INSERT INTO search SELECT logged, host, app, level, message FROM syslog;

-- An alert for each application of which more than a fifth of the lines in ten seconds are errors.
CREATE TABLE alerts AS
SELECT *
FROM (
  SELECT
    window_start,
    app,
    COUNT(*) FILTER (WHERE level IN ('err', 'crit', 'alert', 'emerg')) AS errors,
    COUNT(*) AS total
  FROM TUMBLE(TABLE syslog, DESCRIPTOR(logged), INTERVAL '10' SECOND)
  GROUP BY window_start, window_end, app
)
WHERE errors * 5 > total;
