// How far behind are the copies of other clusters' topics, and can this cluster take over?

import { here, settle, to, withQuery } from '../js/address.js';
import { filtered } from '../js/command.js';
import { me, useData, useList } from '../js/data.js';
import { count, duration, plural, shell } from '../js/format.js';
import {
  Act,
  Blank,
  Command,
  Count,
  Facts,
  Filter,
  Notices,
  Only,
  Problem,
  Span,
  Waiting,
  html,
  usePage,
  useSort,
} from '../js/ui.js';
import { CreateLink, DeleteLink, TakeOver, pause } from '../js/mirror.js';
import { Table } from '../js/table.js';

const WORDS = {
  copies: 'mirroring',
  connecting: 'connecting',
  paused: 'paused',
  failed: 'stalled',
  partly: 'partly mirroring',
  throttled: 'throttled by the source',
  promoting: 'being promoted',
  no_link: 'its link is deleted',
};
const wrong = (x) => ['failed', 'partly', 'no_link'].includes(x.state);
const state = (x) => html`<span class=${wrong(x) ? 'warn' : null}>${WORDS[x.state] ?? x.state}</span>`;

/** The question of the page, answered in words. */
function Lead({ links }) {
  const missing = links.reduce((sum, link) => sum + (link.missing ?? 0), 0);
  const behind = Math.max(0, ...links.map((link) => link.behind_s ?? 0));
  const bad = links.filter(wrong);
  const first =
    bad.length > 0
      ? `${bad.map((link) => link.name).join(', ')} ${bad.length === 1 ? 'does' : 'do'} not mirror everything. `
      : missing > 0
        ? `${plural(missing, 'record')} ${missing === 1 ? 'is' : 'are'} not mirrored yet. `
        : links.some((link) => link.state !== 'copies' || link.missing === null)
          ? 'Not every link is mirroring. '
          : 'There is no lag. ';
  return html`<p class="lead">
    <b>${first}</b>${behind > 0 && html`The time lag is up to ${duration(behind)}. `}Clients can read mirror topics, and write to
    them after a promotion or failover.
  </p>`;
}

