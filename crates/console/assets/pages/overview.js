// Is it healthy? If not, why?

import { useEffect, useMemo, useState } from '../vendor/hooks.js';
import { to } from '../js/address.js';
import { has, health, useData, useSeries } from '../js/data.js';
import { HOUR, clock, duration, plural, rate } from '../js/format.js';
import { fitRange } from '../js/range.js';
import { Blank, Bytes, Command, Notices, Span, Time, Waiting, html, usePage } from '../js/ui.js';
import { Sparkline, TimeChart, pointed } from '../js/charts.js';
import { Picture, asItWas, useCluster } from '../js/picture.js';
import { Table } from '../js/table.js';

const Findings = ({ of }) =>
  html`<ul class="findings">
    ${of
      .slice(0, 8)
      .map(
        (f) =>
          html`<li key=${f.what}>
            <i class=${f.level}></i>${f.go ? html`<a href=${f.go}>${f.what}</a>` : html`<b>${f.what}</b>`}
            <span class="since">${f.since ? duration((Date.now() - f.since) / 1000) : ''}</span
            ><span class="soft why">${f.why}</span>
          </li>`,
      )}
  </ul>`;

const Legend = ({ refuses }) =>
  html`<span class="legend">
    <span>Partitions, idle ${['l0', 'l1', 'l2', 'l3', 'l4'].map((c) => html`<i class=${c}></i>`)} busy</span>
    <span>Replicas <i class="c1 dash"></i> in sync</span>
    <span><i class="warn dash"></i> out of sync</span>
    ${refuses && html`<span><i class="bad"></i> rejects writes</span>`}
  </span>`;

export default function Overview() {
  const said = useData('health');
  const cluster = useCluster();
  const { data: past } = useData(has('changes') ? `cluster/changes` : null, 15000);
  const changes = past?.changes ?? [];
  const [words, read] = useState(null);
  const [lit, light] = useState(null);
  usePage('Overview', 'ottla cluster info');
  const h = said.data ?? health.value;
  useEffect(() => {
    if (said.data) health.value = said.data;
  }, [said.data]);
  const now = cluster.data;
  const t = pointed.value;
  const shown = useMemo(
    () => (now && t !== null ? asItWas(now, changes, t) : now),
    [now, t !== null && changes.filter((c) => c.at > t).length, past],
  );
  const alone = useMemo(() => lit && now && new Set(lit.map((name) => now.topics.indexOf(name))), [lit, now]);
  if (!h)
    return said.error
      ? html`<h1>Overview</h1>
          <${Notices} from=${said} /><${Blank} title=${said.error.says} />`
      : html`<${Waiting} />`;
  const refuses = h.findings.some((f) => f.level === 'bad');
  const size = now && `${plural(now.topics.length, 'topic')}, ${plural(now.total, 'partition')}`;
  return html`<h1 class="verdict">${h.says}</h1>
    <${Notices} from=${said} />
    ${h.findings.length > 0 && html`<${Findings} of=${h.findings} />`}${now && now.total === 0 && html`<${First} />`}
    ${
      now &&
      now.total > 0 &&
      html`<section class="living" aria-label="The cluster">
        <div class="over">
          <span class="soft">${t === null ? size : html`<b class="accent">As it was at ${clock(t)}</b>`}</span>
          <span class="reading">${words ? html`<b>${words[0]}</b> ${words[1]}` : html`<${Legend} refuses=${refuses} />`}</span>
        </div>
        <${Picture} cluster=${shown} lit=${alone} onread=${read} />
      </section>`
    }
    ${!now && !cluster.error && html`<div class="living room"></div>`}
    ${has('series') && html`<${Charts} marks=${changes.filter((c) => c.broker).map((c) => c.at)} />`}
    <section class="lists even">
      ${has('topics') && html`<${Busiest} light=${light} />`}${has('groups') && html`<${Behind} light=${light} />`}${changes.length > 0 && html`<${Happened} changes=${changes} />`}
    </section>`;
}

/** A new cluster: the first topic and the first record. */
const First = () =>
  html`<${Blank} title="There are no topics yet" text="A producer creates one with its first record, or you do.">
    <${Command} text="echo hello | ottla produce greetings" small /><${Command} text="ottla consume greetings" small />
  <//>`;

