// Who is behind, by how much time, and is it getting better?

import { useState } from '../vendor/hooks.js';
import { here, settle, to } from '../js/address.js';
import { filtered } from '../js/command.js';
import { has, useList, useSeries } from '../js/data.js';
import { count, plural } from '../js/format.js';
import { Blank, Command, Count, Filter, Notices, Only, Problem, Span, html, usePage, useSort } from '../js/ui.js';
import { LagBar, Sparkline, lagColumn } from '../js/charts.js';
import { Near } from '../js/near.js';
import { Table } from '../js/table.js';
import { needsSomebody, trend } from '../js/trend.js';

const ONLY = [
  ['', 'All'],
  ['behind', 'Growing lag', 'warn'],
  ['stands', 'Stalled', 'warn'],
  ['empty', 'No members'],
  ['unattended', 'Backlog without members'],
];

const columns = (shapes) => [
  { name: 'name', label: 'Group', sort: 'asc', cell: (g) => g.name },
  { label: 'Type', width: 84, from: 'wide', cell: (g) => g.type },
  {
    name: 'lag_s',
    label: 'Time lag',
    width: 80,
    align: 'r',
    sort: 'desc',
    cell: (g) => html`<${Span} s=${g.lag_s} warn=${needsSomebody(g)} />`,
  },
  { ...lagColumn, cell: (g) => html`<${LagBar} s=${g.lag_s} expires=${g.expires_s} kind=${needsSomebody(g) ? 'warn' : ''} />` },
  has('series') && {
    label: 'Last hour',
    width: 92,
    from: 'mid',
    cell: (g) =>
      html`<${Sparkline} values=${shapes.get(`group:${g.name} lag`)} label="Lag in the last hour" kind=${trend(g)[0]} />`,
  },
  { label: 'Now', width: 196, from: 'mid', cell: (g) => html`<span class=${trend(g)[0]}>${trend(g)[1]}</span>` },
  {
    name: 'lag',
    label: 'Lag',
    width: 100,
    align: 'r',
    sort: 'desc',
    from: 'wide',
    cell: (g) => html`<${Count} n=${g.lag} />`,
  },
  {
    name: 'members',
    label: 'Members',
    width: 82,
    align: 'r',
    sort: 'desc',
    from: 'wide',
    cell: (g) => (g.members ? count(g.members) : html`<span class="soft">–</span>`),
  },
  {
    label: 'Topics',
    width: 160,
    from: 'wide',
    cell: (g) =>
      html`${g.topics[0] ?? html`<span class="soft">–</span>`}${g.topics.length > 1 && html`<span class="soft"> and ${g.topics.length - 1} more</span>`}`,
  },
];

export default function Groups() {
  const { query } = here.value;
  const { word, sort, onsort } = useSort('-need');
  const q = query.get('q') ?? '';
  const only = query.get('only') ?? '';
  const list = useList('groups', { q, only, sort: word }, (g) => g.name);
  const [view, see] = useState([0, 40]);
  const shapes = useSeries(
    list.rows.slice(...view).map((g) => `group:${g.name}`),
    'lag',
  );
  usePage('Groups', filtered('ottla group list', q));
  const counts = list.data?.only ?? {};
  const found =
    list.data === undefined
      ? ''
      : list.shown === list.total
        ? plural(list.total, 'group')
        : `${count(list.shown)} of ${plural(list.total, 'group')}`;
  return html`<div class="full">
    <div class="head">
      <h1>Groups</h1>
      <${Filter} label="Filter groups by name or topic" /><span class="soft" role="status">${found}</span>
    </div>
    <${Notices} from=${list} />
    <${Only}
      label="Only some groups"
      options=${ONLY.filter(([k]) => !k || k === only || counts[k] !== 0).map(([k, name, mark]) => [k, name, k ? counts[k] : undefined, mark])}
    >
      <span class="soft end from-mid"><i class="keepmark"></i> unread records are deleted</span>
    <//>
    ${list.error && !list.data && html`<${Problem} error=${list.error} what="The list of groups" />`}
    ${
      list.data && list.shown === 0
        ? q || only
          ? html`<${Blank} title=${q ? `No group matches “${q}”${only ? ' among these' : ''}` : 'No group matches this filter'}
              >${q && html`<${Near} base="groups" q=${q} />`}
              <p><button onClick=${() => settle({ q: null, only: null })}>Show all groups</button></p><//
            >`
          : html`<${Blank} title="No groups yet" text="A group appears here when its first member joins."
              ><${Command} text="ottla consume TOPIC -G my-group" small
            /><//>`
        : html`<${Table}
            label="Groups"
            long
            columns=${columns(shapes)}
            rows=${list.rows}
            total=${list.shown}
            id=${(g) => g.name}
            href=${(g) => to(['groups', g.name])}
            sort=${sort}
            onsort=${onsort}
            onview=${(from, until) => {
              list.need(until);
              if (from !== view[0] || until !== view[1]) see([from, until]);
            }}
          />`
    }
  </div>`;
}
