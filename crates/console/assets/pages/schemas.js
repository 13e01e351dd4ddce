// Which schemas are there?

import { here, settle, to } from '../js/address.js';
import { filtered } from '../js/command.js';
import { useData } from '../js/data.js';
import { count, plural } from '../js/format.js';
import { Blank, Command, Filter, Notices, Problem, Waiting, html, usePage } from '../js/ui.js';
import { Table } from '../js/table.js';
import { typeOf } from '../js/schema.js';

export default function Schemas() {
  const q = here.value.query.get('q') ?? '';
  // The registry has no list with a filter; the latest version of each subject is one request.
  const said = useData('registry/schemas?latestOnly=true', 15000);
  usePage('Schemas', filtered('ottla schema list', q));
  const all = said.data ?? [];
  const words = q.toLowerCase().split(/\s+/).filter(Boolean);
  const rows = all
    .filter((s) => words.every((w) => s.subject.toLowerCase().includes(w)))
    .sort((a, b) => a.subject.localeCompare(b.subject));
  return html`<div class="full">
    <div class="head">
      <h1>Schemas</h1>
      <${Filter} label="Filter subjects by name" /><span class="soft" role="status"
        >${said.data && (rows.length === all.length ? plural(all.length, 'subject') : `${count(rows.length)} of ${plural(all.length, 'subject')}`)}</span
      >
    </div>
    <${Notices} from=${said} />
    ${said.error && !said.data && html`<${Problem} error=${said.error} what="The list of schemas" />`}
    ${
      !said.data
        ? !said.error && html`<${Waiting} />`
        : rows.length === 0
          ? q
            ? html`<${Blank} title=${`No subject matches “${q}”`}
                ><p><button onClick=${() => settle({ q: null })}>Clear filter</button></p><//
              >`
            : html`<${Blank} title="No schemas yet" text="Producers with a serializer register them, or you do."
                ><${Command} text="ottla schema register orders-value order.avsc" small
              /><//>`
          : html`<${Table}
              label="Subjects"
              long
              rows=${rows}
              id=${(s) => s.subject}
              href=${(s) => to(['schemas', s.subject])}
              columns=${[
                { label: 'Subject', cell: (s) => s.subject },
                { label: 'Latest version', width: 120, align: 'r', cell: (s) => s.version },
                { label: 'Type', width: 130, from: 'mid', cell: typeOf },
                { label: 'Id', width: 90, align: 'r', from: 'mid', cell: (s) => s.id },
              ]}
            />`
    }
  </div>`;
}
