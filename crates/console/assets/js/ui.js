// The pieces that pages are made of. Text never becomes markup: everything goes through Preact's nodes.

import { h } from '../vendor/preact.js';
import { useEffect, useLayoutEffect, useRef, useState } from '../vendor/hooks.js';
import { signal } from '../vendor/signals.js';
import htm from '../vendor/htm.js';
import { clock, count, duration, moment, sized, span, utc } from './format.js';
import { here, settle, to } from './address.js';
import { ask, isOld, me } from './data.js';

export const html = htm.bind(h);

// ---- what a page tells the frame -------------------------------------------------------------------------------------

/** The command at the foot that gives the same answer as the page. */
export const commandLine = signal('');
/** Sets the title of the window and the command at the foot. @param {string} title @param {string} command */
export function usePage(title, command) {
  useEffect(() => {
    document.title = title === 'Ottla' ? title : `${title} · Ottla`;
  }, [title]);
  useEffect(() => {
    commandLine.value = command;
  }, [command]);
}

// ---- figures: the unit has a width of its own, so that the digits of a column stand under each other ------------------

export const Figure = ({ of: [number, unit], warn }) =>
  html`<span class=${warn ? 'fig warn' : 'fig'}>${number}<i>${unit}</i></span>`;
export const Bytes = ({ n }) => (n === null || n === undefined ? html`<${None} />` : html`<${Figure} of=${sized(n)} />`);
export const Span = ({ s, warn }) =>
  s === null || s === undefined ? html`<${None} />` : html`<${Figure} of=${span(s)} warn=${warn} />`;
export const None = () => html`<span class="fig soft">–<i></i></span>`;
/** A count, or a dash for what is not known. */
export const Count = ({ n, warn }) =>
  n === null || n === undefined
    ? html`<span class="soft">–</span>`
    : html`<span class=${warn ? 'warn' : null}>${count(n)}</span>`;

export const Time = ({ t, text }) =>
  t === null || t === undefined
    ? html`<span class="soft">–</span>`
    : html`<time datetime=${utc(t)} title=${utc(t)}>${text ?? moment(t)}</time>`;

/** Facts in one line: [label, value, 'warn'?]. */
export const Facts = ({ of }) =>
  html`<dl class="facts">
    ${of.filter(Boolean).map(
      ([name, value, mark]) =>
        html`<div key=${name}>
          <dt>${name}</dt>
          <dd class=${mark || null}>${value}</dd>
        </div>`,
    )}
  </dl>`;

// ---- states ---------------------------------------------------------------------------------------------------------

/** What a page says instead of its content. */
export const Blank = ({ title, text, children }) =>
  html`<div class="blank">
    <p>${title}</p>
    ${text && html`<p class="soft">${text}</p>`}${children}
  </div>`;

/** Rows that are not there yet. They appear after 150 ms, so that a quick answer does not flicker. */
export const Waiting = ({ rows = 6 }) =>
  html`<div class="waiting" role="status" aria-label="Loading">${Array.from({ length: rows }, () => html`<i></i>`)}</div>`;

/** The lines above a page: what failed, when it is tried again, which brokers are silent. */
export function Notices({ from }) {
  const { error, data, at, retry, again } = from;
  const [, tick] = useState(0);
  useEffect(() => {
    if (!retry) return undefined;
    const beat = setInterval(() => tick((n) => n + 1), 1000);
    return () => clearInterval(beat);
  }, [retry]);
  const missing = data?.missing ?? [];
  if (error && error.status !== 401 && (data || retry)) {
    const wait = Math.max(0, Math.round((retry - Date.now()) / 1000));
    return html`<p class="banner" role="status">
      <b>${error.says}. </b>${data && `The metrics are ${duration(Math.max(1, Math.round((Date.now() - at) / 1000)))} old. `}
      ${retry > 0 && html`${wait > 0 ? `Next attempt in ${wait} s. ` : 'Trying again. '}<button class="text" onClick=${again}>Try now</button>`}
    </p>`;
  }
  if (isOld(data) && missing.length === 0)
    return html`<p class="soft" role="status">The metrics are ${duration(data.age / 1000)} old. New ones are being requested.</p>`;
  return missing.length > 0
    ? html`<p class="banner" role="status">
        <b>${missing.length === 1 ? `Broker ${missing[0]} does` : `Brokers ${missing.join(', ')} do`} not answer. </b>The figures
        are without ${missing.length === 1 ? 'it' : 'them'}.
      </p>`
    : null;
}

