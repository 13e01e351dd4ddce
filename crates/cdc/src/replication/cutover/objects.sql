tables AS (
  SELECT c.oid, c.oid::regclass::text AS owner, relispartition AS is_partition, relnamespace,
    ARRAY[format('CREATE TEMPORARY TABLE _ottla (LIKE %s)', c.oid::regclass), 'pg_temp._ottla'] AS stand_in
  FROM chosen JOIN pg_class c ON c.oid = id),
columns AS (
  SELECT * FROM tables JOIN pg_attribute ON attrelid = tables.oid WHERE attnum > 0 AND NOT attisdropped),
types(id) AS (
  SELECT atttypid FROM columns
  UNION SELECT part FROM types JOIN pg_type t ON t.oid = id, LATERAL (VALUES (typbasetype), (typelem)) parts(part)),
domains AS (
  SELECT t.oid, format_type(t.oid, NULL) AS owner, typnotnull, pg_get_expr(typdefaultbin, 0) AS expression,
    ARRAY[format('CREATE DOMAIN pg_temp._ottla_domain AS %s; CREATE TEMPORARY TABLE _ottla (v pg_temp._ottla_domain)',
      format_type(typbasetype, typtypmod)), 'pg_temp._ottla_domain'] AS stand_in
  FROM types JOIN pg_type t ON t.oid = id WHERE typtype = 'd' AND t.oid >= 16384),
defaults AS (
  SELECT d.oid, owner, stand_in, attname, pg_get_expr(adbin, adrelid) AS expression
  FROM columns JOIN pg_attrdef d ON (adrelid, adnum) = (attrelid, attnum) WHERE attgenerated = ''),
-- A partition gets the constraints, indexes and triggers of its parent.
constraints AS (
  SELECT k.oid, 'TABLE' AS kind, owner, stand_in, conname, contype FROM tables JOIN pg_constraint k ON conrelid = tables.oid
  WHERE contype IN ('c', 'f', 'p', 'u', 'x') AND conparentid = 0 AND (conislocal OR NOT is_partition)
    AND (contype <> 'f' OR confrelid IN (SELECT oid FROM tables))
  UNION ALL
  SELECT k.oid, 'DOMAIN', owner, stand_in, conname, contype FROM domains JOIN pg_constraint k ON contypid = domains.oid
  WHERE contype = 'c'),
indexes AS (
  SELECT indexrelid AS oid, indrelid, owner, stand_in, relname, indisunique, indisvalid, relispartition,
    format('CREATE %sINDEX %I ON ', CASE WHEN indisunique THEN 'UNIQUE ' END, relname) AS before
  FROM tables JOIN pg_index ON indrelid = tables.oid JOIN pg_class c ON c.oid = indexrelid),
triggers AS (
  SELECT g.oid, owner, stand_in, tgname, tgenabled, tgparentid <> 0 AS is_inherited, pg_get_triggerdef(g.oid) AS definition
  FROM tables JOIN pg_trigger g ON tgrelid = tables.oid WHERE NOT tgisinternal),
rules AS (
  SELECT r.oid, owner, stand_in, rulename, ev_enabled, rtrim(pg_get_ruledef(r.oid), ';') AS definition
  FROM tables JOIN pg_rewrite r ON ev_class = tables.oid),
policies AS (
  SELECT p.*, owner, stand_in FROM tables JOIN pg_policy p ON polrelid = tables.oid),
needed(classid, objid) AS (
  SELECT DISTINCT refclassid, refobjid FROM pg_depend JOIN (
    SELECT 'pg_attrdef'::regclass, oid FROM defaults UNION ALL SELECT 'pg_constraint'::regclass, oid FROM constraints
    UNION ALL SELECT 'pg_class'::regclass, oid FROM indexes UNION ALL SELECT 'pg_trigger'::regclass, oid FROM triggers
    UNION ALL SELECT 'pg_rewrite'::regclass, oid FROM rules UNION ALL SELECT 'pg_type'::regclass, oid FROM domains
    UNION ALL SELECT 'pg_policy'::regclass, oid FROM policies
  ) users(classid, objid) USING (classid, objid)
  WHERE refobjid >= 16384),
