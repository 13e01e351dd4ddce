// What holds this group up? What would a reset of its offsets do?

import { useState } from '../vendor/hooks.js';
import { go, here, settle, to, withQuery } from '../js/address.js';
import { ask, has, me, useData } from '../js/data.js';
import { DAY, HOUR, clock, count, duration, moment, parseTime, plural, shell } from '../js/format.js';
import { fitRange } from '../js/range.js';
import {
  Act,
  Blank,
  Choice,
  Command,
  Count,
  Dialog,
  Facts,
  Notices,
  Problem,
  Refusal,
  Span,
  Time,
  Waiting,
  html,
  say,
  usePage,
  usePlan,
} from '../js/ui.js';
import { Balance, LagBar, TimeChart, lagColumn } from '../js/charts.js';
import { Table } from '../js/table.js';
import { needsSomebody, trend } from '../js/trend.js';

/** Records arrive, but the committed offset has not moved for a minute. */
const stands = (p) =>
  p.lag > 0 && p.moved_at !== null && p.moved_at !== undefined && Date.now() - p.moved_at > 60000 && p.lag_s > 60;

export default function Group() {
  const [, name] = here.value.parts;
  const { query } = here.value;
  const path = `groups/${encodeURIComponent(name)}`;
  const group = useData(path);
  usePage(name, `ottla group describe ${shell(name)}`);
  const g = group.data;
  if (!g)
    return html`<h1>${name}</h1>
      ${
        group.error
          ? html`<${Notices} from=${group} /><${Problem} error=${group.error} what=${`Group ${name}`}
                ><p><a href=${to(['groups'])}>All groups</a></p><//
              >`
          : html`<${Waiting} />`
      }`;
  const members = Array.isArray(g.members) ? g.members : [];
  const rows = g.partitions.toSorted((a, b) => (b.lag_s ?? 0) - (a.lag_s ?? 0) || b.lag - a.lag || a.partition - b.partition);
  const stuck = rows.filter(stands);
  const may = !me.value.read_only;
  return html`<header class="topic">
      <div class="head">
        <h1>${name}</h1>
        <${Facts}
          of=${[
            ['lag', totalLag(g), needsSomebody(g) && 'warn'],
            ['time lag', g.lag_s === null || g.lag_s === undefined ? '–' : duration(g.lag_s), needsSomebody(g) && 'warn'],
            ['members', members.length],
            ['type', g.type],
            g.coordinator !== undefined && [
              'coordinator',
              html`<a href=${to(['brokers'], { at: g.coordinator })}>broker ${g.coordinator}</a>`,
            ],
          ]}
        />
        <span class="end pair">
          <${Act}
            class="quiet"
            may=${may && g.may?.delete && members.length === 0}
            why=${members.length ? 'A group with members cannot be deleted' : `You lack Delete on Group ${name}`}
            onClick=${() => settle({ delete: 1 })}
            >Delete<//
          >
          <${Act}
            may=${may && g.may?.reset !== false && rows.length > 0}
            why=${`You lack Read on Group ${name}`}
            onClick=${() => go(withQuery({ reset: 'time' }))}
            >Reset offsets<//
          >
        </span>
      </div>
      <${Notices} from=${group} />
      <p class="lead"><${Verdict} g=${{ ...g, members: members.length }} stuck=${stuck} rows=${rows} /></p>
      <${Undo} name=${name} path=${path} done=${group.again} />
    </header>
    ${has('series') && rows.length > 0 && html`<${Lag} name=${name} warn=${needsSomebody(g)} />`}
    ${
      rows.length === 0
        ? html`<${Blank} title="No committed offsets" text="The group has not committed an offset yet, or they have expired." />`
        : html`<${Table}
            label="Partitions"
            long=${rows.length > 400}
            rows=${rows}
            id=${(p) => `${p.topic} ${p.partition}`}
            mark=${(p) => (stands(p) ? 'warn' : null)}
            href=${(p) => to(['topics', p.topic, 'messages'], { p: p.partition, at: p.committed, r: p.lag > 0 ? `${p.partition}-${p.committed}` : null })}
            columns=${g.type === 'share' ? queueColumns : partitionColumns(may && g.may?.reset !== false)}
          />`
    }
    ${members.length > 0 && html`<${Members} members=${members} />`}
    ${g.type === 'share' && html`<${QueueSettings} group=${g} />`}
    ${query.has('reset') && html`<${Reset} name=${name} path=${path} rows=${rows} done=${group.again} />`}
    ${query.has('delete') && html`<${Delete} name=${name} path=${path} />`}`;
}

