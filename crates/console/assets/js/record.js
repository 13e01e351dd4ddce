// One record: as a row of a table, and with all there is beside it.

import { useMemo } from '../vendor/hooks.js';
import { settle, to } from './address.js';
import { has, useData } from './data.js';
import { bytes, clock, count, day, duration, isNested, plural, utc, visible, writeJson } from './format.js';
import { Act, None, Problem, Time, copy, html } from './ui.js';

const PREVIEW = 400;
export const short = (text) => visible(text.length > PREVIEW ? `${text.slice(0, PREVIEW)}…` : text);

/** Whether the editor can hold all of a record. It writes keys as text, without a schema. */
export const isWhole = ({ key, value, headers_cut: cut }) =>
  !cut && key?.json === undefined && [key, value].every((part) => !part?.cut && part?.hex === undefined);

/** The fields of a value as [path, text], but only as many as fit in a row. */
function leaves(value, path = '', out = [], depth = 0) {
  if (out.length > 24) return out;
  if (isNested(value) && !Array.isArray(value) && depth < 8)
    for (const [k, v] of Object.entries(value)) leaves(v, path ? `${path}.${k}` : k, out, depth + 1);
  else out.push([path, typeof value === 'string' ? value : writeJson(value)]);
  return out;
}

/** The field at a path; names of fields may have dots. */
export function leaf(value, path) {
  if (!isNested(value)) return undefined;
  if (Object.hasOwn(value, path)) return value[path];
  for (let i = path.indexOf('.'); i > 0; i = path.indexOf('.', i + 1))
    if (Object.hasOwn(value, path.slice(0, i))) {
      const found = leaf(value[path.slice(0, i)], path.slice(i + 1));
      if (found !== undefined) return found;
    }
  return undefined;
}

/** A key or a value that is not JSON: text, or the bytes that are no text. */
export const Plain = ({ of }) =>
  of === null || of === undefined
    ? html`<span class="soft">none</span>`
    : of.text !== undefined
      ? short(of.text)
      : of.json !== undefined
        ? short(writeJson(of.json))
        : html`<span class="soft">${bytes(of.bytes)}</span> ${of.hex.slice(0, 48)}`;

export const Preview = ({ value }) =>
  value === null
    ? html`<span class="soft">tombstone</span>`
    : html`<span class="preview"
        >${
          isNested(value.json)
            ? leaves(value.json).map(([k, v]) => html`<i>${visible(k)}</i> ${short(v ?? 'null')} `)
            : html`<${Plain} of=${value} />`
        }</span
      >`;

// ---- one record ---------------------------------------------------------------------------------------------------------------

const FIELDS = 3000;
/** A value as indented JSON; a field's name makes a column of it, or removes the column. */
function Tree({ value, columns }) {
  const size = useMemo(() => {
    let n = 0;
    const walk = (v, depth) => {
      n += depth > 60 ? FIELDS : 1;
      if (n < FIELDS && isNested(v)) for (const x of Object.values(v)) walk(x, depth + 1);
    };
    walk(value, 0);
    return n;
  }, [value]);
  if (size >= FIELDS) return visible(writeJson(value, 2));
  const draw = (v, path, pad) => {
    if (!isNested(v)) return visible(writeJson(v));
    const list = Array.isArray(v);
    const entries = Object.entries(v);
    if (entries.length === 0) return list ? '[]' : '{}';
    return [
      list ? '[' : '{',
      entries.map(([k, x], i) => {
        const at = path ? `${path}.${k}` : k;
        return [
          `\n${pad}  `,
          !list && html`<${Field} name=${k} path=${at} columns=${columns} leaf=${!isNested(x)} />`,
          !list && ': ',
          draw(x, at, `${pad}  `),
          i < entries.length - 1 && ',',
        ];
      }),
      `\n${pad}${list ? ']' : '}'}`,
    ];
  };
  return draw(value, '', '');
}
function Field({ name, path, columns, leaf: plain }) {
  if (!plain || path.includes(',')) return html`<span class="key">${visible(name)}</span>`;
  const on = columns.includes(path);
  const flip = () => settle({ cols: (on ? columns.filter((c) => c !== path) : [...columns, path]).join(',') });
  return html`<button
    class="key"
    aria-pressed=${String(on)}
    title=${on ? 'Remove the column' : 'Show as a column'}
    onClick=${flip}
  >
    ${visible(name)}
  </button>`;
}

/** Bytes as a hex dump: offset, 16 bytes, and what of them is text. */
function dump(hex) {
  const rows = [];
  for (let i = 0; i < hex.length && rows.length < 256; i += 32) {
    const pairs = hex.slice(i, i + 32).match(/../g) ?? [];
    const text = pairs.map((b) => (b >= '20' && b < '7f' ? String.fromCharCode(parseInt(b, 16)) : '·')).join('');
    rows.push(`${(i / 2).toString(16).padStart(4, '0')}  ${pairs.join(' ').padEnd(47)}  ${text}`);
  }
  return rows.join('\n');
}

