// By keyboard alone: from the overview to a group that stands still, to the record that it stands before, and over it; then
// create a topic, write to it, and delete it. And each address shows the same again after a reload.

import assert from 'node:assert/strict';
import { browser, open } from './browser.mjs';
import { serve } from './fake.mjs';

const server = await serve({ state: 'lost' });
const chrome = await browser();
const { page, wrong, close } = await open(chrome, `${server.url}/ui/`);
const press = async (...keys) => {
  for (const key of keys) await page.keyboard.press(key);
};
const step = async (what, check) => {
  await check();
  console.log(`ok     ${what}`);
};
const heading = (text) => page.waitForFunction((t) => document.querySelector('h1')?.textContent === t, text);
const says = (text) => page.waitForFunction((t) => document.body.textContent.includes(t), text);

try {
  await page.waitForSelector('.findings a');

  await step('g g lists the groups, / filters them, the first row opens', async () => {
    await press('g', 'g');
    await heading('Groups');
    await page.waitForSelector('a.row');
    await press('/');
    await page.keyboard.type('fraud');
    await page.waitForFunction(() => document.querySelectorAll('a.row').length === 1);
    await press('ArrowDown', 'Enter');
    await heading('fraud-scoring');
    await says('2 partitions are stalled');
  });

  await step('its worst partition leads to the record that is read next', async () => {
    await page.waitForSelector('a.row');
    await press('j', 'Enter');
    await heading('payments.authorized');
    await page.waitForSelector('aside.side .json');
    await says('stalled before it');
  });

  await step('j and k walk through the records with the record open', async () => {
    const title = () => page.textContent('aside.side h2');
    const first = await title();
    await page.waitForSelector('tr.here');
    await press('j');
    await page.waitForFunction((t) => document.querySelector('aside.side h2')?.textContent !== t, first);
    await press('k');
    await page.waitForFunction((t) => document.querySelector('aside.side h2')?.textContent === t, first);
  });

  await step('an address shows the same after a reload', async () => {
    const before = await page.textContent('aside.side h2');
    await page.reload();
    await page.waitForSelector('aside.side .json');
    assert.equal(await page.textContent('aside.side h2'), before);
    await press('Escape');
    await page.waitForFunction(() => !document.querySelector('aside.side'));
  });

  await step('one record is skipped by a reset with a dry run, and that is undone', async () => {
    await page.goto(`${server.url}/ui/groups/fraud-scoring?reset=shift&by=1&t=payments.authorized&p=4`);
    await says('1 record is skipped');
    await page.focus('dialog .do');
    await press('Enter');
    await says('continues from the new offsets');
    await page.waitForSelector('.banner .text');
    await page.focus('.banner .text');
    await press('Enter');
    await says('as they were before the reset');
  });

  await step('ctrl k goes to anything by its name', async () => {
    await press('Control+k');
    await page.keyboard.type('telemetry');
    await says('telemetry.vehicle');
    await page.waitForFunction(() =>
      document.querySelector('#found [aria-selected=true]')?.textContent.includes('telemetry.vehicle'),
    );
    await press('Enter');
    await heading('telemetry.vehicle');
  });

  await step('a topic is created, gets a record, and is deleted by typing its name', async () => {
    await page.goto(`${server.url}/ui/topics?create=1`);
    await page.waitForSelector('dialog input[name=name]');
    await page.keyboard.type('walk.test');
    await page.waitForFunction(() => !document.querySelector('dialog .do').disabled);
    await page.waitForTimeout(400);
    await press('Enter');
    await heading('walk.test');
    await page.goto(`${server.url}/ui/topics/walk.test/messages?produce=1`);
    await page.waitForSelector('dialog textarea[name=value]');
    await page.fill('dialog textarea[name=value]', 'hello');
    await page.focus('dialog .do');
    await press('Enter');
    await says('Written to partition');
    await page.goto(`${server.url}/ui/topics/walk.test/configs?delete=1`);
    await page.waitForSelector('dialog input');
    await page.keyboard.type('walk.test');
    await page.waitForTimeout(400);
    await press('Enter');
    await heading('Topics');
  });

  await step('back shows the view before', async () => {
    await page.goto(`${server.url}/ui/topics`);
    await page.waitForSelector('a.row');
    await press('j', 'Enter');
    await page.waitForFunction(() => document.querySelector('h1')?.textContent !== 'Topics');
    await page.goBack();
    await heading('Topics');
  });

  assert.deepEqual(wrong, []);
} catch (error) {
  console.error(`FAILED ${error.message}\n       at ${page.url()}\n       ${wrong.join('\n       ')}`);
  await page.screenshot({ path: process.env.SHOT ?? 'walk-failed.png' });
  process.exitCode = 1;
}
await close();
await chrome.close();
await server.close();
