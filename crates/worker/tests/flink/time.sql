-- Functions on dates and timestamps. The rows that a WHERE leaves out are in defects.sql.

SELECT id, EXTRACT(YEAR FROM t3) AS y, EXTRACT(QUARTER FROM t3) AS q, EXTRACT(MONTH FROM t3) AS mo,
  EXTRACT(WEEK FROM t3) AS w, EXTRACT(DOY FROM t3) AS dy, EXTRACT(DAY FROM t3) AS da, EXTRACT(DOW FROM t3) AS dw,
  EXTRACT(HOUR FROM t3) AS h, EXTRACT(MINUTE FROM t3) AS mi, EXTRACT(SECOND FROM t3) AS s, EXTRACT(EPOCH FROM t3) AS ep,
  EXTRACT(YEAR FROM d) AS d1, EXTRACT(WEEK FROM d) AS d2, EXTRACT(DOW FROM d) AS d3, EXTRACT(EPOCH FROM d) AS d4,
  EXTRACT(DAY FROM l3) AS z1, EXTRACT(HOUR FROM l3) AS z2, EXTRACT(SECOND FROM l6) AS z3, EXTRACT(DOW FROM l3) AS z4
FROM times WHERE id NOT IN (4, 7);

SELECT id, YEAR(d) AS y, QUARTER(d) AS q, MONTH(d) AS mo, WEEK(d) AS w, DAYOFYEAR(d) AS dy, DAYOFMONTH(d) AS dm,
  DAYOFWEEK(d) AS dw, HOUR(t6) AS h, MINUTE(t6) AS mi, SECOND(t6) AS s, YEAR(t0) AS ty, DAYOFMONTH(t0) AS td,
  YEAR(l3) AS ly, MONTH(l3) AS lm, WEEK(l3) AS lw, DAYOFYEAR(l3) AS ld, MINUTE(l3) AS li
FROM times WHERE id NOT IN (4, 7);

SELECT id, FLOOR(t3 TO YEAR) AS y, FLOOR(t3 TO QUARTER) AS q, FLOOR(t3 TO MONTH) AS mo, FLOOR(t3 TO WEEK) AS w,
  FLOOR(t3 TO DAY) AS da, FLOOR(t3 TO HOUR) AS h, FLOOR(t3 TO MINUTE) AS mi, FLOOR(t6 TO SECOND) AS s,
  FLOOR(d TO YEAR) AS dy, FLOOR(d TO MONTH) AS dm, FLOOR(d TO WEEK) AS dw, FLOOR(l3 TO MONTH) AS lm,
  FLOOR(l3 TO DAY) AS ld, FLOOR(l3 TO HOUR) AS lh, CEIL(t3 TO DAY) AS cd, CEIL(t3 TO HOUR) AS ch,
  CEIL(t3 TO MINUTE) AS cm, CEIL(t6 TO SECOND) AS cs, CEIL(l3 TO DAY) AS cl, CEIL(l3 TO HOUR) AS clh
FROM times WHERE id NOT IN (4, 7);

-- What Flink gets right before 1970.
SELECT id, YEAR(d) AS y, MONTH(d) AS mo, WEEK(d) AS w, DAYOFYEAR(d) AS dy, DAYOFMONTH(d) AS dm, DAYOFWEEK(d) AS dw,
  EXTRACT(EPOCH FROM d) AS ep, FLOOR(d TO MONTH) AS fm, FLOOR(d TO WEEK) AS fw, FLOOR(t3 TO DAY) AS fd,
  FLOOR(l3 TO HOUR) AS fh, FLOOR(t6 TO SECOND) AS fs, CEIL(t3 TO DAY) AS cd, CEIL(t3 TO MINUTE) AS cm
FROM times WHERE id IN (4, 7);

