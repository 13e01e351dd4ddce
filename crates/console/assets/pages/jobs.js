// Which SQL jobs run, how do records flow through them, and do they keep up?

import { useEffect, useMemo, useRef, useState } from '../vendor/hooks.js';
import { here, settle, to, withQuery } from '../js/address.js';
import { filtered } from '../js/command.js';
import { ask, me, useData } from '../js/data.js';
import { isTopic, layout, ratesOf, withSample } from '../js/flow.js';
import { bytes, count, plural, shell, visible } from '../js/format.js';
import { Table } from '../js/table.js';
import {
  Act,
  Blank,
  Bytes,
  Command,
  Count,
  Dialog,
  Filter,
  Notices,
  Only,
  Problem,
  Refusal,
  Time,
  Waiting,
  copy,
  html,
  say,
  usePage,
  useSort,
} from '../js/ui.js';

/** @typedef {import('../js/flow.js').Job & {rates: import('../js/flow.js').Rates}} Job */

const EVERY = 2000;
/** The states, those that need help first. */
const STATES = ['failed', 'unknown', 'waiting', 'starting', 'running', 'paused', 'finished'];
const MARKS = { failed: 'bad', unknown: 'warn', waiting: 'warn' };
/** @param {Job} job */
const warningsOf = (job) => job.warnings ?? [];
/** @param {Job} job */
const hasWarnings = (job) => warningsOf(job).length > 0;
/** A newer broker may send further kinds, so the title is made from the kind. @param {{kind: string}} warning */
const titleOf = ({ kind }) => visible(kind.charAt(0).toUpperCase() + kind.slice(1).replaceAll('-', ' '));
/** @param {Job} job */
const reasonOf = (job) => [job.detail, ...warningsOf(job).map(({ cause }) => cause)].filter(Boolean).join(' · ');
/** @type {Record<string, (job: Job) => string | number | null>} */
const ORDERS = {
  name: (job) => job.name,
  state: (job) => STATES.indexOf(job.state) - (hasWarnings(job) ? 0.5 : 0),
  lag: (job) => job.lag,
  in: (job) => job.rates.in,
  out: (job) => job.rates.out,
  size: (job) => job.state_bytes,
  dead: (job) => job.dead_letters,
};

/** @param {number | null} n @param {(n: number) => string} [format] */
const known = (n, format = count) => (n === null || n === undefined ? '–' : format(n));
/** A rate that is not zero is never rounded to it. @param {number} n */
const perSecond = (n) => (n === 0 || n >= 9.95 ? count(n) : n < 0.05 ? '<0.1' : n.toFixed(1));
/** @param {{n: number | null}} props */
const Rate = ({ n }) => html`<span class=${n === null ? 'soft' : null}>${known(n, perSecond)}</span>`;
/** @param {{job: Job}} props */
function State({ job }) {
  const mark = MARKS[job.state] ?? (hasWarnings(job) ? 'warn' : job.state === 'running' ? null : 'soft');
  return html`<span class=${mark}>${job.state}${hasWarnings(job) && `, ${plural(job.warnings.length, 'warning')}`}</span>`;
}
/** @param {{job: Job}} props */
const Reason = ({ job }) =>
  html`<span class="soft" title=${reasonOf(job)}>${visible([job.detail, ...warningsOf(job).map(titleOf)].filter(Boolean).join(' · '))}</span>`;
/** @param {string} name */
const topicLink = (name) => html`<a href=${to(['topics', name])}>${name}</a>`;

/** Unknown figures come last in both directions. @param {Job[]} jobs @param {{by: string, desc: boolean}} sort */
function ordered(jobs, { by, desc }) {
  const key = Object.hasOwn(ORDERS, by) ? ORDERS[by] : ORDERS.state;
  /** @type {(a: any, b: any) => number} */
  const compare = (a, b) => (a < b ? -1 : a > b ? 1 : 0);
  return jobs.toSorted(
    (a, b) => compare(key(a) === null, key(b) === null) || compare(key(a), key(b)) * (desc ? -1 : 1) || compare(a.name, b.name),
  );
}

