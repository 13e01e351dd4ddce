// Everything that comes from the server: requests, what was answered last, lists by pages, event streams.

import { signal } from '../vendor/signals.js';
import { useEffect, useMemo, useRef, useState } from '../vendor/hooks.js';
import { parseJson } from './format.js';
import { fitRange } from './range.js';

/** Why a request failed, as the server says it. `status` is 0 if no broker answered. */
export class Refused extends Error {
  status = 0;
  says = '';
  /** @param {number} status @param {{name?: string, code?: number, says?: string, do?: string, plan?: object, login?: boolean}} error */
  constructor(status, error) {
    super(error.says ?? `The broker responded with status ${status}`);
    Object.assign(this, error, { status, name: error.name ?? 'Refused', says: this.message });
  }
}

/** Who asks, which cluster this is, and which pages the server has data for. Null until it is known. */
export const me = signal(null);
/** True while a login is needed. */
export const login = signal(false);
/** True when the brokers have another version than this page. */
export const outdated = signal(false);
/** Health and counts, for the list of places on each page. */
export const health = signal(null);

/** A connection has ended in the middle of a response. @returns {never} */
function lost() {
  throw new Refused(0, { name: 'UNREACHABLE', says: 'The connection to the broker is lost' });
}

let version = null;
/** @param {string} path below /ui/api/ @param {{method?: string, body?: object, signal?: AbortSignal}} [how] */
export async function ask(path, { method = 'GET', body, signal: end } = {}) {
  const headers = { Accept: 'application/json' };
  if (method !== 'GET') headers['Ottla-Console'] = '1';
  if (body !== undefined) headers['Content-Type'] = 'application/json';
  let answer;
  try {
    answer = await fetch(`/ui/api/${path}`, { method, headers, body: body && JSON.stringify(body), signal: end });
  } catch (e) {
    if (end?.aborted) throw e;
    throw new Refused(0, { name: 'UNREACHABLE', says: 'The broker does not respond' });
  }
  const now = answer.headers.get('Ottla-Version');
  if (now) {
    version ??= now;
    outdated.value = now !== version;
  }
  const text = await answer.text().catch(lost);
  let said;
  try {
    said = text ? (path.includes('/records/') ? parseJson(text) : JSON.parse(text)) : null;
  } catch {
    throw new Refused(answer.status, { says: `The response to ${path} is not JSON` });
  }
  // By the broker's clock, which may differ from the browser's.
  if (said?.at) said.age = Date.parse(answer.headers.get('Date')) - said.at;
  if (answer.ok) return said;
  if (answer.status === 401 && said?.login) login.value = true;
  const error = typeof said?.error === 'object' ? said.error : { says: said?.error ?? said?.message };
  throw new Refused(answer.status, { ...error, plan: said?.plan ? said : undefined, login: said?.login });
}

/** Whether the server has data for a page or a part of one. A server that lists nothing has all. @param {string} place */
export const has = (place) => !me.value?.pages || me.value.pages.includes(place);

// ---- what was answered last -------------------------------------------------------------------------------------

/** @type {Map<string, {data: any, at: number}>} */
const kept = new Map();
const KEPT_AT_MOST = 60;
function keep(path, data) {
  kept.delete(path);
  kept.set(path, { data, at: Date.now() });
  if (kept.size > KEPT_AT_MOST) kept.delete(kept.keys().next().value);
}
/** Asks before a page is drawn, so that it can begin with its rows. @param {string} path */
export const prime = (path) =>
  ask(path).then(
    (data) => keep(path, data),
    () => {},
  );

/** Calls back after a while, but not while nobody looks. @returns {() => void} */
function later(ms, run) {
  let timer = setTimeout(function tick() {
    if (document.visibilityState === 'visible') run();
    else timer = setTimeout(tick, 500);
  }, ms);
  return () => clearTimeout(timer);
}

/** In a large cluster, the first page gets the last sample at once, and new figures a moment later. */
export const isOld = (data) => data?.age > 30000;
const SOON = 1000;
const WAITS = [1000, 2000, 4000, 8000, 15000];

/**
 * The answer of the server, asked again every `every` milliseconds (0: once). While another path is asked, and after an
 * error, the last answer stays.
 * @param {string | null} path @param {number} [every]
 * @returns {{data: any, at: number, error: Refused | null, retry: number, again: () => void}}
 */
export function useData(path, every = 5000) {
  const [state, set] = useState(() => ({ data: undefined, at: 0, error: null, retry: 0, ...(path ? kept.get(path) : null) }));
  const again = useRef(() => {});
  useEffect(() => {
    if (!path) return undefined;
    const end = new AbortController();
    let stop = () => {};
    let failed = 0;
    const load = async () => {
      stop();
      try {
        const data = await ask(path, { signal: end.signal });
        failed = 0;
        keep(path, data);
        set({ data, at: Date.now(), error: null, retry: 0 });
        if (every) stop = later(isOld(data) ? SOON : every, load);
      } catch (error) {
        if (end.signal.aborted) return;
        const wait = WAITS[Math.min(failed++, WAITS.length - 1)];
        const passes = !(error instanceof Refused) || error.status === 0 || error.status >= 500;
        set((s) => ({ ...s, data: passes ? s.data : undefined, error, retry: passes ? Date.now() + wait : 0 }));
        if (passes) stop = later(wait, load);
      }
    };
    again.current = load;
    const fresh = kept.get(path);
    if (fresh && Date.now() - fresh.at < 1000) {
      set({ ...fresh, error: null, retry: 0 });
      if (every) stop = later(isOld(fresh.data) ? SOON : every, load);
    } else load();
    return () => {
      end.abort();
      stop();
    };
  }, [path, every]);
  return { ...state, again: () => again.current() };
}