const partitionColumns = (may) => [
  { label: 'Partition', width: 260, cell: (p) => `${p.topic} ${p.partition}` },
  { label: 'Time lag', width: 80, align: 'r', cell: (p) => html`<${Span} s=${p.lag_s} />` },
  { ...lagColumn, cell: (p) => html`<${LagBar} s=${p.lag_s} expires=${p.expires_s} kind=${stands(p) ? 'warn' : ''} />` },
  { label: 'Lag', width: 100, align: 'r', cell: (p) => html`<${Count} n=${p.lag} />` },
  { label: 'Committed offset', width: 140, align: 'r', from: 'mid', cell: (p) => html`<${Count} n=${p.committed} />` },
  { label: 'Log end offset', width: 128, align: 'r', from: 'wide', cell: (p) => html`<${Count} n=${p.end} />` },
  {
    label: 'Member',
    width: 240,
    from: 'wide',
    cell: (p) => (p.member ? html`<code>${p.member}</code>` : html`<span class="soft">none</span>`),
  },
  {
    label: '',
    says: 'What to do',
    from: 'mid',
    cell: (p) =>
      stands(p) &&
      html`<span class="pair"
        ><span>since <${Time} t=${p.moved_at} /></span
        >${may && html`<a class="accent" href=${withQuery({ reset: 'shift', by: 1, t: p.topic, p: p.partition })}>Skip one record</a>`}</span
      >`,
  },
];

/** A share group's start offset is its oldest unfinished record; later ones may be finished. */
const queueColumns = [
  { label: 'Partition', width: 220, cell: (p) => `${p.topic} ${p.partition}` },
  { label: 'Time lag', width: 80, align: 'r', cell: (p) => html`<${Span} s=${p.lag_s} />` },
  { label: 'Lag', width: 100, align: 'r', cell: (p) => html`<${Count} n=${p.lag} />` },
  { label: 'Locked', width: 76, align: 'r', from: 'mid', cell: (p) => html`<${Count} n=${p.locked} />` },
  { label: 'Waiting', width: 76, align: 'r', from: 'mid', cell: (p) => html`<${Count} n=${p.waiting} />` },
  { label: 'Start offset', width: 128, align: 'r', from: 'mid', cell: (p) => html`<${Count} n=${p.committed} />` },
  { label: 'Log end offset', width: 128, align: 'r', from: 'wide', cell: (p) => html`<${Count} n=${p.end} />` },
  { label: 'Waits for', cell: (p) => (p.waits_for ? html`<span title=${p.waits_for}>${p.waits_for}</span>` : html`<span class="soft">–</span>`) },
];

/** @param {{ partitions: { lag: number | null }[] }} g */
function isLagKnown(g) {
  return g.partitions.every((p) => p.lag !== null);
}

/**
 * The total leaves out partitions whose log end offset is unknown.
 * @param {{ lag: number, partitions: { lag: number | null }[] }} g
 */
function totalLag(g) {
  if (isLagKnown(g)) return plural(g.lag, 'record');
  const least = g.partitions.reduce((sum, p) => sum + (p.lag ?? 0), 0);
  return least > 0 ? `at least ${plural(least, 'record')}` : 'unknown';
}

function Verdict({ g, stuck, rows }) {
  if (stuck.length > 0 && g.type === 'share')
    return html`<b>The oldest record of ${plural(stuck.length, 'partition')} has been unfinished for over a minute. </b>The lag is ${totalLag(g)}.`;
  if (stuck.length > 0)
    return html`<b
        >${stuck.length === 1 ? '1 partition is' : `${count(stuck.length)} partitions are`} stalled while records arrive. </b
      >${rows.length > stuck.length ? `The other ${count(rows.length - stuck.length)} make progress. ` : ''}Perhaps the consumer cannot
      process the record that comes next.`;
  const words = trend(g)[1];
  const lag = g.lag === 0 && isLagKnown(g) ? 'It has no lag.' : `Its lag is ${totalLag(g)}.`;
  if (g.members === 0)
    return html`<b>The group has no members. </b
      >${lag}`;
  return html`<b>${words === '–' ? 'It is consuming. ' : words === 'steady' ? 'Its lag is steady. ' : `It is ${words}. `}</b
    >${g.lag_s > 0 ? `The next record to read is ${duration(g.lag_s)} old.` : lag}`;
}