export default function Jobs() {
  const { query } = here.value;
  const said = useData('jobs', EVERY);
  const samples = useRef([]);
  /** @type {Job[]} */
  const jobs = useMemo(() => {
    if (!said.data) return [];
    samples.current = withSample(samples.current, said.data);
    return said.data.rows.map((job) => ({ ...job, rates: ratesOf(samples.current, job.name) }));
  }, [said.data]);
  const { sort, onsort } = useSort('state');
  const [q, only, at] = ['q', 'only', 'at'].map((word) => query.get(word) ?? '');
  const words = q.toLowerCase().split(/\s+/);
  /** @param {Job} job */
  const matches = (job) => words.every((word) => [job.name, job.output, ...job.inputs].some((name) => name.toLowerCase().includes(word)));
  const shown = jobs.filter((job) => matches(job) && (!only || job.state === only || (only === 'warnings' && hasWarnings(job))));
  const one = jobs.find((job) => job.name === at);
  usePage('Jobs', one ? `ottla job describe ${shell(one.name)}` : filtered('ottla job list', q));
  const states = STATES.map((state) => [state, state[0].toUpperCase() + state.slice(1), jobs.filter((job) => job.state === state).length, MARKS[state]]);
  states.push(['warnings', 'With warnings', jobs.filter(hasWarnings).length, 'warn']);

  return html`<div class="full jobs">
    <div class="head">
      <h1>Jobs</h1>
      ${jobs.length > 0 && html`<${Filter} label="Filter jobs by name, input or output" />`}
      <span class="soft" role="status">${said.data && `${shown.length < jobs.length ? `${count(shown.length)} of ` : ''}${plural(jobs.length, 'job')}`}</span>
      <a class="button end" href=${to(['sql'])}>Open the SQL editor</a>
    </div>
    <${Notices} from=${said} />
    ${!said.data && (said.error ? html`<${Problem} error=${said.error} what="The list of jobs" />` : html`<${Waiting} />`)}
    ${said.data && at && !one && html`<p class="banner" role="status"><b>There is no job ${visible(at)}. </b>It was deleted, or belongs to another user.</p>`}
    ${
      said.data &&
      jobs.length === 0 &&
      html`<${Blank} title="No jobs" text="A job keeps a query running on the cluster, and writes its result to a topic or to another system."
        ><${Command} text='ottla sql "CREATE TABLE totals AS SELECT page, COUNT(*) AS n FROM clicks GROUP BY page"' small
      /><//>`
    }
    ${
      jobs.length > 0 &&
      html`<${Only} label="Only some jobs" options=${[['', 'All'], ...states.filter(([state, , n]) => n || state === only)]} />
        <div class="split">
          <div class="stack">
            ${
              shown.length === 0
                ? html`<${Blank} title="No job matches this filter"><p><button onClick=${() => settle({ q: null, only: null })}>Show all jobs</button></p><//>`
                : html`<${Graph} jobs=${shown} at=${at} /><${List} jobs=${ordered(shown, sort)} at=${at} sort=${sort} onsort=${onsort} />`
            }
          </div>
          ${one && html`<${One} key=${one.name} job=${one} done=${said.again} />`}
        </div>`
    }
  </div>`;
}

