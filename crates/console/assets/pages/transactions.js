// Which transactions are open, and which of them hold up readers?

import { to } from '../js/address.js';
import { useData } from '../js/data.js';
import { duration, plural } from '../js/format.js';
import { Blank, Notices, Problem, Span, Time, Waiting, html, usePage } from '../js/ui.js';
import { Table } from '../js/table.js';

const places = (t) =>
  Object.entries(t.partitions ?? {})
    .map(([topic, list]) => `${topic} ${list.join(' ')}`)
    .join(', ');

export default function Transactions() {
  const said = useData('transactions');
  const rows = (said.data?.rows ?? []).toSorted((a, b) => (a.since ?? Infinity) - (b.since ?? Infinity));
  const hanging = rows.filter((t) => t.hanging);
  usePage('Transactions', hanging.length > 0 ? 'ottla txn list --hanging' : 'ottla txn list');
  const holds = new Set(hanging.flatMap((t) => t.holds ?? []));
  return html`<div class="head">
      <h1>Transactions</h1>
      <span class="soft" role="status">${said.data && plural(rows.length, 'transaction')}</span>
    </div>
    <${Notices} from=${said} />
    ${said.error && !said.data && html`<${Problem} error=${said.error} what="The list of transactions" />`}
    ${
      said.data &&
      rows.length > 0 &&
      html`<p class="lead">
        ${
          hanging.length > 0
            ? html`<b
                  >${plural(hanging.length, 'transaction')} will not end by ${hanging.length === 1 ? 'itself' : 'themselves'}. </b
                >Consumers with <code>isolation.level=read_committed</code> are blocked
                there${holds.size > 0 ? `: ${[...holds].join(', ')}` : ''}. To end ${hanging.length === 1 ? 'it' : 'one'}:${' '}
                <code>ottla txn abort --hanging TOPIC</code>`
            : html`<b>None of them holds up readers for longer than its timeout.</b>`
        }
      </p>`
    }
    ${
      said.data
        ? rows.length === 0
          ? html`<${Blank}
              title="No transaction is open"
              text="A transaction appears here from its first record until it is committed or aborted."
            />`
          : html`<${Table}
              label="Transactions"
              rows=${rows}
              id=${(t) => t.id}
              mark=${(t) => (t.hanging ? 'warn' : null)}
              columns=${[
                { label: 'Transactional id', cell: (t) => t.id },
                {
                  label: 'Open for',
                  align: 'r',
                  cell: (t) => html`<${Span} s=${t.since ? (Date.now() - t.since) / 1000 : null} />`,
                },
                { label: 'Since', from: 'mid', cell: (t) => html`<${Time} t=${t.since} />` },
                { label: 'State', from: 'mid', cell: (t) => (t.hanging ? 'hangs' : t.state) },
                { label: 'Timeout', align: 'r', from: 'wide', cell: (t) => (t.timeout_ms ? duration(t.timeout_ms / 1000) : '–') },
                { label: 'Producer', align: 'r', from: 'wide', cell: (t) => `${t.producer}, epoch ${t.epoch}` },
                {
                  label: 'Writes to',
                  from: 'mid',
                  cell: (t) =>
                    Object.keys(t.partitions ?? {}).length === 1
                      ? html`<a href=${to(['topics', Object.keys(t.partitions)[0]])}>${places(t)}</a>`
                      : places(t),
                },
              ]}
            />`
        : !said.error && html`<${Waiting} />`
    }`;
}
