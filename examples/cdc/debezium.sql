-- The tables of the source, from Debezium's change events.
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
