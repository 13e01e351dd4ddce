// Where is my message, and who has read it?

import { useEffect, useRef, useState } from '../vendor/hooks.js';
import { go, here, settle, withQuery } from '../js/address.js';
import { has, me, useData } from '../js/data.js';
import { DAY, HOUR, bytes, clock, count, day, parseTime, plural, shell, writeJson } from '../js/format.js';
import { Act, Blank, Command, Problem, Time, html, say, usePage } from '../js/ui.js';
import { Clocks } from '../js/charts.js';
import { consume } from '../js/command.js';
import { FILES, write } from '../js/export.js';
import { Import } from '../js/import.js';
import { Table } from '../js/table.js';
import { TopicHead, useTopic } from '../js/topic.js';
import { Produce } from '../js/produce.js';
import { PAGE, useRecords, useTail } from '../js/reading.js';
import { Detail, Plain, Preview, leaf, short } from '../js/record.js';

// ---- the timeline --------------------------------------------------------------------------------------------------------

/** All that is kept, on one line: how much was written when, how far a search has come, where it found something. */
function Timeline({ name, at, q, found }) {
  const { data } = useData(`topics/${encodeURIComponent(name)}/timeline?points=180`, 60000);
  const [over, point] = useState(null);
  const plot = useRef(null);
  if (!data || data.records.length === 0 || data.to <= data.from) return null;
  const { from, to: until, records } = data;
  const x = (t) => ((t - from) / (until - from)) * 1000;
  const most = Math.max(1, ...records);
  const then = (e) => {
    const box = plot.current.getBoundingClientRect();
    return Math.round(from + ((e.clientX - box.left) / box.width) * (until - from));
  };
  const begin = Number(at) > 1e12 ? Number(at) : null;
  const reach =
    q && found.back
      ? [Math.max(0, Math.min(x(found.back), x(begin ?? until))), Math.max(x(found.back), x(begin ?? until))]
      : null;
  return html`<div class="timeline">
    <svg
      ref=${plot}
      viewBox="0 0 1000 100"
      preserveAspectRatio="none"
      role="img"
      aria-label=${`Records from ${day(from)} to now`}
      onPointerMove=${(e) => point(then(e))}
      onPointerLeave=${() => point(null)}
      onClick=${(e) => go(withQuery({ at: then(e), live: null, r: null }))}
    >
      <g class="bars">
        ${records.map((n, i) => html`<rect x=${(i / records.length) * 1000} width=${1000 / records.length - 1.2} y=${100 - (n / most) * 92} height=${(n / most) * 92} />`)}
      </g>
      ${reach && html`<rect class="searched" x=${reach[0]} width=${Math.max(3, reach[1] - reach[0])} y="0" height="100" />`}
      ${q && found.rows.length < 60 && found.rows.map((r) => html`<rect class="hit" x=${x(r.t) - 1} width="2" y="0" height="100" />`)}
      ${begin && html`<rect class="hit" x=${x(begin) - 1} width="2" y="0" height="100" />`}
    </svg>
    <${Clocks} from=${from} to=${until} times=${8}><span class="last">now</span><//>
    ${over && html`<span class="soft over">${day(over)} ${clock(over).slice(0, 5)}: click to read from here</span>`}
  </div>`;
}

// ---- the page --------------------------------------------------------------------------------------------------------------

const STARTS = { '': 'Newest first', oldest: 'From the beginning' };
/** Where reading begins: a few common places, and a field for a time or an offset. */
function Where({ at }) {
  const [typing, type] = useState(false);
  const own = at && !STARTS[at];
  const pick = (e) => {
    const v = e.target.value;
    if (v === 'other') type(true);
    else if (v !== 'own') go(withQuery({ at: v.startsWith('-') ? Date.now() + Number(v) : v, r: null, live: null }));
  };
  const enter = (e) => {
    if (e.key === 'Escape') type(false);
    if (e.key !== 'Enter') return;
    const text = e.target.value.trim();
    const t = parseTime(text) ?? (/^\d+$/.test(text) ? Number(text) : null);
    if (t === null) return say('A time such as 14:46, 2026-12-17 14:46:05 or -20min, or an offset');
    type(false);
    return go(withQuery({ at: t, r: null, live: null }));
  };
  if (typing)
    return html`<input
      class="where"
      placeholder="14:46, -20min, offset"
      aria-label="A time such as 14:46 or -20min, or an offset"
      autofocus
      onKeyDown=${enter}
      onBlur=${() => type(false)}
    />`;
  return html`<select aria-label="Where to begin" value=${own ? 'own' : at} onChange=${pick}>
    ${Object.entries(STARTS).map(([v, l]) => html`<option value=${v}>${l}</option>`)}
    ${own && html`<option value="own">${Number(at) > 1e12 ? `From ${clock(Number(at))}` : `From offset ${count(Number(at))}`}</option>`}
    <option value=${String(-HOUR)}>1 h ago</option>
    <option value=${String(-DAY)}>1 day ago</option>
    <option value="other">A time or an offset …</option>
  </select>`;
}

