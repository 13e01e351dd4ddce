CREATE TABLE activity (
  recipient STRING,
  actor STRING,
  kind STRING,
  `text` STRING,
  happened TIMESTAMP_LTZ(3),
  WATERMARK FOR happened AS happened - INTERVAL '1' SECOND
) WITH (
  -- The last digest is sent even if no further event arrives.
  'ottla.watermark.advance-when-idle' = 'true'
);

-- With options for the HTTP connector, or without any for the topic `digests`.
CREATE TABLE digests (recipient STRING, likes BIGINT, comments BIGINT, people BIGINT, last_comment STRING) ${options};

INSERT INTO digests
SELECT
  recipient,
  COUNT(*) FILTER (WHERE kind = 'like'),
  COUNT(*) FILTER (WHERE kind = 'comment'),
  COUNT(DISTINCT actor),
  LAST_VALUE(actor || ': ' || `text`)
FROM TUMBLE(TABLE activity, DESCRIPTOR(happened), INTERVAL '10' SECOND)
GROUP BY recipient, window_start, window_end;
