// Which broker carries what, and which may I stop now?

import { here, settle, to, withQuery } from '../js/address.js';
import { has, useData, useSeries } from '../js/data.js';
import { bytes, count, duration, plural } from '../js/format.js';
import { Bytes, Command, Count, Facts, None, Notices, Problem, Span, Time, Waiting, html, usePage } from '../js/ui.js';
import { Share, Sparkline } from '../js/charts.js';
import { Drain } from '../js/drain.js';
import { Table } from '../js/table.js';

const gone = (b) => b.state === 'gone';
/** "5, 6 and 8", or a count if there are many. */
const list = (ids) => (ids.length > 6 ? `${ids.length} of them` : ids.join(', ').replace(/, (?=[^,]*$)/, ' and '));
const unless = (cell) => (b) => (gone(b) ? html`<${None} />` : cell(b));

/** Which brokers may be stopped without a partition that rejects writes. */
function Safe({ rows }) {
  const lost = rows.filter(gone);
  const up = rows.filter((b) => !gone(b));
  const known = up.filter((b) => b.stop_refuses !== null && b.stop_refuses !== undefined);
  const safe = known.filter((b) => b.stop_refuses === 0);
  if (known.length === 0) return null;
  const first =
    rows.length === 1
      ? 'This is the only broker. '
      : safe.length === rows.length
        ? 'Any one broker may be stopped. '
        : safe.length === 0
          ? 'No broker may be stopped now. '
          : known.length - safe.length < safe.length
            ? `Any one broker except ${list(known.filter((b) => b.stop_refuses !== 0).map((b) => b.id))} may be stopped now. `
            : `Only ${list(safe.map((b) => b.id))} may be stopped now. `;
  const then =
    rows.length === 1
      ? 'While it is stopped, nothing can be written or read.'
      : lost.length > 0
        ? `Without ${lost.length === 1 ? 'broker' : 'brokers'} ${list(lost.map((b) => b.id))}, some partitions have no replica to spare.`
        : safe.length === rows.length
          ? 'Every partition has a replica to spare.'
          : 'Some partitions would reject writes without the others.';
  return html`<p class="lead"><b>${first}</b>${then}</p>`;
}

const state = (b) =>
  gone(b)
    ? html`<span class="warn">gone${b.gone_since && ` for ${duration((Date.now() - b.gone_since) / 1000)}`}</span>`
    : b.controller
      ? 'controller'
      : `${b.cordoned ? 'cordoned' : b.state}${b.votes ? ', voter' : ''}`;

const columns = (rows, shapes) => {
  const some = (field) => rows.some((b) => b[field] !== null && b[field] !== undefined);
  return [
    { label: 'Broker', cell: (b) => b.id },
    some('host') && { label: 'Address', from: 'wide', cell: (b) => html`<span class="soft">${b.host}</span>` },
    some('rack') && { label: 'Rack', from: 'mid', cell: (b) => b.rack ?? html`<span class="soft">–</span>` },
    { label: 'State', cell: state },
    { label: 'Leads', align: 'r', from: 'mid', cell: (b) => html`<${Count} n=${b.leads} />` },
    { label: 'Follows', align: 'r', from: 'wide', cell: (b) => html`<${Count} n=${b.follows} />` },
    { label: 'Out of sync', align: 'r', cell: (b) => html`<${Count} n=${b.out_of_sync} warn=${b.out_of_sync > 0} />` },
    has('series') && {
      label: 'Last hour',
      from: 'wide',
      cell: (b) => html`<${Sparkline} values=${shapes.get(`broker:${b.id} in`)} label="Written in the last hour" />`,
    },
    { label: 'Written/s', align: 'r', from: 'mid', cell: unless((b) => html`<${Bytes} n=${b.in} />`) },
    some('produce_p99_ms') && {
      label: 'Produce p99',
      align: 'r',
      from: 'wide',
      cell: unless((b) => html`<${Span} s=${b.produce_p99_ms === null ? null : b.produce_p99_ms / 1000} />`),
    },
    some('disk') && { label: 'Disk', from: 'mid', cell: unless(disk) },
    some('up_s') && { label: 'Up', align: 'r', from: 'wide', cell: unless((b) => html`<${Span} s=${b.up_s} />`) },
    {
      label: 'Safe to stop',
      cell: (b) =>
        gone(b) || b.stop_refuses === null || b.stop_refuses === undefined
          ? html`<${None} />`
          : b.stop_refuses
            ? html`no<span class="soft from-mid">, ${count(b.stop_refuses)} would reject writes</span>`
            : html`<b>yes</b>`,
    },
  ];
};
function disk(b) {
  if (!b.disk) return html`<${None} />`;
  const part = b.disk[0] / b.disk[1];
  const full = part > 0.9;
  return html`<span class="pair"
    ><${Share} part=${part} label=${`${Math.round(part * 100)} % used`} kind=${full ? 'warn' : ''} /><span
      class=${full ? 'warn' : null}
      >${Math.round(part * 100)} %</span
    ></span
  >`;
}

