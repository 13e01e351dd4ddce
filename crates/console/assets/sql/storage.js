// The draft and the history of each user, in the browser's local storage. A script that seems to contain a
// secret is left out as a whole: in a script with a syntax error, the end of the secret cannot be found.

/** `at` is in milliseconds since 1970. @typedef {{script: string, at: number}} Entry */

export const ENTRIES_MAX = 50;
/** With this limit, a history takes at most a fifth of the storage that browsers allow. */
export const SCRIPT_MAX = 20000;

/** This has to match each option that `is_secret` in the crate `input` matches. */
const KEY = /(password|secret|token|header|jaas|user-info|keystore\.key|api[_.-]?key|credential)/.source;
const SECRETS = [
  new RegExp(`'[^'\\n]{0,200}${KEY}[^'\\n]{0,200}'\\s*=`, 'i'),
  // An option with wrong quotes, without its equals sign, or with a comment before that.
  new RegExp(`${KEY}[\\w.-]{0,200}(\\s*=|['"\`]\\s*([=:'"]|--|/\\*))`, 'i'),
  /:\/\/[^\s'/]*@|[?&](key|sig|signature|auth)=/i,
];

/** @param {string} script */
export const hasSecret = (script) => SECRETS.some((pattern) => pattern.test(script));

/** @param {string} user */
export const draftOf = (user) => get(`sql ${user}`);
/** @param {string} user @param {string} script */
export const storeDraft = (user, script) => set(`sql ${user}`, hasSecret(script) ? '' : script);

/** Newest first. @param {string} user @returns {Entry[]} */
export function historyOf(user) {
  /** @param {Entry | null} entry */
  const isValid = (entry) => typeof entry?.script === 'string' && new Date(entry.at).getTime() === entry.at;
  try {
    return JSON.parse(get(historyKey(user))).filter(isValid);
  } catch {
    return [];
  }
}

/**
 * @param {string} user @param {Entry} entry
 * @param {string} source The whole text of the editor. A selection may contain a secret without its key.
 */
export function addToHistory(user, entry, source) {
  if (entry.script.length > SCRIPT_MAX || hasSecret(source)) return;
  const others = historyOf(user).filter(({ script }) => script !== entry.script);
  set(historyKey(user), JSON.stringify([entry, ...others].slice(0, ENTRIES_MAX)));
}

/** @param {string} user */
export const clearHistory = (user) => set(historyKey(user), '[]');

/** @param {string} user */
const historyKey = (user) => `sql-history ${user}`;

/** @param {string} key */
function get(key) {
  try {
    return localStorage.getItem(key) ?? '';
  } catch {
    return '';
  }
}

/** @param {string} key @param {string} value */
function set(key, value) {
  try {
    localStorage.setItem(key, value);
  } catch {
    // The editor also works if the storage is disabled or full.
  }
}
