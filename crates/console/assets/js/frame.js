// The frame: the list of places with their figures, the page, the command at the foot, the keys.

import { render } from '../vendor/preact.js';
import { effect, signal } from '../vendor/signals.js';
import { useEffect, useLayoutEffect, useRef, useState } from '../vendor/hooks.js';
import { ask, has, health, listPath, login, me, outdated, prime } from './data.js';
import { asked, go, here, to } from './address.js';
import { count } from './format.js';
import { Blank, Choice, Clock, Command, Dialog, Waiting, commandLine, copy, html, said, say } from './ui.js';
import { current } from './table.js';

/** place, name, key after g, the count of `health` that stands beside it */
const PLACES = [
  [
    ['', 'Overview', 'o', 'findings', 'overview'],
    ['topics', 'Topics', 't', 'topics'],
    ['groups', 'Groups', 'g', 'groups'],
    ['brokers', 'Brokers', 'b', 'brokers'],
    ['schemas', 'Schemas', 's', 'schemas'],
  ],
  [
    ['sql', 'SQL', 'q'],
    ['jobs', 'Jobs', 'j'],
  ],
  [
    ['transactions', 'Transactions', 'x', 'transactions'],
    ['mirrors', 'Mirrors', 'm'],
  ],
  [
    ['access', 'Access', 'a'],
    ['quotas', 'Quotas', 'u'],
    ['logs', 'Logs', 'l'],
  ],
];
const places = () => PLACES.map((group) => group.filter(([place, , , , as]) => has(as ?? place))).filter((g) => g.length > 0);

/** Which file draws an address, and what it asks first. */
function pageOf({ parts: [place = '', name, tab = 'messages'], query }) {
  const q = Object.fromEntries(query);
  if (place === '') return has('overview') ? ['overview', 'health'] : null;
  if (place === 'topics')
    if (name === undefined) return ['topics', listPath('topics', { q: q.q, only: q.only, sort: q.sort ?? '-rate' })];
    else
      return tab === 'messages'
        ? ['messages', `topics/${encodeURIComponent(name)}`]
        : ['topic', `topics/${encodeURIComponent(name)}`];
  if (place === 'groups')
    return name === undefined
      ? ['groups', listPath('groups', { q: q.q, only: q.only, sort: q.sort ?? '-need' })]
      : ['group', `groups/${encodeURIComponent(name)}`];
  if (place === 'schemas') return name === undefined ? ['schemas', null] : ['subject', null];
  if (place === 'mirrors') return name === undefined ? ['mirrors', 'links'] : null;
  if (place === 'sql') return name === undefined ? ['sql', null] : null;
  return ['brokers', 'jobs', 'transactions', 'access', 'quotas', 'logs'].includes(place) && name === undefined ? [place, place] : null;
}

// ---- theme -----------------------------------------------------------------------------------------------------------

const remembered = () => {
  try {
    return localStorage.getItem('theme') ?? 'auto';
  } catch {
    return 'auto';
  }
};
export const theme = signal(remembered());
effect(() => {
  document.documentElement.dataset.theme = theme.value;
  try {
    localStorage.setItem('theme', theme.value);
  } catch {
    // Private windows may not keep anything; the choice then lasts as long as the page.
  }
  document.dispatchEvent(new Event('theme'));
});
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => document.dispatchEvent(new Event('theme')));

// ---- the list of places ------------------------------------------------------------------------------------------------

/** What is open over the page: 'find', 'keys' or nothing. */
const over = signal('');
const menu = signal(false);

function figure(what) {
  const h = health.value;
  if (!h || !what) return ['', ''];
  if (what === 'findings') return [h.findings?.length || '', h.findings?.some((f) => f.level !== 'info') ? 'warn' : ''];
  const n = h.counts?.[what];
  if (n === undefined) return ['', ''];
  if (Array.isArray(n)) return n[0] === n[1] ? [count(n[1]), ''] : [`${n[0]} of ${n[1]}`, 'warn'];
  return [count(n), ''];
}

function Place({ place: [path, name, key, what] }) {
  const [n, mark] = figure(what);
  const on = (asked.value.parts[0] ?? '') === path;
  return html`<li>
    <a href=${to(path ? [path] : [])} aria-current=${on ? 'page' : null} title=${`g ${key}`}>
      ${name}<span class=${`figure ${mark}`}>${n}</span>
    </a>
  </li>`;
}