const idOf = (r) => `${r.p}-${r.o}`;

export default function Messages() {
  const [, name] = here.value.parts;
  const { query } = here.value;
  const [at, p, q] = ['at', 'p', 'q'].map((k) => query.get(k) ?? '');
  const live = query.has('live');
  const columns = (query.get('cols') ?? '').split(',').filter(Boolean);
  const asked = [...q.matchAll(/(?:^|\s)([\w.]+)[=<>]/g)]
    .map(([, path]) => path)
    .filter((path) => !path.startsWith('header.') && !columns.includes(path));
  const topic = useTopic();
  const t = topic.data;
  const reads = Boolean(t) && t.may?.read !== false;
  const found = useRecords(name, { at, p, q }, reads && !live);
  const { tail, reading } = useTail(name, { p, q }, reads && live);
  const rows = tail?.rows ?? found.rows;
  const command = {
    topic: name,
    at,
    p,
    q,
    live,
    limit: PAGE,
    partitions: t?.partitions,
    back: found.back,
    schema: rows.some((r) => r.schema),
  };
  usePage(name, topic.error && !t ? `ottla topic describe ${shell(name)}` : consume(command));
  const selected = query.get('r');
  const table = [
    { label: 'Time', width: 112, cell: (r) => clock(r.t, true) },
    { label: 'Partition', width: 76, align: 'r', from: 'mid', cell: (r) => r.p },
    { label: 'Offset', width: 108, align: 'r', from: 'mid', cell: (r) => count(r.o) },
    { label: 'Key', width: 138, from: 'mid', cell: (r) => html`<span class="mono"><${Plain} of=${r.key} /></span>` },
    ...[...columns, ...asked].map((path) => ({
      label: path,
      width: Math.max(96, path.length * 7.4 + 20),
      cell: (r) => html`<span class="mono">${cell(r, path)}</span>`,
    })),
    { label: 'Value', cell: (r) => html`<${Preview} value=${r.value} />` },
    { label: 'Size', width: 70, align: 'r', from: 'wide', cell: (r) => bytes(r.bytes) },
  ];
  return html`<div class="full">
    <${TopicHead} topic=${topic} />
    ${t && !reads && html`<${Problem} error=${{ status: 403, says: `${me.value.user} lacks Read on Topic ${name}`, do: `ottla acl add --user ${shell(me.value.user.replace(/^User:/, ''))} --operation read --topic ${shell(name)}` }} what="Its records" />`}
    ${
      reads &&
      html`<div class="bar">
          <${Where} key=${at} at=${at} />
          <select aria-label="Partition" value=${p} onChange=${(e) => go(withQuery({ p: e.target.value, r: null }))}>
            <option value="">All partitions</option>
            ${Array.from({ length: t.partitions }, (_, n) => html`<option value=${String(n)}>Partition ${n}</option>`)}
          </select>
          <${Search} q=${q} />
          <button
            data-live
            aria-pressed=${String(live)}
            onClick=${() => go(withQuery({ live: live ? null : 1, at: null, r: null }))}
          >
            Live<kbd aria-hidden="true">l</kbd>
          </button>
          <select
            class="end"
            aria-label="Export the records of the list"
            disabled=${rows.length === 0}
            value=""
            onChange=${(e) => {
              // In the order of writing, so that an import writes them alike.
              save(name, live || !at ? rows.toReversed() : rows, e.target.value);
              e.target.value = '';
            }}
          >
            <option value="">Export …</option>
            <option value="json">JSON lines</option>
            <option value="csv">CSV</option>
          </select>
          <${Act}
            class="quiet"
            may=${t.may?.write && !me.value.read_only}
            why=${`You lack Write on Topic ${name}`}
            onClick=${() => settle({ produce: 1 })}
            >Produce<//
          >
          <${Act}
            class="quiet"
            may=${t.may?.write && !me.value.read_only}
            why=${`You lack Write on Topic ${name}`}
            onClick=${() => settle({ import: 1 })}
            >Import<//
          >
        </div>
        ${!live && has('topics/timeline') && html`<${Timeline} name=${name} at=${at} q=${q} found=${found} />`}
        <p class="status" role="status">
          ${live ? html`<${Came} tail=${tail} />` : html`<${Found} ...${found} at=${at} p=${p} q=${q} /><${Lacks} ...${found} />`}
        </p>
        ${!live && found.error && html`<p class="banner" role="alert"><b>${found.error.says}. </b><button class="text" onClick=${() => go(withQuery({}))}>Try again</button></p>`}
        <div class="split">
          ${
            rows.length === 0 && !found.busy && !live
              ? html`<${NoRecords} name=${name} q=${q} at=${at} p=${p} more=${found.more} />`
              : html`<${Table}
                  label="Records"
                  long
                  columns=${table}
                  rows=${rows}
                  id=${idOf}
                  href=${(r) => withQuery({ r: idOf(r) })}
                  mark=${(r) => (idOf(r) === selected ? 'here' : null)}
                  onfocus=${(r) => here.value.query.has('r') && settle({ r: idOf(r) })}
                  onscroll=${(top) => {
                    reading.current = top > 40;
                  }}
                  onview=${(_, until) => !q && until >= rows.length && rows.length < 20000 && found.more && found.further()}
                />`
          }
          ${selected && html`<${Detail} key=${selected} name=${name} at=${selected} row=${rows.find((r) => idOf(r) === selected)} columns=${columns} may=${t.may?.write && !me.value.read_only} />`}
        </div>
        ${query.has('produce') && html`<${Produce} name=${name} again=${query.get('produce')} />`}
        ${query.has('import') && html`<${Import} name=${name} />`}`
    }
  </div>`;
}
function cell(r, path) {
  const v = leaf(r.value?.json, path);
  return v === undefined ? '' : typeof v === 'string' ? short(v) : short(writeJson(v));
}

