// The schemas of a topic, and the check of a new version before it is registered.

import { useState } from '../vendor/hooks.js';
import { settle, to } from './address.js';
import { ask, has, useData } from './data.js';
import { shell } from './format.js';
import { linesOf } from './lines.js';
import { Blank, Command, Dialog, Notices, Problem, Refusal, Waiting, html, usePage } from './ui.js';

const TYPES = { AVRO: 'Avro', JSON: 'JSON Schema', PROTOBUF: 'Protobuf' };
export const typeOf = ({ schemaType = 'AVRO' }) => TYPES[schemaType] ?? schemaType;

export const SchemaText = ({ of }) => html`<pre class="json" tabindex="0">${linesOf(of.schema).join('\n')}</pre>`;

/** The latest versions of the subjects TOPIC-value and TOPIC-key. */
export function useSchemas(topic) {
  const path = `registry/schemas?latestOnly=true&subjectPrefix=${encodeURIComponent(topic)}-`;
  const list = useData(has('topics/schemas') ? path : null, 15000);
  // The list needs a right on the cluster. A single subject needs one on its topic, but the browser logs an error if it is missing.
  const isRefused = list.error?.status === 403;
  const useLatest = (subject) =>
    useData(isRefused ? `registry/subjects/${encodeURIComponent(subject)}/versions/latest` : null, 15000);
  const singles = [useLatest(`${topic}-value`), useLatest(`${topic}-key`)];
  const open = singles.find((one) => !one.data && one.error?.status !== 404);
  const said = isRefused ? (open ?? { ...list, error: null, data: singles.map((one) => one.data) }) : list;
  const [value, key] = ['value', 'key'].map((part) => said.data?.find((s) => s?.subject === `${topic}-${part}`));
  return { ...said, value, key };
}

export function TopicSchemas({ name }) {
  const said = useSchemas(name);
  const all = [said.value, said.key].filter(Boolean);
  usePage(name, all.map((s) => `ottla schema get ${shell(s.subject)}`).join(' && ') || `ottla schema list ${shell(`${name}-`)}`);
  if (!said.data)
    return said.error ? html`<${Notices} from=${said} /><${Problem} error=${said.error} what="Its schema" />` : html`<${Waiting} />`;
  if (all.length === 0)
    return html`<${Blank} title="This topic has no schema" text="This command proposes one for its JSON records.">
      <${Command} text=${`ottla schema infer ${shell(name)}`} small />
    <//>`;
  return all.map(
    (s) =>
      html`<p class="lead">
          <b>${s === said.key ? 'Keys' : 'Values'}: </b><a href=${to(['schemas', s.subject])}>${s.subject}</a>, version ${s.version},${' '}
          ${typeOf(s)}
        </p>
        <${SchemaText} of=${s} />`,
  );
}

/** Lets the registry check a changed copy of a version. Nothing is registered. */
export function TryOut({ of: { subject, schema: first, schemaType = 'AVRO', references = [] } }) {
  const [schema, type] = useState(() => linesOf(first).join('\n'));
  const [checked, show] = useState(null);
  const check = async (e) => {
    e.preventDefault();
    const path = `registry/compatibility/subjects/${encodeURIComponent(subject)}/versions?verbose=true`;
    const result = await ask(path, { method: 'POST', body: { schema, schemaType, references } }).catch((error) => ({ error }));
    show({ ...result, schema });
  };
  const command = [
    `printf %s ${shell(schemaType === 'PROTOBUF' ? schema : schema.replace(/\s*\n\s*/g, ' '))}`,
    `| ottla schema check ${shell(subject)} - --type ${schemaType.toLowerCase()}`,
    ...references.map((r) => `--reference ${shell(`${r.name}=${r.subject}:${r.version}`)}`),
  ];
  return html`<${Dialog} title=${`Try a new version of ${subject}`} wide onclose=${() => settle({ try: null })}>
    <form class="form" id="try" onSubmit=${check}>
      <label
        >Schema<textarea class="mono" rows="14" spellcheck=${false} value=${schema} onInput=${(e) => type(e.target.value)} autofocus></textarea>
      </label>
    </form>
    <div role="status">${checked?.schema === schema && html`<${Verdict} ...${checked} />`}</div>
    <${Command} text=${command.join(' ')} small />
    <p class="actions"><button class="do" form="try">Check compatibility</button></p>
  <//>`;
}

function Verdict({ error, is_compatible: fits, messages = [] }) {
  if (error) return html`<${Refusal} error=${error} />`;
  if (fits) return html`<p class="sum"><b>It is compatible. </b>The registry would accept it.</p>`;
  // The registry's messages are those of Confluent's: the sentences stand between fields for programs.
  const sentences = messages.map((text) => /description:\s*["'](.*?)["'](?:, additionalInfo|}$)/s.exec(text)?.[1]).filter(Boolean);
  return html`<p class="sum"><b class="warn">It is not compatible. </b>The registry would reject it.</p>
    <ul class="changes">
      ${(sentences.length > 0 ? sentences : messages).map((text) => html`<li>${text}</li>`)}
    </ul>`;
}
