CREATE TABLE orders (
  customer STRING,
  product STRING,
  quantity INT,
  price DECIMAL(9, 2),
  placed TIMESTAMP(3),
  WATERMARK FOR placed AS placed - INTERVAL '2' SECOND
);

CREATE VIEW sales AS
SELECT window_start, window_end, product, SUM(quantity * price) AS revenue, COUNT(DISTINCT customer) AS buyers
FROM TUMBLE(TABLE orders, DESCRIPTOR(placed), INTERVAL '10' SECOND)
GROUP BY window_start, window_end, product;

-- The three products with the highest revenue in each window.
CREATE TABLE bestsellers AS
SELECT window_start, place, product, revenue, buyers
FROM (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY revenue DESC, product) AS place
  FROM sales
)
WHERE place <= 3;
