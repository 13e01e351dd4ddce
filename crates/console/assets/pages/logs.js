// What did the brokers say?

import { here, settle } from '../js/address.js';
import { useData } from '../js/data.js';
import { clock, plural, shell, visible } from '../js/format.js';
import { Blank, Filter, Notices, Problem, Time, Waiting, html, usePage } from '../js/ui.js';
import { Table } from '../js/table.js';

const LEVELS = { '': 'All levels', warn: 'Warnings and errors', error: 'Errors' };
const MARKS = { ERROR: 'bad', WARN: 'warn' };

const Pick = ({ label, name, value, options }) =>
  html`<select aria-label=${label} value=${value} onChange=${(e) => settle({ [name]: e.target.value || null })}>
    ${Object.entries(options).map(([word, text]) => html`<option key=${word} value=${word}>${text}</option>`)}
  </select>`;

export default function Logs() {
  const { query } = here.value;
  const [q, level, broker] = ['q', 'level', 'broker'].map((word) => query.get(word) ?? '');
  const words = new URLSearchParams(Object.entries({ q, level, broker }).filter(([, word]) => word));
  const said = useData(words.size > 0 ? `logs?${words}` : 'logs', 3000);
  const { rows = [], brokers = [], older = [] } = said.data ?? {};
  usePage(
    'Logs',
    ['ottla cluster logs', level && `--level ${shell(level)}`, broker && `--broker ${shell(broker)}`, q && `--match ${shell(q)}`]
      .filter(Boolean)
      .join(' '),
  );
  const names = Object.fromEntries(brokers.map((id) => [id, `Broker ${id}`]));
  return html`<div class="head">
      <h1>Logs</h1>
      <span class="soft" role="status">${said.data && `Latest ${plural(rows.length, 'line')}`}</span>
    </div>
    <div class="bar">
      <${Filter} label="Filter lines" placeholder="Text or logger" wide />
      <${Pick} label="Level" name="level" value=${level} options=${LEVELS} />
      <${Pick} label="Broker" name="broker" value=${broker} options=${{ '': 'All brokers', ...(broker && { [broker]: `Broker ${broker}` }), ...names }} />
    </div>
    <${Notices} from=${said} />
    ${older.length > 0 && html`<p class="banner" role="status">Broker ${older.join(', ')} ${older.length === 1 ? 'has' : 'have'} an older version, which does not serve its log.</p>`}
    ${said.error && !said.data && html`<${Problem} error=${said.error} what="The log" />`}
    ${
      said.data
        ? rows.length === 0
          ? html`<${Blank}
              title=${q || level || broker ? 'No line matches' : 'There are no lines'}
              text="Each broker keeps its latest 1,000 lines here. Older ones are where its process writes them."
            />`
          : html`<${Table}
              label="Lines of the log"
              rows=${rows}
              id=${(r) => `${r.broker}-${r.number}-${r.at}`}
              columns=${[
                { label: 'Time', cell: (r) => html`<${Time} t=${r.at} text=${clock(r.at, true)} />` },
                { label: 'Broker', align: 'r', cell: (r) => r.broker },
                { label: 'Level', cell: (r) => html`<span class=${MARKS[r.level] ?? 'soft'}>${r.level.toLowerCase()}</span>` },
                { label: 'Logger', from: 'mid', cell: (r) => html`<span class="soft">${r.logger}</span>` },
                { label: 'Text', wrap: true, cell: (r) => visible(r.text) },
              ]}
            />`
        : !said.error && html`<${Waiting} />`
    }`;
}