function Rail() {
  const who = me.value;
  const leave = async () => {
    try {
      await ask('logout', { method: 'POST' });
    } catch {
      say('The logout has failed, so you are still logged in. Try again');
      return;
    }
    me.value = null;
    login.value = true;
  };
  return html`<header id="rail" class=${menu.value ? 'open' : null}>
    <div class="brand">
      <a href="/ui/" class="name">Ottla</a><span class="soft clip">${who?.cluster}</span>
      <button
        class="menu quiet"
        aria-expanded=${String(menu.value)}
        onClick=${() => {
          menu.value = !menu.value;
        }}
      >
        ${menu.value ? 'Close' : 'Menu'}
      </button>
    </div>
    <button
      class="find"
      onClick=${() => {
        over.value = 'find';
      }}
    >
      Go to<kbd aria-hidden="true">ctrl k</kbd>
    </button>
    <nav aria-label="Places">
      ${places().map(
        (group) =>
          html`<ul>
            ${group.map((p) => html`<${Place} key=${p[0]} place=${p} />`)}
          </ul>`,
      )}
    </nav>
    <div class="settings">
      ${who?.read_only && html`<span class="soft">Read only</span>`}
      <${Choice}
        name="Theme"
        options=${{ auto: 'Auto', light: 'Light', dark: 'Dark' }}
        value=${theme.value}
        onpick=${(v) => {
          theme.value = v;
        }}
      />
      <button
        class="quiet"
        onClick=${() => {
          over.value = 'keys';
        }}
      >
        Keys<kbd aria-hidden="true">?</kbd>
      </button>
      ${who?.login && html`<button class="quiet" title=${who.user} onClick=${leave}>Log out ${who.user.replace(/^User:/, '')}</button>`}
    </div>
  </header>`;
}

const Foot = () =>
  html`<footer id="foot">
    ${commandLine.value ? html`<${Command} text=${commandLine.value} />` : html`<span class="command"></span>`}
    <span class="served">
      ${outdated.value && html`<a class="warn" href=${location.href} target="_self">The brokers were updated: reload this page</a>`}
      ${me.value?.broker !== undefined && html`<span>broker ${me.value.broker}, version ${me.value.version}</span>`}<${Clock} />
    </span>
  </footer>`;

// ---- the page ------------------------------------------------------------------------------------------------------------

const Nowhere = () => {
  document.title = 'Ottla';
  return html`<h1>Nothing here</h1>
    <${Blank} title="There is no page at this address." text="It may belong to a newer version."
      ><p><a href="/ui/">Overview</a></p><//
    >`;
};

/** The old page stays until the data of the new one is there, but at most 150 ms. */
function Page() {
  const [shown, show] = useState(null);
  const main = useRef(null);
  const first = useRef(true);
  const place = asked.value.parts.join('\u0000');
  useLayoutEffect(() => {
    let late = false;
    const next = pageOf(asked.value);
    const load = async () => {
      if (!next) return { draw: Nowhere, place };
      const [module] = await Promise.all([
        import(`../pages/${next[0]}.js`),
        next[1] ? Promise.race([prime(next[1]), new Promise((done) => setTimeout(done, 150))]) : null,
      ]);
      return { draw: module.default, place };
    };
    const done = (page) => {
      if (late) return;
      show(page);
      here.value = asked.value;
    };
    load().then(done, () => done({ draw: Unloaded, place }));
    menu.value = false;
    return () => {
      late = true;
    };
  }, [place]);
  useEffect(() => {
    if (!shown) return;
    main.current.scrollTop = 0;
    if (!first.current) main.current.focus({ preventScroll: true });
    first.current = false;
  }, [shown?.place]);
  return html`<main id="page" ref=${main} tabindex="-1">
    ${shown ? html`<${shown.draw} key=${shown.place} />` : html`<${Waiting} />`}
  </main>`;
}
const Unloaded = () =>
  html`<h1>This page could not be loaded</h1>
    <${Blank} title="The broker did not respond, or it was updated since the console was opened."
      ><p><button onClick=${() => location.reload()}>Reload</button></p><//
    >`;

