-- Two tables of the source, from Debezium's change events.
CREATE TABLE customers (id INT, name STRING, born DATE, notes STRING, PRIMARY KEY (id) NOT ENFORCED) WITH (
  'topic' = 'shop.public.customers',
  'format' = 'debezium-json'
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
  'topic' = 'shop.public.orders',
  'format' = 'debezium-json'
);

-- One job per table keeps the replica equal to the source.
CREATE TABLE replica_customers (id INT, name STRING, born DATE, notes STRING, PRIMARY KEY (id) NOT ENFORCED) WITH (
  'connector' = 'jdbc',
  'url' = 'jdbc:postgresql://${replica}/postgres',
  'username' = 'shop',
  'password' = 'example',
  'table-name' = 'customers'
);

CREATE TABLE replica_orders (
  id BIGINT,
  customer INT,
  total DECIMAL(20, 2),
  paid BOOLEAN,
  placed TIMESTAMP_LTZ(6),
  delivery TIMESTAMP(6),
  PRIMARY KEY (id) NOT ENFORCED
) WITH (
  'connector' = 'jdbc',
  'url' = 'jdbc:postgresql://${replica}/postgres',
  'username' = 'shop',
  'password' = 'example',
  'table-name' = 'orders'
);

INSERT INTO replica_customers SELECT * FROM customers;
INSERT INTO replica_orders SELECT * FROM orders;
