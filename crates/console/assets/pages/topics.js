// Which topics are there, and which need somebody?

import { useState } from '../vendor/hooks.js';
import { here, go, settle, to } from '../js/address.js';
import { filtered } from '../js/command.js';
import { has, health, me, useList, useSeries } from '../js/data.js';
import { bytes, count, parseSpan, plural, rate, duration, shell } from '../js/format.js';
import {
  Act,
  Blank,
  Bytes,
  Command,
  Count,
  Dialog,
  Filter,
  None,
  Notices,
  Only,
  Problem,
  Refusal,
  Span,
  html,
  say,
  usePage,
  usePlan,
  useSort,
} from '../js/ui.js';
import { Sparkline, Strip } from '../js/charts.js';
import { Near } from '../js/near.js';
import { Table } from '../js/table.js';

const ONLY = [
  ['', 'All'],
  ['replica-missing', 'Under-replicated', 'warn'],
  ['refuses-writes', 'Rejecting writes', 'warn'],
  ['not-read', 'Not read'],
  ['idle', 'Not written now'],
  ['compacted', 'Compacted'],
];

const columns = (shapes) => [
  { name: 'name', label: 'Topic', sort: 'asc', cell: (t) => t.name },
  {
    name: 'partitions',
    label: 'Partitions',
    width: 188,
    sort: 'desc',
    from: 'mid',
    cell: (t) =>
      html`<span class="pair"
        ><span class="n">${count(t.partitions)}</span>${t.strip && html`<${Strip} strip=${t.strip} />`}</span
      >`,
  },
  has('series') && {
    label: 'Last hour',
    width: 92,
    from: 'mid',
    cell: (t) => html`<${Sparkline} values=${shapes.get(`topic:${t.name} in`)} label="Written in the last hour" />`,
  },
  { name: 'rate', label: 'Written/s', width: 96, align: 'r', sort: 'desc', cell: (t) => html`<${Bytes} n=${t.in} />` },
  { name: 'out', label: 'Read/s', width: 80, align: 'r', sort: 'desc', from: 'wide', cell: (t) => html`<${Bytes} n=${t.out} />` },
  {
    name: 'records',
    label: 'Records/s',
    width: 96,
    align: 'r',
    sort: 'desc',
    from: 'wide',
    cell: (t) => (t.records > 0 && t.records < 10 ? t.records.toFixed(1) : html`<${Count} n=${t.records} />`),
  },
  {
    name: 'bytes',
    label: 'Size',
    width: 86,
    align: 'r',
    sort: 'desc',
    from: 'mid',
    cell: (t) => html`<${Bytes} n=${t.bytes} />`,
  },
  {
    name: 'kept_ms',
    label: 'Retention',
    width: 92,
    align: 'r',
    sort: 'desc',
    from: 'wide',
    cell: (t) =>
      t.compacted
        ? html`<span class="soft">compacted</span>`
        : t.kept_ms === null
          ? html`<span class="soft">for ever</span>`
          : html`<${Span} s=${t.kept_ms / 1000} />`,
  },
  {
    name: 'groups',
    label: 'Read by',
    width: 76,
    align: 'r',
    sort: 'desc',
    from: 'wide',
    cell: (t) => (t.groups ? count(t.groups) : html`<span class="soft">–</span>`),
  },
  {
    name: 'lag_s',
    label: 'Time lag',
    width: 80,
    align: 'r',
    sort: 'desc',
    from: 'mid',
    cell: (t) => (t.groups ? html`<${Span} s=${t.lag_s} warn=${t.lag_s > 600} />` : html`<${None} />`),
  },
];