function Charts({ marks }) {
  const { data: hour } = useData('series?of=cluster&name=in,out,p99,lag&points=120', 5000);
  const data = useMemo(() => hour && fitRange(hour), [hour]);
  const until = data?.to ?? Date.now();
  const from = data?.from ?? until - HOUR;
  const chart = (name, label, format, time) => {
    const values = data?.series.find((s) => s.name === name)?.values;
    return (
      values &&
      html`<${TimeChart}
        label=${label}
        lines=${[{ values }]}
        from=${from}
        to=${until}
        format=${format}
        marks=${marks}
        time=${time}
        times=${3}
      />`
    );
  };
  return html`<section class="charts" aria-label="The last hour">
    ${chart('in', 'Bytes in', rate)}${chart('out', 'Bytes out', rate)}${chart('p99', 'Produce p99', (ms) => `${ms.toFixed(ms < 10 ? 1 : 0)} ms`)}${chart('lag', 'Max lag of active groups', (s) => (s === 0 ? '0' : duration(s)), true)}
  </section>`;
}

function Busiest({ light }) {
  const { data } = useData('topics?sort=-rate&limit=7');
  const rows = data?.rows ?? [];
  const shapes = useSeries(
    rows.map((t) => `topic:${t.name}`),
    'in',
  );
  return (
    rows.length > 0 &&
    html`<${Table}
      label="Busiest topics"
      rows=${rows}
      id=${(t) => t.name}
      href=${(t) => to(['topics', t.name])}
      onpoint=${(t) => light(t && [t.name])}
      columns=${[
        { label: 'Busiest topics', cell: (t) => t.name },
        has('series') && {
          label: '',
          says: 'Last hour',
          cell: (t) => html`<${Sparkline} values=${shapes.get(`topic:${t.name} in`)} label="Written in the last hour" />`,
        },
        { label: 'Written/s', align: 'r', cell: (t) => html`<${Bytes} n=${t.in} />` },
      ]}
    />`
  );
}

function Behind({ light }) {
  const { data } = useData('groups?only=behind&sort=-lag_s&limit=7');
  const { data: unattended } = useData('groups?only=unattended&sort=-lag&limit=7');
  // A group can change sides between the two responses.
  const rows = [...new Map([...(data?.rows ?? []), ...(unattended?.rows ?? [])].map((g) => [g.name, g])).values()].slice(0, 7);
  const shapes = useSeries(
    rows.map((g) => `group:${g.name}`),
    'lag',
  );
  if (!data || !unattended || data.total === 0) return null;
  return rows.length === 0
    ? html`<div>
        <p class="soft listed">Lagging groups</p>
        <p class="soft">
          None of ${plural(data.total, 'group')} is stalled, has growing lag, or has a backlog without members.
        </p>
      </div>`
    : html`<${Table}
        label="Lagging groups"
        main=${false}
        rows=${rows}
        id=${(g) => g.name}
        href=${(g) => to(['groups', g.name])}
        mark=${(g) => (g.trend === 'stands' ? 'warn' : null)}
        onpoint=${(g) => light(g && g.topics)}
        columns=${[
          { label: 'Lagging groups', cell: (g) => html`${g.name}${g.members === 0 && html` <span class="soft">no members</span>`}` },
          has('series') && {
            label: '',
            says: 'Last hour',
            cell: (g) => html`<${Sparkline} values=${shapes.get(`group:${g.name} lag`)} label="Lag in the last hour" />`,
          },
          { label: 'Time lag', align: 'r', cell: (g) => html`<${Span} s=${g.lag_s} />` },
        ]}
      />`;
}

function says(c) {
  if (c.says) return ['', c.says];
  if (c.broker) return [`Broker ${c.broker}`, c.gone ? 'is gone' : 'is back'];
  if (c.leader?.length)
    return [plural(c.leader.length, 'partition'), c.leader.length === 1 ? 'has another leader' : 'have another leader'];
  return [plural(c.isr?.length ?? 0, 'partition'), 'with a changed ISR'];
}
const Happened = ({ changes }) =>
  html`<${Table}
    label="What happened"
    main=${false}
    rows=${changes.toSorted((a, b) => b.at - a.at).slice(0, 7)}
    onpoint=${(c) => {
      pointed.value = c && c.at;
    }}
    columns=${[
      { label: 'What happened', cell: (c) => html`${says(c)[0]} <span class="soft">${says(c)[1]}</span>` },
      { label: '', says: 'When', align: 'r', cell: (c) => html`<${Time} t=${c.at} />` },
    ]}
  />`;
