CREATE TABLE cells (id INT, s STRING, m DECIMAL(9, 2), d DOUBLE, b BOOLEAN, dt DATE, ts TIMESTAMP(3), a ARRAY<INT>) WITH ('format' = 'csv');
SELECT * FROM cells;
CREATE TABLE piped (id INT, s STRING, a ARRAY<INT>) WITH ('format' = 'csv', 'csv.field-delimiter' = '|', 'csv.quote-character' = '''',
  'csv.escape-character' = '\', 'csv.array-element-delimiter' = '/', 'csv.null-literal' = 'n/a');
SELECT * FROM piped;
CREATE TABLE ragged (id INT, s STRING, n INT) WITH ('format' = 'csv', 'csv.ignore-parse-errors' = 'true');
SELECT * FROM ragged;
CREATE TABLE nulls (id INT, s ARRAY<STRING>, a ARRAY<INT>, r ROW<x STRING, y INT>) WITH ('format' = 'csv', 'csv.null-literal' = 'n/a',
  'csv.ignore-parse-errors' = 'true');
SELECT * FROM nulls;
CREATE TABLE lenient (id INT, s STRING, n BIGINT) WITH ('format' = 'json');
SELECT * FROM lenient;

SET 'execution.runtime-mode' = 'streaming';
CREATE TABLE canal (id INT, v STRING, n DECIMAL(5, 2)) WITH ('format' = 'canal-json', 'canal-json.table.include' = 't');
SELECT * FROM canal;
SELECT COUNT(v) AS c, SUM(n) AS s FROM canal;
CREATE TABLE ogg (id INT, v STRING, n DECIMAL(5, 2)) WITH ('format' = 'ogg-json');
SELECT * FROM ogg;
CREATE TABLE maxwell (id INT, v STRING, n DECIMAL(5, 2)) WITH ('format' = 'maxwell-json');
SELECT * FROM maxwell;
CREATE TABLE debezium (id INT, created DECIMAL(20, 0), born STRING) WITH ('format' = 'debezium-json', 'debezium-json.schema-include' = 'true');
SELECT * FROM debezium;