members AS (SELECT classid, objid, refobjid AS extension FROM pg_depend WHERE deptype = 'e'),
-- Those that a table owns or uses, and those beside it that only applications use.
sequences AS (
  SELECT c.oid::regclass::text AS name, c.relnamespace, seqtypid, deptype, owner, attname, attidentity, is_partition,
    format('INCREMENT %s MINVALUE %s MAXVALUE %s START %s CACHE %s %sCYCLE',
      seqincrement, seqmin, seqmax, seqstart, seqcache, CASE WHEN NOT seqcycle THEN 'NO ' END) AS options
  FROM pg_sequence JOIN pg_class c ON c.oid = seqrelid
    LEFT JOIN pg_depend d ON (d.classid, d.objid, d.refclassid) = (c.tableoid, c.oid, c.tableoid) AND deptype IN ('a', 'i')
    LEFT JOIN columns ON (attrelid, attnum) = (refobjid, refobjsubid)
  WHERE (c.tableoid, c.oid) NOT IN (SELECT classid, objid FROM members)
    AND (owner IS NOT NULL OR (c.tableoid, c.oid) IN (TABLE needed)
      OR (deptype IS NULL AND c.relnamespace IN (SELECT relnamespace FROM tables)
        AND c.oid NOT IN (SELECT refobjid FROM pg_depend WHERE classid = 'pg_attrdef'::regclass)))),
-- The materialized views without rows, and what they read through any views.
reads(id, part, depth) AS (
  SELECT oid, oid, 0 FROM pg_class WHERE relkind = 'm' AND NOT relispopulated AND relnamespace IN (TABLE scope)
  UNION SELECT id, refobjid, depth + 1 FROM reads JOIN pg_rewrite r ON (ev_class, ev_type) = (part, '1')
    JOIN pg_depend ON (classid, objid, refclassid) = (r.tableoid, r.oid, 'pg_class'::regclass) WHERE refobjid <> part AND depth < 100),
