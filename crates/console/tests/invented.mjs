// The invented cluster behind fake.mjs: what it answers to each request of the console.

import { imported, lines, matches, record, words } from './records.mjs';
import { moves } from './moves.mjs';
import { logs } from './logs.mjs';
import { producers } from './producers.mjs';
import { jobs } from './jobs.mjs';
import { mirrors } from './mirrors.mjs';
import { registry } from './registry.mjs';
import { rnd, text, wave } from './random.mjs';

export const STATES = {
  lost: 'one broker gone, a group stands still',
  healthy: 'nothing wrong with brokers and groups; 200 jobs',
  refused: 'two brokers gone, writes refused',
  empty: 'a new cluster without topics',
  small: 'three brokers, ten partitions',
  silent: 'a broker does not answer questions about its load',
  forbidden: 'the user may see almost nothing',
  readonly: 'nothing can be changed',
  login: 'a login is needed: jana, any password but "wrong"',
  slow: 'each answer takes 1.5 s',
};

const SECOND = 1000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const STARTED = Date.now();

const NAMED = [
  ['telemetry.vehicle', 96, 61e6, 420, 2],
  ['web.clicks', 72, 38e6, 610, 7],
  ['logs.ingress', 64, 33e6, 540, 3],
  ['orders.created', 48, 9.4e6, 1900, 30],
  ['inventory.stock-levels', 48, 7.2e6, 310, 0],
  ['payments.authorized', 24, 1.3e6, 1073, 14],
  ['payments.captured', 24, 1.1e6, 1180, 14],
  ['hostile.records', 3, 900, 300, 7],
  ['__consumer_offsets', 50, 40e3, 120, 0],
];
const FIRST = ['orders', 'invoices', 'accounts', 'devices', 'users', 'catalog', 'shipping', 'pricing', 'sessions', 'ledger', 'search', 'stock'];
const LAST = ['created', 'updated', 'deleted', 'synced', 'validated', 'enriched', 'exported', 'retry', 'audit', 'archive'];

/** Load as a digit: each step is a power of ten, from below 1 kB/s to above 100 kB/s. */
const heat = (rate) => (rate === 0 ? 0 : rate < 1e3 ? 1 : rate < 1e4 ? 2 : rate < 1e5 ? 3 : 4);
const base64 = (array) => Buffer.from(array.buffer, array.byteOffset, array.byteLength).toString('base64');
const refuse = (status, error) => ({ status, body: { error } });
const forbidden = (operation, type, name) =>
  refuse(403, {
    name: `${type.toUpperCase()}_AUTHORIZATION_FAILED`,
    code: type === 'Topic' ? 29 : 30,
    says: `User:jana lacks ${operation} on ${type} ${name}`,
    do: `ottla acl add --user jana --operation ${operation.toLowerCase()} --${type.toLowerCase()} ${name}`,
  });

