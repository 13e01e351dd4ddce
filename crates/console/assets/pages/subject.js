// What has changed between two versions of a schema, and which changes are allowed?

import { useMemo } from '../vendor/hooks.js';
import { here, settle, to, withQuery } from '../js/address.js';
import { has, useData } from '../js/data.js';
import { plural, shell } from '../js/format.js';
import { Facts, Notices, Problem, Waiting, copy, html, usePage } from '../js/ui.js';
import { Diff } from '../js/diff.js';
import { linesOf } from '../js/lines.js';
import { TryOut, typeOf } from '../js/schema.js';

/** What a compatibility level asks of a new version. */
const LEVELS = {
  NONE: ['Any change is allowed.', 'Nothing is checked, so readers may meet records that they cannot read.'],
  BACKWARD: ['Readers with a new version can read what the version before wrote.', 'Update the readers first.'],
  FORWARD: ['Readers with the version before can read what a new version writes.', 'Update the writers first.'],
  FULL: [
    'Readers with either of two neighbouring versions can read what the other writes.',
    'Readers and writers can be updated in any order.',
  ],
};
const level = (word = '') => LEVELS[word.replace('_TRANSITIVE', '')];

/** Names of fields of an Avro record or a JSON Schema, to say in words what came and went. */
function fields(text) {
  try {
    const schema = JSON.parse(text);
    const found = new Map();
    const walk = (s, path) => {
      if (Array.isArray(s)) for (const one of s) walk(one, path);
      else if (s !== null && typeof s === 'object') {
        for (const f of Array.isArray(s.fields) ? s.fields : []) {
          found.set(`field ${path}${f.name}`, 'default' in f ? ', with a default' : '');
          walk(f.type, `${path}${f.name}.`);
        }
        for (const x of Array.isArray(s.symbols) ? s.symbols : []) found.set(`symbol ${x} of ${s.name}`, '');
        for (const [k, v] of Object.entries(s.properties ?? {})) {
          found.set(`field ${path}${k}`, '');
          walk(v, `${path}${k}.`);
        }
        if (s.items) walk(s.items, path);
      }
    };
    walk(schema, '');
    return found;
  } catch {
    return null;
  }
}
function Changes({ from, until }) {
  const [old, now] = [fields(from), fields(until)];
  if (!old || !now) return null;
  const came = [...now].filter(([k]) => !old.has(k));
  const went = [...old].filter(([k]) => !now.has(k));
  const line =
    (verb) =>
    ([what, more]) => {
      const [kind, name, ...rest] = what.split(' ');
      return html`<li>${verb} ${kind} <code>${name}</code>${rest.length > 0 && ` ${rest.join(' ')}`}${more}</li>`;
    };
  return (
    came.length + went.length > 0 &&
    html`<ul class="changes">
      ${came.map(line('New'))}${went.map(line('Removed'))}
    </ul>`
  );
}

export default function Subject() {
  const [, name] = here.value.parts;
  const { query } = here.value;
  const path = `registry/subjects/${encodeURIComponent(name)}/versions`;
  const versions = useData(path, 15000);
  const config = useData(`registry/config/${encodeURIComponent(name)}?defaultToGlobal=true`, 0);
  const all = versions.data ?? [];
  const now = all.includes(Number(query.get('to'))) ? Number(query.get('to')) : all.at(-1);
  const before = all.includes(Number(query.get('from'))) ? Number(query.get('from')) : all[all.indexOf(now) - 1];
  const newer = useData(now === undefined ? null : `${path}/${now}`, 0).data;
  const older = useData(before === undefined ? null : `${path}/${before}`, 0).data;
  usePage(
    name,
    before === undefined ? `ottla schema get ${shell(name)}` : `ottla schema diff ${shell(name)} --from ${before} --to ${now}`,
  );
  const lines = useMemo(() => [older && linesOf(older.schema), newer && linesOf(newer.schema)], [older, newer]);
  if (versions.error && !versions.data)
    return html`<h1>${name}</h1>
      <${Notices} from=${versions} /><${Problem} error=${versions.error} what=${`Subject ${name}`}
        ><p><a href=${to(['schemas'])}>All schemas</a></p><//
      >`;
  if (!newer)
    return html`<h1>${name}</h1>
      <${Waiting} />`;
  const topic = /-(key|value)$/.test(name) ? name.replace(/-(key|value)$/, '') : null;
  const word = config.data?.compatibilityLevel;
  const asked = level(word);
  return html`<header class="topic">
      <div class="head">
        <h1>${name}</h1>
        <${Facts}
          of=${[
            ['type', typeOf(newer)],
            word && ['compatibility', html`<code>${word}</code>`],
            ['id', newer.id],
            topic && has('topics') && ['topic', html`<a href=${to(['topics', topic])}>${topic}</a>`],
          ]}
        />
        <button class="end" onClick=${() => copy(newer.schema, 'Schema copied')}>Copy schema</button>
        <button onClick=${() => settle({ try: 1 })}>Try a new version</button>
      </div>
      <${Notices} from=${versions} />
      ${asked && html`<p class="lead"><b>${asked[0]} </b>${asked[1]}</p>`}
      ${query.has('try') && html`<${TryOut} of=${newer} />`}
    </header>
    <div class="subject">
      <ol class="versions" aria-label="Versions">
        ${all
          .toReversed()
          .map(
            (v) =>
              html`<li key=${v} class=${v === now ? 'here' : v === before ? 'base' : null}>
                <a href=${withQuery({ to: v, from: null })} aria-current=${v === now ? 'true' : null}>${v}</a
                ><span class="soft">${v === all.at(-1) ? 'latest' : ''}</span>
              </li>`,
          )}
      </ol>
      <div>
        ${
          before === undefined
            ? html`<h2>Version ${now}</h2>
                <pre class="json" tabindex="0">${lines[1].join('\n')}</pre>`
            : html`<h2>From version ${before} to ${now}</h2>
                ${older && older.subject === name && older.version === before && newer.version === now ? html`<${Changes} from=${older.schema} until=${newer.schema} /><${Diff} from=${lines[0]} to=${lines[1]} />` : html`<${Waiting} />`}`
        }
        ${newer.references?.length > 0 && html`<p class="soft">It refers to ${plural(newer.references.length, 'other schema', 'other schemas')}: ${newer.references.map((r) => `${r.name} (${r.subject} ${r.version})`).join(', ')}.</p>`}
      </div>
    </div>`;
}