function Value({ value, columns }) {
  if (value === null) return html`<p class="json">null (tombstone: compaction deletes the key)</p>`;
  if (value.hex !== undefined)
    return html`<p class="soft">
        ${bytes(value.bytes)} that cannot be shown as
        text${value.why && `: ${value.why}`}${value.hex.length / 2 < value.bytes && `. The first ${bytes(value.hex.length / 2)}`}
      </p>
      <pre class="json hex" tabindex="0">${dump(value.hex)}</pre>`;
  return html`<pre class="json" tabindex="0">
${value.json !== undefined ? html`<${Tree} value=${value.json} columns=${columns} />` : visible(value.text)}</pre>
    ${value.cut && html`<p class="soft">The rest is cut off.</p>`}`;
}

/** A group that has not moved for a minute although there is a record to read. */
const stands = (g) => g.since !== null && Date.now() - g.since > 60000;

/** Which groups have read the record, from their committed offsets: true for any record. */
function Readers({ name, p, o }) {
  const { data } = useData(`topics/${encodeURIComponent(name)}/records/${p}/${o}/readers`, 5000);
  if (!data) return null;
  const link = (g) => html`<a href=${to(['groups', g])}>${g}</a>`;
  const some = data.read.slice(0, 12);
  return html`${
    some.length > 0 &&
    html`<div>
      <dt>Read by</dt>
      <dd>
        ${some.map((g, i) => [i > 0 && ', ', link(g)])}${data.read.length > some.length && ` and ${data.read.length - some.length} more`}
      </dd>
    </div>`
  }
  ${
    data.next.length + data.before.length > 0 &&
    html`<div>
      <dt>Not yet</dt>
      <dd>
        ${data.next.map((g) => html`<div class=${stands(g) ? 'warn' : null}>${link(g.group)}${stands(g) ? ` stalled before it for ${duration((Date.now() - g.since) / 1000)}` : ' reads it next'}</div>`)}
        ${data.before.slice(0, 8).map((g) => html`<div>${link(g.group)} has ${plural(g.records, 'record')} to read before it</div>`)}
      </dd>
    </div>`
  }
  ${
    data.read.length + data.next.length + data.before.length === 0 &&
    html`<div>
      <dt>Read by</dt>
      <dd class="soft">no group</dd>
    </div>`
  }`;
}

export function Detail({ name, at, row, columns, may }) {
  const [p, o] = at.split('-').map(Number);
  const { data, error } = useData(`topics/${encodeURIComponent(name)}/records/${p}/${o}`, 0);
  const r = data ?? row;
  const close = () => settle({ r: null });
  const value = r?.value;
  return html`<aside class="side" aria-label="Record">
    <header>
      <h2>Partition ${p}, offset ${count(o)}</h2>
      <button class="quiet" data-close onClick=${close}>Close<kbd aria-hidden="true">esc</kbd></button>
    </header>
    ${!r && error && html`<${Problem} error=${error} what="This record" />`}
    ${
      r &&
      html`<dl class="pairs">
          <div>
            <dt>Time</dt>
            <dd>
              <${Time} t=${r.t} text=${`${day(r.t)} ${clock(r.t, true)}`} /><span class="soft"
                >, ${utc(r.t).slice(11, 19)} UTC</span
              >
            </dd>
          </div>
          <div>
            <dt>Key</dt>
            <dd><code>${r.key === null ? html`<${None} />` : html`<${Plain} of=${r.key} />`}</code></dd>
          </div>
          ${
            r.schema &&
            html`<div>
              <dt>Schema</dt>
              <dd>
                <a href=${to(['schemas', r.schema.subject], { to: r.schema.version })}
                  >${r.schema.subject}, version ${r.schema.version}</a
                >
              </dd>
            </div>`
          }
          <div>
            <dt>Size</dt>
            <dd>${bytes(r.bytes)}${r.codec && r.codec !== 'none' && `, ${r.codec} in its batch`}</dd>
          </div>
          ${
            r.transaction &&
            html`<div>
              <dt>Transaction</dt>
              <dd>${r.transaction}</dd>
            </div>`
          }
          ${has('topics/readers') && html`<${Readers} name=${name} p=${p} o=${o} />`}
        </dl>
        <${Value} value=${value} columns=${columns} />
        ${
          r.headers?.length > 0 &&
          html`<h3>Headers</h3>
            <dl class="pairs mono">
              ${r.headers.map(
                ([k, v]) =>
                  html`<div>
                    <dt class="clip" title=${visible(k)}>${visible(k)}</dt>
                    <dd>${v === null ? 'null' : typeof v === 'string' ? short(v) : html`<${Plain} of=${v} />`}</dd>
                  </div>`,
              )}
            </dl>`
        }
        <p class="actions">
          <button onClick=${() => copy(location.href, 'Link copied')}>Copy link</button>
          ${value && html`<button onClick=${() => copy(value.text ?? (value.json !== undefined ? writeJson(value.json, 2) : value.hex), 'Value copied')}>Copy value</button>`}
          <${Act} may=${may} why=${`You lack Write on Topic ${name}`} onClick=${() => settle({ produce: at })}>Send again<//>
        </p>`
    }
  </aside>`;
}
