-- USING, NATURAL, outer UNNEST, LATERAL, hints and qualified names.
SELECT * FROM (SELECT id, who FROM events WHERE id < 5) e JOIN (SELECT score, who FROM replies) r USING (who);
SELECT * FROM (SELECT amount, id FROM events WHERE id > 8) e FULL JOIN (SELECT id, score FROM replies) r USING (id);
SELECT * FROM (SELECT id, who FROM events) e NATURAL LEFT JOIN (SELECT who, id, score FROM replies) r;
SELECT id, item FROM nested LEFT JOIN UNNEST(a) AS t (item) ON TRUE;
SELECT id, r['y'] AS y, tag FROM nested CROSS JOIN UNNEST(s) AS tag;
SELECT /*+ BROADCAST(r) */ events.id, r.score FROM default_catalog.default_database.events JOIN replies r ON events.id = r.id;
SELECT p.who, e.amount FROM (SELECT DISTINCT who FROM replies) p, LATERAL (SELECT amount FROM events WHERE who = p.who AND id > 1) e;
SELECT shop, id FROM (SELECT DISTINCT shop FROM sales) p, LATERAL (SELECT id FROM sales WHERE shop = p.shop ORDER BY id DESC LIMIT 2);
