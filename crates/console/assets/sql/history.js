// The list of scripts that the user has run in this browser.

import { useEffect, useState } from '../vendor/hooks.js';
import { plural, visible } from '../js/format.js';
import { Time, html } from '../js/ui.js';
import { clearHistory, historyOf } from './storage.js';

const PREVIEW_MAX = 200;

/** The list is read again when `lastRun` changes.
 * @param {{user: string, lastRun: object | undefined, onpick: (script: string) => void}} props */
export function History({ user, lastRun, onpick }) {
  const [entries, setEntries] = useState(() => historyOf(user));
  useEffect(() => setEntries(historyOf(user)), [user, lastRun]);
  const clear = () => {
    clearHistory(user);
    setEntries([]);
  };
  /** @param {import('./storage.js').Entry} entry */
  const draw = ({ script, at }) =>
    html`<li key=${script}>
      <button class="entry past" onClick=${() => onpick(script)}>
        <code>${visible(script.slice(0, PREVIEW_MAX))}</code><span class="soft"><${Time} t=${at} /></span>
      </button>
    </li>`;
  return html`<p class="spread soft">
      <span role="status">${plural(entries.length, 'script')}</span>
      <button class="quiet" onClick=${clear}>Clear history</button>
    </p>
    <ul class="entries" aria-label="History">${entries.map(draw)}</ul>
    <p class="soft small">This browser keeps the history. It leaves out scripts with passwords or other secrets.</p>`;
}
