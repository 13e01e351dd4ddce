// The parts of the pages that need no browser: node --test units.mjs

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { consume, produce, sql } from '../assets/js/command.js';
import { bytes, duration, isNested, parseJson, parseSpan, parseTime, shell, visible, writeJson } from '../assets/js/format.js';
import { layout, ratesOf, withSample } from '../assets/js/flow.js';
import { CHARACTERS_MAX, Outcome, ROWS_MAX, cellsOf, offsetOf, sorted, textOf } from '../assets/js/results.js';
import { plan, ticks } from '../assets/js/series.js';
import { jobs } from './jobs.mjs';
import { pieces } from '../assets/js/pieces.js';
import { fitRange } from '../assets/js/range.js';
import { diff, distance, fold, linesOf } from '../assets/js/lines.js';
import './editor-units.mjs';

test('figures have a unit that keeps them short', () => {
  assert.deepEqual([0, 999, 1000, 999_600, 1_048_588, 3.3e12].map(bytes), [
    '0 B',
    '999 B',
    '1.0 kB',
    '1.0 MB',
    '1.0 MB',
    '3.3 TB',
  ]);
  assert.deepEqual([0, 0.2, 7, 99, 100, 7200, 604800].map(duration), ['0 s', '200 ms', '7.0 s', '99 s', '2 min', '2 h', '7 d']);
});

test('charts fit the time range that has data', () => {
  const response = (...all) => ({ from: 0, to: 400, series: all.map((values, name) => ({ name, values })) });
  // The earliest series decides. A zero is a sample, and later gaps stay.
  assert.deepEqual(fitRange(response([null, null, null, 5, 6], [null, null, 0, null, 1])), {
    ...response([null, 5, 6], [0, null, 1]),
    from: 200,
  });
  // A single sample still has a range, and a series without samples does not widen it.
  assert.deepEqual(fitRange(response([null, null, null, null, 7], Array(5).fill(null))), {
    ...response([null, 7], [null, null]),
    from: 300,
  });
  for (const same of [response([1, 2, 3, 4, 5]), response(Array(5).fill(null)), response()]) assert.deepEqual(fitRange(same), same);
});

test('people type times in several ways', () => {
  const now = new Date(2026, 11, 17, 15, 6, 32).getTime();
  assert.equal(parseTime('14:46', now), new Date(2026, 11, 17, 14, 46).getTime());
  assert.equal(parseTime(' 2026-12-16 4:05:06 ', now), new Date(2026, 11, 16, 4, 5, 6).getTime());
  assert.equal(parseTime('-20min', now), now - 1_200_000);
  assert.equal(parseTime('1797515160000', now), 1797515160000);
  for (const none of ['', 'soon', '25:00', '14:61', '12']) assert.equal(parseTime(none, now), null, none);
  assert.deepEqual(['7 d', '12h', '1500', 'x'].map(parseSpan), [604800000, 43200000, 1500, null]);
});

test('whole numbers of records keep all their digits', () => {
  const text = '{"id":9007199254740993,"low":-9223372036854775808,"n":1.5}';
  const value = parseJson(text);
  // Older engines do not give the source of a number; they show it rounded, as every other tool does.
  if (typeof value.id === 'bigint' && JSON.rawJSON) assert.equal(writeJson(value), text);
  else assert.equal(typeof value.id, 'number');
});

test('nothing hostile gets into a command or a line', () => {
  assert.equal(shell("a'; rm -rf /"), `'a'\\''; rm -rf /'`);
  assert.equal(shell('orders.created'), 'orders.created');
  assert.equal(visible('a\u0000\u202eb\u0085\n'), 'a␀\\u202eb\\u0085\n');
});

test('a view of records has its command line', () => {
  const view = { topic: 'orders', at: '', p: '', q: '', live: false, limit: 300, partitions: 3 };
  const plain = " -f '%T %p/%o %k %v\\n'";
  const cases = [
    [{}, `-o -100 -e${plain}`],
    [{ live: true, p: '2' }, `-o end -p 2${plain}`],
    [{ at: 'oldest' }, `-n 300${plain}`],
    [{ at: '1797515160000', schema: true }, `-o @1797515160000 -n 300 --schema${plain}`],
    [{ q: 'two "big words"', back: 1797515160000 }, `-o @1797515160000 -e${plain} | grep -F two | grep -F 'big words'`],
    [
      { at: '7', q: 'a.b>5' },
      `-o 7 -e --output json | jq -c 'select((.value | fromjson? | getpath(["a", "b"])? | numbers) > 5)'`,
    ],
  ];
  for (const [what, text] of cases) assert.equal(consume({ ...view, ...what }), `ottla consume orders ${text}`);
});

test('a record has its command line', () => {
  const record = { topic: 'orders', key: '', value: 'hello', headers: [] };
  assert.equal(produce(record), 'echo hello | ottla produce orders');
  assert.equal(
    produce({ ...record, key: 'a b', value: null, headers: [['k', 'v']] }),
    "echo | ottla produce orders -Z -k 'a b' -H k=v",
  );
  assert.equal(produce({ ...record, value: 'a\nb' }), "printf %s 'a\nb' | ottla produce orders /dev/stdin --whole");
});

