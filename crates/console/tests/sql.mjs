// The pages SQL and Jobs on a real node: `node sql.mjs [DIRECTORY] [--source]`. The directory gets the log of the node and pictures.
// With `--source`, the pages are those in ../assets instead of those in the program.

import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { browser, findings, open } from './browser.mjs';
import { ottla, until } from './cluster.mjs';
import { serve } from './fake.mjs';

const PATIENCE = 20000;
const data = await mkdtemp(join(tmpdir(), 'ottla-console-'));
const results = process.argv.slice(2).find((word) => word !== '--source') ?? data;
await mkdir(results, { recursive: true });
const log = openSync(join(results, 'node-sql.log'), 'w');
const words = ['dev', '--listen', '127.0.0.1:0', '--http', '127.0.0.1:0', '--data-dir', join(data, 'node')];
const node = spawn(ottla, words, { stdio: ['ignore', 'pipe', log] });
closeSync(log);
process.on('exit', () => node.kill('SIGKILL'));

let [kafka, site, chrome, source, page, wrong] = [];
const shell = async (line) => {
  const env = { ...process.env, OTTLA: ottla, OTTLA_BOOTSTRAP_SERVER: kafka };
  return (await promisify(execFile)('/bin/sh', ['-ec', `ottla() { "$OTTLA" "$@"; }\n${line}`], { env, timeout: PATIENCE })).stdout;
};
const click = async (...pages) => {
  const body = pages.map((name) => JSON.stringify({ page: name })).join('\n');
  assert.equal((await fetch(`${site}/topics/clicks`, { method: 'POST', body })).status, 200);
};
const says = (text, where = 'main') => page.locator(where).filter({ hasText: text }).first().waitFor();
const press = (name) => page.getByRole('button', { name, exact: true }).click();
const execute = async (script) => {
  await page.fill('textarea', script);
  await page.press('textarea', 'Control+Enter');
};
const table = () => page.$$eval('tbody tr[data-row]', (rows) => rows.map((row) => row.innerText.trim().replace(/\s+/g, ' ')));
const shows = (...rows) => until(`the table is ${rows.join('; ')}`, async () => assert.deepEqual(await table(), rows) ?? true, PATIENCE);
/** Checks the page, and resolves to what the command at its foot prints. */
const check = async (picture) => {
  await page.screenshot({ path: join(results, `chromium-${picture}.png`) });
  assert.deepEqual(await findings(page), []);
  return shell(await page.textContent('#foot .command code'));
};

async function start() {
  for await (const line of createInterface(node.stdout)) {
    kafka ??= /^kafka=(.*)/.exec(line)?.[1];
    if (line.startsWith('http=')) site = `http://${line.slice('http='.length)}`;
    if (kafka && site) break;
  }
  assert.ok(site, 'the node does not start');
  node.stdout.resume();
  await shell('ottla topic create clicks -p 1');
  await click('a', 'b', 'a', '<b>c</b>');
}

async function query() {
  await says('This script is from a link');
  assert.equal(await page.inputValue('textarea'), 'SHOW JOBS');
  assert.ok(await page.evaluate(() => !document.querySelector('.results') && document.querySelector('.bar [role=status]').textContent === ''), 'a link runs nothing');
  await execute('SELECT 9007199254740993 AS id, 12345678901234567890.10 AS amount, CAST(NULL AS INT) AS nothing');
  await shows('9007199254740993 12345678901234567890.10 NULL');
  await execute("-- All but one\nSELECT page, COUNT(*) AS n FROM clicks WHERE page <> 'b' GROUP BY page ORDER BY n");
  await shows('<b>c</b> 1', 'a 2');
  assert.match(await check('sql-table'), /^a +2$/m);
}

async function chart() {
  await page.getByText('Chart', { exact: true }).click();
  await says('n by page', 'figcaption');
  assert.equal((await page.getAttribute('.plot .bars', 'd')).match(/M/g).length, 2);
  await execute('SELECT $rowtime, CHAR_LENGTH(page) AS letters FROM clicks');
  await says('letters by $rowtime', 'figcaption');
  await execute('SELECT page FROM clicks');
  await says('It has no numeric column');
  await page.getByText('Table', { exact: true }).click();
}

async function error() {
  const script = "SELECT page,\n  '😀', nope FROM clicks";
  await execute(script);
  await says('Line 2, column 8: unknown column `nope`', '[role=alert]');
  await page.waitForFunction((at) => document.activeElement.selectionStart === at, script.indexOf('nope'));
  assert.equal(await page.textContent('.editor mark'), 'nope');
  assert.deepEqual(await page.locator('.editor .keyword, .editor .string').allTextContents(), ['SELECT', "'😀'", 'FROM']);
  await page.reload();
  assert.equal(await page.inputValue('textarea'), script);
}