objects(rank, owner, name, before, after, removal, is_harmless, stand_in, sequence) AS (
  SELECT 1, quote_ident(extname), '', format('CREATE SCHEMA IF NOT EXISTS %s; CREATE EXTENSION IF NOT EXISTS ', schema),
    format(' SCHEMA %s CASCADE', schema), NULL::text, true, NULL::text[], NULL::text
  FROM pg_extension e, LATERAL (SELECT extnamespace::regnamespace) n(schema)
  WHERE e.oid IN (SELECT extension FROM needed JOIN members USING (classid, objid))
  UNION ALL
  SELECT 2, '', p.oid::regprocedure::text, format('CREATE SCHEMA IF NOT EXISTS %s; ', pronamespace::regnamespace),
    rtrim(pg_get_functiondef(p.oid), E'\n'), NULL, true, NULL, NULL
  FROM pg_proc p WHERE prokind <> 'a' AND (p.tableoid, p.oid) NOT IN (SELECT classid, objid FROM members)
    AND ((p.tableoid, p.oid) IN (TABLE needed) OR pronamespace IN (TABLE scope))
  UNION ALL
  SELECT 3, name, 'exists', format('CREATE SCHEMA IF NOT EXISTS %s; CREATE SEQUENCE IF NOT EXISTS ', relnamespace::regnamespace),
    '', 'DROP SEQUENCE ' || name, owner IS NULL, NULL, name
  FROM sequences WHERE deptype IS DISTINCT FROM 'i'
  UNION ALL
  SELECT 3, name, 'options', 'ALTER SEQUENCE ', format(' AS %s %s', seqtypid::regtype, options), NULL, true, NULL, NULL
  FROM sequences WHERE deptype IS DISTINCT FROM 'i'
  UNION ALL
  SELECT 4, owner, attname::text, 'ALTER TABLE ',
    format(' ALTER %I TYPE %s', attname, format_type(atttypid, atttypmod))
      || CASE WHEN attcollation = (SELECT typcollation FROM pg_type t WHERE t.oid = atttypid) THEN ''
         ELSE ' COLLATE ' || attcollation::regcollation END
      || CASE attgenerated WHEN '' THEN format(' USING %I::%s', attname, format_type(atttypid, -1)) ELSE '' END,
    NULL, true, NULL, NULL
  FROM columns WHERE NOT is_partition
  UNION ALL
  SELECT 5, owner, attname, 'ALTER TABLE ', format(' ALTER %I SET NOT NULL', attname),
    format('ALTER TABLE %s ALTER %I DROP NOT NULL', owner, attname), false, NULL, NULL
  FROM columns WHERE attnotnull
  UNION ALL
  SELECT 6, owner, attname, 'ALTER TABLE ONLY ', format(' ALTER %I SET DEFAULT %s', attname, expression),
    format('ALTER TABLE ONLY %s ALTER %I DROP DEFAULT', owner, attname), false, stand_in, NULL
  FROM defaults
  UNION ALL
  SELECT 7, owner, attname, 'ALTER TABLE ',
    format(' ALTER %I ADD GENERATED %s AS IDENTITY (SEQUENCE NAME %s %s)',
      attname, CASE attidentity WHEN 'a' THEN 'ALWAYS' ELSE 'BY DEFAULT' END, name, options),
    format('ALTER TABLE %s ALTER %I DROP IDENTITY', owner, attname), false, NULL, name
  FROM sequences WHERE deptype = 'i' AND owner IS NOT NULL
  UNION ALL
  SELECT 8, name, '', 'ALTER SEQUENCE ', format(' OWNED BY %s.%I', owner, attname),
    format('ALTER SEQUENCE %s OWNED BY NONE', name), false, NULL, NULL
  FROM sequences WHERE deptype = 'a' AND owner IS NOT NULL
  UNION ALL
  SELECT 9, owner, 'default', 'ALTER DOMAIN ', ' SET DEFAULT ' || expression, format('ALTER DOMAIN %s DROP DEFAULT', owner), false, stand_in, NULL
  FROM domains WHERE expression IS NOT NULL
  UNION ALL
  SELECT 9, owner, 'required', 'ALTER DOMAIN ', ' SET NOT NULL', format('ALTER DOMAIN %s DROP NOT NULL', owner), false, NULL, NULL
  FROM domains WHERE typnotnull
  UNION ALL
  SELECT CASE contype WHEN 'f' THEN 12 ELSE 10 END, owner, conname, format('ALTER %s ', kind),
    format(' ADD CONSTRAINT %I %s', conname, pg_get_constraintdef(oid)),
    format('ALTER %s %s DROP CONSTRAINT IF EXISTS %I', kind, owner, conname), false, stand_in, NULL
  FROM constraints
  UNION ALL
  -- The definition names the table, with ONLY if that is partitioned.
  SELECT 11, owner, relname, before,
    substring(substr(pg_get_indexdef(oid), length(before)) FROM ' USING \w+ \(.*'),
    format('DROP INDEX %s', oid::regclass), NOT indisunique, stand_in, NULL
  FROM indexes WHERE indisvalid AND NOT relispartition
    AND (oid, indrelid) NOT IN (SELECT conindid, conrelid FROM pg_constraint WHERE contype IN ('p', 'u', 'x'))
  UNION ALL
  SELECT 13, owner, inhparent::regclass::text, 'ALTER TABLE ', ' INHERIT ' || inhparent::regclass,
    format('ALTER TABLE %s NO INHERIT %s', owner, inhparent::regclass), false, NULL, NULL
  FROM tables JOIN pg_inherits ON inhrelid = oid WHERE NOT is_partition
  UNION ALL
  SELECT 14, owner, tgname, parts[1], parts[2], format('DROP TRIGGER %I ON %s', tgname, owner), false, stand_in, NULL
  FROM triggers, regexp_match(definition, '^(.*? ON )(?:(?:\w+|"(?:[^"]|"")*")\.)?(?:[^ "]+|"(?:[^"]|"")*")( .*)$') parts
  WHERE NOT is_inherited
  UNION ALL
  SELECT 14, owner, 'rule ' || rulename, parts[1], parts[2], format('DROP RULE %I ON %s', rulename, owner), false, stand_in, NULL
  FROM rules, regexp_match(definition, '^(.*? AS\s+ON \w+ TO )(?:(?:\w+|"(?:[^"]|"")*")\.)?(?:[^\s"]+|"(?:[^"]|"")*")(\s.*)$') parts
  UNION ALL
  SELECT 14, owner, 'policy ' || polname, format('CREATE POLICY %I ON ', polname),
    format(' AS %s FOR %s TO %s', CASE WHEN polpermissive THEN 'PERMISSIVE' ELSE 'RESTRICTIVE' END,
      CASE polcmd WHEN 'r' THEN 'SELECT' WHEN 'a' THEN 'INSERT' WHEN 'w' THEN 'UPDATE' WHEN 'd' THEN 'DELETE' ELSE 'ALL' END,
      (SELECT string_agg(CASE id WHEN 0 THEN 'PUBLIC' ELSE id::regrole::text END, ', ' ORDER BY id::regrole::text) FROM unnest(polroles) id))
      || coalesce(' USING (' || pg_get_expr(polqual, polrelid) || ')', '')
      || coalesce(' WITH CHECK (' || pg_get_expr(polwithcheck, polrelid) || ')', ''),
    format('DROP POLICY %I ON %s', polname, owner), false, stand_in, NULL
  FROM policies
  UNION ALL
  SELECT 14, owner, verb || ' row security', 'ALTER TABLE ', format(' %s ROW LEVEL SECURITY', verb),
    format('ALTER TABLE %s %s ROW LEVEL SECURITY', owner, undo), false, NULL, NULL
  FROM tables JOIN pg_class c USING (oid),
    LATERAL (VALUES ('ENABLE', 'DISABLE', relrowsecurity), ('FORCE', 'NO FORCE', relforcerowsecurity)) flags(verb, undo, is_set)
  WHERE is_set
  UNION ALL
  -- Switching the trigger of a table switches those of its partitions too.
  SELECT rank, owner, name, 'ALTER TABLE ',
    format(' %s %s', CASE state WHEN 'D' THEN 'DISABLE' WHEN 'A' THEN 'ENABLE ALWAYS' WHEN 'R' THEN 'ENABLE REPLICA' ELSE 'ENABLE' END, name),
    NULL, true, NULL, NULL
  FROM (SELECT 15 + is_inherited::int, owner, format('TRIGGER %I', tgname), tgenabled FROM triggers
    UNION ALL SELECT 15, owner, format('RULE %I', rulename), ev_enabled FROM rules) switches(rank, owner, name, state)
  UNION ALL
  -- Removals run from the highest rank down, so a view is filled after those that it reads.
  SELECT 200 - max(depth), '', 'materialized view ' || id::regclass, '', '', 'REFRESH MATERIALIZED VIEW ' || id::regclass, false, NULL, NULL
  FROM reads GROUP BY id),
