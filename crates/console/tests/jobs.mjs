// Invented SQL jobs, and the responses to invented scripts.

import { setTimeout as sleep } from 'node:timers/promises';
import { rnd } from './random.mjs';

const STARTED = Date.now();
const TARGET = 'jdbc postgresql://reports.shop.example:5432/sales, table revenue';
const FAILURE = 'the record at offset 81230 of telemetry.vehicle-3 is invalid: `speed` is "<b>fast</b>", which is no DOUBLE';
/** name, inputs, output, state, records per second, rows per record, detail */
const JOBS = [
  ['paid_orders', ['orders.created', 'payments.authorized'], 'paid_orders', 'running', 2400, 0.48],
  ['revenue_per_minute', ['paid_orders'], 'revenue_per_minute', 'running', 1150, 0.002],
  ['revenue_report', ['paid_orders'], TARGET, 'waiting', 0, 1, 'reports.shop.example:5432 refuses connections'],
  ['large_payments', ['payments.authorized'], 'large_payments', 'paused', 0, 0.01],
  ['speeding', ['telemetry.vehicle'], 'speeding', 'failed', 0, 0.1, FAILURE],
];

/** Chains, joins, a topic with many readers, and a cycle. */
const further = (i) => {
  const inputs = i % 4 === 1 ? [`step_${i - 1}`] : i % 20 === 2 ? [`step_${i - 1}`, `step_${i - 2}`] : i % 4 === 3 ? ['clicks'] : [`source_${i}`];
  const state = ['unknown', 'starting', 'finished'][i % 40] ?? 'running';
  const name = i === 7 ? `step_7_${'with_a_very_long_name_'.repeat(4)}` : `step_${i}`;
  return [name, inputs, i === 13 ? 'source_12' : name, state, Math.round(10 ** (rnd(i, 1) * 5)), rnd(i, 2), state === 'unknown' ? 'broker 7 does not respond' : null];
};

function row([name, inputs, output, state, rate, share, detail = null], i) {
  const isKnown = !['unknown', 'starting'].includes(state);
  const isActive = ['running', 'waiting'].includes(state);
  const read = 1812300 + Math.round(((Date.now() - STARTED) / 1000) * (state === 'running' ? rate : 0));
  const figures = {
    lag: isActive ? Math.round(rate ? rnd(i, 3) * rate : 48211) : null,
    watermark_ms: isActive ? Date.now() - 5000 : null,
    state_bytes: Math.round(10 ** (3 + rnd(i, 4) * 6)),
    memory_bytes: isActive ? 48e6 : null,
    records_in: read,
    rows_out: Math.round(read * share),
    dead_letters: i % 50 === 2 ? 17 : 0,
  };
  return {
    ...{ name, owner: 'User:jana', node: 3, inputs, output, is_connector: output === TARGET, state, detail, revision: 1, restarts: 0, slots: [] },
    warnings: i === 1 ? [{ kind: 'late-records', cause: '12 records were late.', remedy: 'Increase the delay of the watermark.' }] : [],
    sql: `CREATE TABLE ${name} AS\nSELECT merchant, SUM(amount) AS amount\nFROM \`${inputs[0]}\`\nWHERE amount > 0\nGROUP BY merchant;`,
    ...Object.fromEntries(Object.entries(figures).map(([key, value]) => [key, isKnown ? value : null])),
  };
}

/** Answers what the console asks about `count` jobs. */
export function jobs(count) {
  let all = Array.from({ length: count }, (_, i) => [...(JOBS[i] ?? further(i - JOBS.length))]);
  return {
    answer(method, [, name], body) {
      if (method === 'GET') return { body: { now: Date.now(), rows: all.map(row) } };
      if (method === 'DELETE') all = all.filter((job) => job[0] !== name);
      else Object.assign(all.find((job) => job[0] === name), { 3: body.paused ? 'paused' : 'running', 6: null });
      return { body: {} };
    },
  };
}

const CITIES = ['Brno', 'Porto', 'Graz', 'Lyon', 'Turku', 'Gdańsk'];
const head = (columns, updating = false) => ({ result: { columns: Object.entries(columns).map(([name, type]) => ({ name, type })), updating } });
const minute = (i) => `2026-12-17 14:${String(i).padStart(2, '0')}:00.000`;

/** The events of a script, chosen by its words. A string is a line as it is. */
export async function* script(text, follow) {
  if (text.includes('nope')) {
    const lines = text.slice(0, text.indexOf('nope')).split('\n');
    yield { error: { message: 'unknown column `nope`', line: lines.length, column: [...lines.at(-1)].length + 1 } };
    return;
  }
  if (text.includes('CREATE')) yield* [{ warning: 'the job keeps state for each key for ever' }, { notice: 'job paid_orders created' }, { done: { rows: null } }];
  if (text === 'SHOW TABLES') yield* [head({ name: 'STRING' }), ...[...new Set(JOBS.flatMap((job) => job[1]))].map((name) => ({ insert: [name] }))];
  else if (text === 'SHOW FUNCTIONS') yield* [head({ name: 'STRING' }), { insert: ['COUNT'] }, { insert: ['SUM'] }];
  else if (text.startsWith('DESCRIBE')) yield* [head({ name: 'STRING', type: 'STRING' }), { insert: ['city', 'STRING'] }, { insert: ['amount', 'DOUBLE'] }];
  else if (text.includes('window_start')) {
    yield head({ window_start: 'TIMESTAMP(3)', city: 'STRING', n: 'BIGINT', balance: 'DOUBLE' });
    for (let i = 0; i < 135; i++)
      yield { insert: [minute(Math.floor(i / 3)), CITIES[i % 3], Math.round(300 * (1 + (i % 3) + rnd(i, 5))), i === 60 ? null : Math.round(rnd(i, 6) * 900 - 300) / 10] };
  } else if (text.includes('GROUP BY')) {
    const totals = CITIES.map((city, i) => [city, Math.round(rnd(i, 7) * 900)]);
    yield head({ city: 'STRING', n: 'BIGINT' }, follow);
    yield* totals.map((insert) => ({ insert }));
    for (let i = 0; follow; i = (i + 1) % totals.length) {
      yield { current: {} };
      await sleep(300);
      yield { delete: totals[i] };
      totals[i][1] += 7;
      yield { insert: totals[i] };
    }
  } else if (text.includes('city')) yield* [head({ city: 'STRING' }), ...CITIES.map((city) => ({ insert: [city] }))];
  else {
    yield head({ id: 'BIGINT', amount: 'DECIMAL(10, 2)', '<i>note</i>': 'STRING', items: 'ARRAY<INT>', $rowtime: 'TIMESTAMP_LTZ(3)' });
    const notes = ['<img src=x onerror="document.title=`broken`">', null, 'NULL', 'two\nlines \u202eand a mark', 'long '.repeat(90)];
    for (let i = 0; i < 12000; i++)
      yield `{"insert":[${9007199254740993n + BigInt(i)},${(rnd(i, 8) * 500).toFixed(2)},${JSON.stringify(notes[i % 5])},[1,${i}],"${minute(i % 60)}Z"]}`;
  }
  yield* [{ current: {} }, { done: { rows: null } }];
}
