SELECT to_json(ARRAY[kind, name]) FROM (
  SELECT 'views', oid::regclass::text, tableoid, oid, relnamespace FROM pg_class WHERE relkind IN ('v', 'm')
  UNION ALL SELECT 'functions', oid::regprocedure::text, tableoid, oid, pronamespace FROM pg_proc
  UNION ALL SELECT 'types', oid::regtype::text, tableoid, oid, typnamespace FROM pg_type WHERE typtype IN ('d', 'e', 'r')
  UNION ALL SELECT 'policies', format('%I ON %s', polname, polrelid::regclass), tableoid, oid, 0 FROM pg_policy
  UNION ALL SELECT 'extensions', extname::text, tableoid, oid, 0 FROM pg_extension
) others(kind, name, classid, objid, schema)
WHERE objid >= 16384 AND schema::regnamespace::text !~ '^(_ottla$|pg_)'
  AND (classid, objid) NOT IN (SELECT classid, objid FROM pg_depend WHERE deptype IN ('e', 'i'))