-- What is only looked up by its name: everything else in the schemas, casts, and the settings that change what a statement means.
others(name, is_needed) AS (
  SELECT (SELECT type || ' ' || identity FROM pg_identify_object(classid, objid, 0)),
    classid IN ('pg_proc'::regclass, 'pg_extension'::regclass)
      AND ((classid, objid) IN (TABLE needed) OR objid IN (SELECT extension FROM needed JOIN members USING (classid, objid)))
  FROM (SELECT classid, objid FROM pg_depend WHERE refclassid = 'pg_namespace'::regclass AND refobjid IN (TABLE scope) AND deptype = 'n'
      AND classid <> 'pg_statistic_ext'::regclass
    UNION ALL SELECT tableoid, oid FROM pg_cast WHERE oid >= 16384 AND EXISTS (TABLE scope)
    EXCEPT SELECT classid, objid FROM pg_depend WHERE deptype IN ('e', 'i') AND objsubid = 0
    EXCEPT SELECT 'pg_class'::regclass, seqrelid FROM pg_sequence) found
  UNION ALL
  SELECT 'setting ' || setting, false FROM pg_db_role_setting, unnest(setconfig) setting
  WHERE setrole = 0 AND setdatabase = (SELECT oid FROM pg_database WHERE datname = current_database())
    AND setting ~* '^(search_path|timezone|datestyle|default_text_search_config)=')
SELECT to_jsonb(objects) || jsonb_build_object('is_needed',
  rank <> 2 AND rank < 100 OR name IN (SELECT objid::regprocedure::text FROM needed WHERE classid = 'pg_proc'::regclass))
FROM objects
UNION ALL
SELECT jsonb_build_object('rank', 0, 'owner', '', 'name', name, 'before', '', 'after', '', 'is_harmless', true, 'is_needed', is_needed)
FROM others