/** @param {{jobs: Job[], at: string, sort: {by: string, desc: boolean}, onsort: (by: string, desc: boolean) => void}} props */
const List = ({ jobs, at, sort, onsort }) =>
  html`<${Table}
    label="Jobs"
    long
    rows=${jobs}
    id=${(job) => job.name}
    href=${(job) => withQuery({ at: job.name })}
    mark=${(job) => [MARKS[job.state] === 'bad' && 'bad', job.name === at && 'here'].filter(Boolean).join(' ')}
    sort=${sort}
    onsort=${onsort}
    columns=${[
      { name: 'name', label: 'Job', sort: 'asc', cell: (job) => job.name },
      { name: 'state', label: 'State', sort: 'asc', width: jobs.some(hasWarnings) ? 150 : 80, cell: (job) => html`<${State} job=${job} />` },
      { label: 'Reason', from: 'wide', cell: (job) => html`<${Reason} job=${job} />` },
      { name: 'lag', label: 'Lag', sort: 'desc', align: 'r', width: 96, cell: (job) => html`<${Count} n=${job.lag} />` },
      { name: 'in', label: 'In/s', sort: 'desc', align: 'r', from: 'mid', width: 84, cell: (job) => html`<${Rate} n=${job.rates.in} />` },
      { name: 'out', label: 'Out/s', sort: 'desc', align: 'r', from: 'mid', width: 84, cell: (job) => html`<${Rate} n=${job.rates.out} />` },
      { name: 'size', label: 'State size', sort: 'desc', align: 'r', from: 'wide', width: 110, cell: (job) => html`<${Bytes} n=${job.state_bytes} />` },
      { name: 'dead', label: 'Dead letters', sort: 'desc', align: 'r', from: 'mid', width: 104, cell: (job) => html`<${Count} n=${job.dead_letters} warn=${job.dead_letters > 0} />` },
    ]}
  />`;

// ---- the graph ---------------------------------------------------------------------------------------------------------

/** In pixels: the widths of topics and of jobs, the gap between columns, and the distance of rows. */
const [TOPIC, JOB, GAP, ROW] = [132, 236, 32, 54];
/** A wide graph shrinks by this factor at most, and then scrolls. */
const ZOOM_MIN = 0.75;
/** The room for an edge that leads back to the first column, or from the last. */
const MARGIN = 16;
/** @param {number} column */
const leftOf = (column) => Math.ceil(column / 2) * (TOPIC + GAP) + Math.floor(column / 2) * (JOB + GAP);
/** @param {number} row */
const middleOf = (row) => (row + 0.5) * ROW;

/** An edge with its arrowhead. @param {import('../js/flow.js').Edge} edge */
function pathOf({ from, to: next, lane }) {
  const [x1, y1, x2, y2, y] = [leftOf(from.column + 1) - GAP, middleOf(from.row), leftOf(next.column), middleOf(next.row), middleOf(lane)];
  const bend = (x, a, b) => `C${x + GAP / 2} ${a} ${x + GAP / 4} ${b} ${x + GAP - 6} ${b}h6`;
  const way =
    x2 < x1
      ? `h${MARGIN / 2}V${y}H${x2 - MARGIN + 2}V${y2}H${x2}`
      : x2 - x1 === GAP
        ? bend(x1, y1, y2)
        : `${bend(x1, y1, y)}H${x2 - GAP}${bend(x2 - GAP, y, y2)}`;
  return `M${x1} ${y1}${way}m-5 -3l5 3l-5 3`;
}