// ---- login -----------------------------------------------------------------------------------------------------------------

function Login() {
  const [error, fail] = useState('');
  const enter = async (e) => {
    e.preventDefault();
    const { user, password } = Object.fromEntries(new FormData(e.target));
    try {
      await ask('login', { method: 'POST', body: { user, password } });
      await start();
    } catch (refused) {
      fail(refused.says);
    }
  };
  return html`<main id="page" class="login">
    <h1>Log in to Ottla</h1>
    <p class="soft">With a user of the cluster, as for the Kafka listeners.</p>
    <form class="form" onSubmit=${enter}>
      <label>User<input name="user" autocomplete="username" required autofocus /></label>
      <label>Password<input name="password" type="password" autocomplete="current-password" required /></label>
      ${error && html`<p class="bad" role="alert">${error}</p>`}
      <p class="actions"><button class="do">Log in</button></p>
    </form>
  </main>`;
}

// ---- go to: everything that has a name ----------------------------------------------------------------------------------------

function Find() {
  const [hits, found] = useState([]);
  const [at, choose] = useState(0);
  const asked = useRef(0);
  const close = () => {
    over.value = '';
  };
  const look = async (text) => {
    const turn = ++asked.current;
    const word = text.trim().toLowerCase();
    const near = places()
      .flat()
      .filter(([, name]) => name.toLowerCase().includes(word))
      .map(([path, name]) => [name, 'page', to(path ? [path] : [])]);
    found(near.slice(0, 12));
    choose(0);
    const list = async (kind, of) =>
      !has(of)
        ? []
        : (await ask(`${of}?q=${encodeURIComponent(word)}&limit=8`).catch(() => ({ rows: [] }))).rows.map((r) => [
            r.name,
            kind,
            to([of, r.name]),
          ]);
    const more = word ? await Promise.all([list('topic', 'topics'), list('group', 'groups')]) : [];
    const broker = /^(?:broker )?(\d+)$/.exec(word);
    if (turn !== asked.current) return;
    const starts = ([name]) => (name.toLowerCase().startsWith(word) ? 0 : 1);
    const all = [
      ...(broker ? [[`Broker ${broker[1]}`, 'broker', to(['brokers'], { at: broker[1] })]] : []),
      ...near,
      ...more.flat(),
    ];
    found(all.sort((a, b) => starts(a) - starts(b)).slice(0, 12));
  };
  useEffect(() => {
    look('');
  }, []);
  const key = (e) => {
    if (e.key === 'ArrowDown' || e.key === 'ArrowUp') {
      choose(Math.max(0, Math.min(hits.length - 1, at + (e.key === 'ArrowDown' ? 1 : -1))));
      e.preventDefault();
    }
    if (e.key === 'Enter' && hits[at]) {
      close();
      go(hits[at][2]);
    }
  };
  return html`<${Dialog} title="Go to" class="goto" onclose=${close}>
    <input
      type="text"
      role="combobox"
      aria-expanded="true"
      aria-controls="found"
      aria-activedescendant=${hits[at] ? `hit${at}` : null}
      aria-label="Name of a topic, group or broker"
      placeholder="Topic, group, broker"
      autocomplete="off"
      spellcheck=${false}
      autofocus
      onInput=${(e) => look(e.target.value)}
      onKeyDown=${key}
    />
    <div class="found" role="listbox" id="found" aria-label="Found">
      ${hits.map(
        ([name, kind, href], i) =>
          html`<a
            key=${href}
            href=${href}
            role="option"
            id=${`hit${i}`}
            aria-selected=${String(i === at)}
            tabindex="-1"
            onClick=${close}
            ><span class="clip">${name}</span><span class="soft">${kind}</span></a
          >`,
      )}
    </div>
  <//>`;
}

// ---- keys -----------------------------------------------------------------------------------------------------------------------