/** What stands in place of a page whose data was refused: what, why, and the command that helps. */
export function Problem({ error, what, children }) {
  // Notices shows what is tried again by itself.
  if (error.status === 0 || error.status === 401 || error.status >= 500) return null;
  const title =
    error.status === 403 ? `${what} cannot be shown` : error.status === 404 ? `${what} does not exist` : `${what}: ${error.name}`;
  return html`<${Blank}
    title=${title}
    text=${title.endsWith('exist') && error.says.startsWith('There is no') ? null : error.says}
  >
    ${error.do && html`<${Command} text=${error.do} small />`}${children}
  <//>`;
}

// ---- controls ---------------------------------------------------------------------------------------------------------

export const Choice = ({ name, options, value, onpick }) =>
  html`<fieldset class="choice">
    <legend class="unseen">${name}</legend>
    ${Object.entries(options).map(
      ([key, label]) =>
        html`<label key=${key}
          ><input type="radio" name=${name} value=${key} checked=${key === value} onChange=${() => onpick(key)} /><span
            >${label}</span
          ></label
        >`,
    )}
  </fieldset>`;

/** A filter whose text stands in the address, with the other words that a new filter removes. */
export function Filter({ label, placeholder = 'Filter', wide }) {
  const value = here.value.query.get('q') ?? '';
  const timer = useRef(0);
  const field = useRef(null);
  useLayoutEffect(() => {
    if (field.current && document.activeElement !== field.current) field.current.value = value;
  }, [value]);
  useEffect(() => () => clearTimeout(timer.current), []);
  const type = (e) => {
    const text = e.target.value;
    clearTimeout(timer.current);
    timer.current = setTimeout(() => settle({ q: text }), 60);
  };
  return html`<input
    ref=${field}
    type="search"
    class=${wide ? 'wide' : null}
    placeholder=${placeholder}
    aria-label=${label}
    data-filter
    spellcheck=${false}
    autocomplete="off"
    defaultValue=${value}
    onInput=${type}
  />`;
}

/** Links that show only some rows. options: [word of the address, label, count, 'warn'?] */
export function Only({ label, options, children }) {
  const { parts, query } = here.value;
  const now = query.get('only') ?? '';
  const words = Object.fromEntries(query);
  return html`<nav class="only" aria-label=${label}>
    ${options.map(
      ([word, name, n, mark]) =>
        html`<a key=${word} href=${to(parts, { ...words, only: word })} aria-current=${now === word ? 'true' : null}
          >${name}${n !== undefined && html` <span class=${mark ?? 'soft'}>${count(n)}</span>`}</a
        >`,
    )}
    ${children}
  </nav>`;
}

/** The order of a list from the address, such as sort=-rate, and what a click on a head does. @param {string} or */
export function useSort(or) {
  const word = here.value.query.get('sort') ?? or;
  const desc = word.startsWith('-');
  return {
    word,
    sort: { by: desc ? word.slice(1) : word, desc },
    onsort: (by, down) => settle({ sort: `${down ? '-' : ''}${by}` === or ? null : `${down ? '-' : ''}${by}` }),
  };
}

// ---- commands, copying, short messages ----------------------------------------------------------------------------------

/** @type {{value: {text: string, action?: [string, () => void]} | null}} */
export const said = signal(null);
let saying;
/** A line that goes by itself and is read out. It may have one action, such as undo.
 * @param {string} text @param {[string, () => void]} [action] */
export function say(text, action) {
  clearTimeout(saying);
  said.value = { text, action };
  saying = setTimeout(
    () => {
      said.value = null;
    },
    action ? 12000 : 3000,
  );
}
/** @param {string} text @param {string} [words] */
export async function copy(text, words = 'Copied') {
  try {
    await navigator.clipboard.writeText(text);
    say(words);
  } catch {
    say('The browser did not allow copying');
  }
}