export default function Brokers() {
  const said = useData('brokers');
  const at = here.value.query.get('at');
  const rows = said.data?.rows ?? [];
  const shapes = useSeries(
    rows.map((b) => `broker:${b.id}`),
    'in',
  );
  usePage('Brokers', 'ottla cluster info');
  const up = rows.filter((b) => !gone(b));
  const one = rows.find((b) => String(b.id) === at);
  const leader = rows.find((b) => b.controller);
  return html`<div class="head">
      <h1>Brokers</h1>
      ${said.data && html`<${Facts} of=${[['serve', up.length === rows.length ? count(rows.length) : `${up.length} of ${rows.length}`, up.length < rows.length && 'warn'], leader && ['controller', `broker ${leader.id}`]]} />`}
    </div>
    <${Notices} from=${said} />
    ${said.error && !said.data && html`<${Problem} error=${said.error} what="The list of brokers" />`}
    ${
      said.data
        ? html`<${Safe} rows=${rows} />
            <${Table}
              label="Brokers"
              rows=${rows}
              id=${(b) => String(b.id)}
              href=${(b) => withQuery({ at: String(b.id) === at ? null : b.id })}
              mark=${(b) => [gone(b) && 'warn', String(b.id) === at && 'here'].filter(Boolean).join(' ')}
              columns=${columns(rows, shapes)}
            />
            <${Versions} rows=${rows} />${one && html`<${One} broker=${one} done=${said.again} />`}`
        : !said.error && html`<${Waiting} />`
    }`;
}

function One({ broker: b, done }) {
  return html`<section class="about" aria-label=${`Broker ${b.id}`}>
    <div class="head">
      <h2>Broker ${b.id}</h2>
      <${Facts}
        of=${[b.host && ['address', `${b.host}${b.port ? `:${b.port}` : ''}`], b.version && ['version', b.version], b.disk && ['free', bytes(b.disk[1] - b.disk[0])]]}
      />
      <button class="quiet end" data-close onClick=${() => settle({ at: null, drain: null })}>Close<kbd aria-hidden="true">esc</kbd></button>
    </div>
    ${
      gone(b)
        ? html`<p>
              It has not responded${b.gone_since && html` since <${Time} t=${b.gone_since} />`}. When its process starts again, it
              copies what it has missed and then leads partitions again. If it will not come back, reassign its replicas to the
              others, then take it out of the cluster:
            </p>
            <${Command} text=${`ottla cluster drain ${b.id} --wait && ottla cluster remove ${b.id}`} small />`
        : html`<p>
              ${b.stop_refuses ? `If it stopped now, ${plural(b.stop_refuses, 'partition')} would reject writes.` : 'It may be stopped for a restart or an update.'}
            </p>
            <${Drain} broker=${b} done=${done} />`
    }
    ${has('topics') && html`<p class="actions"><a class="button" href=${to(['topics'], { only: 'replica-missing' })}>Under-replicated topics</a></p>`}
  </section>`;
}

/** Only if they differ: brokers should not run different versions for long. */
function Versions({ rows }) {
  const by = new Map();
  for (const b of rows) if (b.version) by.set(b.version, [...(by.get(b.version) ?? []), b.id]);
  if (by.size < 2) return null;
  const sorted = [...by].sort((a, b) => b[1].length - a[1].length);
  return html`<p class="lead">
    <b>The brokers have different versions. </b
    >${sorted.map(([v, ids], i) => `${i ? '; ' : ''}${v}: ${i === 0 && ids.length > 3 ? 'all others' : `broker ${list(ids)}`}`)}.
  </p>`;
}
