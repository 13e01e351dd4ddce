// A server with invented data for the console's pages: `node fake.mjs [--port 8100] [--state lost]`, or with those of a broker:
// `node fake.mjs --broker http://127.0.0.1:8080`.
//
// It serves the assets as a broker does, with the same content security policy, and answers the interface of the console
// for states that a real cluster seldom has. Everything comes from a hash of small numbers and the clock.

import { createServer, request as forward } from 'node:http';
import { readFile } from 'node:fs/promises';
import { extname, join, normalize } from 'node:path';
import { fileURLToPath } from 'node:url';
import { cluster, STATES } from './invented.mjs';
import { script } from './jobs.mjs';

const ASSETS = fileURLToPath(new URL('../assets/', import.meta.url));
const TYPES = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
};
const CSP =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; " +
  "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";
const VERSION = '0.9.2';

const sleep = (ms) => new Promise((done) => setTimeout(done, ms));
const json = (answer, status, body) => {
  answer.writeHead(status, { 'Content-Type': 'application/json', 'Cache-Control': 'no-store', 'Ottla-Version': VERSION });
  answer.end(JSON.stringify(body));
};
const text = async (request) => Buffer.concat(await request.toArray()).toString();
const body = async (request) => JSON.parse((await text(request)) || '{}');

async function sql(request, answer, follow) {
  const events = script(await text(request), follow);
  answer.writeHead(200, { 'Content-Type': 'application/x-ndjson' });
  for await (const event of events) {
    if (answer.destroyed) break;
    answer.write(`${typeof event === 'string' ? event : JSON.stringify(event)}\n`);
  }
  answer.end();
}

async function asset(answer, path) {
  const file = normalize(path).replace(/^\/ui\/a\/[^/]+\//, '');
  const own = path.startsWith('/ui/a/');
  try {
    let data = await readFile(join(ASSETS, own ? file : 'index.html'));
    if (!own) data = data.toString().replaceAll('/ui/a/VERSION/', `/ui/a/${VERSION}/`);
    answer.writeHead(200, {
      'Content-Type': TYPES[own ? extname(file) : '.html'] ?? 'application/octet-stream',
      'Content-Security-Policy': CSP,
      'Cache-Control': 'no-cache',
      'X-Content-Type-Options': 'nosniff',
    });
    answer.end(data);
  } catch {
    answer.writeHead(404).end();
  }
}

/** Passes a request on to a broker, as if its own page had sent it. */
function pass(request, answer, broker) {
  const { host, origin } = new URL(broker);
  const headers = { ...request.headers, host, ...(request.headers.origin ? { origin } : {}) };
  const onward = forward(new URL(request.url, broker), { method: request.method, headers }, (said) => {
    answer.writeHead(said.statusCode, said.headers);
    said.on('error', () => answer.destroy()).pipe(answer);
  });
  onward.on('error', () => answer.destroy());
  answer.on('close', () => onward.destroy());
  request.pipe(onward);
}

/** Starts the server. With `broker`, the data are those of a broker at this address. `state` is one of STATES; `port` 0 takes a free one. Resolves to its address and `close`. */
export async function serve({ port = 0, state = 'lost', topics, brokers, broker } = {}) {
  const data = cluster({ state, topics, brokers });
  const open = new Set();
  const server = createServer(async (request, answer) => {
    const url = new URL(request.url, 'http://localhost');
    if (url.pathname === '/') return answer.writeHead(302, { Location: '/ui/' }).end();
    const isSql = ['/sql', '/ui/api/sql'].includes(url.pathname);
    if (!isSql && !url.pathname.startsWith('/ui/api/')) return asset(answer, url.pathname);
    if (broker) return pass(request, answer, broker);
    if (state === 'slow') await sleep(1500);
    if (request.method !== 'GET' && request.headers['ottla-console'] !== '1')
      return json(answer, 403, { error: { name: 'FORBIDDEN', says: 'The header Ottla-Console is missing' } });
    if (isSql) return sql(request, answer, url.searchParams.has('follow'));
    const parts = url.pathname.slice('/ui/api/'.length).split('/').map(decodeURIComponent);
    try {
      const said = await data.answer(
        request.method,
        parts,
        url.searchParams,
        request.method === 'GET' ? {} : await body(request),
      );
      if (!said.events) return json(answer, said.status ?? 200, said.body);
      answer.writeHead(200, { 'Content-Type': 'text/event-stream', 'Cache-Control': 'no-store' });
      let gone = false;
      answer.on('close', () => {
        gone = true;
      });
      for await (const [name, event] of said.events) {
        if (gone) break;
        answer.write(`${name ? `event: ${name}\n` : ''}data: ${JSON.stringify(event)}\n\n`);
      }
      answer.end();
    } catch (error) {
      if (!answer.headersSent)
        json(answer, 500, { error: { name: 'UNKNOWN_SERVER_ERROR', code: -1, says: String(error.stack) } });
      else answer.end();
    }
    return undefined;
  });
  server.on('connection', (socket) => {
    open.add(socket);
    socket.on('close', () => open.delete(socket));
  });
  await new Promise((ready) => server.listen(port, '127.0.0.1', ready));
  return {
    url: `http://127.0.0.1:${server.address().port}`,
    close: () => {
      for (const socket of open) socket.destroy();
      return new Promise((done) => server.close(done));
    },
  };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const word = (name, or) => {
    const i = process.argv.indexOf(`--${name}`);
    return i < 0 ? or : process.argv[i + 1];
  };
  const { url } = await serve({ port: Number(word('port', 8100)), state: word('state', 'lost'), broker: word('broker') });
  console.log(`${url}/ui/   states: ${Object.keys(STATES).join(', ')}`);
}
