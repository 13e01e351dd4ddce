// Writes the records of a file to a topic: the whole file is checked first, then written in the same pieces.

import { useEffect, useRef, useState } from '../vendor/hooks.js';
import { go, settle, withQuery } from './address.js';
import { ask } from './data.js';
import { count, plural, shell } from './format.js';
import { pieces } from './pieces.js';
import { Command, Dialog, Refusal, html, say } from './ui.js';
import { Share } from './charts.js';
import { Table } from './table.js';

const SHOWN = 20;
const NOTHING = { doing: null, part: 0, records: 0, wrong: [], lines: 0, remarks: {}, error: null };
/** What a record may keep besides its content. */
const KEEP = {
  partitions: ['Same partitions', 'Otherwise by the key.'],
  timestamps: ['Same timestamps', 'Otherwise the time of the import.'],
};

/** @param {{name: string}} props */
export function Import({ name }) {
  const [file, choose] = useState(null);
  const [keep, set] = useState([]);
  const [state, tell] = useState(NOTHING);
  const [total, sum] = useState(0);
  const run = useRef(null);
  const format = /\.[ct]sv$/i.test(file?.name ?? '') ? 'csv' : 'json';
  const pass = async (doing) => {
    run.current?.abort();
    run.current = new AbortController();
    const { signal } = run.current;
    const now = { ...NOTHING, doing };
    const draw = () => !signal.aborted && tell({ ...now });
    draw();
    try {
      for await (const { line, text, head, part } of pieces(file, format === 'csv')) {
        const body = { format, head, line, text, keep, dry_run: doing === 'check' };
        const said = await ask(`topics/${encodeURIComponent(name)}/import`, { method: 'POST', body, signal });
        now.part = part;
        now.records += said.records;
        now.lines += said.wrong_lines;
        now.wrong = [...now.wrong, ...said.wrong].slice(0, SHOWN);
        for (const remark of said.remarks ?? [])
          now.remarks = { ...now.remarks, [remark.says]: (now.remarks[remark.says] ?? 0) + remark.count };
        if (doing === 'write' && now.lines > 0) break;
        draw();
      }
    } catch (error) {
      now.error = error;
    }
    now.doing = now.error || now.lines > 0 ? `${doing} failed` : `${doing} done`;
    draw();
    return !signal.aborted && now.doing === 'write done' ? now.records : null;
  };
  useEffect(() => {
    if (file) pass('check');
    return () => run.current?.abort();
  }, [file, keep.join()]);
  const close = () => settle({ import: null });
  const act = async (e) => {
    e.preventDefault();
    sum(state.records);
    const written = await pass('write');
    if (written === null) return;
    close();
    say(`${plural(written, 'record')} written to ${name}. `, ['Show', () => go(withQuery({ import: null, at: null, live: null }))]);
  };
  const busy = state.doing === 'check' || state.doing === 'write';
  const command = [
    `ottla produce ${shell(name)} ${shell(file?.name ?? 'FILE')} --input ${format}`,
    keep.length > 0 && `--keep ${keep.join(',')}`,
  ];
  return html`<${Dialog} title=${`Import records to ${name}`} wide onclose=${close}>
    <form class="form" id="import" onSubmit=${act}>
      <label
        >File<input
          type="file"
          accept=".jsonl,.ndjson,.json,.csv,.tsv"
          disabled=${state.doing === 'write'}
          onChange=${(e) => choose(e.target.files[0] ?? null)}
          autofocus
        /><small>JSON lines or CSV, as Export saves them.</small></label
      >
      ${Object.entries(KEEP).map(
        ([what, [label, hint]]) =>
          html`<label key=${what} class="check"
            ><input
              type="checkbox"
              checked=${keep.includes(what)}
              disabled=${state.doing === 'write'}
              onChange=${() => set(Object.keys(KEEP).filter((k) => keep.includes(k) !== (k === what)))}
            /><span>${label} <small>${hint}</small></span></label
          >`,
      )}
    </form>
    <div class="dry">
      <p class="lead" role="status">${state.doing && html`<${Says} ...${state} total=${total} />`}</p>
      ${Object.entries(state.remarks).map(([says, n]) => html`<p key=${says}>Number of ${says}: <b>${count(n)}</b></p>`)}
      ${busy && html`<${Share} part=${state.part} width=${240} label=${`${Math.round(100 * state.part)} % of the file`} />`}
      ${
        state.wrong.length > 0 &&
        html`<${Table}
          label="Invalid lines"
          main=${false}
          rows=${state.wrong}
          id=${(r) => String(r.line)}
          columns=${[
            { label: 'Line', width: 80, align: 'r', cell: (r) => count(r.line) },
            { label: 'Why', cell: (r) => r.says },
          ]}
        />`
      }
    </div>
    <${Refusal} error=${state.error} />
    <${Command} text=${command.filter(Boolean).join(' ')} small />
    <p class="actions">
      <button class="do" form="import" disabled=${state.doing !== 'check done' || state.records === 0}>
        Import${state.doing === 'check done' ? ` ${plural(state.records, 'record')}` : ''}
      </button>
    </p>
  <//>`;
}

/** What has happened so far. Invalid lines stop an import before it has begun; other failures may come later. */
function Says({ doing, records, lines, error, total }) {
  const n = plural(records, 'record');
  const are = (of) => (of === 1 ? 'is' : 'are');
  if (doing === 'check') return `Checking. ${n} so far.`;
  if (doing === 'write') return `${count(records)} of ${plural(total, 'record')} written.`;
  if (doing === 'check done') return html`<b>${records > 0 ? `${n} can be written.` : 'The file has no records.'}</b>`;
  if (doing === 'check failed' && error) return 'Nothing is written.';
  if (doing === 'check failed')
    return html`<b class="warn">${plural(lines, 'line')} ${are(lines)} invalid. </b>Nothing is written until ${lines === 1 ? 'it is' : 'they are'} corrected.`;
  return html`<b class="warn">${n} ${are(records)} written, the others are not. </b>${lines > 0 && `${plural(lines, 'line')} ${are(lines)} refused.`}`;
}
