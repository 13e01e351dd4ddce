// Who may do what?

import { here, to } from '../js/address.js';
import { filtered } from '../js/command.js';
import { useData } from '../js/data.js';
import { count, plural } from '../js/format.js';
import { Blank, Command, Filter, Notices, Problem, Waiting, html, usePage } from '../js/ui.js';
import { Table } from '../js/table.js';
import { WhoCan } from '../js/whocan.js';

/** The resource in words; its type as Kafka writes it. */
const resource = (a) => {
  if (a.type === 'Cluster') return 'the cluster';
  const type = a.type.replace(/(?!^)[A-Z]/g, (c) => ` ${c}`).toLowerCase();
  if (a.name === '*') return `every ${type}`;
  return a.pattern === 'prefixed' ? html`${type}s <code>${a.name}*</code>` : html`${type} <code>${a.name}</code>`;
};
const deed = ({ operation, permission }) =>
  operation.toLowerCase() === 'all'
    ? permission === 'deny'
      ? html`<b>nothing</b>`
      : 'everything'
    : permission === 'deny'
      ? html`<b>not</b> ${operation}`
      : operation;

export default function Access() {
  const said = useData('access', 15000);
  const q = here.value.query.get('q') ?? '';
  usePage('Access', filtered('ottla acl list', q));
  const all = said.data?.rows ?? [];
  const words = q.toLowerCase().split(/\s+/).filter(Boolean);
  const rows = all.filter((a) =>
    words.every((w) => `${a.principal} ${a.operation} ${a.permission} ${a.type} ${a.name}`.toLowerCase().includes(w)),
  );
  return html`<div class="head">
      <h1>Access</h1>
      <${Filter} label="Filter by user, operation or resource" /><span class="soft" role="status"
        >${said.data && (rows.length === all.length ? plural(all.length, 'ACL') : `${count(rows.length)} of ${plural(all.length, 'ACL')}`)}</span
      >
    </div>
    <${Notices} from=${said} />
    ${said.error && !said.data && html`<${Problem} error=${said.error} what="The list of ACLs" />`}
    ${said.data?.enabled === false && html`<p class="banner"><b>No authorizer is configured. </b>Every client has all permissions, regardless of ACLs.</p>`}
    ${
      !said.data
        ? !said.error && html`<${Waiting} />`
        : rows.length === 0
          ? html`<${Blank}
              title=${q ? `No ACL matches “${q}”` : 'No ACLs yet'}
              text=${q ? '' : 'An ACL allows a user an operation on a resource, or denies it.'}
              >${!q && html`<${Command} text="ottla acl add --user alice --operation read --topic orders" small />`}<//
            >`
          : html`<${Table}
              label="ACLs"
              long=${rows.length > 300}
              rows=${rows}
              columns=${[
                { label: 'User', cell: (a) => a.principal.replace(/^User:/, '').replace(/^\*$/, 'everybody') },
                { label: 'Permission', cell: deed },
                { label: 'Resource', cell: resource },
                { label: 'From', from: 'mid', cell: (a) => (a.host === '*' ? html`<span class="soft">anywhere</span>` : a.host) },
              ]}
            />`
    }
    ${
      said.data &&
      html`<${WhoCan} />
        <section class="about">
          <p class="soft">Whether a user may do something, and which ACL decides:</p>
          <${Command} text="ottla acl explain --user alice --operation write --topic payments" small />
        </section>
        <${Users} words=${words} acls=${all} />`
    }`;
}

/** The users whose passwords the cluster stores. */
function Users({ words, acls }) {
  const { data, error } = useData('access/users', 15000);
  if (!data) return error && html`<${Problem} error=${error} what="The list of users" />`;
  const rows = data.rows.filter((user) => words.every((w) => user.name.toLowerCase().includes(w)));
  const own = Map.groupBy(acls, (a) => a.principal);
  return html`<section class="about">
    <h2>Users</h2>
    <p class="soft">${plural(data.rows.length, 'user')} of SCRAM. Users of PLAIN, of certificates and of tokens are not listed.</p>
    ${
      rows.length > 0 &&
      html`<${Table}
        label="Users"
        main=${false}
        rows=${rows}
        id=${(user) => user.name}
        href=${(user) => to(['access'], { q: user.name })}
        columns=${[
          { label: 'User', cell: (user) => user.name },
          { label: 'SASL mechanism', cell: (user) => user.mechanisms.join(', ') },
          { label: 'Own ACLs', align: 'r', cell: (user) => count(own.get(`User:${user.name}`)?.length ?? 0) },
        ]}
      />`
    }
    <${Command} text="ottla user list" small />
  </section>`;
}