test('a changed line stands beside the one it replaces', () => {
  assert.deepEqual(diff(['a', 'b', 'c'], ['a', 'B', 'c', 'd']), [
    ['a', 'a', 1, 1],
    ['b', 'B', 2, 2],
    ['c', 'c', 3, 3],
    [null, 'd', null, 4],
  ]);
  assert.deepEqual(diff([], ['x']), [[null, 'x', null, 1]]);
  assert.deepEqual(diff(['x'], ['x']), [['x', 'x', 1, 1]]);
  const many = Array.from({ length: 20 }, (_, i) => String(i));
  assert.deepEqual(
    fold(diff(many, [...many, 'new'])).map((p) => (typeof p === 'number' ? p : p[1])),
    [17, '17', '18', '19', 'new'],
  );
});

test('the distance between words is the number of changed letters', () => {
  assert.deepEqual(
    [distance('paymnts', 'payments'), distance('', 'ab'), distance('abc', 'abc'), distance('abc', 'xbcd')],
    [1, 2, 0, 2],
  );
});

test('a schema has its short parts on one line', () => {
  assert.deepEqual(linesOf('syntax = "proto3";\n\nmessage A {}\n'), ['syntax = "proto3";', '', 'message A {}']);
  const long = linesOf(
    JSON.stringify({
      type: 'record',
      name: 'Order',
      fields: [
        { name: 'id', type: 'string' },
        { name: 'total', type: 'double' },
      ],
    }),
  );
  assert.equal(long[0], '{');
  assert.ok(long.includes('    { "name": "id", "type": "string" },'), long.join('\n'));
});

const cut = async (parts, table) => {
  const all = [];
  for await (const piece of pieces(new Blob(parts), table)) all.push(piece);
  return all;
};

test('a file is read in pieces that end where a record does', async () => {
  const row = (n) => `${n},"a ""quoted""\nñ${'x'.repeat(1000)}"\r\n`;
  const rows = Array.from({ length: 2000 }, (_, n) => row(n));
  const all = await cut(['\ufeffkey,value\r\n', ...rows], true);
  assert.ok(all.length > 2, `${all.length} pieces`);
  assert.equal(all.map((p) => p.text).join(''), rows.join(''));
  for (const { text, line, head } of all) {
    assert.equal(head, 'key,value\r\n');
    assert.ok(text.startsWith(`${line / 2 - 1},"`), `line ${line}: ${text.slice(0, 20)}`);
  }
  assert.equal(all.at(-1).part, 1);
  assert.deepEqual(
    (await cut(['{"a":1}\n{"b"'], false)).map((p) => p.text),
    ['{"a":1}\n{"b"'],
  );
});

test('a file that cannot be read in pieces is refused', async () => {
  await assert.rejects(cut(['a\nb\n', new Uint8Array([0xff])], false), /not valid UTF-8, after line/);
  await assert.rejects(cut(['key,value\na,"', 'x\n'.repeat(2e6)], true), /line 2 is longer than 2 MB, or a quote is not closed/);
});

test('a file may be UTF-16, end its lines with CR and begin with empty rows', async () => {
  const bytes = () => Buffer.from('\ufeffsep=;\r;\rKey;Value\ranna;thé\r', 'utf16le');
  for (const file of [bytes(), bytes().swap16()])
    assert.deepEqual(await cut([file], true), [{ line: 4, head: 'Key;Value\n', text: 'anna;thé\n', part: 1 }]);
});

test('times and durations have the forms of the command line', () => {
  for (const text of ['2026-12-20T10:00:00.000+01:00', '2026-12-20 04:00 -0500', '2026-12-20T09:00:00Z'])
    assert.equal(parseTime(text), Date.UTC(2026, 11, 20, 9), text);
  assert.equal(parseTime('2026-02-30 10:00'), null);
  assert.deepEqual(['1h 30m', '5ms', '1m30', ''].map(parseSpan), [5_400_000, 5, null, null]);
});

test('decimals keep their digits', { skip: !JSON.rawJSON }, () => {
  const text = '{"amount":100000000000000000001.10}';
  const value = parseJson(text);
  assert.deepEqual([writeJson(value), isNested(value), isNested(value.amount)], [text, true, false]);
});

const columnsOf = (...types) => types.map((type, i) => ({ name: `c${i}`, type }));
const rowsOf = (...texts) => texts.map((text, id) => ({ id, text }));
/** A result, and a function that applies changes such as `+1` and `-1` to it and returns its rows. */
function resultOf({ updating = false, follow = false }) {
  const outcome = new Outcome('', follow);
  outcome.read(JSON.stringify({ result: { columns: columnsOf('INT'), updating } }));
  const apply = (...changes) => {
    for (const change of changes) outcome.read(change === '.' ? '{"current":{}}' : `{"${change[0] === '+' ? 'insert' : 'delete'}":[${change.slice(1)}]}`);
    outcome.publish();
    return outcome.results[0].rows.map((row) => row.text);
  };
  return [outcome.results[0], apply];
}