/** Searching may be expensive, so it begins with Enter and not with each letter. */
function Search({ q }) {
  const field = useRef(null);
  useEffect(() => {
    field.current.value = q;
  }, [q]);
  const enter = (e) => e.key === 'Enter' && e.target.value !== q && go(withQuery({ q: e.target.value, r: null }));
  return html`<input
    ref=${field}
    type="search"
    class="wide mono"
    data-filter
    defaultValue=${q}
    placeholder="Text, key:customer-27, method=WALLET, amount>500"
    aria-label="Filter records"
    spellcheck=${false}
    autocomplete="off"
    onKeyDown=${enter}
    onSearch=${(e) => e.target.value === '' && q && go(withQuery({ q: null, r: null }))}
  />`;
}

/** What a search could not look at is said, because the record may be there. */
const Lacks = ({ missing, unreadable }) =>
  html`${missing.length > 0 && html` <span class="warn">Broker ${missing.join(', ')} did not respond, its partitions are not included.</span>`}${
    unreadable > 0 && html` <span class="warn">${plural(unreadable, 'record')} could not be read: too large or damaged.</span>`
  }`;

function Found({ rows, searched, back, more, busy, further, at, p, q }) {
  const where = p ? ` in partition ${p}` : '';
  if (q)
    return html`<b>${plural(rows.length, 'record')}</b> found${where} in ${count(searched)}${' '}
      searched${back && html`, ${at && at !== 'newest' ? 'up to' : 'back to'} <${Time} t=${back} />`}.
      ${busy ? ' Searching …' : more && html` <button class="text" onClick=${further}>Search further</button>`}`;
  if (rows.length === 0) return busy ? 'Reading …' : '';
  const n = plural(rows.length, 'record');
  if (!at) return `Newest ${n}${where}${more ? '' : ', all there are'}.`;
  return `${n}${where} from ${at === 'oldest' ? 'the beginning' : Number(at) > 1e12 ? `${day(Number(at))} ${clock(Number(at))}` : `offset ${count(Number(at))}`} on.`;
}

function Came({ tail }) {
  if (!tail || (!tail.since && !tail.lost)) return 'Connecting …';
  if (tail.lost) return html`<b class="warn">${tail.lost.says}. </b>${count(tail.came)} came until then. Connecting again.`;
  const seconds = Math.max(1, (Date.now() - tail.since) / 1000);
  return html`<b>${tail.paused ? 'Paused while you read. ' : 'Live. '}</b>${count(tail.came)} came since ${clock(tail.since)},${' '}
    ${count(tail.came / seconds)} a second;${' '}
    ${tail.skipped ? html`<span class="warn">${count(tail.skipped)} not shown</span>` : 'none skipped'}.<${Lacks}
      missing=${tail.missing}
      unreadable=${0}
    />`;
}

const NoRecords = ({ name, q, at, p, more }) =>
  q
    ? html`<${Blank} title=${`No record matches ${q}`} text=${more ? 'Only a part was searched.' : 'All records were searched.'}>
        <p><button onClick=${() => go(withQuery({ q: null }))}>Clear filter</button></p>
      <//>`
    : at || p
      ? html`<${Blank} title="No records here"
          ><p><button onClick=${() => go(withQuery({ at: null, p: null }))}>Newest of all partitions</button></p><//
        >`
      : html`<${Blank} title=${`${name} has no records`} text="They appear here as soon as a producer writes them."
          ><${Command} text=${`echo hello | ottla produce ${shell(name)}`} small
        /><//>`;

/** Saves what is listed. @param {string} name @param {any[]} rows @param {'json' | 'csv'} format */
async function save(name, rows, format) {
  try {
    const { file, written } = await write(name, rows, format);
    const url = URL.createObjectURL(file);
    const link = document.createElement('a');
    link.href = url;
    link.download = `${name}.${FILES[format][0]}`;
    link.click();
    URL.revokeObjectURL(url);
    const gone = rows.length - written;
    say(`${plural(written, 'record')} saved as ${link.download}${gone > 0 ? `. ${plural(gone, 'record')} could not be read any more` : ''}`);
  } catch (error) {
    say(error.says);
  }
}