export default function Topics() {
  const { query } = here.value;
  const { word, sort, onsort } = useSort('-rate');
  const q = query.get('q') ?? '';
  const only = query.get('only') ?? '';
  const list = useList('topics', { q, only, sort: word }, (t) => t.name);
  const [view, see] = useState([0, 40]);
  const shapes = useSeries(
    list.rows.slice(...view).map((t) => `topic:${t.name}`),
    'in',
  );
  const internal = list.rows.some((t) => t?.name.startsWith('__'));
  usePage('Topics', filtered(`ottla topic list${internal ? ' --internal' : ''}`, q));
  const counts = list.data?.only ?? {};
  const may = me.value.read_only ? false : me.value.may?.create_topics !== false;
  const found =
    list.data === undefined
      ? ''
      : list.shown === list.total
        ? plural(list.total, 'topic')
        : `${count(list.shown)} of ${plural(list.total, 'topic')}`;
  const empty = list.data && list.shown === 0;
  return html`<div class="full">
    <div class="head">
      <h1>Topics</h1>
      <${Filter} label="Filter topics by name" />
      <span class="soft" role="status">${found}</span>
      <${Act}
        class="end"
        may=${may}
        why=${me.value.read_only ? 'The console is read only' : null}
        onClick=${() => settle({ create: 1 })}
        >Create topic<//
      >
    </div>
    <${Notices} from=${list} />
    ${
      list.data?.total !== 0 &&
      html`<${Only}
        label="Only some topics"
        options=${ONLY.filter(([word]) => !word || word === only || counts[word] !== 0).map(([word, name, mark]) => [
          word,
          name,
          word ? counts[word] : undefined,
          mark,
        ])}
      />`
    }
    ${list.error && !list.data && html`<${Problem} error=${list.error} what="The list of topics" />`}
    ${
      empty
        ? q || only
          ? html`<${Blank} title=${q ? `No topic matches “${q}”${only ? ' among these' : ''}` : 'No topic matches this filter'}>
              ${q && html`<${Near} base="topics" q=${q} />`}
              <p><button onClick=${() => settle({ q: null, only: null })}>Show all topics</button></p>
            <//>`
          : html`<${Blank} title="No topics yet" text="Producers create them with their first record, or you do.">
              <${Command} text="ottla topic create greetings" small />
            <//>`
        : html`<${Table}
            label="Topics"
            long
            columns=${columns(shapes)}
            rows=${list.rows}
            total=${list.shown}
            id=${(t) => t.name}
            href=${(t) => to(['topics', t.name])}
            mark=${(t) => (/[A-E]/.test(t.strip) ? 'bad' : null)}
            sort=${sort}
            onsort=${onsort}
            onview=${(from, until) => {
              list.need(until);
              if (from !== view[0] || until !== view[1]) see([from, until]);
            }}
          />`
    }
    ${query.has('create') && html`<${Create} brokers=${health.value?.counts?.brokers?.[1]} />`}
  </div>`;
}

/** Each default is explained by its effect. */
function Create({ brokers }) {
  const [form, set] = useState({ name: '', partitions: '6', replication: '', keep: '7 d', compact: false });
  const type = (e) => set({ ...form, [e.target.name]: e.target.type === 'checkbox' ? e.target.checked : e.target.value });
  const kept = parseSpan(form.keep);
  const configs = form.compact
    ? { 'cleanup.policy': 'compact' }
    : kept !== null && kept !== 604800000
      ? { 'retention.ms': String(kept) }
      : {};
  const replicas = form.replication === '' ? undefined : Number(form.replication);
  const whole = form.name && Number(form.partitions) > 0 && (replicas ?? 1) > 0 && (form.compact || kept !== null);
  const plan = usePlan(
    'topics',
    whole ? { name: form.name, partitions: Number(form.partitions), replication: replicas, configs } : null,
  );
  const close = () => settle({ create: null });
  const create = async (e) => {
    e.preventDefault();
    if (!(await plan.apply())) return;
    say(`${form.name} is created`);
    go(to(['topics', form.name]));
  };
  const command = [
    'ottla topic create',
    shell(form.name || 'NAME'),
    `-p ${form.partitions}`,
    ...(replicas ? [`-r ${replicas}`] : []),
    ...Object.entries(configs).map(([k, v]) => `-c ${k}=${v}`),
  ];
  return html`<${Dialog} title="Create topic" onclose=${close}>
    <form class="form" id="create" onSubmit=${create} onInput=${type}>
      <label
        >Name<input
          name="name"
          value=${form.name}
          autocomplete="off"
          spellcheck=${false}
          required
          maxlength="249"
          pattern="[a-zA-Z0-9._\\-]+"
          title="Letters, digits, dots, underscores and hyphens"
          autofocus
      /></label>
      <label
        >Partitions<input name="partitions" type="number" value=${form.partitions} min="1" max="10000" required />
        <small
          >The maximum number of active consumers in a group. More can be added later; keys then move to other partitions.</small
        ></label
      >
      <label
        >Replicas<input name="replication" type="number" value=${form.replication} min="1" max=${brokers} placeholder="default" />
        <small
          >${!replicas ? 'Unless the brokers set another default: one on each broker, up to three, also as the cluster grows.' : replicas === 1 ? 'The records are lost with the broker that has them.' : replicas === 2 ? 'Any one broker may fail without loss of records.' : 'Any one broker may fail, and the topic still accepts writes.'}</small
        ></label
      >
      ${
        !form.compact &&
        html`<label
          >Retention<input name="keep" value=${form.keep} required />
          <small
            >${kept === null ? 'Such as 7 d, 12 h or 30 min.' : `retention.ms. At ${rate(1e6)}, ${duration(kept / 1000)} are ${bytes(kept * 1000)} on each replica.`}</small
          ></label
        >`
      }
      <label class="check"
        ><input name="compact" type="checkbox" checked=${form.compact} /><span
          >Compacted: keep the newest record of each key instead</span
        ></label
      >
    </form>
    <${Refusal} ...${plan} />
    <${Command} text=${command.join(' ')} small />
    <p class="actions">
      <button class="do" form="create" disabled=${!whole || plan.busy || (plan.error && !plan.changed)}>Create topic</button>
    </p>
  <//>`;
}
