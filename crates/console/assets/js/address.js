// The address: everything that changes what is seen stands in it.

import { signal } from '../vendor/signals.js';

const decode = (text) => {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
};
const read = () => ({
  parts: location.pathname
    .replace(/^\/ui\/?/, '')
    .split('/')
    .filter(Boolean)
    .map(decode),
  query: new URLSearchParams(location.search),
});

/** The address of the window: the parts of the path below /ui/ and the query. */
export const asked = signal(read());
/** The address of the page that is shown. It follows `asked` when the page for another path has been loaded. */
export const here = signal(asked.value);
const place = (address) => address.parts.join('\u0000');
function moved() {
  asked.value = read();
  if (place(asked.value) === place(here.value)) here.value = asked.value;
}

/** An address below /ui/. Empty words of the query are left out.
 * @param {(string | number)[]} parts @param {Record<string, unknown>} [query] */
export function to(parts, query = {}) {
  const words = new URLSearchParams();
  for (const [k, v] of Object.entries(query)) if (v !== null && v !== undefined && v !== '') words.set(k, String(v));
  const text = words.toString();
  return `/ui/${parts.map(encodeURIComponent).join('/')}${text ? `?${text}` : ''}`;
}

/** The address of this view with some of its words changed; null removes one. @param {Record<string, unknown>} changes */
export const withQuery = (changes) => to(here.value.parts, { ...Object.fromEntries(here.value.query), ...changes });

/** Goes to an address of the console. With `replace`, the history keeps only the new one.
 * @param {string} href @param {{replace?: boolean}} [how] */
export function go(href, { replace = false } = {}) {
  if (replace) history.replaceState(null, '', href);
  else history.pushState(null, '', href);
  moved();
}
/** Changes words of the address without a new entry in the history. @param {Record<string, unknown>} changes */
export const settle = (changes) => go(withQuery(changes), { replace: true });

addEventListener('popstate', moved);

// Links are links: a new tab works. A plain click on one stays in this page.
document.addEventListener('click', (e) => {
  const link = e.target instanceof Element ? e.target.closest('a[href^="/ui/"]') : null;
  if (!link || e.defaultPrevented || e.button !== 0 || e.ctrlKey || e.metaKey || e.shiftKey || e.altKey) return;
  if (link.hasAttribute('download') || link.getAttribute('target')) return;
  e.preventDefault();
  go(link.getAttribute('href'));
});
