// Writes one record to a topic: a new one, or one that was read before.

import { useState } from '../vendor/hooks.js';
import { settle, withQuery, go } from './address.js';
import { ask, has, useData } from './data.js';
import { count, writeJson } from './format.js';
import { produce } from './command.js';
import { isWhole } from './record.js';
import { SchemaText, useSchemas } from './schema.js';
import { Choice, Command, Dialog, Refusal, html, say } from './ui.js';

const text = (v) => (v === null || v === undefined ? '' : (v.text ?? (v.json !== undefined ? writeJson(v.json, 2) : '')));
const headers = (lines) =>
  lines
    .split('\n')
    .filter(Boolean)
    .map((l) => (l.includes('=') ? [l.slice(0, l.indexOf('=')), l.slice(l.indexOf('=') + 1)] : [l, '']));

/** `again` is the place of a record as PARTITION-OFFSET. It is read by itself, because the list has only the start of long values. */
export function Produce({ name, again }) {
  const place = /^(\d+)-(\d+)$/.exec(again);
  const record = useData(place && `topics/${encodeURIComponent(name)}/records/${place[1]}/${place[2]}`, 0);
  const schemas = useSchemas(name);
  if (record.error || (record.data && !isWhole(record.data)))
    return html`<${Dialog} title="Send again" onclose=${close}>
      <p>${record.error?.says ?? 'This record is too long for the editor, or not all of it is text. Export and import copy it exactly'}.</p>
    <//>`;
  return (!place || record.data) && html`<${Editor} name=${name} from=${record.data} latest=${schemas.value} />`;
}

const close = () => settle({ produce: null });

/** A new record gets the `latest` schema of the topic, unless the user chooses something else. */
function Editor({ name, from, latest }) {
  const [typed, set] = useState({
    key: text(from?.key),
    value: from ? text(from.value) : '',
    headers: (from?.headers ?? []).map(([k, v]) => `${k}=${v ?? ''}`).join('\n'),
    schema: from && (from.schema?.subject ?? ''),
  });
  const form = { ...typed, schema: typed.schema ?? latest?.subject ?? '' };
  const [chosen, choose] = useState(from && (from.value === null ? 'tombstone' : from.value.json !== undefined ? 'json' : 'text'));
  const kind = chosen ?? (latest ? 'json' : 'text');
  const [state, tell] = useState({ error: null, busy: false });
  const type = (e) => set({ ...typed, [e.target.name]: e.target.value });
  let wrong = null;
  if (kind === 'json')
    try {
      JSON.parse(form.value || 'null');
    } catch (e) {
      wrong = e.message;
    }
  const send = async (e) => {
    e.preventDefault();
    tell({ error: null, busy: true });
    const body = {
      partition: null,
      key: form.key === '' ? null : { text: form.key },
      // As text, so that long numbers keep all their digits.
      value: kind === 'tombstone' ? null : { text: form.value },
      headers: headers(form.headers),
      schema: kind === 'json' && form.schema ? form.schema : null,
    };
    try {
      const at = await ask(`topics/${encodeURIComponent(name)}/records`, { method: 'POST', body });
      close();
      say(`Written to partition ${at.partition} at offset ${count(at.offset)}. `, [
        'Show',
        () => go(withQuery({ r: `${at.partition}-${at.offset}`, produce: null })),
      ]);
    } catch (error) {
      tell({ error, busy: false });
    }
  };
  const value = kind === 'tombstone' ? null : kind === 'json' ? form.value.trim().replace(/\s*\n\s*/g, ' ') : form.value;
  const line = produce({
    topic: name,
    key: form.key,
    value,
    headers: headers(form.headers),
    schema: kind === 'json' ? form.schema : '',
  });
  return html`<${Dialog} title=${from ? 'Send again' : `Produce to ${name}`} onclose=${close}>
    <form class="form" id="produce" onSubmit=${send}>
      <label
        >Key<input
          name="key"
          class="mono"
          value=${form.key}
          spellcheck=${false}
          autocomplete="off"
          onInput=${type}
          autofocus
        /><small>Records with the same key go to the same partition.</small></label
      >
      <${Choice} name="Value" options=${{ text: 'Text', json: 'JSON', tombstone: 'Tombstone' }} value=${kind} onpick=${choose} />
      ${kind !== 'tombstone' && html`<label>Value<textarea name="value" class="mono" rows="10" spellcheck=${false} onInput=${type} value=${form.value}></textarea>${wrong && html`<small class="bad" role="alert">${wrong}</small>`}</label>`}
      ${kind === 'json' && has('topics/schemas') && html`<label>Schema<input name="schema" class="mono" value=${form.schema} spellcheck=${false} placeholder=${`none, or ${name}-value`} onInput=${type} /></label>`}
      ${kind === 'json' && latest?.subject === form.schema && html`<details><summary>The value must be valid for version ${latest.version}</summary><${SchemaText} of=${latest} /></details>`}
      <label
        >Headers<textarea
          name="headers"
          class="mono"
          rows="2"
          spellcheck=${false}
          placeholder="name=value, one a line"
          onInput=${type}
          value=${form.headers}
        ></textarea>
      </label>
    </form>
    <${Refusal} error=${state.error} />
    <${Command} text=${line} small />
    <p class="actions"><button class="do" form="produce" disabled=${wrong !== null || state.busy}>Send to ${name}</button></p>
  <//>`;
}