function Lag({ name, warn }) {
  const { data: hour } = useData(`series?of=${encodeURIComponent(`group:${name}`)}&name=lag&points=180`, 10000);
  const data = hour && fitRange(hour);
  const values = data?.series[0]?.values;
  if (!values) return html`<div class="chart empty soft">${data && 'The chart of the last hour begins with the next sample.'}</div>`;
  const until = data.to ?? Date.now();
  return html`<${TimeChart}
    label="Time lag"
    lines=${[{ values, kind: warn ? 'warn' : '' }]}
    from=${data.from ?? until - HOUR}
    to=${until}
    format=${(s) => (s === 0 ? '0' : duration(s))}
    time
    height=${132}
    times=${8}
  />`;
}

const Members = ({ members }) =>
  html`<section class="about">
    <${Table}
      label="Members"
      main=${false}
      rows=${members}
      id=${(m) => m.id}
      columns=${[
        { label: 'Member', cell: (m) => html`<code>${m.id}</code>` },
        { label: 'Client', from: 'mid', cell: (m) => m.client },
        { label: 'Address', cell: (m) => m.host },
        {
          label: 'Partitions',
          from: 'mid',
          cell: (m) =>
            Object.entries(m.partitions ?? {})
              .map(([t, list]) => `${t} ${list.join(' ')}`)
              .join(', ') || html`<span class="soft">none</span>`,
        },
      ]}
    />
  </section>`;

/** @typedef {{name: string, value: string | null, source: string, says: string | null}} Config */
/** @typedef {{name: string, topics: string[], configs: Config[] | null}} ShareGroup */

const DEAD_LETTER_TOPIC = 'errors.deadletterqueue.topic.name';
const DEAD_LETTERS_SWITCH = 'ottla.share.dead.letters.enable';

/** @param {{group: ShareGroup}} props */
function DeadLetters({ group }) {
  /** @param {string} name */
  const setting = (name) => group.configs.find((config) => config.name === name);
  const [named, enabled] = [setting(DEAD_LETTER_TOPIC)?.value, setting(DEAD_LETTERS_SWITCH)];
  const isOff = enabled?.value !== 'true';
  const hasOptedOut = isOff && enabled?.source === 'group';
  // Until the upgrade is finalized, the default is off, and only a named topic gets dead letters.
  if (hasOptedOut || (isOff && !named))
    return html`<p>The group drops rejected records and those at the delivery limit. To keep them, set <code>${hasOptedOut ? `${DEAD_LETTERS_SWITCH}=true` : DEAD_LETTER_TOPIC}</code>.</p>`;
  const topics = named ? [named] : group.topics.map((source) => `__dlq.${source}`);
  const links = topics.map((topic, at) => html`${at > 0 ? ', ' : ''}<a class="accent" href=${to(['topics', topic, 'messages'])}>${topic}</a>`);
  return html`<p>Rejected records and those at the delivery limit go to ${links.length > 0 ? links : 'a dead-letter topic'}.${named ? '' : ' The broker creates a topic for its first dead letter.'}</p>
    ${group.topics.map((source) => html`<${Command} text=${`ottla redrive ${shell(source)} --group ${shell(group.name)} --dry-run`} small />`)}`;
}

/** @param {{group: ShareGroup}} props */
function QueueSettings({ group }) {
  if (!group.configs) return html`<p class="soft">Its settings and dead letters need DescribeConfigs on Group ${group.name}.</p>`;
  /** @param {Config} config */
  const rank = (config) => (config.source === 'group' ? 0 : 1);
  return html`<section class="about">
      <h2>Dead letters</h2>
      <${DeadLetters} group=${group} />
    </section>
    <section class="about">
      <${Table}
        label="Settings"
        main=${false}
        rows=${group.configs.toSorted((a, b) => rank(a) - rank(b) || a.name.localeCompare(b.name))}
        id=${(config) => config.name}
        columns=${[
          { label: 'Setting', cell: (config) => html`<code title=${config.says}>${config.name}</code>` },
          { label: 'Value', cell: (config) => config.value || '–' },
          { label: 'Source', from: 'mid', cell: (config) => config.source },
        ]}
      />
    </section>`;
}

// ---- reset -----------------------------------------------------------------------------------------------------------------

