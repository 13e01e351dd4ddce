// The list of suggestions at the caret, and its keys. The focus stays in the text area. A list that opens
// during typing has no active option, so that Enter still begins a new line.

import { useEffect, useLayoutEffect, useRef, useState } from '../vendor/hooks.js';
import { plural, visible } from '../js/format.js';
import { html } from '../js/ui.js';
import { FUNCTIONS, TABLES, describe } from './catalog.js';
import { replace } from './field.js';
import { rectangleAt } from './highlight.js';
import { contextAt, suggestions } from './suggest.js';

/** @typedef {import('./catalog.js').Catalog} Catalog */
/** @typedef {import('./suggest.js').Context} Context */
/** @typedef {import('./suggest.js').Suggestion} Suggestion */

export const LIST_ID = 'suggestions';
/** @param {number} index */
export const optionId = (index) => `suggestion-${index}`;
/** Completion loads the columns of at most this many tables of a statement. */
const TABLES_MAX = 8;
/** In pixels, between the list and the edge of the window. */
const MARGIN = 8;

/** @param {{current: HTMLTextAreaElement}} field @param {Catalog} catalog */
export function useCompletion(field, catalog) {
  // `chosen` is the text of an option and not its index, because names that arrive later move the options.
  const [state, set] = useState(null);
  const found = useSuggestions(state?.context, catalog);
  const isTypedOut = !state?.isRequested && found.length === 1 && found[0].text === state.context.prefix;
  /** @type {Suggestion[]} */
  const options = isTypedOut ? [] : found;
  const chosen = options.findIndex(({ text }) => text === state.chosen);
  const active = chosen < 0 && options.length > 0 && state.isRequested ? 0 : chosen;
  const close = () => set(null);
  /** @param {boolean} isRequested */
  const open = (isRequested) => {
    const { value, selectionEnd: caret } = field.current;
    const context = contextAt(value, caret);
    const hasBegun = context && (context.from < caret || context.expects === 'member');
    set(context && (isRequested || hasBegun) ? { context, caret, isRequested } : null);
  };
  /** @param {Suggestion} option */
  const accept = ({ text }) => {
    replace(field.current, state.context, text);
    close();
  };
  /** @param {number} index */
  const choose = (index) => set({ ...state, chosen: options.at(index % options.length).text });
  /** @param {KeyboardEvent} e */
  const onkey = (e) => {
    if (e.isComposing) return;
    if (e.ctrlKey && e.key === ' ') open(true);
    else if (options.length === 0 || e.ctrlKey || e.metaKey || e.altKey || e.shiftKey) {
      if (['Enter', 'Escape'].includes(e.key)) close();
      return;
    } else if (e.key === 'Escape') close();
    else if (e.key === 'ArrowDown') choose(active + 1);
    else if (e.key === 'ArrowUp') choose(Math.max(active, 0) - 1);
    else if (e.key === 'Tab' || (e.key === 'Enter' && active >= 0)) accept(options[Math.max(active, 0)]);
    else return;
    e.preventDefault();
  };
  /** @param {InputEvent} e */
  const oninput = (e) => {
    const isTyped = e.inputType === 'insertText' && [...(e.data ?? '')].length === 1;
    if (isTyped || (state && e.inputType === 'deleteContentBackward')) open(false);
    else close();
  };
  const onselect = () => {
    const { selectionStart, selectionEnd } = field.current;
    if (state && (selectionStart !== state.caret || selectionEnd !== state.caret)) close();
  };
  const hint = options.length > 0 ? `. Tab inserts ${options[Math.max(active, 0)].name}.` : '';
  const status = hint || state?.isRequested ? plural(options.length, 'suggestion') + hint : '';
  return { options, active, status, from: state?.context.from, accept, close, onkey, oninput, onselect };
}

/** @param {{completion: ReturnType<typeof useCompletion>, drawn: {current: HTMLElement}}} props */
export function Suggestions({ completion: { options, active, from, accept }, drawn }) {
  const list = useRef(null);
  useLayoutEffect(() => {
    const place = () => {
      const { left, top, bottom } = rectangleAt(drawn.current, from);
      const { offsetWidth: width, offsetHeight: height, style } = list.current;
      style.left = `${Math.max(MARGIN, Math.min(left - MARGIN, innerWidth - width - MARGIN))}px`;
      style.top = `${bottom + height + MARGIN > innerHeight && top > height ? top - height : bottom}px`;
    };
    place();
    const stop = new AbortController();
    for (const event of ['scroll', 'resize']) addEventListener(event, place, { capture: true, signal: stop.signal });
    return () => stop.abort();
  });
  useLayoutEffect(() => {
    list.current.children[Math.max(active, 0)].scrollIntoView({ block: 'nearest' });
  }, [active, options.length]);
  /** @param {Suggestion} option @param {number} i */
  const draw = (option, i) =>
    html`<li id=${optionId(i)} class="typed" role="option" aria-selected=${String(i === active)} onClick=${() => accept(option)}>
      <span class="clip">${visible(option.name)}</span><span class="clip soft">${visible(option.detail)}</span>
    </li>`;
  /** @param {MouseEvent} e */
  const keepFocus = (e) => e.preventDefault();
  return html`<ul ref=${list} id=${LIST_ID} role="listbox" aria-label="Suggestions" tabindex="0" onMouseDown=${keepFocus}>
    ${options.map(draw)}
  </ul>`;
}

/** Requests the names that the context needs. @param {Context | undefined} context @param {Catalog} catalog */
function useSuggestions(context, catalog) {
  /** @param {string} statement */
  const names = (statement) => catalog.get(statement).entries.map(({ name }) => name);
  const tables = context ? names(TABLES) : [];
  const existing = context?.tables.filter((table) => tables.includes(table)) ?? [];
  const statements = existing.slice(0, TABLES_MAX).map(describe);
  useEffect(() => {
    if (context) [TABLES, FUNCTIONS, ...statements].forEach(catalog.need);
  });
  const columns = statements.flatMap((statement) => catalog.get(statement).entries);
  return context ? suggestions(context, { tables, columns, functions: names(FUNCTIONS) }) : [];
}