async function selection() {
  const selected = "SELECT '😀', nope FROM clicks";
  const script = `not SQL;${'\n'.repeat(40)}/* 😀😀 */ ${selected}; nor this`;
  await page.fill('textarea', script);
  assert.ok(await page.$eval('.editor', (box) => box.scrollTop > 0), 'the editor scrolls to the end of pasted text');
  const from = script.indexOf(selected);
  await page.$eval('textarea', (field, range) => field.setSelectionRange(...range), [from, from + selected.length]);
  await press('Run selection');
  await says('Line 41, column 22: unknown column `nope`', '[role=alert]');
  assert.equal(await page.textContent('.editor mark'), 'nope');
  await says('Run selection', 'button');
  await press('Line 41, column 22');
  assert.equal(await page.$eval('textarea', (field) => field.selectionEnd), script.indexOf('nope'));
}

async function tables() {
  await shell('echo \'{"order":1,"<b>x`y</b>":2}\' | ottla produce web.page-views');
  await press('Refresh');
  await press('web.page-views');
  await page.fill('textarea', 'SELECT');
  await press('<b>x`y</b> BIGINT');
  await page.keyboard.insertText(' FROM');
  await press('Insert web.page-views');
  assert.equal(await page.inputValue('textarea'), 'SELECT `<b>x``y</b>` FROM `web.page-views`');
  await press('Run');
  await shows('2');
}

async function completion() {
  const complete = async (typed, option, ...keys) => {
    await page.keyboard.type(typed);
    await says(option, '[role=option]:first-child');
    for (const key of keys) await page.keyboard.press(key);
  };
  await page.fill('textarea', '');
  await complete('sel', 'SELECT', 'Tab');
  await complete(' cou', 'COUNT', 'ArrowDown', 'Enter');
  await complete('(*) from', 'FROM', 'Enter');
  await complete('web.p', 'web.page-views', 'Tab');
  await complete(' w WHERE w.', 'order', 'Escape');
  assert.equal(await page.getByRole('listbox').count(), 0);
  await page.keyboard.press('Control+Space');
  await says('order', `#${await page.getAttribute('textarea', 'aria-activedescendant')}`);
  await says('8 suggestions', '[role=status]');
  await page.screenshot({ path: join(results, 'chromium-sql-completion.png') });
  assert.deepEqual(await findings(page), []);
  await page.getByRole('option', { name: 'order' }).click();
  assert.equal(await page.inputValue('textarea'), 'SELECT COUNT(*) from\n`web.page-views` w WHERE w.`order`');
  await page.keyboard.press('Tab');
  await says('Run', 'button:focus');
}

async function history() {
  await execute("CREATE TABLE t (a INT) WITH ('password' = 'hunter2'");
  await says('Failed');
  assert.doesNotMatch(await page.evaluate(() => JSON.stringify(localStorage)), /hunter2/);
  await page.reload();
  await page.fill('textarea', 'a draft');
  await page.getByText('History', { exact: true }).click();
  await page.locator('.past').nth(1).click();
  assert.equal(await page.inputValue('textarea'), "SELECT '😀', nope FROM clicks");
  await page.keyboard.press('Control+z');
  assert.equal(await page.inputValue('textarea'), 'a draft');
  await press('Clear history');
  assert.doesNotMatch(await page.evaluate(() => JSON.stringify(localStorage)), /clicks/);
  await page.getByText('Tables', { exact: true }).click();
  await says('2 tables');
}

async function manyTables() {
  const statements = [];
  let events = [{ error: { message: 'no worker is free' } }];
  await page.route('**/api/sql', (route) => {
    statements.push(route.request().postData());
    if (statements.at(-1) !== 'SHOW TABLES') return route.continue();
    return route.fulfill({ body: events.map((event) => `${JSON.stringify(event)}\n`).join('') });
  });
  await press('Refresh');
  await says('The tables could not be loaded: no worker is free', '[role=alert]');
  events = Array.from({ length: 12000 }, (_, i) => ({ insert: [`topic-${i}`] }));
  await press('Try again');
  await press('Show more (11,900 left)');
  assert.equal(await page.locator('.entry').count(), 200);
  await page.getByLabel('Filter tables').fill('11999');
  await press('topic-11999');
  await says('The columns could not be loaded: unknown table', '[role=alert]');
  assert.deepEqual(statements, ['SHOW TABLES', 'SHOW TABLES', 'DESCRIBE `topic-11999`']);
  await page.unrouteAll();
  await page.getByLabel('Filter tables').clear();
}

async function follow() {
  await page.getByRole('switch', { name: 'Follow' }).check();
  await execute('SELECT page, COUNT(*) AS n FROM clicks GROUP BY page');
  await shows('a 2', 'b 1', '<b>c</b> 1');
  await click('d', 'b', 'a');
  await shows('a 3', 'b 2', '<b>c</b> 1', 'd 1');
  await press('Cancel');
  await says('No longer following');
  await page.getByRole('switch', { name: 'Follow' }).uncheck();
}

