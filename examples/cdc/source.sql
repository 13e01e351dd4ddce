-- The tables of the source, which the jobs read from PostgreSQL itself.
CREATE TABLE customers (id INT, name STRING, born DATE, notes STRING, PRIMARY KEY (id) NOT ENFORCED) WITH (
  'connector' = 'postgres-cdc',
  'hostname' = '${host}',
  'port' = '${port}',
  'username' = 'postgres',
  'database-name' = 'postgres',
  'table-name' = 'customers'
);

CREATE TABLE orders (
  id BIGINT,
  customer INT,
  total DECIMAL(20, 2),
  paid BOOLEAN,
  placed TIMESTAMP_LTZ(6),
  delivery TIMESTAMP(6),
  PRIMARY KEY (id) NOT ENFORCED
) WITH (
  'connector' = 'postgres-cdc',
  'hostname' = '${host}',
  'port' = '${port}',
  'username' = 'postgres',
  'database-name' = 'postgres',
  'table-name' = 'orders'
);
