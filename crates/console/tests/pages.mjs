// Each page in light and dark, on a wide and on a narrow screen: no console message, no request to another host, no sideways
// scrolling, one h1, no finding of axe-core. With `--shots DIRECTORY` the pictures are kept to be looked at.
//
// `node pages.mjs [--shots DIR] [--only WORD,WORD] [--address http://127.0.0.1:8080]`. With an address, the pages of that broker
// are looked at instead of the invented ones, with whatever it has.

import { mkdir } from 'node:fs/promises';
import { browser, findings, open } from './browser.mjs';
import { serve } from './fake.mjs';

const word = (name) => {
  const i = process.argv.indexOf(`--${name}`);
  return i < 0 ? null : process.argv[i + 1];
};
const shots = word('shots');
const only = word('only')?.split(',');
const address = word('address')?.replace(/\/(ui\/?)?$/, '');

const SIZES = [
  [1440, 900],
  [390, 844],
];
const firstRow = async (page) => {
  await page.waitForSelector('tbody a.row');
  await page.keyboard.press('j');
  await page.keyboard.press('Enter');
  await page.waitForSelector('aside.side .pairs');
};

const choose = async (page, name, text) => {
  await page.setInputFiles('dialog input[type=file]', { name, mimeType: 'text/plain', buffer: Buffer.from(text) });
  await page.waitForFunction(() => !document.querySelector('dialog .lead')?.textContent.startsWith('Checking'));
};

/** Runs a script, and waits for what it shows. */
const execute = (script, selector) => async (page) => {
  await page.fill('textarea', script);
  await page.keyboard.press('Control+Enter');
  await page.waitForSelector(selector);
};
const rates = (page) => page.waitForSelector('.node.job:has-text("0 out/s")');