/** The table and the details have the same links, so those of the graph are not in the tab order. @param {{jobs: Job[], at: string}} props */
function Graph({ jobs, at }) {
  const box = useRef(null);
  const shape = JSON.stringify(jobs.map((job) => [job.name, job.inputs, job.output, job.is_connector]));
  const { nodes, edges, rows, columns } = useMemo(() => layout(jobs), [shape]);
  useEffect(() => {
    box.current.querySelector('[aria-current]')?.scrollIntoView({ block: 'nearest', inline: 'nearest' });
  }, [at, shape]);
  const [room, setRoom] = useState(Infinity);
  useEffect(() => {
    const observer = new ResizeObserver(([entry]) => setRoom(entry.contentRect.width));
    observer.observe(box.current);
    return () => observer.disconnect();
  }, []);
  const byName = new Map(jobs.map((job) => [job.name, job]));
  /** @param {import('../js/flow.js').Edge} edge */
  const isChosen = (edge) => [edge.from.id, edge.to.id].includes(`job ${at}`);
  const indent = edges.some((edge) => edge.to.column === 0) ? MARGIN : 0;
  const width = leftOf(columns) - GAP + MARGIN;
  const zoom = String(Math.max(ZOOM_MIN, Math.min(1, (room - 1) / (width + indent))));
  const size = { zoom, width: `${width}px`, height: `${rows * ROW + 2}px`, marginLeft: `${indent}px` };
  /** @param {import('../js/flow.js').Node} node */
  const draw = ({ id, kind, name, column, row }) => {
    const style = { left: `${leftOf(column)}px`, top: `${middleOf(row)}px`, width: `${kind === 'job' ? JOB : TOPIC}px` };
    if (kind === 'target') return html`<span key=${id} class="node target" style=${style} title=${name}><span>${visible(name)}</span></span>`;
    if (kind === 'topic') return html`<a key=${id} class="node topic clip" style=${style} title=${name} tabindex="-1" href=${to(['topics', name])}>${name}</a>`;
    const job = byName.get(name);
    return html`<a
      key=${id}
      class="node job"
      data-state=${job.state}
      data-warned=${hasWarnings(job) ? '' : null}
      style=${style}
      title=${reasonOf(job) ? `${name}: ${reasonOf(job)}` : name}
      tabindex="-1"
      href=${withQuery({ at: name })}
      aria-current=${name === at ? 'true' : null}
    >
      <span><b class="clip">${name}</b><${State} job=${job} /></span>
      <span class="soft"><span class="clip">lag ${known(job.lag)}</span><span>${known(job.rates.in, perSecond)} in, ${known(job.rates.out, perSecond)} out/s</span></span>
    </a>`;
  };
  return html`<div class="graph" ref=${box} role="group" aria-label="Graph of topics, jobs and connector targets" tabindex="0">
    <div style=${size}>
      <svg aria-hidden="true">
        <path d=${edges.map(pathOf).join('')} /><path class="chosen" d=${edges.filter(isChosen).map(pathOf).join('')} />
      </svg>
      ${nodes.map(draw)}
    </div>
  </div>`;
}

// ---- one job -----------------------------------------------------------------------------------------------------------

/** @param {string} name */
const address = (name) => `jobs/${encodeURIComponent(name)}`;

