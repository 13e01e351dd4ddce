-- PostgreSQL: unpublishes a table in the transaction that removes its replica identity, so that the application's updates
-- never fail. Run it once in the source as a superuser. A job whose user is a superuser does that itself.
DROP SCHEMA IF EXISTS _ottla_guard CASCADE;
CREATE SCHEMA _ottla_guard;
CREATE FUNCTION _ottla_guard.unpublish() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET lock_timeout = '1ms' SET jit = off AS $$
DECLARE
  own record;
BEGIN
  IF tg_tag = 'CREATE TABLE' AND NOT EXISTS (
    SELECT FROM pg_event_trigger_ddl_commands() JOIN pg_class ON oid = objid WHERE relispartition) THEN
    RETURN;
  END IF;
  FOR own IN
    WITH RECURSIVE tree(publication, member, id) AS (
      SELECT prpubid, prrelid, prrelid FROM pg_publication_rel
      UNION SELECT p.oid, c.oid, c.oid FROM pg_publication p, pg_class c
        WHERE current_setting('transaction_isolation') <> 'read committed' AND pg_relation_is_publishable(c.oid)
          AND (relkind = 'p' OR c.oid IN (SELECT relation FROM pg_locks WHERE pid = pg_backend_pid()))
      UNION SELECT publication, member, inhrelid FROM tree JOIN pg_inherits ON inhparent = id
        JOIN pg_class parent ON parent.oid = id AND relkind = 'p')
    SELECT DISTINCT pubname, member::regclass, c.oid::regclass AS leaf, relreplident
    FROM tree JOIN pg_publication p ON p.oid = publication JOIN pg_class c ON c.oid = id
    WHERE relkind = 'r' AND pubname ~ '_[0-9a-f]{16}_(updates|[0-9a-f]{8})$'
      AND c.oid IN (SELECT relation FROM pg_locks WHERE pid = pg_backend_pid()) AND (
      relreplident = 'f' AND to_jsonb(p) ->> 'pubgencols' = 'n'
        AND EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated <> '' AND NOT attisdropped)
      OR NOT CASE c.relreplident
    WHEN 'f' THEN NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated = 'v' AND NOT attisdropped)
    ELSE EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisvalid AND indimmediate
      AND CASE c.relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END
      AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated <> ''
        AND attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1]))) END)
  LOOP
    FOR attempts_left IN REVERSE 40..0 LOOP
      BEGIN
        PERFORM pg_get_object_address('publication relation', parse_ident(own.member::text), ARRAY[own.pubname::text]);
        EXECUTE format('ALTER PUBLICATION %I DROP TABLE ONLY %s', own.pubname, own.member);
        EXIT;
      EXCEPTION
        WHEN undefined_object THEN EXIT;
        WHEN lock_not_available THEN PERFORM pg_sleep(0.05);
      END;
      IF attempts_left = 0 AND own.relreplident = 'f' THEN
        RAISE object_in_use USING HINT = 'Run this again when the other migration has ended.',
          MESSAGE = format('ottla_guard: updates of %s would fail, because another transaction has locked its publication', own.leaf);
      ELSIF attempts_left = 0 THEN
        EXECUTE format('ALTER TABLE %s REPLICA IDENTITY FULL', own.leaf);
        RAISE WARNING 'ottla_guard: % now has REPLICA IDENTITY FULL, because another transaction has locked its publication', own.leaf;
      END IF;
    END LOOP;
  END LOOP;
EXCEPTION
  WHEN object_in_use THEN RAISE;
  WHEN OTHERS THEN RAISE WARNING 'ottla_guard: %', SQLERRM;
END $$;
CREATE EVENT TRIGGER ottla_guard ON ddl_command_end
  WHEN TAG IN ('ALTER TABLE', 'ALTER TYPE', 'CREATE TABLE', 'DROP INDEX', 'DROP TYPE', 'DROP DOMAIN', 'DROP COLLATION', 'DROP EXTENSION', 'DROP SCHEMA',
    'DROP OWNED', 'DROP FUNCTION', 'DROP ROUTINE', 'DROP OPERATOR CLASS', 'DROP OPERATOR FAMILY')
  EXECUTE FUNCTION _ottla_guard.unpublish();
ALTER EVENT TRIGGER ottla_guard ENABLE ALWAYS;
CREATE FUNCTION _ottla_guard.keep_identity() RETURNS event_trigger LANGUAGE plpgsql AS $$
DECLARE
  code pg_catalog.text := pg_catalog.current_query();
  earlier pg_catalog.text;
  dropped pg_catalog.regclass;
BEGIN
  BEGIN
    LOOP
      earlier := code;
      code := pg_catalog.regexp_replace(code, '("[^"]*")|--[^\n]*|/\*(?:(?!/\*|\*/).)*\*/', '\1', 'g');
      EXIT WHEN code = earlier;
    END LOOP;
    dropped := pg_catalog.to_regclass(substring(code
      FROM '(?i)\mdrop\s*index\s*concurrently\s*(?:if\s+exists\M\s*)?((?:"[^"]*"|\s*\.\s*|[^\s;".])+)'));
  EXCEPTION WHEN OTHERS THEN
    RETURN;
  END;
  IF EXISTS (SELECT FROM pg_event_trigger WHERE evtname = 'ottla_guard' AND evtenabled IN ('A', 'O'))
    AND EXISTS (SELECT FROM pg_index JOIN pg_class c ON c.oid = indrelid
      JOIN pg_publication_rel ON prrelid = c.oid OR prrelid IN (SELECT pg_partition_ancestors(c.oid))
      JOIN pg_publication p ON p.oid = prpubid
      WHERE indexrelid = dropped AND indisreplident AND relreplident = 'i' AND pubname ~ '_[0-9a-f]{16}_(updates|[0-9a-f]{8})$') THEN
    RAISE 'ottla_guard: % is the replica identity of a published table, whose updates would fail meanwhile', dropped
      USING HINT = 'Change the REPLICA IDENTITY of the table first, or drop the index without CONCURRENTLY.';
  END IF;
END $$;
CREATE EVENT TRIGGER ottla_guard_index ON ddl_command_start WHEN TAG IN ('DROP INDEX')
  EXECUTE FUNCTION _ottla_guard.keep_identity();