SELECT id, t3 + INTERVAL '1' SECOND AS s, t3 - INTERVAL '90' MINUTE AS mi, t0 + INTERVAL '25' HOUR AS h,
  t6 + INTERVAL '1' DAY AS da, t3 + INTERVAL '1' MONTH AS mo, t0 - INTERVAL '1' MONTH AS mm, t6 + INTERVAL '1' YEAR AS y,
  INTERVAL '2' DAY + t3 AS r, t3 + INTERVAL '-1' DAY AS ng, t3 + INTERVAL '0.5' SECOND AS fr,
  d + INTERVAL '1' DAY AS dd, d - INTERVAL '1' MONTH AS dm, d + INTERVAL '1' YEAR AS dy, d + INTERVAL '25' HOUR AS dh,
  l3 + INTERVAL '1' HOUR AS lh, l6 - INTERVAL '1' DAY AS ld, l3 + INTERVAL '1' MONTH AS lm
FROM times;

SELECT id, TIMESTAMPADD(SECOND, n, t3) AS s, TIMESTAMPADD(MINUTE, n, t0) AS mi, TIMESTAMPADD(HOUR, n, t6) AS h,
  TIMESTAMPADD(DAY, n, t3) AS da, TIMESTAMPADD(WEEK, n, t3) AS w, TIMESTAMPADD(MONTH, n, t3) AS mo,
  TIMESTAMPADD(QUARTER, n, t3) AS q, TIMESTAMPADD(YEAR, n, t3) AS y, TIMESTAMPADD(DAY, n, d) AS dd,
  TIMESTAMPADD(MONTH, n, d) AS dm, TIMESTAMPADD(HOUR, n, d) AS dh, TIMESTAMPADD(DAY, -1, l3) AS ld
FROM times;

SELECT id, TIMESTAMPDIFF(SECOND, t3, t0) AS s, TIMESTAMPDIFF(MINUTE, t3, t0) AS mi, TIMESTAMPDIFF(HOUR, t3, t0) AS h,
  TIMESTAMPDIFF(DAY, t3, t0) AS da, TIMESTAMPDIFF(WEEK, t3, t0) AS w,
  CASE WHEN t3 <= t0 THEN TIMESTAMPDIFF(MONTH, t3, t0) END AS mo, TIMESTAMPDIFF(QUARTER, t3, t0) AS q,
  TIMESTAMPDIFF(YEAR, t3, t0) AS y, TIMESTAMPDIFF(DAY, d, DATE '2025-02-28') AS dd,
  TIMESTAMPDIFF(MONTH, d, DATE '2025-02-28') AS dm,
  TIMESTAMPDIFF(YEAR, d, DATE '2025-02-28') AS dy, TIMESTAMPDIFF(HOUR, d, t3) AS dh,
  TIMESTAMPDIFF(SECOND, l3, l0) AS ls, TIMESTAMPDIFF(DAY, l3, l0) AS ld
FROM times;

