// Invented records, ordinary ones and hostile ones, and the filter that the server applies to them.

import { rnd } from './random.mjs';

const pick = (list, n) => list[Math.floor(n * list.length)];
const hex = (seed, o, length) => Array.from({ length }, (_, i) => Math.floor(rnd(seed, o, i) * 16).toString(16)).join('');

const payment = (seed, o) => {
  const method = pick(['CARD', 'CARD', 'TRANSFER', 'WALLET'], rnd(seed, o, 1));
  return {
    payment_id: `pay_${hex(seed, o, 12)}`,
    customer: `customer-${Math.floor(rnd(seed, o, 2) * 90000)}`,
    amount: Math.round(rnd(seed, o, 3) * 90000) / 100,
    currency: pick(['EUR', 'CZK', 'PLN'], rnd(seed, o, 4)),
    method,
    ...(method === 'WALLET' ? { wallet: { provider: 'pebble', token: hex(seed, o + 1, 16) } } : {}),
    merchant: {
      id: `m-${Math.floor(rnd(seed, o, 5) * 2000)}`,
      city: pick(['Praha', 'Porto', 'Gdańsk', 'Lyon'], rnd(seed, o, 6)),
    },
    risk: { score: Math.round(rnd(seed, o, 7) * 1000) / 1000, rules: [] },
  };
};

const HOSTILE = [
  () => ({ key: { text: '<img src=x onerror=alert(1)>' }, value: { text: '<script>document.title="broken"</script>' } }),
  () => ({ key: { text: 'a\u0000b\u001b[31mred' }, value: { text: 'line\nbreak\ttab \u202eright to left\u202c \u0007 bell' } }),
  () => ({ key: null, value: null }),
  () => ({ key: { hex: '00ff10', bytes: 3 }, value: { hex: 'deadbeef'.repeat(512), bytes: 98304, why: 'not UTF-8' } }),
  () => ({ key: { text: 'k'.repeat(4000) }, value: { text: 'x'.repeat(60000), cut: true } }),
  () => ({ key: { text: 'deep' }, value: { json: Array.from({ length: 200 }).reduce((v) => ({ a: v }), 1) } }),
  () => ({
    key: { text: '__proto__' },
    value: { json: JSON.parse('{"__proto__":{"polluted":1},"constructor":null,"a.b":{"":0},"list":[[],{},null,true]}') },
  }),
  () => ({ key: { text: '' }, value: { hex: '0000000007', bytes: 5, why: 'Schema 7 is not registered' } }),
];

/** @param {{name: string, seed: number, record: number}} topic */
export function record(topic, p, o, t) {
  const plain = {
    key: { text: `customer-${Math.floor(rnd(topic.seed + p, o, 2) * 90000)}` },
    value: { json: payment(topic.seed + p, o) },
    schema: topic.name.startsWith('payments.authorized') ? { subject: 'payments.authorized-value', version: 7, id: 318 } : null,
  };
  return {
    p,
    o,
    t,
    ...(topic.name.startsWith('hostile') ? HOSTILE[o % HOSTILE.length]() : plain),
    headers: [
      ['trace-id', hex(p, o, 28)],
      ['source', topic.name.startsWith('hostile') ? '<b>bold</b>\u0000' : 'checkout-api'],
    ],
    bytes: Math.round(topic.record * (0.7 + rnd(p, o) * 0.6)),
    codec: 'zstd',
  };
}

const leaf = (value, path) => path.split('.').reduce((v, k) => (v === null || v === undefined ? undefined : v[k]), value);
/** Words joined by spaces: text, key:…, header.NAME=…, paths with =, < or >. */
export const words = (q) =>
  (q.match(/(?:[^\s"]+|"[^"]*")+/g) ?? []).map((word) => {
    const [, name, sign, raw] = /^([\w.-]+)([=<>:])(.*)$/.exec(word) ?? [];
    const value = (raw ?? '').replaceAll('"', '');
    if (name === 'key' && sign !== undefined) return (r) => (r.key?.text ?? '').includes(value);
    if (name?.startsWith('header.')) return (r) => r.headers.some(([k, v]) => k === name.slice(7) && v === value);
    if (name && sign !== ':')
      return (r) => {
        const v = leaf(r.value?.json, name);
        return v !== undefined && (sign === '=' ? String(v) === value : sign === '>' ? v > Number(value) : v < Number(value));
      };
    return (r) => JSON.stringify([r.key, r.value]).includes(word.replaceAll('"', ''));
  });
export const matches = (r, tests) => tests.every((test) => test(r));

/** Some of the records of a file as the server gives them. @param {string} wanted such as `0:5,7;1:3` */
export async function* lines(wanted) {
  yield ['head', { line: '' }];
  for (const part of wanted.split(';')) {
    const [p, offsets] = part.split(':');
    for (const o of offsets.split(',')) yield ['record', { p: Number(p), o: Number(o), line: `{"partition":${p},"offset":${o},"value":null}\n` }];
  }
  yield ['done', {}];
}

/** Lines without a value are wrong. */
export function imported({ text, line }) {
  const all = text.split('\n').filter(Boolean);
  const wrong = all.flatMap((l, i) => (l.includes('"value"') ? [] : [{ line: line + i, says: 'the value is missing; that of a tombstone is null' }]));
  return { records: all.length - wrong.length, wrong: wrong.slice(0, 20), wrong_lines: wrong.length };
}