const WAYS = { time: 'To time', shift: 'Shift by', earliest: 'To earliest', latest: 'To latest' };
const undoKey = (name) => `undo ${name}`;

function Reset({ name, path, rows: all, done }) {
  const { query } = here.value;
  const way = query.get('reset') in WAYS ? query.get('reset') : 'time';
  const topics = [...new Set(all.map((r) => r.topic))].sort();
  const topic = query.get('t') ?? '';
  const p = query.get('p');
  const by = Number(query.get('by') ?? -1000);
  const [opened] = useState(() => Date.now() - 20 * 60000);
  const at = Number(query.get('at') ?? opened);
  const [field, type] = useState(clock(at));
  const time = parseTime(field);
  const target = {
    time: { time: query.has('at') ? at : time },
    shift: { shift: by },
    earliest: { earliest: true },
    latest: { latest: true },
  }[way];
  const some = topic
    ? { [topic]: p === null ? all.filter((r) => r.topic === topic).map((r) => r.partition) : [Number(p)] }
    : undefined;
  const plan = usePlan(
    `${path}/reset`,
    way === 'time' && target.time === null ? null : { to: target, ...(some ? { partitions: some } : {}) },
  );
  const rows = plan.plan?.rows ?? [];
  const close = () => settle({ reset: null, by: null, t: null, p: null, at: null });
  const again = rows.reduce((s, r) => s + Math.max(0, (r.now ?? r.then) - r.then), 0);
  const skip = rows.reduce((s, r) => s + Math.max(0, r.then - (r.now ?? r.then)), 0);
  const most = Math.max(1, ...rows.map((r) => Math.abs(r.then - (r.now ?? r.then))));
  const members = plan.plan?.members ?? 0;
  const blocked = members > 0 && !plan.plan?.rejoins;
  const apply = async () => {
    const old = {};
    for (const r of rows) if (r.now !== null) (old[r.topic] ??= {})[r.partition] = r.now;
    if (!(await plan.apply())) return;
    try {
      localStorage.setItem(undoKey(name), JSON.stringify({ at: Date.now(), offsets: old }));
    } catch {
      // Without storage there is no undo later on; the reset itself is done.
    }
    close();
    done();
    say(`${name} continues from the new offsets`);
  };
  const where = { time: `--to @${target.time}`, shift: `--shift-by=${by}`, earliest: '--to beginning', latest: '--to end' }[way];
  const of = topic ? ` ${shell(topic)}${p === null ? '' : `:${shell(p)}`}` : '';
  return html`<${Dialog} title=${`Reset offsets of ${name}`} wide onclose=${close}>
    <div class="bar">
      <${Choice} name="Reset strategy" options=${WAYS} value=${way} onpick=${(w) => settle({ reset: w })} />
      ${
        way === 'time' &&
        html`<input
          class="when"
          value=${field}
          aria-label="Time, such as 14:46, 2026-12-17 14:46:05 or -20min"
          title="14:46, 2026-12-17 14:46:05 or -20min"
          aria-invalid=${String(time === null)}
          onInput=${(e) => {
            type(e.target.value);
            settle({ at: null });
          }}
          onChange=${() => time !== null && settle({ at: time })}
        />`
      }
      ${way === 'shift' && html`<input class="when" type="number" value=${by} aria-label="Records; a negative number goes back" onInput=${(e) => settle({ by: Number(e.target.value) || 0 })} />`}
      ${
        topics.length > 1 || p !== null
          ? html`<select aria-label="Which partitions" value=${topic} onChange=${(e) => settle({ t: e.target.value, p: null })}>
              <option value="">All partitions</option>
              ${topics.map((t) => html`<option value=${t}>${p !== null && t === topic ? `${t}, partition ${p}` : t}</option>`)}
            </select>`
          : html`<span class="soft">${plural(all.length, 'partition')} of ${topics[0]}</span>`
      }
    </div>
    <${Refusal} ...${plan} />
    <p class="sum" role="status">
      ${way === 'time' && time === null && !query.has('at') ? 'A time such as 14:46, 2026-12-17 14:46:05 or -20min.' : html`<${Sum} again=${again} skip=${skip} rows=${rows} plan=${plan.plan} />`}
    </p>
    <div class="dry">
      <${Table}
        label="What would change"
        main=${false}
        rows=${rows}
        id=${(r) => `${r.topic} ${r.partition}`}
        columns=${[
          { label: 'Partition', cell: (r) => (topics.length > 1 ? `${r.topic} ${r.partition}` : r.partition) },
          { label: 'Committed offset', align: 'r', from: 'mid', cell: (r) => html`<${Count} n=${r.now} />` },
          { label: 'New offset', align: 'r', cell: (r) => count(r.then) },
          {
            label: 'Written at',
            from: 'mid',
            cell: (r) =>
              r.written_at === null || r.written_at === undefined
                ? html`<span class="soft">not yet</span>`
                : html`<${Time} t=${r.written_at} />`,
          },
          {
            label: html`<span class="ends"><span>again</span><span>skipped</span></span>`,
            from: 'mid',
            cell: (r) => html`<${Balance} value=${r.then - (r.now ?? r.then)} most=${most} />`,
          },
          {
            label: 'Records',
            align: 'r',
            cell: (r) => {
              const n = r.then - (r.now ?? r.then);
              return html`<span class=${n > 0 ? 'warn' : null}
                >${n === 0 ? '0' : `${n > 0 ? '+' : '−'}${count(Math.abs(n))}`}</span
              >`;
            },
          },
        ]}
      />
    </div>
    ${
      members > 0 &&
      html`<p class="soft small">
        ${blocked ? `Offsets can only be reset while the group has no members. ${plural(members, 'member')} must stop first.` : `${plural(members, 'member')} join again and continue from the new offsets.`}
      </p>`
    }
    <${Command} text=${`ottla group reset ${shell(name)}${of} ${where}${members > 0 ? ' --live' : ''} --dry-run`} small />
    <p class="actions">
      <button class="do" disabled=${blocked || again + skip === 0 || plan.busy || !plan.plan} onClick=${apply}>
        ${blocked ? `Stop ${plural(members, 'member')} first` : `Reset ${plural(rows.length, 'partition')}`}
      </button>
    </p>
  <//>`;
}

