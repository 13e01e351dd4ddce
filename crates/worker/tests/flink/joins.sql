-- Joins, subqueries and UNNEST.

SELECT * FROM events e JOIN replies r ON e.who = r.who WHERE e.id < 4;

SELECT e.id, r.id AS reply FROM events e LEFT JOIN replies r ON e.who = r.who AND e.amount < r.score;

SELECT e.id, r.id AS reply, r.who FROM events e RIGHT JOIN replies r ON e.who = r.who AND e.page = '/a';

SELECT e.id, r.id AS reply FROM events e FULL JOIN replies r ON e.who = r.who AND r.score > 20 WHERE e.id IS NULL OR e.id > 9;

SELECT a.id, b.id AS other, score FROM events a, events b, replies
WHERE a.page = b.page AND a.id + 1 = b.id AND b.who = replies.who AND a.amount > 5;

SELECT e.id, r.* FROM events e CROSS JOIN replies r WHERE e.id = 1 AND r.id < e.amount;

SELECT id FROM events WHERE who IN (SELECT who FROM replies WHERE score > 20) AND amount > 10;

SELECT id FROM events WHERE amount NOT IN (SELECT score FROM replies);

SELECT id FROM events WHERE amount NOT IN (SELECT score FROM replies WHERE score IS NOT NULL);

SELECT id FROM events e WHERE EXISTS (SELECT 1 FROM replies WHERE who = e.who AND score > e.amount);

SELECT id, who FROM events e WHERE NOT EXISTS (SELECT * FROM replies r WHERE r.who = e.who);

SELECT e.id, r.id AS reply FROM events e, replies r
WHERE e.who = r.who AND r.ts BETWEEN e.ts - INTERVAL '2' SECOND AND e.ts + INTERVAL '5' SECOND;

SELECT e.id, r.id AS reply FROM events e
FULL JOIN replies r ON e.who = r.who AND r.ts > e.ts AND e.ts >= r.ts - INTERVAL '5' SECOND;

SELECT e.id, r.id AS reply, e.window_start
FROM (SELECT * FROM TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '10' SECOND)) e
LEFT JOIN (SELECT * FROM TUMBLE(TABLE replies, DESCRIPTOR(ts), INTERVAL '10' SECOND)) r
ON e.who = r.who AND e.window_start = r.window_start AND e.window_end = r.window_end;

SELECT e.who, e.n, r.best FROM (SELECT who, COUNT(*) AS n FROM events GROUP BY who) e
LEFT JOIN (SELECT who, MAX(score) AS best FROM replies GROUP BY who) r ON e.who = r.who;

SELECT page, COUNT(r.id) AS n, MIN(score) AS worst FROM events e LEFT JOIN replies r ON e.who = r.who GROUP BY page;

SELECT who FROM events JOIN replies ON events.id = replies.id;

SELECT id, item FROM nested CROSS JOIN UNNEST(a) AS t (item);

SELECT n.id, t.k, t.v FROM nested n, UNNEST(n.ar) AS t WHERE t.v > 0;

SELECT id, t.name, t.amount FROM nested CROSS JOIN UNNEST(m) AS t (name, amount);
