-- PostgreSQL: the user of the replication. It needs REPLICATION on the source, and the parameter on the target.
CREATE USER shop REPLICATION PASSWORD 'example';
GRANT SET ON PARAMETER session_replication_role TO shop;
GRANT CREATE ON DATABASE postgres TO shop;
GRANT CREATE ON SCHEMA public TO shop;
