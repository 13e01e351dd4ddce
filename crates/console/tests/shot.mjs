// Pictures of single views: node shot.mjs DIRECTORY STATE PATH[@WIDTHxHEIGHT][@dark] …
import { mkdir } from 'node:fs/promises';
import { browser, open } from './browser.mjs';
import { serve } from './fake.mjs';

const [dir, state, ...views] = process.argv.slice(2);
await mkdir(dir, { recursive: true });
const server = await serve({ state });
const chrome = await browser();
for (const view of views) {
  const [path, ...how] = view.split('@');
  const [width, height] = (how.find((h) => /^\d+x\d+$/.test(h)) ?? '1440x900').split('x').map(Number);
  const theme = how.includes('dark') ? 'dark' : 'light';
  const { page, wrong, close } = await open(chrome, server.url + path, { width, height, theme });
  await page.waitForTimeout(1200);
  const name = `${dir}/${(path.replace(/^\/ui\/?/, '') || 'overview').replace(/[^\w.-]+/g, '_')}-${width}-${theme}.png`;
  await page.screenshot({ path: name });
  console.log(name, wrong.join('\n  '));
  await close();
}
await chrome.close();
await server.close();
