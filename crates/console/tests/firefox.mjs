// Each page in Firefox, which playwright-core cannot drive in Debian's build.

import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import puppeteer from 'puppeteer-core';
import { layoutFindings, withFonts } from './browser.mjs';
import { until } from './cluster.mjs';

const PATIENCE = 90000;

/** Resolves to what is wrong with the pages, and saves a picture of each in the directory `shots`. */
export async function inFirefox(site, views, shots) {
  const executablePath = process.env.FIREFOX ?? ['/usr/bin/firefox-esr', '/usr/bin/firefox'].find(existsSync);
  // As root, Firefox refuses a home directory of another user, which is what a job in a container on GitHub has.
  const home = await mkdtemp(join(tmpdir(), 'ottla-firefox-'));
  const firefox = await puppeteer.launch({
    browser: 'firefox',
    executablePath,
    env: { ...(await withFonts()), HOME: home },
    timeout: PATIENCE,
    defaultViewport: { width: 1440, height: 900 },
    // The dark theme, because Chromium's pictures have the light one.
    extraPrefsFirefox: { 'layout.css.prefers-color-scheme.content-override': 0 },
  });
  try {
    return await visit(await firefox.newPage(), site, views, shots);
  } finally {
    await firefox.close();
    await rm(home, { recursive: true, force: true });
  }
}

async function visit(page, site, views, shots) {
  const wrong = [];
  const note = (what) => wrong.push(`${page.url()}: ${what}`);
  page.setDefaultTimeout(PATIENCE);
  page.on('console', (message) => note(message.text()));
  page.on('pageerror', (error) => note(error.message));
  page.on('request', (request) => new URL(request.url()).origin !== site && note(`request elsewhere: ${request.url()}`));
  for (const [name, path, selector] of views) {
    await page.goto(`${site}/ui/${path}`);
    await until(`Firefox shows ${name}`, () => page.evaluate((s) => document.querySelector(s) !== null, selector));
    (await layoutFindings(page)).forEach(note);
    await page.screenshot({ path: join(shots, `firefox-${name}.png`) });
  }
  return wrong;
}