SELECT id, DATE_FORMAT(t3, 'yyyy-MM-dd HH:mm:ss') AS f1, DATE_FORMAT(t3, 'yy/M/d H:m:s') AS f2,
  DATE_FORMAT(t3, 'EEEE, MMMM d') AS f3, DATE_FORMAT(t3, 'EEE MMM DDD') AS f4, DATE_FORMAT(t3, 'hh h a') AS f5,
  DATE_FORMAT(t6, 'ss.SSS') AS f6, DATE_FORMAT(t6, 'ss.SSSSSS') AS f7,
  DATE_FORMAT(t0, 'yyyyMMdd''T''HHmmss''Z''') AS f8, DATE_FORMAT(t0, 'h ''o''''clock'' 100%') AS f9,
  DATE_FORMAT(l6, 'yyyy-MM-dd HH:mm:ss.SSSSSS') AS f10, DATE_FORMAT(CAST(t0 AS STRING), 'dd.MM.yyyy') AS f11,
  FROM_UNIXTIME(e) AS u1, FROM_UNIXTIME(n) AS u2, FROM_UNIXTIME(e, 'EEE, d MMM yy hh:mm a') AS u3,
  FROM_UNIXTIME(e, 'DDD ''at'' HH:mm:ss.SSS') AS u4, TO_TIMESTAMP_LTZ(e, 0) AS z0, TO_TIMESTAMP_LTZ(e, 3) AS z3,
  TO_TIMESTAMP_LTZ(n, 0) AS zn
FROM times;

SELECT id, TO_TIMESTAMP(s) AS t, TO_DATE(s) AS d FROM datelines;

-- Text that does not fit the pattern is tried in the default form.
SELECT id, TO_TIMESTAMP(s, 'yyyy-MM-dd HH:mm:ss') AS t1, TO_TIMESTAMP(s, 'yyyy-MM-dd') AS t2,
  TO_TIMESTAMP(s, 'yyyy-M-d H:m:s') AS t3, TO_TIMESTAMP(s, 'yyyy-MM-dd''T''HH:mm:ss') AS t4,
  TO_TIMESTAMP(s, 'yyyy-MM-dd HH:mm:ss.SSSSSS') AS t5, TO_TIMESTAMP(s, 'yyyy') AS t6
FROM datelines WHERE id NOT IN (7, 8);

-- What DATE_FORMAT writes is parsed again.
SELECT id, TO_TIMESTAMP(DATE_FORMAT(t3, 'dd/MM/yy HH:mm'), 'dd/MM/yy HH:mm') AS t1,
  TO_TIMESTAMP(DATE_FORMAT(t3, 'MMM d, yyyy h:mm a'), 'MMM d, yyyy h:mm a') AS t2,
  TO_TIMESTAMP(DATE_FORMAT(t3, 'EEEE d MMMM yyyy'), 'EEEE d MMMM yyyy') AS t3,
  TO_TIMESTAMP(DATE_FORMAT(t3, 'yyyyMMddHHmmss'), 'yyyyMMddHHmmss') AS t4,
  TO_TIMESTAMP(DATE_FORMAT(t3, 'yyyy DDD ss.SSS'), 'yyyy DDD ss.SSS') AS t5,
  TO_TIMESTAMP(DATE_FORMAT(t3, 'HH:mm'), 'HH:mm') AS t6,
  TO_TIMESTAMP(DATE_FORMAT(t3, 'yyyy-MM-dd hh:mm'), 'yyyy-MM-dd hh:mm') AS t7,
  TO_DATE(DATE_FORMAT(t3, 'yyyyMMdd'), 'yyyyMMdd') AS d1, TO_DATE(DATE_FORMAT(t3, 'd.M.yyyy'), 'd.M.yyyy') AS d2,
  TO_DATE(DATE_FORMAT(t3, 'EEE, dd MMM yyyy'), 'EEE, dd MMM yyyy') AS d3,
  TO_DATE(DATE_FORMAT(t3, 'yyyy-MM'), 'yyyy-MM') AS d4
FROM times;

-- A UTC offset is parsed and ignored.
SELECT id, TO_TIMESTAMP(DATE_FORMAT(t3, 'yyyy-MM-dd''T''HH:mm:ss.SSS') || 'Z', 'yyyy-MM-dd''T''HH:mm:ss.SSSX') AS utc,
  TO_TIMESTAMP(DATE_FORMAT(t3, 'yyyy-MM-dd''T''HH:mm:ss') || '+02:00', 'yyyy-MM-dd''T''HH:mm:ss''+02:00''') AS iso,
  TO_TIMESTAMP(DATE_FORMAT(t3, 'dd/MMM/yyyy:HH:mm:ss') || ' -0700', 'dd/MMM/yyyy:HH:mm:ss Z') AS nginx
FROM times;

-- An offset in quotes is a literal.
SELECT id, TO_TIMESTAMP(DATE_FORMAT(t3, 'yyyy-MM-dd''T''HH:mm:ss') || '+02:00', 'yyyy-MM-dd''T''HH:mm:ss''+02:00''') AS iso
FROM times;
