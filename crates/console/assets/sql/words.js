// The keywords of SQL, and the names that need backticks.

/** @param {string} text */
const setOf = (text) => new Set(text.split(/\s+/));

/** The keywords and types that the editor highlights and completes. */
export const KEYWORDS = setOf(`ALL AND ARRAY AS ASC BETWEEN BIGINT BOOLEAN BY BYTES CASE CREATE CROSS
  CURRENT_DATE CURRENT_TIMESTAMP DATE DAY DECIMAL DESC DESCRIBE DESCRIPTOR DISTINCT DOUBLE DROP ELSE END
  ENFORCED ESCAPE EXISTS EXPLAIN FALSE FETCH FILTER FIRST FLOAT FOR FROM FULL FUNCTIONS GROUP HAVING HOP HOUR
  IF IN INNER INSERT INT INTEGER INTERVAL INTO IS JOBS JOIN KEY LAST LEFT LIKE LIMIT LOCALTIMESTAMP MAP
  METADATA MINUTE MONTH NOT NULL NULLS OF OFFSET ON ONLY OR ORDER OUTER OVER PARTITION PRIMARY REPLACE RESET
  RIGHT ROW ROWS SECOND SELECT SESSION SET SHOW SMALLINT STRING SYSTEM_TIME TABLE TABLES THEN TIMESTAMP
  TIMESTAMP_LTZ TINYINT TRUE TUMBLE UNION UNNEST USING VALUES VIEW WATERMARK WHEN WHERE WITH YEAR`);

/** Further words that the parser does not read as a name in every position. */
const RESERVED = setOf(`ANY CUBE CURRENT_TIME EXCEPT INTERSECT LATERAL LOCALTIME NATURAL ROLLUP SOME TOP
  WINDOW`);

/** @param {string} name */
export const quoted = (name) => `\`${name.replaceAll('`', '``')}\``;

/** A name as a statement has to spell it. @param {string} name */
export function identifier(name) {
  const upper = name.toUpperCase();
  const isPlain = /^[\p{L}_][\p{L}\d_$]*$/u.test(name) && !KEYWORDS.has(upper) && !RESERVED.has(upper);
  return isPlain ? name : quoted(name);
}