/** name, state of the invented cluster, address, messages of the browser that belong to the state, what is done first */
const INVENTED = [
  ['overview', 'lost', '/ui/'],
  ['overview-healthy', 'healthy', '/ui/'],
  ['overview-refused', 'refused', '/ui/'],
  ['overview-small', 'small', '/ui/'],
  ['overview-empty', 'empty', '/ui/'],
  ['keys', 'lost', '/ui/', [], (page) => page.keyboard.press('?')],
  [
    'go-to',
    'lost',
    '/ui/',
    [],
    async (page) => {
      await page.keyboard.press('Control+k');
      await page.keyboard.type('pay');
    },
  ],
  ['topics', 'lost', '/ui/topics'],
  ['topics-empty', 'empty', '/ui/topics'],
  ['topics-nothing-found', 'lost', '/ui/topics?q=paymnts'],
  ['topics-silent', 'silent', '/ui/topics?only=compacted&sort=name'],
  ['topics-slow', 'slow', '/ui/topics'],
  ['topic-create', 'lost', '/ui/topics?create=1'],
  ['messages', 'lost', '/ui/topics/payments.authorized'],
  ['messages-record', 'lost', '/ui/topics/payments.authorized', [], firstRow],
  ['messages-filter', 'lost', '/ui/topics/payments.authorized/messages?p=4&q=method%3DWALLET&cols=merchant.city'],
  ['messages-hostile', 'lost', '/ui/topics/hostile.records/messages'],
  ['messages-hostile-record', 'lost', '/ui/topics/hostile.records/messages', [], firstRow],
  ['messages-live', 'lost', '/ui/topics/payments.authorized/messages?live=1'],
  ['messages-produce', 'lost', '/ui/topics/payments.authorized/messages?produce=1'],
  ['messages-import', 'lost', '/ui/topics/payments.authorized/messages?import=1', [], (page) => choose(page, 'records.jsonl', '{"value":"a"}\n')],
  ['messages-import-wrong', 'lost', '/ui/topics/payments.authorized/messages?import=1', [], (page) => choose(page, 'records.jsonl', '{"value":"a"}\n{"key":1}\n')],
  ['partitions', 'lost', '/ui/topics/payments.authorized/partitions'],
  [
    'partitions-move',
    'lost',
    '/ui/topics/payments.authorized/partitions?move=1',
    [],
    async (page) => {
      for (const id of ['3', '5']) await page.getByLabel(new RegExp(`^${id} `)).check();
      await page.waitForSelector('text=3 partitions would move');
    },
  ],
  ['topic-groups', 'lost', '/ui/topics/payments.authorized/groups'],
  ['configs', 'lost', '/ui/topics/payments.authorized/configs'],
  [
    'configs-edit',
    'lost',
    '/ui/topics/payments.authorized/configs?edit=retention.ms',
    [],
    (page) => page.fill('dialog input', '3 d'),
  ],
  ['producers', 'lost', '/ui/topics/payments.authorized/producers'],
  ['producers-abort', 'lost', '/ui/topics/payments.authorized/producers?abort=1'],
  ['topic-schema', 'lost', '/ui/topics/payments.authorized/schema'],
  ['topic-access', 'lost', '/ui/topics/payments.authorized/access'],
  ['topic-delete', 'lost', '/ui/topics/payments.authorized/configs?delete=1'],
  ['topic-unknown', 'lost', '/ui/topics/nothing.here', ['404']],
  ['topic-forbidden', 'forbidden', '/ui/topics/payments.authorized', ['403']],
  ['groups', 'lost', '/ui/groups'],
  ['group', 'lost', '/ui/groups/fraud-scoring'],
  ['group-reset', 'lost', '/ui/groups/fraud-scoring?reset=time'],
  ['brokers', 'lost', '/ui/brokers'],
  ['broker-gone', 'lost', '/ui/brokers?at=7'],
  ['broker-drain', 'healthy', '/ui/brokers?at=2&drain=1'],
  [
    'broker-drained',
    'healthy',
    '/ui/brokers?at=2&drain=1',
    [],
    async (page) => {
      await page.click('dialog .do:enabled');
      await page.waitForSelector('text=It is being drained');
    },
  ],
  ['schemas', 'lost', '/ui/schemas'],
  ['subject', 'lost', '/ui/schemas/payments.authorized-value'],
  ['subject-try', 'lost', '/ui/schemas/payments.authorized-value?try=1'],
  ['sql', 'lost', '/ui/sql'],
  ['sql-link', 'readonly', '/ui/sql?q=SHOW+JOBS'],
  ['sql-rows', 'lost', '/ui/sql', [], execute('CREATE TABLE paid_orders AS SELECT * FROM payments;\nSELECT * FROM payments', 'text=12,000 rows')],
  ['sql-error', 'lost', '/ui/sql', [], execute('SELECT city,\n  nope\nFROM payments', '.failure')],
  ['sql-follow', 'lost', '/ui/sql?follow=1', [], execute('SELECT city, COUNT(*) AS n FROM payments GROUP BY city', 'tr.changed')],
  ['sql-bars', 'lost', '/ui/sql?view=chart', [], execute('SELECT city, COUNT(*) AS n FROM payments GROUP BY city', '.plot')],
  ['sql-lines', 'lost', '/ui/sql?view=chart', [], execute('SELECT window_start, city, n, balance FROM per_minute', '.plot')],
  ['sql-no-chart', 'lost', '/ui/sql?view=chart', [], execute('SELECT city FROM payments', 'text=cannot be charted')],
  ['jobs', 'lost', '/ui/jobs', [], rates],
  ['jobs-empty', 'empty', '/ui/jobs'],
  ['jobs-many', 'healthy', '/ui/jobs', [], rates],
  ['jobs-one', 'readonly', '/ui/jobs?at=revenue_report'],
  ['jobs-delete', 'lost', '/ui/jobs?at=speeding&delete=1'],
  ['transactions', 'lost', '/ui/transactions'],
  ['mirrors', 'lost', '/ui/mirrors?at=east'],
  [
    'mirror-create',
    'lost',
    '/ui/mirrors?create=1',
    [],
    async (page) => {
      await page.fill('dialog input[name=name]', 'west');
      await page.fill('dialog input[name=from]', 'west-1:9092');
      await page.click('dialog .do');
      await page.waitForSelector('text=The source cluster responds');
    },
  ],
  ['mirror-take-over', 'lost', '/ui/mirrors?at=east&over=failover'],
  ['mirror-delete', 'lost', '/ui/mirrors?at=east&delete=1'],
  ['access', 'readonly', '/ui/access'],
  ['who-can', 'lost', '/ui/access?can=write&of=payments.authorized'],
  ['quotas', 'lost', '/ui/quotas'],
  ['logs', 'lost', '/ui/logs'],
  ['logs-filter', 'lost', '/ui/logs?q=audit&level=error'],
  ['logs-forbidden', 'forbidden', '/ui/logs', ['403']],
  ['login', 'login', '/ui/', ['401']],
  ['nowhere', 'lost', '/ui/nothing/at/all'],
];