test('values of a result keep their digits, and sort by them', () => {
  const [row] = rowsOf('9007199254740993,1.10,"a,\\"]\\\\",[1,{"b":"}"}],null');
  assert.deepEqual(cellsOf(row).map(textOf), ['9007199254740993', '1.10', 'a,"]\\', '[1,{"b":"}"}]', 'NULL']);
  const order = ['-9007199254740993', '-9007199254740992', '9', '10', '9007199254740992', '9007199254740993', 'null'];
  assert.deepEqual(sorted(rowsOf(...order.toReversed()), 0, columnsOf('BIGINT')[0], false).map((r) => r.text), order);
});

test('an updating result changes in place, and only when it is current', () => {
  const [result, apply] = resultOf({ updating: true, follow: true });
  assert.deepEqual(apply('+1', '+2', '+2', '+3', '.'), ['1', '2', '2', '3']);
  assert.deepEqual(apply('-2', '-1'), ['1', '2', '2', '3']);
  assert.deepEqual(apply('+7', '.'), ['7', '2', '3']);
  assert.deepEqual(apply('+8', '-7', '+9', '-9', '.'), ['2', '3', '8']);
  assert.equal(result.total, 3);
});

test('results are bounded, and count what they leave out', () => {
  const many = Array.from({ length: ROWS_MAX + 2 }, (_, i) => `+${i}`);
  for (const [how, first] of [[{}, '0'], [{ follow: true }, '2'], [{ follow: true, updating: true }, '0']]) {
    const [result, apply] = resultOf(how);
    assert.deepEqual([apply(...many, '.')[0], result.rows.length, result.total], [first, ROWS_MAX, ROWS_MAX + 2]);
    if (how.updating) assert.deepEqual([apply(`-${ROWS_MAX}`, '-0', '+-1', '.')[0], result.total], ['-1', ROWS_MAX + 1]);
  }
  const large = `+"${'x'.repeat(CHARACTERS_MAX)}"`;
  assert.deepEqual(resultOf({})[1]('+1', large, '+2'), ['1']);
  assert.deepEqual(resultOf({ follow: true })[1]('+1', large, '+2'), ['1', '2']);
});

test('a script has its command line, and its errors their place', () => {
  assert.equal(sql("SELECT 'a'", true), `ottla sql --follow "SELECT 'a'"`);
  assert.equal(sql('-- `a`\nSELECT $rowtime', false), "ottla sql -- '-- `a`\nSELECT $rowtime'");
  assert.deepEqual([offsetOf('a\n😀bc', 2, 2), offsetOf('a\nb', 1, 9), offsetOf('a', 5, 5)], [4, 1, 1]);
});

test('a chart has time or a category on its x axis', () => {
  const columns = columnsOf('STRING', 'TIMESTAMP(3)', 'BIGINT');
  const rows = rowsOf('"b","2026-12-17 14:01:00.000",1', '"a","2026-12-17 14:01:00.000",2', '"b","2026-12-17 14:00:00.000",3', '"b",null,4');
  const lines = plan(columns, rows).lines.map(({ name, points }) => `${name} ${points.map((p) => p.cells[2])}`);
  assert.deepEqual(lines, ['a 2', 'b 3,1']);
  assert.equal(plan(columns, rows.slice(0, 2)).x, 0, 'a single time is no axis');
  assert.match(plan(columnsOf('STRING', 'INTERVAL DAY'), rows), /no numeric column/);
  assert.match(plan(columnsOf('INT'), rowsOf('1')), /no time or category/);
  assert.deepEqual(ticks(30000, 150000, 3), [[60000, '00:01'], [120000, '00:02']]);
});

test('the rate of a job is unknown until its worker has reported twice', () => {
  const rate = (...reports) => {
    const responses = reports.map((fields, i) => ({ now: i * 2000, rows: [{ name: 'a', revision: 1, restarts: 0, ...fields }] }));
    return ratesOf(responses.reduce(withSample, []), 'a').in;
  };
  assert.equal(rate({ records_in: 5 }), null);
  assert.equal(rate({ records_in: 5 }, { records_in: 5 }), 0);
  assert.equal(rate({ records_in: 90 }, { records_in: 0 }, { records_in: 0 }, { records_in: 40 }), 10);
  for (const last of [{ records_in: null }, { records_in: 1 }, { records_in: 9, restarts: 1 }]) assert.equal(rate({ records_in: 5 }, last), null);
  assert.equal(rate({ records_in: null }, { records_in: 5 }), null);
});

test('each node of the graph has a place of its own, also in a cycle', () => {
  const { rows } = jobs(200).answer('GET', []).body;
  const { nodes, edges } = layout([...rows, { name: 'self', inputs: ['t'], output: 't' }, { name: 'values', inputs: [], output: 'clicks' }]);
  assert.equal(new Set(nodes.map((node) => `${node.row} ${node.column}`)).size, nodes.length);
  assert.ok(nodes.every((node) => node.row >= 0 && node.column % 2 === Number(node.kind === 'job')));
  assert.equal(edges.filter((edge) => edge.to.column < edge.from.column).length, 2);
});