export default function Mirrors() {
  const { query } = here.value;
  const said = useData('links');
  const links = said.data?.rows ?? [];
  const at = query.get('at');
  const one = links.find((link) => link.name === at);
  const may = said.data?.may.alter && !me.value.read_only;
  usePage('Mirrors', one ? `ottla mirror link describe ${shell(one.name)}` : filtered('ottla mirror list', query.get('q') ?? ''));
  return html`<div class="head">
      <h1>Mirrors</h1>
      <span class="soft" role="status">${said.data && plural(links.length, 'link')}</span>
      ${said.data && html`<${Act} class="end" may=${may} why=${me.value.read_only ? 'The console is read only' : 'You lack AlterConfigs on the cluster'} onClick=${() => settle({ create: 1 })}>Create link<//>`}
    </div>
    <${Notices} from=${said} />
    ${said.error && !said.data && html`<${Problem} error=${said.error} what="The list of links" />`}
    ${
      said.data
        ? links.length > 0
          ? html`<${Lead} links=${links} />
              <${Table}
                label="Links to other clusters"
                main=${false}
                rows=${links}
                id=${(link) => link.name}
                href=${(link) => withQuery({ at: link.name === at ? null : link.name })}
                mark=${(link) => [wrong(link) && 'warn', link.name === at && 'here'].filter(Boolean).join(' ')}
                columns=${[
                  { label: 'Link', cell: (link) => link.name },
                  { label: 'State', cell: state },
                  { label: 'Source cluster', from: 'mid', cell: (link) => link.cluster ?? html`<span class="soft">–</span>` },
                  { label: 'Topics', align: 'r', from: 'mid', cell: (link) => html`<${Count} n=${link.topics} />` },
                  { label: 'Lag', align: 'r', cell: (link) => html`<${Count} n=${link.missing} />` },
                  { label: 'Time lag', align: 'r', from: 'mid', cell: (link) => html`<${Span} s=${link.behind_s} />` },
                ]}
              />
              ${one && html`<${One} key=${one.name} link=${one} may=${may} done=${said.again} />`}`
          : html`<${Blank}
              title="No link to another cluster"
              text="A link mirrors topics with their offsets, from Ottla or from Apache Kafka, for migration or failover."
              ><${Command} text="ottla mirror link create east --from kafka-1:9092" small
            /><//>`
        : !said.error && html`<${Waiting} />`
    }
    ${said.data && html`<${Topics} link=${one?.name} may=${may} />`}
    ${query.has('create') && html`<${CreateLink} done=${said.again} />`}`;
}

/** A link: why something is not copied, its settings, and what can be done. */
function One({ link, may, done }) {
  const { query } = here.value;
  const paused = link.state === 'paused';
  const name = shell(link.name);
  return html`<section class="about" aria-label=${`Link ${link.name}`}>
    <div class="head">
      <h2>Link ${link.name}</h2>
      <${Facts} of=${Object.entries(link.settings ?? {}).map(([key, value]) => [key, html`<code>${value}</code>`])} />
      <button class="quiet end" data-close onClick=${() => settle({ at: null })}>Close<kbd aria-hidden="true">esc</kbd></button>
    </div>
    ${
      link.problem_count > 0 &&
      !paused &&
      html`<${Table}
        label="What is not mirrored"
        main=${false}
        rows=${link.problems}
        columns=${[
          { label: 'Not mirrored', cell: ([what]) => what },
          { label: 'Reason', wrap: true, cell: ([, why]) => why },
        ]}
      />
        ${link.problem_count > link.problems.length && html`<p class="soft">${count(link.problem_count - link.problems.length)} more: see the command at the foot.</p>`}`
    }
    <${Command} text=${`ottla mirror link ${paused ? 'resume' : 'pause'} ${name}`} small />
    <p class="actions">
      <${Act} may=${may} onClick=${() => pause(link.name, !paused, done)}>${paused ? 'Resume' : 'Pause'}<//>
      ${link.topics > 0 && html`<${Act} may=${may} onClick=${() => settle({ over: 'promote', topic: null })}>Promote or fail over …<//>`}
      <${Act} may=${may} onClick=${() => settle({ delete: 1 })}>Delete link …<//>
    </p>
    ${query.has('delete') && html`<${DeleteLink} name=${link.name} done=${done} />`}
  </section>`;
}

const ONLY = [
  ['', 'All'],
  ['behind', 'Lagging'],
  ['failed', 'Not mirrored', 'warn'],
];

/** The copied topics, those that need help first. */
function Topics({ link, may }) {
  const { query } = here.value;
  const { word, sort, onsort } = useSort('-need');
  const q = query.get('q') ?? '';
  const only = query.get('only') ?? '';
  const list = useList('mirrors', { q, only, sort: word, link }, (t) => t.name);
  const topic = query.get('topic');
  const over = query.get('over') && (topic ? { topics: [topic] } : link && { link });
  const dialog = over && html`<${TakeOver} key=${topic ?? link} of=${over} done=${list.again} />`;
  if (!list.data) return list.error ? html`<${Problem} error=${list.error} what="The list of mirror topics" />` : html`<${Waiting} />`;
  if (list.data.total === 0) return dialog || null;
  const counts = list.data.only;
  return html`<section class="about" aria-label="Mirror topics">
    <div class="head">
      <h2>Mirror topics</h2>
      <${Filter} label="Filter mirror topics by name" />
      <span class="soft" role="status">${list.shown === list.total ? plural(list.total, 'topic') : `${count(list.shown)} of ${plural(list.total, 'topic')}`}</span>
    </div>
    <${Only} label="Only some topics" options=${ONLY.filter(([w]) => !w || w === only || counts[w]).map(([w, name, mark]) => [w, name, w ? counts[w] : undefined, mark])} />
    ${
      list.shown === 0
        ? html`<${Blank} title="No mirror topic matches this filter"
            ><p><button onClick=${() => settle({ q: null, only: null })}>Show all mirror topics</button></p><//
          >`
        : html`<${Table}
            label="Mirror topics"
            rows=${list.rows}
            id=${(t) => t.name}
            href=${(t) => to(['topics', t.name])}
            mark=${(t) => (wrong(t) ? 'warn' : null)}
            sort=${sort}
            onsort=${onsort}
            columns=${[
              { name: 'name', label: 'Topic', sort: 'asc', cell: (t) => t.name },
              { label: 'Link', from: 'mid', cell: (t) => t.link },
              { name: 'missing', label: 'Lag', sort: 'desc', align: 'r', cell: (t) => html`<${Count} n=${t.missing} />` },
              { name: 'behind', label: 'Time lag', sort: 'desc', align: 'r', from: 'mid', cell: (t) => html`<${Span} s=${t.behind_s} />` },
              { label: 'State', from: 'mid', wrap: true, cell: (t) => html`${state(t)}${t.why && t.state !== 'paused' && html`<span class="soft">: ${t.why}</span>`}` },
              {
                label: '',
                says: 'Promote',
                align: 'r',
                cell: (t) => html`<${Act} class="text" may=${may} onClick=${() => settle({ over: 'promote', topic: t.name })}><span class="unseen">${t.name}: </span>Promote<//>`,
              },
            ]}
          />`
    }
    ${list.shown > list.rows.length && html`<p class="soft">The first ${count(list.rows.length)}; the filter finds the others.</p>`}
    ${dialog}
  </section>`;
}
