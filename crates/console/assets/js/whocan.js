// Who can do something? The same answer as that of `ottla acl who-can`.

import { here, settle } from './address.js';
import { useData } from './data.js';
import { shell } from './format.js';
import { Blank, Command, Notices, Problem, Waiting, html, usePage } from './ui.js';
import { Table } from './table.js';

const TYPES = { topic: 'topic', group: 'group', 'transactional-id': 'transactional id', cluster: 'the cluster' };
const OPERATIONS = ['read', 'write', 'create', 'delete', 'alter', 'describe', 'describe-configs', 'alter-configs'];

const Operation = ({ can }) =>
  html`<select aria-label="Operation" value=${can} onChange=${(e) => settle({ can: e.target.value })}>
    ${OPERATIONS.map((word) => html`<option value=${word}>${word}</option>`)}
  </select>`;

/** The same for the topic of a page. */
export function TopicAccess({ name }) {
  const can = here.value.query.get('can') ?? 'read';
  const said = useData(`access/who-can?${new URLSearchParams({ operation: can, type: 'topic', name })}`, 15000);
  usePage(name, `ottla acl who-can --operation ${shell(can)} --topic ${shell(name)}`);
  return html`<div class="bar"><span>Who can</span><${Operation} can=${can} /><span>this topic?</span></div>
    <${Users} said=${said} />`;
}

/** The form, whose fields stand in the address, and what the ACLs say. */
export function WhoCan() {
  const { query } = here.value;
  const [can, on, of] = [query.get('can') ?? 'read', query.get('on') ?? 'topic', query.get('of') ?? ''];
  const whole = on === 'cluster' || of !== '';
  const words = new URLSearchParams({ operation: can, type: on, name: of });
  const said = useData(whole ? `access/who-can?${words}` : null, 15000);
  const enter = (e) => {
    e.preventDefault();
    settle({ of: new FormData(e.target).get('of') ?? of });
  };
  return html`<section class="about">
    <h2>Who can …</h2>
    <form class="bar" onSubmit=${enter}>
      <${Operation} can=${can} />
      <select aria-label="Type of resource" value=${on} onChange=${(e) => settle({ on: e.target.value })}>
        ${Object.entries(TYPES).map(([word, label]) => html`<option value=${word}>${label}</option>`)}
      </select>
      ${on !== 'cluster' && html`<input name="of" aria-label=${`Name of the ${TYPES[on]}`} placeholder="Name" defaultValue=${of} spellcheck=${false} autocomplete="off" />`}
      ${on !== 'cluster' && html`<button>Show</button>`}
    </form>
    ${whole && html`<${Users} said=${said} />`}
    <${Command}
      text=${`ottla acl who-can --operation ${shell(can)} ${on === 'cluster' ? '--cluster' : `${shell(`--${on}`)} ${shell(of || 'NAME')}`}`}
      small
    />
  </section>`;
}

function Users({ said }) {
  if (!said.data) return said.error ? html`<${Problem} error=${said.error} what="The result" />` : html`<${Waiting} rows=${2} />`;
  if (!said.data.enabled) return html`<p>Everybody, because no authorizer is configured.</p>`;
  if (said.data.rows.length === 0) return html`<${Blank} title="No ACL allows or denies this" text="Only super users can do it." />`;
  return html`<${Notices} from=${said} />
    <${Table}
      label="Who can do this"
      rows=${said.data.rows}
      columns=${[
        { label: 'User', cell: (a) => a.principal.replace(/^User:/, '').replace(/^\*$/, 'everybody') },
        { label: 'Can', cell: (a) => (a.allowed ? html`<b>yes</b>` : 'no') },
        { label: 'From', from: 'mid', cell: (a) => (a.host === '*' ? html`<span class="soft">anywhere</span>` : a.host) },
        { label: 'Because', from: 'mid', wrap: true, cell: (a) => html`<code>${a.acl}</code>` },
      ]}
    />`;
}
