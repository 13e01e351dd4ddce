// Which limits do clients have?

import { useData } from '../js/data.js';
import { count, plural } from '../js/format.js';
import { Blank, Bytes, Command, Figure, None, Notices, Problem, Waiting, html, usePage } from '../js/ui.js';
import { Table } from '../js/table.js';

const word = (name, value, each) => value !== null && value !== undefined && (value === '*' ? each : `${name} ${value}`);
const whom = (q) =>
  [
    word('user', q.user, 'each other user'),
    word('client id', q.client_id, 'each other client id'),
    word('address', q.ip, 'each other address'),
  ]
    .filter(Boolean)
    .join(', ');
const figure = (field, unit) => (q) =>
  q[field] === null || q[field] === undefined ? html`<${None} />` : html`<${Figure} of=${[count(q[field]), unit]} />`;

export default function Quotas() {
  const said = useData('quotas', 15000);
  usePage('Quotas', 'ottla quota list');
  const rows = said.data?.rows ?? [];
  return html`<div class="head">
      <h1>Quotas</h1>
      <span class="soft" role="status">${said.data && plural(rows.length, 'rule')}</span>
    </div>
    <${Notices} from=${said} />
    ${said.error && !said.data && html`<${Problem} error=${said.error} what="The list of quotas" />`}
    ${
      !said.data
        ? !said.error && html`<${Waiting} />`
        : rows.length === 0
          ? html`<${Blank}
              title="No quotas yet"
              text="A quota limits how much a user, a client id or an address may produce, consume or request."
              ><${Command} text="ottla quota set --user alice --produce 10M" small
            /><//>`
          : html`<p class="lead">
                Each broker enforces quotas separately: a client that writes to three brokers can write three times as much.
              </p>
              <${Table}
                label="Quotas"
                rows=${rows}
                columns=${[
                  { label: 'For', cell: whom },
                  { label: 'Write/s', align: 'r', cell: (q) => html`<${Bytes} n=${q.produce} />` },
                  { label: 'Read/s', align: 'r', cell: (q) => html`<${Bytes} n=${q.consume} />` },
                  { label: 'Request time', align: 'r', from: 'mid', cell: figure('requests', '%') },
                  { label: 'Partitions/s', align: 'r', from: 'mid', cell: figure('changes', '') },
                  { label: 'Connections/s', align: 'r', from: 'mid', cell: figure('connections', '') },
                ]}
              />`
    }`;
}