function Sum({ again, skip, rows, plan }) {
  if (!plan) return 'Looking up offsets …';
  if (again + skip === 0) return 'Nothing changes.';
  const times = rows.map((r) => r.written_at).filter((t) => t !== null && t !== undefined);
  return html`${again > 0 && html`<b>${count(again)}</b> ${again === 1 ? 'record is' : 'records are'} read again`}${again > 0 && skip > 0 && ', '}${
    skip > 0 && html`<b class="warn">${count(skip)}</b> ${skip === 1 ? 'record is' : 'records are'} skipped`
  }.${times.length > 0 && html` Reading continues at <${Time} t=${Math.min(...times)} />.`}`;
}

/** The last reset from this browser can be taken back for a day. */
function Undo({ name, path, done }) {
  const [gone, hide] = useState(false);
  let last = null;
  try {
    last = JSON.parse(localStorage.getItem(undoKey(name)));
  } catch {
    return null;
  }
  if (gone || !last || Date.now() - last.at > DAY) return null;
  const undo = async () => {
    try {
      const partitions = Object.fromEntries(Object.entries(last.offsets).map(([t, of]) => [t, Object.keys(of).map(Number)]));
      const { plan } = await ask(`${path}/reset`, {
        method: 'POST',
        body: { dry_run: true, to: { offsets: last.offsets }, partitions },
      });
      await ask(`${path}/reset`, { method: 'POST', body: { plan } });
      localStorage.removeItem(undoKey(name));
      hide(true);
      done();
      say('The offsets are as they were before the reset');
    } catch (error) {
      say(error.says);
    }
  };
  return html`<p class="banner quiet-line">
    Its offsets were reset at ${moment(last.at)}. <button class="text" onClick=${undo}>Undo the reset</button>
  </p>`;
}

function Delete({ name, path }) {
  const plan = usePlan(path, {}, 'DELETE');
  const act = async () => {
    if (!(await plan.apply())) return;
    say(`${name} is deleted`);
    go(to(['groups']), { replace: true });
  };
  return html`<${Dialog} title=${`Delete ${name}`} onclose=${() => settle({ delete: null })}>
    <p>Its committed offsets are deleted. If a member joins again, it begins where <code>auto.offset.reset</code> says.</p>
    <${Refusal} ...${plan} />
    <${Command} text=${`ottla group delete ${shell(name)}`} small />
    <p class="actions"><button class="do" disabled=${plan.busy || !plan.plan} onClick=${act}>Delete group</button></p>
  <//>`;
}
