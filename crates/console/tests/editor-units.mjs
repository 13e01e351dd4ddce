// The parts of the SQL editor that need no browser. `units.mjs` runs these tests.

import assert from 'node:assert/strict';
import { readFileSync, readdirSync } from 'node:fs';
import { test } from 'node:test';
import { ENTRIES_MAX, SCRIPT_MAX, addToHistory, hasSecret, historyOf } from '../assets/sql/storage.js';
import { contextAt, suggestions } from '../assets/sql/suggest.js';
import { tokensOf } from '../assets/sql/tokens.js';

test('no other page refers to the files of the SQL page', () => {
  const root = new URL('../assets/', import.meta.url);
  const others = readdirSync(root, { recursive: true }).filter((name) => /^(?!sql\/).*\.(js|css|html)$/.test(name));
  const refers = (name) => /\/sql(\/|\.js)/.test(readFileSync(new URL(name, root), 'utf8'));
  assert.deepEqual(others.filter(refers), ['pages/sql.js']);
});

test('tokens cover a script that is cut off anywhere', () => {
  const script = "select 'it''s -- 😀' `a``;` 1.5e3 /* ' */ größe 😀 -- `";
  const kinds = tokensOf(script).map(({ kind }) => kind).filter((kind) => kind !== 'space');
  assert.deepEqual(kinds, ['keyword', 'string', 'quoted', 'number', 'comment', 'word', 'symbol', 'comment']);
  for (let end = 0; end <= script.length; end++)
    assert.equal(tokensOf(script.slice(0, end)).map(({ text }) => text).join(''), script.slice(0, end));
});

test('the first suggestion fits the position of the caret', () => {
  const tables = { clicks: ['page', 'order', 'a`b'], 'web.page-views': ['path'], '2026-log': [] };
  const complete = (marked) => {
    const script = marked.replace('|', '');
    const context = contextAt(script, marked.indexOf('|'));
    if (!context) return null;
    const columns = context.tables.flatMap((table) => tables[table] ?? []).map((name) => ({ name, type: 'INT' }));
    const [first] = suggestions(context, { tables: Object.keys(tables), columns, functions: ['COUNT'] });
    return first ? script.slice(0, context.from) + first.text + script.slice(context.to) : null;
  };
  for (const [marked, expected] of [
    ['sel|', 'SELECT'],
    ["SELECT '😀', cou|", "SELECT '😀', COUNT"],
    ['FROM |', 'FROM clicks'],
    ['FROM web.page-|', 'FROM `web.page-views`'],
    ['FROM views|', 'FROM `web.page-views`'],
    ['FROM 20|', 'FROM `2026-log`'],
    ['FROM `we|b` w', 'FROM `web.page-views` w'],
    ['SELECT or|d FROM clicks', 'SELECT `order` FROM clicks'],
    ['SELECT a| FROM clicks', 'SELECT `a``b` FROM clicks'],
    ['SELECT $r| FROM clicks', 'SELECT $rowtime FROM clicks'],
    ['SELECT DISTINCT p| FROM clicks', 'SELECT DISTINCT page FROM clicks'],
    ['SELECT DISTINCT | FROM clicks', 'SELECT DISTINCT page FROM clicks'],
    ['SELECT COUNT(pag| FROM clicks', 'SELECT COUNT(page FROM clicks'],
    ['SELECT `p| FROM `web.page-views`', 'SELECT `path` FROM `web.page-views`'],
    ['SELECT w.| FROM clicks c, `web.page-views` AS w', 'SELECT w.path FROM clicks c, `web.page-views` AS w'],
    ['SELECT EXTRACT(DAY FROM p|) FROM clicks', 'SELECT EXTRACT(DAY FROM page) FROM clicks'],
    ['FROM clicks WHERE 1 IS DISTINCT FROM p|', 'FROM clicks WHERE 1 IS DISTINCT FROM page'],
    ['DESCRIBE clicks; SELECT pag|; DESCRIBE clicks', null],
    ["SELECT 'sel|", null],
    ['-- sel|', null],
    ['SELECT 1.|', null],
  ])
    assert.equal(complete(marked), expected, marked);
});

test('secrets are recognized, also in a mistyped option', () => {
  const keys = ['PASSWORD', 'properties.sasl.jaas.config', 'a.secret', 'basic-auth.user-info', 'ssl.keystore.key', 'auth.token'];
  for (const script of [
    ...[...keys, 'http.sink.header.Cookie'].map((key) => `'${key}'\n= 'x'`),
    ...["'password' /* new */ = 'x'", "'password' 'x'", '"password" = "x"', "password = 'x'", "-- 'password' = 'x"],
    ...["'postgresql://a:x@db/shop'", "'jdbc:postgresql://db/shop?password=x'", "'https://hooks/?access_token=x'"],
  ])
    assert.ok(hasSecret(script), script);
  assert.ok(!hasSecret("SELECT $headers['a'], token FROM clicks WHERE page = 'password'"));
});

test('a history is bounded, has each script once, and belongs to one user', () => {
  const stored = new Map([['sql-history ann', '[null, {"script": "x"}]'], ['sql-history bob', '{']]);
  const value = { getItem: (key) => stored.get(key), setItem: (key, text) => stored.set(key, text) };
  Object.defineProperty(globalThis, 'localStorage', { value, configurable: true });
  const add = (script, source = script) => addToHistory('ann', { script, at: 1 }, source);
  ['a', 'b', 'a', 'c'.repeat(SCRIPT_MAX + 1)].forEach((script) => add(script));
  add("'x'", "'password' = 'x'");
  assert.deepEqual(historyOf('ann').map(({ script }) => script), ['a', 'b']);
  for (let i = 0; i < ENTRIES_MAX; i++) add(`SELECT ${i}`);
  assert.equal(historyOf('ann').length, ENTRIES_MAX);
  assert.deepEqual(historyOf('bob'), []);
});