async function job() {
  const isIn = (state) => says(state, '.graph .job');
  await execute('CREATE TABLE totals AS SELECT page, COUNT(*) AS n FROM clicks GROUP BY page');
  await says('Warning: the job keeps state');
  await says('totals', '.entry');
  await page.getByRole('link', { name: 'totals' }).click();
  await isIn('running');
  assert.deepEqual(await page.locator('.graph .topic').allTextContents(), ['clicks', 'totals']);
  await says('GROUP BY page', 'aside pre');
  await says(/Records in7/, 'aside');
  assert.match(await check('jobs-one'), /running/);
  await press('Pause');
  await isIn('paused');
  assert.match(await shell('ottla job list'), /paused/);
  await press('Resume');
  await isIn('running');
  await press('Delete job …');
  await says('The topic totals stays', 'dialog');
  await press('Delete job');
  await says('No jobs');
  assert.doesNotMatch(await shell('ottla job list'), /totals/);
}

async function chain() {
  await shell('ottla sql --wait "CREATE TABLE one AS SELECT page FROM clicks"; ottla sql --wait "CREATE TABLE two AS SELECT page FROM one"');
  await shell('ottla sql --wait "CREATE TABLE three AS SELECT page FROM two"');
  await page.setViewportSize({ width: 1360, height: 800 });
  await says('three', '.graph .job');
  await page.waitForFunction(() => document.querySelector('.graph').scrollWidth <= document.querySelector('.graph').clientWidth);
  await check('jobs-chain');
}

async function warnings() {
  const json = await (await fetch(`${site}/ui/api/jobs`)).json();
  const sent = [
    { kind: 'late-records', cause: '3 records of <b>one</b> were late.', remedy: 'Increase the delay of the watermark.' },
    { kind: 'future-kind', cause: 'A newer broker reports this.', remedy: 'Read its manual.' },
  ];
  for (const row of json.rows) Object.assign(row, { state: 'running', warnings: { one: [], two: sent }[row.name] });
  await page.route('**/api/jobs', (route) => route.fulfill({ json }));
  await page.reload();
  await says('running, 2 warnings', '.graph [data-warned] .warn');
  assert.match((await table())[0], /^two running, 2 warnings Late records · Future kind/);
  await page.getByRole('link', { name: 'With warnings 1' }).click();
  await says('1 of 3 jobs');
  await page.click('a.row');
  for (const { cause, remedy } of sent) await says(`${cause}Remedy: ${remedy}`, 'aside .banner');
  await check('jobs-warnings');
  await page.unrouteAll();
}

/** The page Jobs was loaded last. `editor-units.mjs` checks the imports of all other pages. */
async function separateFiles() {
  const loaded = await page.evaluate(() => performance.getEntriesByType('resource').map(({ name }) => name).join('\n'));
  assert.match(loaded, /pages\/jobs\.js/);
  assert.doesNotMatch(loaded, /\/sql(\/|\.js)/);
}

async function queue() {
  await shell(`ottla topic create dlq.mails --config errors.deadletterqueue.group.enable=true
    ottla config set --group mailers share.auto.offset.reset=earliest errors.deadletterqueue.topic.name=dlq.mails
    seq 3 | ottla produce mails; ottla consume mails --group mailers --share -n 3; seq 2 | ottla produce mails`);
  await page.goto(`${source?.url ?? site}/ui/`);
  await says('mailers no members');
  // The internal topics have min.insync.replicas=2, but only one replica.
  assert.doesNotMatch(await page.innerText('main'), /\d partitions? rejects? writes/);
  assert.match(await (await fetch(`${site}/metrics`)).text(), /^kafka_server_replicamanager_underminisrpartitioncount 0/m);
  await page.goto(`${source?.url ?? site}/ui/groups`);
  await says(/mailers\s*share/, 'tr');
  await check('groups-types');
  await page.getByRole('link', { name: 'mailers' }).click();
  await says(/share.auto.offset.reset\s*earliest\s*group/, 'tr');
  await says('go to dlq.mails');
  // The lag, the locked and the waiting records, the start offset and the log end offset.
  await until('the counts are shown', async () => / 2 0 0 3 5 /.test((await table())[0]), PATIENCE);
  await check('group-share');
}

try {
  const launched = browser().then((started) => (chrome = started));
  await start().finally(() => launched);
  if (process.argv.includes('--source')) source = await serve({ broker: site });
  ({ page, wrong } = await open(chrome, `${source?.url ?? site}/ui/sql?q=SHOW+JOBS`));
  page.setDefaultTimeout(PATIENCE);
  for (const step of [query, chart, error, selection, tables, completion, history, manyTables, follow, job, chain, warnings, separateFiles, queue]) {
    await step();
    console.log(`ok     ${step.name} (after ${(performance.now() / 1000).toFixed(1)} s)`);
  }
  assert.deepEqual(wrong, []);
} catch (failure) {
  await page?.screenshot({ path: join(results, 'sql-failed.png') });
  console.error(`FAILED with this page: ${await page?.innerText('main')}\n${wrong?.join('\n')}`);
  throw failure;
} finally {
  await chrome?.close();
  await source?.close();
  if (node.kill('SIGKILL')) await once(node, 'exit');
  await rm(data, { recursive: true, force: true, maxRetries: 5 });
}