const KEYS = [
  ['/', 'filter; ↓ goes to the rows'],
  ['ctrl k', 'go to anything by name'],
  ['j  k', 'next, previous row'],
  ['enter', 'open the row'],
  ['esc', 'close what is open'],
  ['c', 'copy the command of this page'],
  ['l', 'live view of records on, off'],
  ['u', 'one level up'],
  ['?', 'these keys'],
];
const KeyList = ({ of }) =>
  html`<dl>
    ${of.map(
      ([k, what]) =>
        html`<div>
          <dt>${k.split(/ {2}/).map((x) => html`<kbd>${x}</kbd>`)}</dt>
          <dd>${what}</dd>
        </div>`,
    )}
  </dl>`;
const Keys = () =>
  html`<${Dialog}
    title="Keys"
    onclose=${() => {
      over.value = '';
    }}
  >
    <div class="keys">
      <${KeyList} of=${KEYS} /><${KeyList}
        of=${places()
          .flat()
          .map(([, name, k]) => [`g  ${k}`, name])}
      />
    </div>
  <//>`;

const typing = (e) =>
  e.target instanceof Element && e.target.matches('input:not([type=radio], [type=checkbox]), textarea, select');
/** @param {string} selector @returns {HTMLElement | null} */
const control = (selector) => document.querySelector(selector);
const ACTS = {
  '/': () => {
    const field = control('[data-filter]');
    if (field) field.focus();
    else over.value = 'find';
  },
  '?': () => {
    over.value = 'keys';
  },
  c: () => commandLine.value && copy(commandLine.value, 'Command copied'),
  j: () => current?.step(1),
  k: () => current?.step(-1),
  l: () => control('[data-live]')?.click(),
  u: () => {
    const { parts } = here.value;
    go(to(parts.slice(0, parts.length > 2 ? parts.length - 2 : -1)));
  },
  Escape: () => control('[data-close]')?.click(),
};
let gone = -Infinity;
document.addEventListener('keydown', (e) => {
  const open = document.querySelector('dialog[open]') !== null;
  if ((e.ctrlKey || e.metaKey) && e.key === 'k') {
    e.preventDefault();
    if (!open) over.value = 'find';
    return;
  }
  if (e.key === 'ArrowDown' && e.target instanceof Element && e.target.matches('[data-filter]')) {
    e.preventDefault();
    current?.step(1);
    return;
  }
  if (e.ctrlKey || e.metaKey || e.altKey || typing(e) || open || !me.value) return;
  const place =
    e.timeStamp - gone < 1200 &&
    places()
      .flat()
      .find(([, , key]) => key === e.key);
  gone = -Infinity;
  if (place) {
    e.preventDefault();
    go(to(place[0] ? [place[0]] : []));
  } else if (e.key === 'g') gone = e.timeStamp;
  else if (ACTS[e.key]) {
    e.preventDefault();
    ACTS[e.key]();
  }
});

// ---- start ------------------------------------------------------------------------------------------------------------------------

const Saying = () =>
  html`<div class="say" role="status" hidden=${!said.value}>
    ${said.value?.text}${said.value?.action && html`<button class="text" onClick=${said.value.action[1]}>${said.value.action[0]}</button>`}
  </div>`;

function Console() {
  if (login.value) return html`<${Login} />`;
  if (!me.value) return null;
  return html`<a class="skip" href="#page">Skip to the page</a><${Rail} /><${Page} /><${Foot} /><${Saying} />
    ${over.value === 'find' && html`<${Find} />`}${over.value === 'keys' && html`<${Keys} />`}`;
}

let beat = 0;
async function start() {
  me.value = await ask('me');
  login.value = false;
  // The overview asks for itself.
  const look = () =>
    has('overview') &&
    asked.value.parts.length > 0 &&
    ask('health').then(
      (h) => {
        health.value = h;
      },
      () => {},
    );
  look();
  clearInterval(beat);
  beat = setInterval(() => document.visibilityState === 'visible' && me.value && look(), 5000);
}
// The code of the first page is loaded while the user is looked up. The page reports a failure.
const [firstFile] = pageOf(asked.value) ?? [];
if (firstFile) import(`../pages/${firstFile}.js`).catch(() => {});
render(html`<${Console} />`, document.body);
start().catch((error) => {
  if (!login.value)
    render(
      html`<main id="page" class="login">
        <h1>Ottla</h1>
        <${Blank} title=${error.says}
          ><p><button onClick=${() => location.reload()}>Try again</button></p><//
        >
      </main>`,
      document.body,
    );
});
