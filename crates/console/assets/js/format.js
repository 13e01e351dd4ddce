// Numbers, sizes, durations and times as text. Nothing here touches the page.

export const SECOND = 1000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

/** Not by `toLocaleString`, whose first call delays a page while it loads its tables. @param {number} n */
export const count = (n) => String(Math.round(n)).replace(/\B(?=(\d{3})+$)/g, ',');
/** @param {number} n @param {string} one @param {string} [many] */
export const plural = (n, one, many = `${one}s`) => `${count(n)} ${n === 1 ? one : many}`;

const BYTES = ['B', 'kB', 'MB', 'GB', 'TB', 'PB'];
/** A size as a number and its unit, so that a table can align both.
 * @param {number} n @returns {[string, string]} */
export function sized(n) {
  let i = 0;
  while (n >= 999.5 && i < BYTES.length - 1) {
    n /= 1000;
    i++;
  }
  return [n === 0 ? '0' : n >= 100 || i === 0 ? n.toFixed(0) : n.toFixed(1), BYTES[i]];
}
/** @param {number} n */
export const bytes = (n) => sized(n).join(' ');
/** @param {number} n */
export const rate = (n) => `${bytes(n)}/s`;

/** @param {number} seconds @returns {[string, string]} */
export function span(seconds) {
  if (seconds === 0) return ['0', 's'];
  if (seconds < 0.95) return [`${Math.round(seconds * 1000)}`, 'ms'];
  if (seconds < 99.5) return [seconds < 9.95 ? seconds.toFixed(1) : seconds.toFixed(0), 's'];
  if (seconds < 99.5 * 60) return [(seconds / 60).toFixed(0), 'min'];
  if (seconds < 47.5 * 3600) return [(seconds / 3600).toFixed(0), 'h'];
  return [(seconds / 86400).toFixed(0), 'd'];
}
/** @param {number} seconds */
export const duration = (seconds) => span(seconds).join(' ');

const two = (n) => String(n).padStart(2, '0');
/** The local time of day. @param {number} t @param {boolean} [ms] */
export function clock(t, ms = false) {
  const d = new Date(t);
  const part = ms ? `.${String(d.getMilliseconds()).padStart(3, '0')}` : '';
  return `${two(d.getHours())}:${two(d.getMinutes())}:${two(d.getSeconds())}${part}`;
}
/** @param {number} t */
export const day = (t) => new Date(t).toLocaleDateString('en-GB', { day: 'numeric', month: 'short', year: 'numeric' });
/** @param {number} t */
export const shortDay = (t) => new Date(t).toLocaleDateString('en-GB', { day: 'numeric', month: 'short' });
/** Only the time if it was today, else the date too. @param {number} t */
export const moment = (t) =>
  new Date(t).toDateString() === new Date().toDateString() ? clock(t) : `${shortDay(t)} ${clock(t).slice(0, 5)}`;
/** @param {number} t */
export function utc(t) {
  const d = new Date(t);
  return Number.isNaN(d.getTime()) ? String(t) : d.toISOString().replace('.000', '');
}

const UNITS = { ms: 1, s: SECOND, m: MINUTE, min: MINUTE, h: HOUR, d: DAY };
/** What people type for a time: 14:46, 2026-12-17 14:46:05, 2026-12-17T14:46+01:00, -20min, 1797515160000. Without a zone, it is
 * in the browser's. Null if it is none.
 * @param {string} text @param {number} [now] @returns {number | null} */
export function parseTime(text, now = Date.now()) {
  const word = text.trim();
  const back = /^-.*[a-z]$/.test(word) ? parseSpan(word.slice(1)) : null;
  if (back !== null) return now - back;
  if (/^\d{13}$/.test(word)) return Number(word);
  const whole = /^\d{4}-\d\d-\d\d$/.test(word) ? `${word} 0:00` : word;
  const at = /^(?:(\d{4}-\d\d-\d\d)[ T])?(\d{1,2}:\d\d)(:\d\d(?:\.\d+)?)? ?(?:(Z|UTC)|([+-]\d\d)(?::?(\d\d))?)?$/.exec(whole);
  if (!at) return null;
  const d = new Date(now);
  const date = at[1] ?? `${d.getFullYear()}-${two(d.getMonth() + 1)}-${two(d.getDate())}`;
  // Browsers turn 30 February into a day of March.
  if (!utc(Date.parse(date)).startsWith(date)) return null;
  const zone = at[4] ? 'Z' : at[5] ? `${at[5]}:${at[6] ?? '00'}` : '';
  const t = Date.parse(`${date}T${at[2].padStart(5, '0')}${at[3] ?? ':00'}${zone}`);
  return Number.isNaN(t) ? null : t;
}

/** A duration that people type: 7 d, 1h30m, 30 min, 90 s, or milliseconds. Null if it is none. @param {string} text */
export function parseSpan(text) {
  const word = text.trim().replace(/^[\d.]+$/, '$&ms');
  const parts = [...word.matchAll(/(\d+(?:\.\d+)?)\s*(ms|s|min|m|h|d)\s*/g)];
  if (!word || parts.map(([part]) => part).join('') !== word) return null;
  return Math.round(parts.reduce((sum, [, n, unit]) => sum + Number(n) * UNITS[unit], 0));
}

/** A word for a shell: in quotes if it needs them. @param {string | number} text */
export const shell = (text) =>
  /^[\w@%+=:,./-]+$/.test(String(text)) ? String(text) : `'${String(text).replaceAll("'", `'\\''`)}'`;

/** Control characters and marks that change the direction of text, made visible. Records may contain anything.
 * @param {string} text */
export const visible = (text) =>
  text.replace(/[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]/g, (c) =>
    c < ' ' ? String.fromCharCode(0x2400 + c.charCodeAt(0)) : `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );

// ---- JSON of records: numbers that a double would round keep their digits ------------------------------------------

/** @param {string} text */
export const parseJson = (text) =>
  JSON.parse(text, (_, value, context) => {
    const source = typeof value === 'number' ? (context?.source ?? '') : '';
    if (/^-?\d+$/.test(source)) return Number.isSafeInteger(value) ? value : BigInt(source);
    return source.length > 15 ? (/** @type {any} */ (JSON).rawJSON?.(source) ?? value) : value;
  });
/** Whether a value of `parseJson` is an object or an array. @param {unknown} value */
export const isNested = (value) => value !== null && typeof value === 'object' && !(/** @type {any} */ (JSON).isRawJSON?.(value));
/** @param {unknown} value @param {number} [indent] */
export const writeJson = (value, indent) =>
  JSON.stringify(
    value,
    (_, v) => (typeof v === 'bigint' ? (/** @type {any} */ (JSON).rawJSON?.(String(v)) ?? String(v)) : v),
    indent,
  );
