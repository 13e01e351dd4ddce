// Moving replicas of a topic to chosen brokers: what would move, how far it is, and how to end it.

import { useState } from '../vendor/hooks.js';
import { here, settle } from './address.js';
import { ask, useData } from './data.js';
import { bytes, plural, shell } from './format.js';
import { Act, Command, Dialog, Refusal, html, say, usePlan } from './ui.js';
import { Share } from './charts.js';
import { Table } from './table.js';

const path = (name) => `topics/${encodeURIComponent(name)}/moves`;

/** What moves now, and the way to move more. `done` asks for the partitions anew. @param {{name: string, done: () => void}} props */
export function Moves({ name, done }) {
  const said = useData(path(name), 2000);
  if (!said.data) return null;
  const { rows, throttled, may } = said.data;
  const sum = (field) => rows.reduce((all, row) => all + (row[field] ?? 0), 0);
  const [copied, all] = [sum('copied'), sum('bytes')];
  const again = () => {
    said.again();
    done();
  };
  const cancel = async () => {
    try {
      const answer = await ask(path(name), { method: 'DELETE' });
      say(`${plural(answer.partitions, 'partition')} ${answer.partitions === 1 ? 'stays' : 'stay'} as before`);
    } catch (error) {
      say(error.says);
    }
    again();
  };
  const why = 'You lack Alter on the cluster';
  return html`${
    rows.length > 0 &&
    html`<p class="lead" role="status">
        <b>${plural(rows.length, 'partition')} ${rows.length === 1 ? 'moves' : 'move'}. </b>${all > 0 &&
        html`${bytes(copied)} of ${bytes(all)} copied <${Share} part=${copied / all} width=${120} label=${`${Math.round((100 * copied) / all)} % copied`} />`}
      </p>
      <${Command} text=${`ottla topic move ${shell(name)} --cancel`} small />`
  }
    ${throttled && rows.length === 0 && html`<p class="lead">Replication of this topic is still throttled. <code>ottla cluster unthrottle</code> ends this.</p>`}
    <p class="actions">
      <${Act} may=${may.alter} why=${why} onClick=${() => settle({ move: 1 })}>Reassign replicas …<//>
      ${rows.length > 0 && html`<${Act} may=${may.alter} why=${why} onClick=${cancel}>Cancel<//>`}
    </p>
    ${here.value.query.has('move') && html`<${Ask} name=${name} done=${again} />`}`;
}

const numbers = (text) => text.split(/[\s,]+/).filter(Boolean);

function Ask({ name, done }) {
  const brokers = useData('brokers', 0).data?.rows ?? [];
  const [to, choose] = useState([]);
  const [form, set] = useState({ partitions: '', throttle: '' });
  const type = (e) => set({ ...form, [e.target.name]: e.target.value });
  const some = numbers(form.partitions);
  const rate = Math.round(Number(form.throttle) * 1e6);
  const plan = usePlan(
    path(name),
    to.length > 0 ? { to, partitions: some.length > 0 ? some.map(Number) : null, throttle: form.throttle ? rate : null } : null,
  );
  const close = () => settle({ move: null });
  const act = async (e) => {
    e.preventDefault();
    const answer = await plan.apply();
    if (!answer) return;
    close();
    done();
    say(`${plural(answer.partitions, 'partition')} ${answer.partitions === 1 ? 'moves' : 'move'}`);
  };
  const tick = (id) => choose(to.includes(id) ? to.filter((other) => other !== id) : [...to, id].sort((a, b) => a - b));
  const rows = (to.length > 0 && plan.plan?.rows) || [];
  const command = [
    `ottla topic move ${shell(name)} --to ${to.join(',') || 'IDS'}`,
    some.length > 0 && `--partitions ${shell(some.join(','))}`,
    rate > 0 && `--throttle ${rate}`,
  ];
  return html`<${Dialog} title=${`Reassign replicas of ${name}`} wide onclose=${close}>
    <form class="form dry" id="move" onSubmit=${act}>
      <fieldset class="ticks">
        <legend>To these brokers</legend>
        ${brokers.map(
          (b) =>
            html`<label key=${b.id} class="check"
              ><input type="checkbox" checked=${to.includes(b.id)} disabled=${b.state === 'gone' || b.cordoned} onChange=${() => tick(b.id)} /><span
                >${b.id}${b.rack && html`<span class="soft"> ${b.rack}</span>`}</span
              ></label
            >`,
        )}
      </fieldset>
      <label>Partitions<input name="partitions" class="mono" placeholder="all, or 0,3,7" autocomplete="off" onInput=${type} /></label>
      <label
        >Throttle<input name="throttle" class="mono" inputmode="decimal" placeholder="no limit" autocomplete="off" onInput=${type} /><small
          >Megabytes per second, from and to each broker.</small
        ></label
      >
      ${
        plan.plan &&
        to.length > 0 &&
        html`<p role="status">
            ${rows.length > 0 ? `${plural(rows.length, 'partition')} would move, and ${bytes(plan.plan.bytes)} be copied. Clients can write and read in the meantime.` : 'All replicas are there already.'}
          </p>
          ${plan.plan.fewer_racks > 0 && html`<p class="warn">${plural(plan.plan.fewer_racks, 'partition')} would be in fewer racks.</p>`}
          ${
            rows.length > 0 &&
            html`<${Table}
              label="Reassignments"
              main=${false}
              rows=${rows}
              id=${(r) => String(r.partition)}
              columns=${[
                { label: 'Partition', cell: (r) => r.partition },
                { label: 'Current replicas', cell: (r) => r.now.join(' ') },
                { label: 'Target replicas', cell: (r) => r.then.map((id) => (r.now.includes(id) ? `${id} ` : html`<b>${id}</b> `)) },
              ]}
            />`
          }`
      }
    </form>
    ${to.length > 0 && html`<${Refusal} ...${plan} />`}
    <${Command} text=${command.filter(Boolean).join(' ')} small />
    <p class="actions">
      <button class="do" form="move" disabled=${rows.length === 0 || plan.busy || (plan.error && !plan.changed)}>Reassign ${plural(rows.length, 'partition')}</button>
    </p>
  <//>`;
}
