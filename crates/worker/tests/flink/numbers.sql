-- Arithmetic and the functions on numbers.

SELECT id, t + t AS tt, t - s AS ts, s * s AS ss, s * i AS si, i + b AS ib, b * b AS bb, t + 1 AS t1, t * f AS tf,
  b + f AS bf, f * f AS ff, f + d AS fd, i - d AS di, -t AS nt, -b AS nb, -f AS nf, -m AS nm, +s AS ps,
  2 + i * 3 - 4 AS p1, i - s - t AS p2, -(i - s) * 2 AS p3
FROM nums;

SELECT id, m + n AS a1, m - n AS s1, m * n AS m1, m + t AS mt, m - s AS ms, m * i AS mi, n * b AS nb, m + b AS mb,
  m + f AS mf, m * d AS md, w + m AS wm, w - i AS wi, w * n AS wn, w * w AS ww, w * 2 AS w2, m * 2 AS m2,
  i * 0.1 AS i1, m + 1 AS p1, d + 0.1 AS d1, i * 1e0 AS ie
FROM nums;

SELECT id, s / t AS st, i / t AS it, b / i AS bi, t / 2 AS t2, i / f AS fi, f / f AS ff, d / i AS di, m / n AS mn,
  n / m AS nm, m / t AS mt, m / i AS mi, m / b AS mb, i / m AS im, m / 3 AS m3, i / 2.0 AS i2, w / m AS wm,
  m / w AS mw, w / 3 AS w3, m / d AS md, d / k AS dk, i / 2 * 2 AS p
FROM nums;

SELECT id, i % t AS it, t % i AS ti, b % s AS bs, s % b AS sb, t % t AS tt, i % 7 AS i7, i % -7 AS n7,
  MOD(i, t) AS mit, MOD(b, 10) AS mb, MOD(m, n) AS mn, m % 3 AS m3, i % n AS ni, w % m AS wm, MOD(m, 0.3) AS md,
  1 + i % 4 * 2 AS p
FROM nums;

SELECT id, ABS(t) AS abt, ABS(b) AS ab, ABS(f) AS af, ABS(d) AS ad, ABS(m) AS am, SIGN(i) AS si, SIGN(b) AS sb,
  SIGN(k) AS sk, SIGN(d) AS sd, SIGN(m) AS sm, CEIL(i) AS ci, CEIL(f) AS cf, CEIL(d) AS cd, CEILING(m) AS cm,
  CEIL(w) AS cw, FLOOR(b) AS fb, FLOOR(f) AS ff, FLOOR(d) AS fd, FLOOR(m) AS fm, FLOOR(n) AS fn
FROM nums;

SELECT id, ROUND(i) AS i0, ROUND(i, 1) AS i1, ROUND(i, -1) AS i2, ROUND(b, -2) AS b2, ROUND(t, -1) AS t1,
  ROUND(s, -2) AS s2, ROUND(m) AS m0, ROUND(m, 1) AS m1, ROUND(m, 2) AS m2, ROUND(m, 4) AS m4, ROUND(m, -1) AS mn,
  ROUND(n, 2) AS n2, ROUND(w, 9) AS w9, ROUND(d) AS d0, ROUND(d, 2) AS d2, ROUND(d, -1) AS dn, ROUND(f) AS f0,
  ROUND(f, 1) AS f1
FROM nums;

SELECT id, TRUNCATE(i) AS i0, TRUNCATE(i, 1) AS i1, TRUNCATE(i, -1) AS i2, TRUNCATE(b, -2) AS b2, TRUNCATE(m) AS m0,
  TRUNCATE(m, 1) AS m1, TRUNCATE(m, 4) AS m4, TRUNCATE(m, -1) AS mn, TRUNCATE(n, 2) AS n2, TRUNCATE(w, 9) AS w9,
  TRUNCATE(d) AS d0, TRUNCATE(d, 2) AS d2, TRUNCATE(d, -1) AS dn, TRUNCATE(f, 1) AS f1
FROM nums;

SELECT id, POWER(x, y) AS pw, POWER(x, 0) AS p0, SQRT(x) AS sq, EXP(x) AS ex, LN(x) AS l, LOG(x) AS lg,
  LOG(y, x) AS lb, LOG2(x) AS l2, LOG10(x) AS l10, x / y AS dv, x * x AS mu, -x AS ng, ABS(x) AS ab, SIGN(x) AS sg,
  CEIL(x) AS ce, FLOOR(x) AS fl, ROUND(x, 1) AS ro
FROM reals;

SELECT id, SIN(x) AS si, COS(x) AS co, TAN(x) AS ta, COT(x) AS ct, ASIN(x) AS asi, ACOS(x) AS aco, ATAN(x) AS ata,
  ATAN2(x, y) AS at2, SINH(x) AS sh, COSH(x) AS ch, TANH(x) AS th, DEGREES(x) AS de, RADIANS(x) AS ra,
  PI() * x AS p, E() * x AS e
FROM reals;

-- Functions of doubles with arguments of other types.
SELECT id, POWER(t, 2) AS pt, POWER(m, 2) AS pm, POWER(2, k) AS pk, POWER(n, n) AS pn, SQRT(i) AS si, SQRT(m) AS sm,
  SQRT(f) AS sf, EXP(t) AS et, LN(b) AS lb, LOG10(m) AS lm, LOG2(s) AS ls, LOG(2, i) AS li, SIN(n) AS sn,
  DEGREES(t) AS dt, ATAN2(t, k) AS ak
FROM nums;
