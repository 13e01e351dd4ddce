-- PostgreSQL: the first rows of the source, and a procedure that inserts, updates and deletes at random.
INSERT INTO customers
SELECT id, 'Customer ' || id, date '1950-01-01' + id * 997, NULL FROM generate_series(1, 20) AS id;

CREATE PROCEDURE trade(times integer) LANGUAGE plpgsql AS $$
DECLARE
  buyer integer;
BEGIN
  FOR i IN 1..times LOOP
    buyer := 1 + floor(random() * 20);
    INSERT INTO orders (customer, total, paid, placed) VALUES (buyer, random() * 500, false, clock_timestamp());
    UPDATE orders SET paid = true, total = total - 10
    WHERE id = (SELECT min(id) FROM orders WHERE customer = buyer AND NOT paid) AND random() < 0.7;
    DELETE FROM orders WHERE id = (SELECT min(id) FROM orders WHERE customer = buyer) AND random() < 0.3;
    UPDATE customers SET name = 'Zoë O''Neil ' || floor(random() * 100) WHERE id = buyer AND random() < 0.2;
    COMMIT;
  END LOOP;
END
$$;

CALL trade(50);
