// Measures the figures of tools/bench/results.md: `TMPDIR=/dev/shm OTTLA=…/release/ottla node figures.mjs [--topics 10000] [--replicas 1]`.
// It is run by hand on a quiet Linux machine, and ends with exit code 1 if a figure is over its limit.

import { readFileSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { browser, open } from './browser.mjs';
import { AUTHORIZER, Cluster, until } from './cluster.mjs';
import { PARTITIONS, fill, groupName, topicName } from './large.mjs';
import { furnish, views } from './views.mjs';

const options = { topics: { type: 'string', default: '10000' }, replicas: { type: 'string', default: '1' } };
const { topics, replicas } = parseArgs({ options }).values;
const PAGES = views(topicName(7), groupName(7));
const ROUNDS = 100;
/** How often an open page repeats its requests. */
const REFRESH = 5000;
const cluster = await Cluster.create(15400);
const site = cluster.site(1);

function report(what, figure, unit, limit = Infinity) {
  if (!(figure <= limit)) process.exitCode = 1;
  console.log(`${figure <= limit ? '    ' : 'OVER'} ${what.padEnd(58)} ${figure.toFixed(1).padStart(9)} ${unit}`);
}
const sum = (values) => values.reduce((a, b) => a + b, 0);
const quantile = (values, q) => values.toSorted((a, b) => a - b)[Math.ceil(q * values.length) - 1];
const proc = (id, file) => `/proc/${cluster.processes.get(id).pid}/${file}`;
const mebibytes = (field) => Number(new RegExp(`${field}:\\s*(\\d+)`).exec(readFileSync(proc(1, 'status'), 'utf8'))[1]) / 1024;

/** The milliseconds until all responses are complete. The requests are sent at once. */
async function load(urls, how) {
  const began = performance.now();
  const one = async (url) => {
    const response = await fetch(url, how);
    await response.arrayBuffer();
    if (!response.ok) throw new Error(`${url}: status ${response.status}`);
  };
  await Promise.all(urls.map(one));
  return performance.now() - began;
}

const marked = (urls, mark) => urls.map((url) => `${url}${url.includes('?') ? '&' : '?'}mark=${mark}`);

/** Returns the resident memory of node 1, which is its peak from now on. */
function resetPeak() {
  writeFileSync(proc(1, 'clear_refs'), '5');
  return mebibytes('VmRSS');
}

/** The plan for a deletion makes the node request the same as for a sample, which is minutes away in a cluster of this size. */
const renew = () => load([`${site}/ui/api/topics/${topicName(0)}?dry_run`], { method: 'DELETE', headers: { 'Ottla-Console': '1' } });

async function assets() {
  const [base] = /\/ui\/a\/\w+\//.exec(await (await fetch(`${site}/ui/`)).text());
  const root = fileURLToPath(new URL('../assets/', import.meta.url));
  const names = readdirSync(root, { recursive: true }).filter((name) => statSync(root + name).isFile());
  const size = async (name) => {
    const { ok, headers } = await fetch(site + base + name, { method: 'HEAD', headers: { 'Accept-Encoding': 'gzip' } });
    return ok ? Number(headers.get('content-length')) : NaN;
  };
  const isSql = (name) => name.startsWith('sql/') || name === 'pages/sql.js';
  const kilobytes = async (some) => sum(await Promise.all(some.map(size))) / 1000;
  report('assets without the SQL page, compressed', await kilobytes(names.filter((name) => !isSql(name))), 'kB', 150);
  report('assets of the SQL page, compressed', await kilobytes(names.filter(isSql)), 'kB', 30);
}

/** Runs in a page: notes when the frame after the first one with the element begins. */
function notePaint(selector) {
  const painted = () => Object.assign(globalThis, { paintedAt: performance.now() });
  const look = () => requestAnimationFrame(document.querySelector(selector) ? painted : look);
  look();
}

/** Opens each page with an empty cache, and returns the requests for data that each has sent. */
async function paints(chrome) {
  const requests = new Map();
  // The first page of a browser also waits for the start of its processes and for its fonts.
  const first = await open(chrome, `${site}/ui/quotas`);
  await first.page.screenshot();
  await first.close();
  for (const [name, path, selector] of PAGES) {
    const { page, close } = await open(chrome, `${site}/ui/api/me`);
    const urls = new Set();
    // `answers` repeats only addresses, so the statements that the SQL page posts are left out.
    page.on('request', (request) => request.method() === 'GET' && request.url().includes('/ui/api/') && urls.add(request.url()));
    await page.addInitScript(notePaint, selector);
    await page.goto(`${site}/ui/${path}`, { waitUntil: 'networkidle' });
    report(`${name}: painted`, await (await page.waitForFunction(() => globalThis.paintedAt)).jsonValue(), 'ms', 1000);
    await close();
    requests.set(name, [...urls]);
  }
  return requests;
}

/** The pages take turns, so that each of them also meets the moments in which the node renews its figures. Each address
 * is new, so that the node cannot repeat a response. */
async function answers(requests) {
  const times = new Map(PAGES.map(([name]) => [name, []]));
  for (let round = 0; round < ROUNDS; round++)
    for (const [name, urls] of requests) times.get(name).push(await load(marked(urls, name + round)));
  for (const [name, all] of times) {
    const [median, most] = [0.5, 1].map((q) => quantile(all, q).toFixed(0));
    report(`${name}: ${requests.get(name).length} responses, p99 (median ${median}, most ${most})`, quantile(all, 0.99), 'ms', 200);
  }
}

/** Runs in a page: counts the records that the live view receives, apart from the page's own counts. */
function countRecords() {
  const parse = JSON.parse;
  globalThis.received = 0;
  JSON.parse = (...words) => {
    const event = parse(...words);
    if (event?.left_out) globalThis.received += event.records.length;
    return event;
  };
}

async function live(chrome) {
  await cluster.run('ottla topic create live -p 6 -r 3');
  const { page, close } = await open(chrome, `${site}/ui/topics/live/messages?live=1`);
  await page.evaluate(countRecords);
  await page.getByText('0 came').waitFor();
  await cluster.run('ottla perf produce live --rate 20000 --record-bytes 200 --batch-records 100 -d 10 -w 0');
  const written = Number(await cluster.run(`ottla consume live -o beginning -e -f '%o\\n' | wc -l`));
  await sleep(2000);
  const status = (await page.textContent('p.status')).replaceAll(',', '');
  const [came, counted] = [/(\d+) came/, /(\d+) not shown/].map((words) => Number(words.exec(status)?.[1]));
  const shown = await page.evaluate(() => globalThis.received);
  const wrong = Math.abs(written - came) + Math.abs(written - shown - counted);
  report(`live: ${written} written, ${shown} shown, ${counted} counted; error`, wrong, 'records', 0);
  await close();
}

/** Runs `work` while ten consoles repeat the requests of their pages. They share no responses, like ten different users. */
async function withConsoles(requests, work) {
  const names = ['overview', 'topics', 'groups', 'messages', 'group', 'overview', 'topics', 'groups', 'brokers', 'partitions'];
  // Pages do not repeat these requests, and get only the load of the picture while the metadata is the same.
  const { offset } = await cluster.get('cluster');
  const again = (name) => requests.get(name).filter((url) => !/\/(me$|records\?|timeline\?)/.test(url));
  const urls = names.map((name, n) => marked(again(name).map((url) => url.replace(/\/cluster$/, `$&?since=${offset}`)), n));
  const sent = [];
  const beat = setInterval(() => sent.push(load(urls[sent.length % names.length])), REFRESH / names.length);
  const result = await work();
  clearInterval(beat);
  await Promise.all(sent);
  return result;
}

/** The processor time of the three nodes so far, in milliseconds. */
const processorTime = () => 10 * sum([1, 2, 3].flatMap((id) => readFileSync(proc(id, 'stat'), 'utf8').split(' ').slice(13, 15).map(Number)));

/** The percentage of a core that the nodes use in the next milliseconds. */
async function usage(span) {
  const before = processorTime();
  await sleep(span);
  return (100 * (processorTime() - before)) / span;
}

/** This is more exact than the throughput. The time includes one renewal of the figures. */
async function cost(requests) {
  report('three nodes without any client', await usage(5000), '% of a core');
  report('three nodes with ten consoles and no other client', await withConsoles(requests, () => usage(20000)), '% of a core');
}

async function throughput(requests) {
  await cluster.run('ottla topic create load -p 6 -r 1');
  const line = 'ottla perf produce load --record-bytes 100 --batch-records 10 -d 10 -w 0 --output json';
  const produce = async () => JSON.parse(await cluster.run(line)).records_per_second / 1000;
  const [closed, opened] = [[], []];
  await produce();
  // This order cancels a steady drift of the machine's speed. Two runs in a row include one renewal of the figures.
  for (const isOpen of [0, 1, 1, 0, 0, 1, 1, 0])
    if (isOpen) opened.push(await withConsoles(requests, produce));
    else closed.push(await produce());
  const mean = (runs) => sum(runs) / runs.length;
  for (const [name, runs] of [['no console', closed], ['ten consoles', opened]])
    report(`produce, ${name} (${runs.map(Math.round).join(' ')})`, mean(runs), 'thousand records/s');
  const noise = (50 * (Math.max(...closed) - Math.min(...closed))) / mean(closed);
  report(`produce: loss (runs without a console vary by ±${noise.toFixed(1)} %)`, 100 - (100 * mean(opened)) / mean(closed), '%', noise);
}

async function prepare() {
  await cluster.start({ 'authorizer.class.name': AUTHORIZER, 'super.users': 'User:ANONYMOUS' });
  await fill(cluster, Number(topics), replicas);
  await cluster.run(furnish(topicName(7)));
  await until('the nodes have finished their work on the new partitions', async () => (await usage(3000)) < 15);
  report(`${topics} topics and groups, ${topics * PARTITIONS} partitions: created in`, performance.now() / 1000, 's');
}

const chrome = await browser();
try {
  await prepare();
  const unused = resetPeak();
  report('the very first response', await load([`${site}/ui/api/health`]), 'ms');
  for (let n = 0; n < 2; n++) report('all offsets and sizes are requested', await renew(), 'ms');
  const { counts, missing } = await cluster.get('health');
  if (counts.groups !== Number(topics) || missing.length > 0) throw new Error('the console does not have the whole cluster');
  const sampled = resetPeak();
  await assets();
  const requests = await paints(chrome);
  await answers(requests);
  report(`node 1: memory of the samples, above ${unused.toFixed(0)} MiB`, sampled - unused, 'MiB');
  report('node 1: memory of the pages at its peak, above that', mebibytes('VmHWM') - sampled, 'MiB', 20);
  await live(chrome);
  await cost(requests);
  await throughput(requests);
} finally {
  await chrome.close();
  await cluster.stop();
}