// ---- long lists ---------------------------------------------------------------------------------------------------

const PAGE = 200;
/** @param {string} base @param {Record<string, unknown>} query @param {string} [after] */
export function listPath(base, query, after) {
  const words = new URLSearchParams();
  for (const [k, v] of Object.entries({ ...query, limit: PAGE, after }))
    if (v !== null && v !== undefined && v !== '') words.set(k, String(v));
  return `${base}?${words}`;
}

/**
 * A list that the server filters, sorts and gives by pages. Figures are refreshed in place; the order stays until the
 * list is asked for anew.
 * @param {string} base @param {Record<string, unknown>} query @param {(row: any) => string} id
 */
export function useList(base, query, id) {
  const first = listPath(base, query);
  const { data, at, error, retry, again } = useData(first);
  const list = useRef({ first: '', rows: [], shown: 0, next: undefined, cursors: [undefined], busy: false, want: 0, view: 0 });
  const [, draw] = useState(0);
  useMemo(() => {
    if (!data) return;
    const l = list.current;
    const short = l.rows.length <= PAGE;
    const fresh = new Map(data.rows.map((r) => [id(r), r]));
    const other = l.shown !== data.shown || (!data.next && l.rows.some((r) => !fresh.has(id(r))));
    if (l.first !== first || (short && other))
      Object.assign(l, { first, rows: data.rows, next: data.next, cursors: [undefined, data.next] });
    else l.rows = l.rows.map((r) => fresh.get(id(r)) ?? r);
    l.shown = data.shown;
  }, [data]);
  // Further down, the page in view is refreshed too.
  useEffect(() => {
    const l = list.current;
    const cursor = l.cursors[Math.floor(Math.max(0, l.view - 1) / PAGE)];
    if (!cursor || l.first !== first) return;
    ask(listPath(base, query, cursor)).then(
      (part) => {
        if (l.first !== first) return;
        const fresh = new Map(part.rows.map((r) => [id(r), r]));
        l.rows = l.rows.map((r) => fresh.get(id(r)) ?? r);
        draw((n) => n + 1);
      },
      () => {},
    );
  }, [data]);
  /** Loads on until the row `to` and half a page more are there: a list that nobody scrolls is one request. */
  const need = async (to) => {
    const l = list.current;
    l.view = to;
    l.want = Math.max(l.want, to);
    if (l.busy || !l.next) return;
    l.busy = true;
    const of = l.first;
    try {
      while (l.next && l.first === of && l.rows.length < l.want + PAGE / 2) {
        const more = await ask(listPath(base, query, l.next));
        if (l.first !== of) break;
        l.rows = [...l.rows, ...more.rows];
        l.next = more.next;
        l.cursors.push(more.next);
        draw((n) => n + 1);
      }
    } catch {
      // The first page is asked again all the time, and says what is wrong.
    }
    l.busy = false;
    l.want = 0;
  };
  const shown = data?.shown ?? data?.rows.length ?? 0;
  return {
    rows: list.current.rows,
    shown,
    total: data?.total ?? 0,
    missing: data?.missing ?? [],
    data,
    at,
    error,
    retry,
    again,
    need,
  };
}

// ---- streams ------------------------------------------------------------------------------------------------------

/**
 * Reads an event stream until it ends or is closed. `handlers` has a function for each event by its name (`message` for
 * those without one); `end` hears how it ended: with an error, or null. EventSource would begin anew by itself and would
 * not tell why a request was refused.
 * @param {string} path @param {Record<string, (data: any) => void>} handlers @returns {() => void}
 */
export function stream(path, handlers) {
  const stop = new AbortController();
  read(path, handlers, stop.signal).then(
    () => !stop.signal.aborted && handlers.end?.(null),
    (error) => !stop.signal.aborted && handlers.end?.(error),
  );
  return () => stop.abort();
}
async function read(path, handlers, signal) {
  const answer = await fetch(`/ui/api/${path}`, { headers: { Accept: 'text/event-stream' }, signal }).catch((e) => {
    throw signal.aborted ? e : new Refused(0, { says: 'The broker does not respond' });
  });
  if (!answer.ok) {
    const said = await answer.json().catch(() => null);
    throw new Refused(answer.status, typeof said?.error === 'object' ? said.error : { says: said?.error });
  }
  const text = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (;;) {
    const { value, done } = await text.read().catch(lost);
    if (done) return;
    const events = (rest + value).replaceAll('\r\n', '\n').split('\n\n');
    rest = events.pop();
    for (const event of events) {
      const lines = event.split('\n');
      const name =
        lines
          .find((l) => l.startsWith('event:'))
          ?.slice(6)
          .trim() ?? 'message';
      const data = lines.filter((l) => l.startsWith('data:')).map((l) => l.slice(5));
      if (data.length > 0) handlers[name]?.(parseJson(data.join('\n')));
    }
  }
}

/** Series of the last hour for several things at once. @param {string[]} of @param {string} name @param {number} [points] */
export function useSeries(of, name, points = 40) {
  const asked =
    has('series') && of.length > 0 ? `series?of=${of.map(encodeURIComponent).join(',')}&name=${name}&points=${points}` : null;
  const { data } = useData(asked, 10000);
  return useMemo(() => new Map((data ? fitRange(data).series : []).map((s) => [`${s.of} ${s.name}`, s.values])), [data]);
}