/** @param {{job: Job, done: () => void}} props */
function One({ job, done }) {
  const [isBusy, setBusy] = useState(false);
  const [error, fail] = useState(null);
  const { name, state, rates } = job;
  const may = !me.value.read_only;
  const isStopped = state === 'paused' || state === 'failed';
  const change = async () => {
    if (isBusy) return;
    setBusy(true);
    fail(null);
    try {
      await ask(address(name), { method: 'POST', body: { paused: !isStopped } });
      say(`Job ${name} is ${isStopped ? 'resumed' : 'paused'}`);
    } catch (refused) {
      fail(refused);
    }
    setBusy(false);
    done();
  };
  /** @param {number | null} total @param {number | null} rate */
  const counter = (total, rate) => html`${known(total)}${rate !== null && html`<span class="soft">, ${perSecond(rate)}/s</span>`}`;
  const facts = [
    ['State', html`<${State} job=${job} />`],
    ['Reads', job.inputs.length > 0 ? job.inputs.map((input, i) => html`${i > 0 && ', '}${isTopic(input) ? topicLink(input) : visible(input)}`) : 'no topic'],
    ['Writes', job.is_connector ? visible(job.output) : topicLink(job.output)],
    ['Lag', known(job.lag, (n) => plural(n, 'record'))],
    ['Records in', counter(job.records_in, rates.in)],
    ['Rows out', counter(job.rows_out, rates.out)],
    ['Dead letters', html`${known(job.dead_letters)}${job.dead_letters > 0 && html` in ${topicLink(`dlq.sql.${name}`)}`}`],
    ['Watermark', html`<${Time} t=${job.watermark_ms} />`],
    ['State size', known(job.state_bytes, bytes)],
    ...job.slots.map((slot) => ['Retained WAL', `${known(slot.retained_bytes, bytes)} in ${slot.name}`]),
    ['Memory', known(job.memory_bytes, bytes)],
    ['Broker', job.node === null ? '–' : html`<a href=${to(['brokers'], { at: job.node })}>${job.node}</a>`],
    job.restarts > 0 && ['Restarts', count(job.restarts)],
    ['Owner', visible(job.owner)],
  ];
  const why = { failed: 'It has failed.', waiting: 'It is waiting, and continues by itself.', unknown: 'Its state is unknown.' }[state];
  return html`<aside class="side" aria-label=${`Job ${name}`}>
    <header>
      <h2 class="clip" title=${name}>Job ${name}</h2>
      <button class="quiet" data-close onClick=${() => settle({ at: null })}>Close<kbd aria-hidden="true">esc</kbd></button>
    </header>
    ${job.detail && html`<p class=${state === 'failed' ? 'banner failure' : 'banner'}>${why && html`<b>${why}</b><br />`}${visible(job.detail)}</p>`}
    ${job.blocked && html`<p class="banner"><b>Blocked by</b><br />${visible(job.blocked.row)}</p>`}
    ${job.blocked && html`<${Command} text=${`ottla job skip ${shell(name)}`} small />`}
    ${warningsOf(job).map(
      (warning) => html`<p class="banner"><b class="warn">${titleOf(warning)}</b><br />${visible(warning.cause)}<br /><b>Remedy: </b>${visible(warning.remedy)}</p>`,
    )}
    <dl class="pairs">
      ${facts.filter(Boolean).map(([label, value]) => html`<div key=${label}><dt>${label}</dt><dd>${value}</dd></div>`)}
    </dl>
    <${Refusal} error=${error} />
    <p class="actions">
      ${state !== 'finished' && html`<${Act} may=${may} onClick=${change}>${isStopped ? 'Resume' : 'Pause'}<//>`}
      <${Act} may=${may} onClick=${() => settle({ delete: 1 })}>Delete job …<//>
    </p>
    ${state !== 'finished' && html`<${Command} text=${`ottla job ${isStopped ? 'resume' : 'pause'} ${shell(name)}`} small />`}
    <h3>SQL <button class="quiet" onClick=${() => copy(job.sql, 'SQL copied')}>Copy</button></h3>
    <pre class="json">${visible(job.sql)}</pre>
    ${here.value.query.has('delete') && html`<${Delete} job=${job} may=${may} done=${done} />`}
  </aside>`;
}

/** @param {{job: Job, may: boolean, done: () => void}} props */
function Delete({ job, may, done }) {
  const [isBusy, setBusy] = useState(false);
  const [error, fail] = useState(null);
  const act = async () => {
    setBusy(true);
    try {
      await ask(address(job.name), { method: 'DELETE' });
      settle({ delete: null, at: null });
      say(`Job ${job.name} is deleted`);
      done();
    } catch (refused) {
      fail(refused);
      setBusy(false);
    }
  };
  return html`<${Dialog} title=${`Delete job ${job.name}`} onclose=${() => settle({ delete: null })}>
    <p>
      The job stops, and its state and positions are deleted. This cannot be undone.
      ${job.is_connector ? ` What it has written to ${visible(job.output)} stays` : ` The topic ${job.output} stays`}, as do its dead letters.
    </p>
    <${Refusal} error=${error} />
    <${Command} text=${`ottla job delete ${shell(job.name)}`} small />
    <p class="actions"><${Act} class="do" may=${may && !isBusy} why="The job is being deleted" onClick=${act}>Delete job<//></p>
  <//>`;
}
