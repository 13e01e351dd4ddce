-- Anchors and line terminators.
SELECT id, REGEXP_REPLACE(s, 'c$', '#') AS a, REGEXP_REPLACE(s, '$', '#') AS b, REGEXP_REPLACE(s, '\s+$', '#') AS c,
  REGEXP_REPLACE(s, '.+\Z', '#') AS d, REGEXP_REPLACE(s, '(?m)^', '#') AS e, REGEXP_REPLACE(s, '(?m)$', '#') AS f,
  REGEXP_REPLACE(s, '$\s|\R', '#') AS g, REGEXP(s, '(?m)^b$') AS h, REGEXP_EXTRACT(s, '(\w)(&|$)', 2) AS i
FROM lines;

-- Classes and flags.
SELECT id, REGEXP_REPLACE(s, '\w+', '#') AS a, REGEXP_REPLACE(s, '(?U)\w+', '#') AS b, REGEXP_REPLACE(s, '\b\w+\b', '#') AS c,
  REGEXP_REPLACE(s, '(?i)[^a-cé]', '#') AS d, REGEXP_REPLACE(s, '(?iu)é', '#') AS e, REGEXP_REPLACE(s, '((?i)a)a', '#') AS f,
  REGEXP_REPLACE(s, '[\w-.]+\Q+(\E\h', '#') AS g, REGEXP_REPLACE(s, '\p{L}+|\p{Punct}', '#') AS h,
  REGEXP_REPLACE(s, '(?x) [a-z&&[^b]] # (', '#') AS i
FROM lines;

-- These need backtracking.
SELECT id, REGEXP_EXTRACT(s, '(a*)+', 1) AS a, REGEXP_REPLACE(s, '(a*|b)*', '#') AS b, REGEXP_EXTRACT(s, '(?<=id=)\d+') AS c,
  REGEXP_REPLACE(s, '\d(?=\d)', '*') AS d, REGEXP_REPLACE(s, '(?<![a-z])[a-z](?!a)', '#') AS e,
  REGEXP_EXTRACT(s, '(?<x>\d)\1\k<x>', 0) AS f, REGEXP(s, 'a++ab') AS g, REGEXP(s, '(?>a|aa)b') AS h
FROM lines;

-- Java keeps the groups of some failed attempts, and ends a loop after an empty iteration.
SELECT id, REGEXP_EXTRACT(s, 'c.*|(b)*+x', 1) AS a, REGEXP_EXTRACT(s, '(?=(a))ax|c', 1) AS b, REGEXP_EXTRACT(s, '(?:(\w)\w)*\w\w', 1) AS c,
  REGEXP_EXTRACT(s, '(?:(\w)*\W)+', 1) AS d, REGEXP_REPLACE(s, '(?:^|a){2}b', '#') AS e, REGEXP_EXTRACT(s, '(\b)?+', 1) AS f,
  REGEXP_REPLACE(s, '(a|ab){2}+', '#') AS g, REGEXP_REPLACE(s, '\R+\n', '#') AS h
FROM lines;