/** The same pages of a broker: of its busiest topic, the group that is furthest behind, and its first subject. */
async function found() {
  const ask = async (path) => {
    const answer = await fetch(`${address}/ui/api/${path}`);
    if (!answer.ok) throw new Error(`${address}/ui/api/${path} answers ${answer.status}: ${(await answer.text()).slice(0, 200)}`);
    return answer.json();
  };
  const { pages } = await ask('me');
  const name = async (path) => encodeURIComponent((await ask(path)).rows[0]?.name ?? '');
  const topic = await name('topics?sort=-records&limit=1');
  const group = await name('groups?sort=-lag_s&limit=1');
  const subject = pages.includes('schemas') ? encodeURIComponent((await ask('registry/subjects'))[0] ?? '') : '';
  const views = [
    ['overview', ''],
    ['topics', 'topics'],
    ['topic-create', 'topics?create=1'],
    ['groups', 'groups'],
    ['brokers', 'brokers'],
    ['broker', 'brokers?at=1'],
    ['sql', 'sql'],
    ['jobs', 'jobs'],
    ['transactions', 'transactions'],
    ['mirrors', 'mirrors'],
    ['access', 'access'],
    ['quotas', 'quotas'],
    ['logs', 'logs'],
  ];
  if (subject) views.push(['schemas', 'schemas'], ['subject', `schemas/${subject}`]);
  if (topic)
    views.push(
      ['messages', `topics/${topic}`],
      ['messages-record', `topics/${topic}`, firstRow],
      ['messages-oldest', `topics/${topic}/messages?at=oldest&p=0`],
      ['messages-filter', `topics/${topic}/messages?q=1`],
      ['messages-live', `topics/${topic}/messages?live=1`],
      ['partitions', `topics/${topic}/partitions`],
      ['topic-groups', `topics/${topic}/groups`],
      ['configs', `topics/${topic}/configs`],
      ['producers', `topics/${topic}/producers`],
      ['configs-edit', `topics/${topic}/configs?edit=retention.ms`],
      ['topic-delete', `topics/${topic}/configs?delete=1`],
    );
  if (group) views.push(['group', `groups/${group}`], ['group-reset', `groups/${group}?reset=earliest`]);
  return views.map(([view, path, act]) => [view, '', `/ui/${path}`, [], act]);
}

const views = (address ? await found() : INVENTED).filter(([name]) => !only || only.some((w) => name.includes(w)));
const servers = new Map();
const chrome = await browser();
let failed = 0;
if (shots) await mkdir(shots, { recursive: true });
for (const [name, state, path, expect = [], act] of views) {
  if (!address && !servers.has(state)) servers.set(state, await serve({ state }));
  for (const [width, height] of SIZES) {
    const { page, wrong, close } = await open(chrome, (address ?? servers.get(state).url) + path, { width, height, expect });
    try {
      await page.waitForSelector('h1');
      await act?.(page);
      // Live views never come to rest; all others have done their first requests by then.
      await page.waitForTimeout(address ? 1500 : 700);
      for (const theme of ['light', 'dark']) {
        await page.emulateMedia({ colorScheme: theme, reducedMotion: 'reduce' });
        wrong.push(...(await findings(page)).map((f) => `${theme}: ${f}`));
        if (shots) await page.screenshot({ path: `${shots}/${name}-${width}-${theme}.png` });
      }
    } catch (error) {
      wrong.push(error.message.split('\n')[0]);
      if (shots) await page.screenshot({ path: `${shots}/${name}-${width}-failed.png` });
    }
    const all = [...new Set(wrong)];
    failed += all.length;
    console.log(`${all.length ? 'FAILED' : 'ok    '} ${name} ${width}${all.map((w) => `\n       ${w}`).join('')}`);
    await close();
  }
}
await chrome.close();
for (const server of servers.values()) await server.close();
if (failed) console.error(`${failed} findings`);
process.exitCode = failed ? 1 : 0;