export function cluster({ state, topics: wanted, brokers: many }) {
  const size = many ?? (state === 'small' || state === 'empty' ? 3 : 12);
  const count = wanted ?? (state === 'empty' ? 0 : state === 'small' ? 4 : 10000);
  const goneIds = state === 'lost' ? [7] : state === 'refused' ? [7, 10] : [];
  const goneSince = STARTED - 4 * MINUTE - 21 * SECOND;
  const brokers = Array.from({ length: size }, (_, i) => ({
    id: i + 1,
    rack: size === 3 ? null : 'abc'[Math.floor((i * 3) / size)],
    host: `kafka-${i + 1}.shop.internal`,
    gone: goneIds.includes(i + 1),
    disk: [(i === 10 ? 0.93 : 0.55 + rnd(i, 3) * 0.2) * 28e12, 28e12],
  }));

  // ---- topics and where their partitions lie
  const topics = Array.from({ length: count }, (_, i) => {
    const [name, partitions, rate, record, days] = NAMED[state === 'small' ? i + 5 : i] ?? [
      `${FIRST[i % FIRST.length]}.${LAST[Math.floor(i / FIRST.length) % LAST.length]}${i < 120 ? '' : `.${Math.floor(i / 120)}`}`,
      i % 25 === 0 ? 4 : 1,
      rnd(i, 1) < 0.3 ? 0 : 10 ** (1.5 + rnd(i, 2) * 4.2),
      200 + Math.floor(rnd(i, 4) * 1400),
      [0, 1, 3, 7, 7, 7, 14, 30][Math.floor(rnd(i, 5) * 8)],
    ];
    const load = state === 'small' ? rate / 1000 : rate;
    return { i, name, partitions: state === 'small' ? Math.min(3, partitions) : partitions, rate: load, record, days, seed: text(name), parts: [], groups: [] };
  });
  const partitions = [];
  for (const t of topics)
    for (let n = 0; n < t.partitions; n++) {
      const at = Math.floor(rnd(t.seed, n, 7) * size);
      const width = Math.min(3, size);
      // One replica in each rack; with three brokers, one on each.
      const rack = size === 3 ? 1 : Math.floor(size / 3);
      const replicas = Array.from({ length: width }, (_, k) => {
        const begin = (Math.floor(at / rack) + k) % 3;
        return k === 0 ? at + 1 : begin * rack + Math.floor(rnd(t.seed, n, 30 + k) * rack) + 1;
      });
      const isr = replicas.filter((b) => !goneIds.includes(b));
      const p = { topic: t, n, replicas, isr, leader: isr.includes(replicas[0]) ? replicas[0] : (isr[Math.floor(rnd(t.seed, n, 40) * isr.length)] ?? -1), rate: t.rate * (0.6 + rnd(t.seed, n) * 0.8) / t.partitions };
      p.mark = (isr.length < Math.min(2, size) ? 'ABCDE' : isr.length < width ? 'abcde' : '01234')[heat(p.rate)];
      t.parts.push(p);
      partitions.push(p);
    }
  const named = new Map(topics.map((t) => [t.name, t]));
  const endOf = (t, n, now = Date.now()) =>
    Math.floor(rnd(t.seed, n, 11) * 2e8 + (t.rate / t.record / t.partitions) * (0.6 + rnd(t.seed, n) * 0.8) * ((now - STARTED) / 1000)) + 1000;
  const perSecond = (t, n) => (t.rate / t.record / t.partitions) * (0.6 + rnd(t.seed, n) * 0.8);
  const fromOf = (t, n) => Math.max(0, Math.floor(endOf(t, n, STARTED) - Math.max(900, perSecond(t, n) * (t.days || 90) * 86400)));
  const timeOf = (t, n, o) => Math.round(STARTED - ((endOf(t, n, STARTED) - o) / Math.max(perSecond(t, n), 0.01)) * 1000);
  const offsetAt = (t, n, time) => Math.max(fromOf(t, n), Math.min(endOf(t, n), Math.ceil(endOf(t, n, STARTED) - ((STARTED - time) / 1000) * Math.max(perSecond(t, n), 0.01))));

  // ---- groups
  const STUCK = { 4: STARTED - 16 * MINUTE - 12 * SECOND, 17: STARTED - 5 * MINUTE };
  const groups = [];
  const group = (name, of, trend, lag, members) => {
    const g = { name, topics: of, trend, lag, members, seed: text(name), moved: {} };
    groups.push(g);
    for (const t of of) t.groups.push(g);
  };
  const pay = named.get('payments.authorized');
  if (pay) {
    const stuck = state === 'lost' || state === 'refused';
    group('fraud-scoring', [pay], stuck ? 'stands' : 'keeps_up', stuck ? 972 : 0.3, 3);
    for (const n of ['billing', 'ledger-writer', 'data-lake-sink', 'customer-mails']) group(n, [pay], 'keeps_up', 0.2 + rnd(text(n)), 2);
  }
  for (const t of topics)
    if (t.i > 9 && rnd(t.seed, 21) < 0.22 && t.rate > 0) {
      const r = rnd(t.seed, 22);
      const trend = r < 0.02 ? (state === 'healthy' ? 'steady' : 'behind') : r < 0.06 ? 'catches_up' : r < 0.2 ? 'no_members' : r < 0.3 ? 'steady' : 'keeps_up';
      const lag = { behind: 500, catches_up: 400, no_members: 9e5, steady: 90, keeps_up: 0.8 }[trend] * (0.4 + rnd(t.seed, 23));
      group(`${t.name.replaceAll('.', '-')}-sink`, [t], trend, lag, trend === 'no_members' ? 0 : 1 + Math.floor(rnd(t.seed, 24) * 5));
    }
  /** A committed offset: those of a group that stands still do not move. */
  const committed = (g, t, n) => {
    const set = g.moved[`${t.name} ${n}`];
    if (set !== undefined) return set;
    if (g.trend === 'stands') return STUCK[n] ? offsetAt(t, n, STUCK[n]) : Math.max(0, endOf(t, n) - Math.floor(perSecond(t, n) * 0.3));
    return offsetAt(t, n, Date.now() - g.lag * 1000);
  };
  const lagOf = (g) => (g.trend === 'stands' ? (Date.now() - STUCK[4]) / 1000 : g.lag);
  const groupRow = (g) => ({
    name: g.name,
    type: 'consumer',
    state: g.members ? 'Stable' : 'Empty',
    members: g.members,
    topics: g.topics.map((t) => t.name),
    lag_s: lagOf(g),
    lag: Math.round((lagOf(g) * g.topics[0].rate) / g.topics[0].record),
    trend: g.trend,
    stands: g.trend === 'stands' ? Object.keys(STUCK).length : 0,
    done_s: g.trend === 'catches_up' ? 700 : null,
    expires_s: g.topics[0].days ? Math.max(0, g.topics[0].days * 86400 - lagOf(g)) : null,
  });
  const topicRow = (t) => ({
    name: t.name,
    partitions: t.partitions,
    strip: t.parts.map((p) => p.mark).join(''),
    in: t.rate * (0.9 + 0.2 * wave(t.seed, Date.now(), 8000)),
    out: t.rate * t.groups.length,
    records: t.rate / t.record,
    bytes: t.rate * (t.days || 20) * 86400 * 0.4,
    kept_ms: t.days ? t.days * DAY : null,
    compacted: t.days === 0,
    groups: t.groups.length,
    lag_s: t.groups.length ? Math.max(...t.groups.map((g) => (g.members ? lagOf(g) : 0))) : null,
  });

  // ---- lists
  const missing = state === 'silent' ? [5] : [];
  const page = (query, all, test, id = (r) => r.name) => {
    const q = (query.get('q') ?? '').toLowerCase().split(/\s+/).filter(Boolean);
    const only = query.get('only');
    const sort = query.get('sort') ?? 'name';
    const by = sort.replace(/^-/, '');
    const need = (r) => (r.members ? 1e9 * (['behind', 'stands'].indexOf(r.trend) + 2) : 0) + r.lag_s;
    const key = (r) => (by === 'need' ? need(r) : (r[{ rate: 'in' }[by] ?? by] ?? -1));
    const shown = all.filter((r) => q.every((w) => id(r).toLowerCase().includes(w) || r.topics?.some((t) => t.includes(w))) && (!only || test[only]?.(r)));
    shown.sort((a, b) => (key(a) < key(b) ? -1 : key(a) > key(b) ? 1 : id(a) < id(b) ? -1 : 1) * (sort.startsWith('-') ? -1 : 1));
    const from = Number(query.get('after') ?? 0);
    const limit = Number(query.get('limit') ?? 200);
    return {
      total: all.length,
      shown: shown.length,
      ...(from + limit < shown.length ? { next: String(from + limit) } : {}),
      rows: shown.slice(from, from + limit),
      only: Object.fromEntries(Object.entries(test).map(([k, f]) => [k, all.filter(f).length])),
      missing,
      at: Date.now(),
    };
  };
  const ONLY_TOPICS = {
    'replica-missing': (t) => /[a-e]/i.test(t.strip),
    'refuses-writes': (t) => /[A-E]/.test(t.strip),
    'not-read': (t) => t.groups === 0,
    idle: (t) => t.records === 0,
    compacted: (t) => t.compacted,
  };
  const ONLY_GROUPS = { behind: (g) => g.trend === 'behind' || g.trend === 'stands', stands: (g) => g.trend === 'stands', empty: (g) => g.members === 0, unattended: (g) => g.members === 0 && g.lag > 0 };

  const loadOf = (b, now = Date.now()) => (b.gone ? 0 : b.load * (0.9 + 0.2 * wave(b.id, now, 9000)));
  for (const b of brokers) b.load = 0;
  for (const p of partitions) if (p.leader > 0) brokers[p.leader - 1].load += p.rate;

  // ---- one broker
  const stopRefuses = (b) => partitions.filter((p) => p.isr.includes(b.id) && p.isr.length - 1 < Math.min(2, size)).length;
  const brokerRow = (b) => ({
    id: b.id,
    rack: b.rack,
    host: b.host,
    port: 9092,
    state: b.gone ? 'gone' : 'serves',
    gone_since: b.gone ? goneSince : null,
    controller: b.id === 1,
    votes: b.id === 1 || b.id === 5 || b.id === 9 || size === 3,
    version: b.id === 2 ? '0.9.1' : '0.9.2',
    leads: partitions.filter((p) => p.leader === b.id).length,
    follows: partitions.filter((p) => p.leader !== b.id && p.replicas.includes(b.id)).length,
    cordoned: b.cordoned === true,
    moving: b.cordoned ? 20 : 0,
    out_of_sync: partitions.filter((p) => p.replicas.includes(b.id) && !p.isr.includes(b.id)).length,
    in: b.gone ? null : loadOf(b),
    produce_p99_ms: b.gone ? null : 2 + rnd(b.id) * 3,
    disk: b.gone ? null : b.disk,
    up_s: b.gone ? null : 86400 * (3 + b.id),
    stop_refuses: b.gone ? null : stopRefuses(b),
  });

  const findings = () => {
    const out = [];
    const lacks = partitions.filter((p) => /[a-e]/.test(p.mark)).length;
    const refuses = partitions.filter((p) => /[A-E]/.test(p.mark)).length;
    const no = (n) => n.toLocaleString('en');
    if (refuses) out.push({ level: 'bad', kind: 'refuses_writes', what: `${no(refuses)} partitions refuse writes`, why: 'Fewer replicas are in sync than min.insync.replicas asks for', since: goneSince, go: '/ui/topics?only=refuses-writes' });
    for (const b of brokers.filter((x) => x.gone))
      out.push({ level: 'warn', kind: 'broker_gone', what: `Broker ${b.id} is gone`, why: `${no(lacks)} partitions have a replica less`, since: goneSince, go: `/ui/brokers?at=${b.id}` });
    if (groups[0]?.trend === 'stands')
      out.push({ level: 'warn', kind: 'group_stands', what: 'fraud-scoring stands still in 2 partitions', why: 'payments.authorized 4 and 17: committed offsets do not move while records arrive', since: STUCK[4], go: '/ui/groups/fraud-scoring' });
    return out;
  };
  const says = () =>
    state === 'refused'
      ? `${partitions.filter((p) => /[A-E]/.test(p.mark)).length.toLocaleString('en')} partitions refuse writes`
      : goneIds.length
        ? 'Everything is served, with one broker gone'
        : `All ${size} brokers serve`;

  const lagAt = (g, t) => {
    if (g.trend === 'stands') return Math.max(0.3, (t - STUCK[4]) / 1000);
    const past = (Date.now() - t) / 1000;
    const way = { behind: -0.8, catches_up: 1.2 }[g.trend] ?? 0;
    return Math.max(0, (g.lag + past * way) * (0.8 + 0.4 * wave(g.seed, t, 4 * MINUTE)));
  };
  const series = (of, name, from, to, points) => {
    const [kind, what] = [of.split(':')[0], of.slice(of.indexOf(':') + 1)];
    const total = topics.reduce((s, t) => s + t.rate, 0);
    const value = (t) => {
      if (kind === 'group') return lagAt(groups.find((g) => g.name === what) ?? groups[0], t);
      if (name === 'p99') return 2.6 + wave(3, t, 5 * MINUTE) + (Math.abs(t - goneSince) < 20 * SECOND ? 90 : 0);
      if (name === 'lag') return groups.length ? Math.max(...groups.slice(0, 5).map((g) => lagAt(g, t))) : 0;
      const rate = kind === 'topic' ? (named.get(what)?.rate ?? 0) : kind === 'broker' ? brokers[what - 1].load : total;
      return rate * (name === 'out' ? 2.7 : 1) * (0.8 + 0.4 * wave(text(of), t, 6 * MINUTE));
    };
    return { of, name, values: Array.from({ length: points }, (_, i) => value(from + ((to - from) * i) / (points - 1))) };
  };

  // ---- records
  const inventedRecord = (t, p, o) => record(t, p, o, timeOf(t, p, o));
  async function* records(t, query) {
    const at = query.get('at') ?? 'newest';
    const only = query.get('p') === null ? null : Number(query.get('p'));
    const limit = Number(query.get('limit') ?? 300);
    const tests = words(query.get('q') ?? '');
    const list = t.parts.map((p) => p.n).filter((n) => only === null || n === only);
    const back = at === 'newest';
    const after = query.get('after') ? new Map(query.get('after').split(',').map((x) => x.split(':').map(Number))) : null;
    const heads = list.map((n) => ({
      n,
      o: after ? after.get(n) : back ? endOf(t, n) - 1 : at === 'oldest' ? fromOf(t, n) : Number(at) > 1e12 ? offsetAt(t, n, Number(at)) : Number(at),
    }));
    let found = 0;
    let searched = 0;
    let last = Date.now();
    while (found < limit && searched < 60000) {
      const left = heads.filter((h) => (back ? h.o >= fromOf(t, h.n) : h.o < endOf(t, h.n)));
      if (left.length === 0) {
        yield ['done', { searched }];
        return;
      }
      const next = left.reduce((a, b) => (timeOf(t, a.n, a.o) > timeOf(t, b.n, b.o) === back ? a : b));
      const r = inventedRecord(t, next.n, next.o);
      next.o += back ? -1 : 1;
      searched++;
      last = r.t;
      if (matches(r, tests)) {
        found++;
        yield ['record', r];
      }
      if (searched % 4000 === 0) {
        yield ['progress', { searched, back_to: last }];
        await new Promise((done) => setTimeout(done, 40));
      }
    }
    yield ['progress', { searched, back_to: last }];
    yield ['done', { more: heads.map((h) => `${h.n}:${h.o}`).join(','), searched }];
  }
  async function* tail(t, query) {
    const only = query.get('p') === null ? null : Number(query.get('p'));
    const tests = words(query.get('q') ?? '');
    const list = t.parts.map((p) => p.n).filter((n) => only === null || n === only);
    let from = Object.fromEntries(list.map((n) => [n, endOf(t, n)]));
    for (;;) {
      await new Promise((done) => setTimeout(done, 250));
      const to = Object.fromEntries(list.map((n) => [n, endOf(t, n)]));
      const all = list.flatMap((n) => Array.from({ length: Math.min(40, to[n] - from[n]) }, (_, i) => inventedRecord(t, n, to[n] - 1 - i)));
      const left = Object.fromEntries(list.map((n) => [n, Math.max(0, to[n] - from[n] - 40)]).filter(([, n]) => n > 0));
      yield ['', { from, to, records: all.filter((r) => matches(r, tests)).sort((a, b) => b.t - a.t), left_out: left }];
      from = to;
    }
  }

  // ---- changes: a plan holds until the group commits or is reset
  const plans = new Map();
  const planned = (rest) => {
    const plan = `k${Math.random().toString(36).slice(2, 10)}`;
    plans.set(plan, rest);
    return { plan, ...rest };
  };
  const reset = (g, body) => {
    if (body.plan) {
      const plan = plans.get(body.plan);
      if (!plan) return { status: 409, body: { error: { name: 'PLAN_CHANGED', says: 'The cluster has changed since' }, ...resetPlan(g, { to: { earliest: true } }) } };
      for (const r of plan.rows) g.moved[`${r.topic} ${r.partition}`] = r.then;
      plans.delete(body.plan);
      return { body: { done: true } };
    }
    return { body: resetPlan(g, body) };
  };
  const resetPlan = (g, { to, partitions: some }) => {
    const rows = g.topics.flatMap((t) =>
      t.parts
        .filter((p) => !some || some[t.name]?.includes(p.n))
        .map(({ n }) => {
          const now = committed(g, t, n);
          const clamp = (o) => Math.max(fromOf(t, n), Math.min(endOf(t, n), o));
          const then = to.time ? offsetAt(t, n, to.time) : to.shift !== undefined ? clamp(now + to.shift) : to.offsets ? clamp(to.offsets[t.name]?.[n] ?? now) : to.earliest ? fromOf(t, n) : endOf(t, n);
          return { topic: t.name, partition: n, now, then, written_at: then >= endOf(t, n) ? null : timeOf(t, n, then) };
        }),
    );
    return planned({ rows, members: g.members, rejoins: state !== 'small' });
  };

  const may = state !== 'readonly';
  const rights = { read: true, write: may, alter: may, delete: may };
  let user = state === 'login' ? null : 'User:jana';
  const schemas = registry();
  const copies = mirrors(may);
  const running = jobs({ empty: 0, healthy: 200 }[state] ?? 5);

  const CONFIGS = [
    ['cleanup.policy', 'delete', 'delete removes old segments; compact keeps the newest record of each key'],
    ['compression.type', 'producer', 'How the broker stores batches; producer keeps them as they were sent'],
    ['max.message.bytes', '1048588', 'The largest batch that is accepted'],
    ['min.insync.replicas', '2', 'With acks=all, writes need so many replicas in sync'],
    ['retention.bytes', '-1', 'The size of a partition above which old segments are deleted'],
    ['retention.ms', '604800000', 'How long records are kept'],
    ['segment.bytes', '1073741824', 'The size of a segment file'],
  ];
  const configs = new Map();
  const configRows = (t) =>
    CONFIGS.map(([name, or, about]) => {
      const own = configs.get(`${t.name} ${name}`) ?? (name === 'retention.ms' && t.days && t.days !== 7 ? String(t.days * DAY) : name === 'cleanup.policy' && !t.days ? 'compact' : undefined);
      return { name, value: own ?? or, default: or, source: own === undefined ? 'default' : 'topic', says: about, type: 'string', read_only: false, secret: false };
    });

  function topic(method, [, name, part, p, o, more], query, body) {
    const t = named.get(name);
    if (!t) return refuse(404, { name: 'UNKNOWN_TOPIC_OR_PARTITION', code: 3, says: `There is no topic ${name}` });
    if (state === 'forbidden') return forbidden(part === 'records' ? 'Read' : 'Describe', 'Topic', name);
    if (method === 'DELETE' && part === undefined) {
      if (query.has('dry_run')) return { body: planned({ bytes: topicRow(t).bytes, records: t.parts.reduce((s, x) => s + endOf(t, x.n) - fromOf(t, x.n), 0), groups: t.groups.map((g) => g.name) }) };
      topics.splice(topics.indexOf(t), 1);
      named.delete(name);
      return { body: {} };
    }
    if (part === undefined) return { body: { ...topicRow(t), id: 'b2N0b3B1cy1vdHRsYS0wMQ', replication: t.parts[0].replicas.length, internal: name.startsWith('__'), may: rights, missing } };
    if (part === 'partitions')
      return { body: { rows: t.parts.map((x) => ({ id: x.n, leader: x.leader, replicas: x.replicas, isr: x.isr, from: fromOf(t, x.n), to: endOf(t, x.n), bytes: topicRow(t).bytes / t.partitions, in: x.rate })), missing } };
    if (part === 'moves') return { body: moves(method, body, may) };
    if (part === 'producers') return { body: producers(method, may) };
    if (part === 'groups') return { body: { rows: t.groups.map(groupRow), missing } };
    if (part === 'configs') {
      if (method === 'GET') return { body: { rows: configRows(t) } };
      const change = body.plan ? plans.get(body.plan) : body;
      if (change.set?.['retention.ms'] && !/^-?\d+$/.test(change.set['retention.ms']))
        return refuse(400, { name: 'INVALID_CONFIG', code: 40, says: `retention.ms is a number of milliseconds, not ${change.set['retention.ms']}` });
      if (body.dry_run) return { body: planned({ set: body.set, reset: body.reset }) };
      for (const [k, v] of Object.entries(change.set ?? {})) configs.set(`${name} ${k}`, v);
      for (const k of change.reset ?? []) configs.delete(`${name} ${k}`);
      return { body: {} };
    }
    if (part === 'timeline') {
      const to = Date.now();
      const from = to - (t.days || 90) * DAY;
      const n = Number(query.get('points') ?? 180);
      return { body: { from, to, records: Array.from({ length: n }, (_, i) => Math.round(((t.rate / t.record) * (to - from)) / n / 1000 * (0.4 + wave(t.seed, from + ((to - from) * i) / n, DAY / 3)))) } };
    }
    if (part === 'tail') return { events: tail(t, query) };
    if (part === 'export') return { events: lines(query.get('records')) };
    if (part === 'import') return { body: imported(body) };
    if (part === 'records' && method === 'POST') {
      const n = body.partition ?? text(body.key?.text ?? 'x') % t.partitions;
      return { body: { partition: Math.abs(n), offset: endOf(t, Math.abs(n)) } };
    }
    if (part === 'records' && p === undefined) return { events: records(t, query) };
    if (more === 'readers') {
      const read = [];
      const next = [];
      const before = [];
      for (const g of t.groups) {
        const at = committed(g, t, Number(p));
        if (at > Number(o)) read.push(g.name);
        else if (at === Number(o)) next.push({ group: g.name, since: g.trend === 'stands' ? (STUCK[p] ?? null) : null });
        else before.push({ group: g.name, records: Number(o) - at });
      }
      return { body: { read, next, before } };
    }
    if (Number(o) >= endOf(t, Number(p)) || Number(o) < fromOf(t, Number(p)))
      return refuse(404, { name: 'OFFSET_OUT_OF_RANGE', code: 1, says: `Partition ${p} has the offsets ${fromOf(t, Number(p))} to ${endOf(t, Number(p)) - 1}` });
    return { body: inventedRecord(t, Number(p), Number(o)) };
  }

  function oneGroup(method, [, name, action], query, body) {
    const g = groups.find((x) => x.name === name);
    if (!g) return refuse(404, { name: 'GROUP_ID_NOT_FOUND', code: 69, says: `There is no group ${name}` });
    if (state === 'forbidden') return forbidden('Describe', 'Group', name);
    if (action === 'reset') return reset(g, body);
    if (method === 'DELETE') {
      if (query.has('dry_run')) return { body: planned({ partitions: g.topics[0].partitions }) };
      groups.splice(groups.indexOf(g), 1);
      return { body: {} };
    }
    const members = Array.from({ length: g.members }, (_, i) => ({ id: `${name}-${i}-3bd7c`, client: name, host: `10.0.3.${20 + i}`, partitions: {} }));
    const rows = g.topics.flatMap((t) =>
      t.parts.map(({ n }) => {
        const at = committed(g, t, n);
        const end = endOf(t, n);
        const m = members[n % Math.max(1, members.length)];
        if (m) (m.partitions[t.name] ??= []).push(n);
        return { topic: t.name, partition: n, committed: at, end, lag: end - at, lag_s: end === at ? 0 : Math.max(0, (Date.now() - timeOf(t, n, at)) / 1000), member: m?.id ?? null, moved_at: g.trend === 'stands' && STUCK[n] ? STUCK[n] : Date.now() - 400 };
      }),
    );
    return { body: { ...groupRow(g), protocol: 'cooperative-sticky', coordinator: 9 > size ? 1 : 9, members, partitions: rows, may: { reset: may, delete: may }, missing } };
  }

  function answer(method, parts, query, body) {
    const [what, name] = parts;
    if (what === 'login') {
      if (body.password === 'wrong') return refuse(401, { name: 'SASL_AUTHENTICATION_FAILED', code: 58, says: 'User or password is wrong' });
      user = `User:${body.user}`;
      return { body: {} };
    }
    if (what === 'logout') {
      user = null;
      return { body: {} };
    }
    if (!user) return { status: 401, body: { error: { name: 'LOGIN', says: 'A login is needed' }, login: true } };
    if (what === 'me')
      return {
        body: { cluster: size === 3 ? 'dev' : 'shop-eu', version: '0.9.2', broker: 3, user, login: state === 'login', may: { alter_cluster: may, create_topics: may }, read_only: !may },
      };
    if (what === 'health')
      return {
        body: {
          verdict: state === 'refused' ? 'bad' : goneIds.length ? 'degraded' : 'healthy',
          says: says(),
          findings: findings(),
          counts: { topics: topics.length, groups: groups.length, brokers: [size - goneIds.length, size], schemas: schemas.size, partitions: partitions.length },
        },
      };
    if (what === 'cluster' && name === 'changes')
      return {
        body: {
          changes: goneIds.length
            ? [
                { at: goneSince, broker: goneIds[0], gone: true },
                { at: goneSince + 40, isr: partitions.flatMap((p, i) => (/[a-e]/i.test(p.mark) ? [[i, bits(p), 2 ** p.replicas.length - 1]] : [])), leader: partitions.flatMap((p, i) => (p.replicas[0] !== p.leader ? [[i, p.leader < 0 ? 255 : p.replicas.indexOf(p.leader), 0]] : [])) },
              ]
            : [],
        },
      };
    if (what === 'cluster') {
      const { replicas, leader, isr, topics: names, partitions: counts, min_isr, ...rest } = picture();
      return { body: query.get('since') === String(rest.offset) ? rest : { ...rest, topics: names, partitions: counts, min_isr, replicas, leader, isr } };
    }
    if (what === 'series') {
      const to = Number(query.get('to') ?? Date.now());
      const from = Number(query.get('from') ?? to - HOUR);
      return { body: { from, to, series: query.get('of').split(',').flatMap((of) => query.get('name').split(',').map((n) => series(of, n, from, to, Number(query.get('points') ?? 120)))) } };
    }
    if (what === 'topics' && name === undefined) {
      if (method === 'GET') return { body: page(query, state === 'forbidden' ? [] : topics.map(topicRow), ONLY_TOPICS) };
      if (body.plan) {
        topics.unshift(plans.get(body.plan));
        named.set(topics[0].name, topics[0]);
        return { body: {} };
      }
      if (named.has(body.name)) return refuse(409, { name: 'TOPIC_ALREADY_EXISTS', code: 36, says: `There is a topic ${body.name} already` });
      const t = { i: 99, name: body.name, partitions: body.partitions, rate: 0, record: 100, days: 7, seed: text(body.name), parts: [], groups: [] };
      for (let n = 0; n < body.partitions; n++) t.parts.push({ topic: t, n, replicas: [1, 2, 3], isr: [1, 2, 3], leader: 1, rate: 0, mark: '0' });
      const plan = `t${topics.length}`;
      plans.set(plan, t);
      return { body: { plan, name: t.name, partitions: t.partitions } };
    }
    if (what === 'topics') return topic(method, parts, query, body);
    if (what === 'groups') return name === undefined ? { body: page(query, state === 'forbidden' ? [] : groups.map(groupRow), ONLY_GROUPS) } : oneGroup(method, parts, query, body);
    if (what === 'brokers' && name !== undefined) {
      const drained = brokers[name - 1];
      if (method === 'POST' && !body.plan) return { body: { plan: 'drain', partitions: 41, fewer: 0, bytes: 3.2e10, to: [[1, 21], [3, 20]] } };
      drained.cordoned = method === 'POST';
      return { body: {} };
    }
    if (what === 'brokers') return { body: { rows: brokers.map(brokerRow), missing, at: Date.now() } };
    if (what === 'transactions')
      return {
        body: {
          rows: pay
            ? [
                { id: 'ledger-writer-1', producer: 4012, epoch: 7, state: 'Ongoing', since: Date.now() - 2 * SECOND, timeout_ms: 60000, partitions: { 'payments.captured': [3, 9] }, hanging: false },
                { id: 'exactly-once-old', producer: 311, epoch: 0, state: 'Ongoing', since: Date.now() - 3 * HOUR, timeout_ms: 60000, partitions: { 'orders.created': [11] }, hanging: true, holds: ['data-lake-sink'] },
              ]
            : [],
          missing,
        },
      };
    if (what === 'access' && name === 'who-can')
      return {
        body: {
          enabled: true,
          rows: [
            { principal: 'User:checkout', host: '*', allowed: true, acl: 'User:checkout may Write on Topic payments.authorized' },
            { principal: 'User:jana', host: '*', allowed: false, acl: 'User:jana may not Write on Topic payments.*' },
          ],
        },
      };
    if (what === 'access' && name === 'users') return { body: { rows: [{ name: 'jana', mechanisms: ['SCRAM-SHA-512'] }] } };
    if (what === 'access')
      return {
        body: {
          enabled: true,
          rows: [
            { principal: 'User:jana', permission: 'allow', operation: 'Read', type: 'Topic', name: 'payments.', pattern: 'prefixed', host: '*' },
            { principal: 'User:checkout', permission: 'allow', operation: 'Write', type: 'Topic', name: 'payments.authorized', pattern: 'literal', host: '*' },
            { principal: 'User:*', permission: 'deny', operation: 'All', type: 'Topic', name: 'ledger.', pattern: 'prefixed', host: '10.9.0.0/16' },
          ],
        },
      };
    if (what === 'quotas')
      return {
        body: {
          rows: [
            { user: 'batch', client_id: null, ip: null, produce: 10e6, consume: 20e6, requests: null, changes: null, connections: null },
            { user: '*', client_id: null, ip: null, produce: null, consume: null, requests: 50, changes: 10, connections: null },
            { user: null, client_id: null, ip: '*', produce: null, consume: null, requests: null, changes: null, connections: 20 },
          ],
        },
      };
    if (what === 'logs') return state === 'forbidden' ? forbidden('DescribeConfigs', 'Cluster', 'kafka-cluster') : { body: logs(query) };
    if (what === 'links' || what === 'mirrors') return copies.answer(method, parts, query, body);
    if (what === 'jobs') return running.answer(method, parts, body);
    if (what === 'registry') return schemas.answer(method, parts.slice(1), query, body);
    return refuse(404, { name: 'NOT_FOUND', says: `Nothing answers ${parts.join('/')}` });
  }

  const bits = (p) => p.replicas.reduce((s, b, i) => s | (p.isr.includes(b) ? 1 << i : 0), 0);
  function picture() {
    const width = Math.min(3, size);
    const replicas = new Uint16Array(partitions.length * width);
    const leader = new Uint8Array(partitions.length);
    const isr = new Uint8Array(partitions.length);
    const load = new Uint8Array(Math.ceil(partitions.length / 2));
    partitions.forEach((p, i) => {
      replicas.set(p.replicas, i * width);
      leader[i] = p.leader < 0 ? 255 : p.replicas.indexOf(p.leader);
      isr[i] = bits(p);
      const now = p.rate * (0.5 + rnd(i, Math.floor(Date.now() / 2000)));
      load[i >> 1] |= (now === 0 ? 0 : Math.min(15, 1 + Math.floor(Math.log10(Math.max(1, now))))) << (i % 2 ? 4 : 0);
    });
    return {
      offset: 88121,
      brokers: brokers.map((b) => ({ id: b.id, rack: b.rack, gone_since: b.gone ? goneSince : null, disk: b.gone ? null : b.disk, in: b.gone ? null : loadOf(b), controller: b.id === 1 })),
      topics: topics.map((t) => t.name),
      partitions: topics.map((t) => t.partitions),
      min_isr: topics.map(() => Math.min(2, size)),
      width,
      replicas: base64(replicas),
      leader: base64(leader),
      isr: base64(isr),
      load: base64(load),
      at: Date.now(),
    };
  }
  return { answer };
}
