// The list of tables beside the editor. A table loads its columns when it is opened.

import { useEffect, useMemo, useState } from '../vendor/hooks.js';
import { count, plural, visible } from '../js/format.js';
import { html } from '../js/ui.js';
import { TABLES, describe } from './catalog.js';
import { identifier } from './words.js';

/** @typedef {import('./catalog.js').Catalog} Catalog */
/** @typedef {{catalog: Catalog, oninsert: (text: string) => void}} Props */

/** The list draws this many tables at first, and this many more on request. */
const PAGE = 100;

/** @param {Props} props */
export function Tables({ catalog, oninsert }) {
  const [{ filter, limit }, show] = useState({ filter: '', limit: PAGE });
  useEffect(() => catalog.need(TABLES), [catalog]);
  const { phase, entries } = catalog.get(TABLES);
  const matching = useMemo(() => {
    const words = filter.toLowerCase().split(/\s+/);
    return entries.filter(({ name }) => words.every((word) => name.toLowerCase().includes(word)));
  }, [entries, filter]);
  const shown = matching.slice(0, limit);
  const part = matching.length < entries.length ? `${count(matching.length)} of ` : '';
  return html`<input
      type="search"
      aria-label="Filter tables"
      placeholder="Filter"
      spellcheck=${false}
      value=${filter}
      onInput=${(e) => show({ filter: e.target.value, limit: PAGE })}
    />
    <p class="spread soft">
      <span role="status">${phase === 'loaded' && part + plural(entries.length, 'table')}</span>
      <button class="quiet" onClick=${catalog.refresh}>Refresh</button>
    </p>
    <${Progress} catalog=${catalog} statement=${TABLES} noun="tables" />
    <ul class="entries" aria-label="Tables">
      ${shown.map(({ name }) => html`<${Table} key=${name} ...${{ name, catalog, oninsert }} />`)}
      ${
        matching.length > limit &&
        html`<li key="more tables">
          <button class="quiet" onClick=${() => show({ filter, limit: limit + PAGE })}>
            Show more (${count(matching.length - limit)} left)
          </button>
        </li>`
      }
    </ul>`;
}

/** @param {{catalog: Catalog, statement: string, noun: string}} props */
function Progress({ catalog, statement, noun }) {
  const { phase, error } = catalog.get(statement);
  if (phase === 'loaded') return null;
  if (phase === 'loading') return html`<p class="soft">Loading …</p>`;
  return html`<p class="banner" role="alert">
    The ${noun} could not be loaded: ${visible(error)}<br />
    <button class="text" onClick=${() => catalog.retry(statement)}>Try again</button>
  </p>`;
}

/** @param {Props & {name: string}} props */
function Table({ name, catalog, oninsert }) {
  const [isOpen, setOpen] = useState(false);
  const insert = () => oninsert(identifier(name));
  return html`<li>
    <div class="spread">
      <button class="entry clip" title=${name} aria-expanded=${String(isOpen)} onClick=${() => setOpen(!isOpen)}>
        ${visible(name)}
      </button>
      <button class="quiet small" aria-label=${`Insert ${name}`} onClick=${insert}>Insert</button>
    </div>
    ${isOpen && html`<${Columns} table=${name} catalog=${catalog} oninsert=${oninsert} />`}
  </li>`;
}

/** @param {Props & {table: string}} props */
function Columns({ table, catalog, oninsert }) {
  const statement = describe(table);
  useEffect(() => catalog.need(statement), [catalog]);
  const { phase, entries } = catalog.get(statement);
  const isEmpty = phase === 'loaded' && entries.length === 0;
  /** @param {import('./catalog.js').Entry} column */
  const draw = ({ name, type }) =>
    html`<button class="entry typed" title=${`Insert ${name} (${type})`} onClick=${() => oninsert(identifier(name))}>
      <span class="clip">${visible(name)}</span><span class="clip soft">${visible(type)}</span>
    </button>`;
  return html`<div class="columns" role="group" aria-label=${`Columns of ${table}`}>
    <${Progress} catalog=${catalog} statement=${statement} noun="columns" />
    ${isEmpty && html`<p class="soft">No columns: the topic is empty, or its values have no fields.</p>`}
    ${entries.map(draw)}
  </div>`;
}