export const Command = ({ text, small }) =>
  html`<div class=${small ? 'command small' : 'command'}>
    <span class="prompt" aria-hidden="true">$</span>
    <code tabindex="0" role="group" aria-label="The same on the command line"
      >${small ? text.split(' ').map((word) => html`<span>${word}</span> `) : text}</code
    >
    <button class="quiet" onClick=${() => copy(text, 'Command copied')}>
      Copy${!small && html`<kbd aria-hidden="true">c</kbd>`}
    </button>
  </div>`;

// ---- dialogs ------------------------------------------------------------------------------------------------------------

/** A modal dialog. Esc, a click outside and the back button close it, and the focus returns to where it was. */
export function Dialog({ title, wide, onclose, class: more, children }) {
  const box = useRef(null);
  useLayoutEffect(() => {
    const before = document.activeElement;
    box.current.showModal();
    return () => before instanceof HTMLElement && before.isConnected && before.focus();
  }, []);
  return html`<dialog
    ref=${box}
    class=${[wide && 'wide', more].filter(Boolean).join(' ') || null}
    aria-label=${title}
    onClose=${onclose}
    onClick=${(e) => e.target === box.current && onclose()}
  >
    <header>
      <h2 tabindex="-1">${title}</h2>
      <button class="quiet" onClick=${onclose}>Close<kbd aria-hidden="true">esc</kbd></button>
    </header>
    ${children}
  </dialog>`;
}

/**
 * A change that shows its result first. `request` is what is sent with `dry_run`; the answer has a `plan`, and applying
 * sends exactly this plan. If the cluster has changed since, the server answers with a new plan, which is shown instead.
 * @param {string} path @param {object | null} request @param {string} [method]
 */
export function usePlan(path, request, method = 'POST') {
  const [state, set] = useState({ of: '', plan: null, error: null, changed: false, busy: false });
  const text = JSON.stringify(request);
  useEffect(() => {
    if (!request) return undefined;
    const end = new AbortController();
    const timer = setTimeout(async () => {
      try {
        const plan = await ask(method === 'DELETE' ? `${path}?dry_run=1` : path, {
          method,
          body: method === 'DELETE' ? undefined : { dry_run: true, ...request },
          signal: end.signal,
        });
        set({ of: text, plan, error: null, changed: false, busy: false });
      } catch (error) {
        if (!end.signal.aborted) set({ of: text, plan: null, error, changed: false, busy: false });
      }
    }, 120);
    return () => {
      clearTimeout(timer);
      end.abort();
    };
  }, [path, text, method]);
  /** Applies what is shown. Resolves to the answer, or to null if it was refused. */
  const apply = async () => {
    set((s) => ({ ...s, busy: true }));
    try {
      const id = state.plan?.plan;
      return (
        (await (method === 'DELETE'
          ? ask(`${path}?plan=${encodeURIComponent(id ?? '')}`, { method })
          : ask(path, { method, body: id ? { plan: id } : request }))) ?? {}
      );
    } catch (error) {
      set((s) => ({ ...s, plan: error.plan ?? s.plan, error: error.plan ? null : error, changed: Boolean(error.plan), busy: false }));
      return null;
    }
  };
  // Until the plan for what is typed now is there, nothing can be applied.
  return { ...state, busy: state.busy || state.of !== text, apply };
}

/** What a dialog says when its request was refused. */
export const Refusal = ({ error, changed }) =>
  changed
    ? html`<p class="banner" role="alert"><b>The cluster has changed since. </b>This is what would happen now.</p>`
    : error
      ? html`<p class="banner" role="alert">
          <b>${error.name}. </b>${error.says}.${error.do && html` <code>${error.do}</code>`}
        </p>`
      : null;

const whyNot = (why = 'You lack the permission to do this') => (me.value?.read_only ? 'The console of this broker is read only' : why);
/** A button for a change, which says why it cannot be used. */
export const Act = ({ may = true, why, onClick, children, class: more }) =>
  html`<button class=${more} disabled=${!may} title=${may ? null : whyNot(why)} onClick=${onClick}>
    ${children}
  </button>`;

/** The time of the page's figures, updated each second. */
export function Clock() {
  const [now, set] = useState(Date.now());
  useEffect(() => {
    const beat = setInterval(() => set(Date.now()), 1000);
    return () => clearInterval(beat);
  }, []);
  return html`<${Time} t=${now} text=${clock(now)} />`;
}
