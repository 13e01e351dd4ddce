// Taking a broker out of use: what would move, how far it is, and how to end it.

import { here, settle } from './address.js';
import { ask, me } from './data.js';
import { bytes, plural } from './format.js';
import { Act, Command, Dialog, Refusal, html, say, usePlan } from './ui.js';

/** The state of a broker that gets no new replicas, and what can be done about it. */
export function Drain({ broker: b, done }) {
  const held = b.leads + b.follows;
  const may = me.value?.may?.alter_cluster;
  const cancel = async () => {
    try {
      await ask(`brokers/${b.id}/drain`, { method: 'DELETE' });
      say(`Broker ${b.id} gets replicas again`);
    } catch (error) {
      say(error.says);
    }
    done();
  };
  const begin = html`<${Act} may=${may} onClick=${() => settle({ drain: 1 })}>${b.cordoned ? 'Continue' : 'Drain'} …<//>`;
  return html`${
    b.cordoned
      ? html`<p role="status">
            ${
              held === 0
                ? html`<b>Nothing is on it any more. </b>It can be taken out of the cluster:`
                : b.moving > 0
                  ? html`<b>It is being drained. </b>${plural(held, 'replica')} left, ${b.moving} of them on the way. To stop this:`
                  : html`<b>It gets no new replicas. </b>${plural(held, 'replica')} left.`
            }
          </p>
          <${Command} text=${held === 0 ? `ottla cluster remove ${b.id}` : `ottla cluster drain ${b.id} --cancel`} small />
          <p class="actions">
            ${held > 0 && b.moving === 0 && begin}<${Act} may=${may} onClick=${cancel}>${b.moving > 0 ? 'Cancel' : 'Cancel the drain'}<//>
          </p>`
      : html`<p>To take it out of the cluster, reassign its replicas to the others first:</p>
          <${Command} text=${`ottla cluster drain ${b.id}`} small />
          <p class="actions">${begin}</p>`
  }
  ${here.value.query.has('drain') && html`<${Ask} broker=${b} done=${done} />`}`;
}

const NOTHING = {};

/** Says what would move, and asks. */
function Ask({ broker: b, done }) {
  const plan = usePlan(`brokers/${b.id}/drain`, NOTHING);
  const close = () => settle({ drain: null });
  const apply = async (e) => {
    e.preventDefault();
    if (!(await plan.apply())) return;
    close();
    done();
    say(`Broker ${b.id} is being drained`);
  };
  const p = plan.plan;
  return html`<${Dialog} title=${`Drain broker ${b.id}`} onclose=${close}>
    <form id="drain" onSubmit=${apply}>
      ${
        p &&
        html`<p>
            ${plural(p.partitions, 'replica')} with ${bytes(p.bytes)} would move${p.to.length > 0 && html` to ${p.to.length === 1 ? 'broker' : 'brokers'} ${p.to.map(([id]) => id).join(', ')}`}.
            Clients can write and read in the meantime.
          </p>
          ${p.fewer > 0 && html`<p class="warn">${plural(p.fewer, 'partition')} would have one replica less, because no other broker can take it.</p>`}
          ${p.fewer_racks > 0 && html`<p class="warn">${plural(p.fewer_racks, 'partition')} would be in fewer racks.</p>`}`
      }
    </form>
    <${Refusal} ...${plan} />
    <${Command} text=${`ottla cluster drain ${b.id}`} small />
    <p class="actions">
      <button class="do" form="drain" disabled=${plan.busy || (plan.error && !plan.changed)}>Drain broker ${b.id}</button>
    </p>
  <//>`;
}
