// What do the records say? An editor for SQL scripts, and their results as a table or a chart.

import { useEffect, useLayoutEffect, useMemo, useRef, useState } from '../vendor/hooks.js';
import { here, settle, to } from '../js/address.js';
import { sql } from '../js/command.js';
import { has, me, useData } from '../js/data.js';
import { count, duration, plural, visible } from '../js/format.js';
import { ResultChart } from '../js/plot.js';
import { RESULTS_MAX, cellsOf, isNumeric, offsetOf, sorted, textOf } from '../js/results.js';
import { useScript } from '../js/script.js';
import { Table } from '../js/table.js';
import { Blank, Choice, Dialog, Waiting, copy, html, usePage } from '../js/ui.js';
import { useCatalog } from '../sql/catalog.js';
import { ERROR_ID, Editor, goToError, revealError } from '../sql/editor.js';
import { hasSelection, insertName, replace, textToRun } from '../sql/field.js';
import { History } from '../sql/history.js';
import { addToHistory, draftOf, storeDraft } from '../sql/storage.js';
import { isStyleSettled } from '../sql/style.js';
import { Tables } from '../sql/tables.js';

/** @typedef {import('../js/results.js').Outcome} Outcome */
/** @typedef {import('../js/results.js').Result} Result */
/** @typedef {import('../js/results.js').Row} Row */
/** @typedef {import('../js/script.js').Run} Run */

// ---- the last script ---------------------------------------------------------------------------------------------------

/** The text of the editor. One from the address replaces the stored one only when the user edits or runs it.
 * @returns {{script: string, isLinked: boolean, edit: (script: string) => void}} */
function useDraft() {
  const linked = here.value.query.get('q')?.replace(/\r\n?/g, '\n');
  const [own, set] = useState(() => draftOf(me.value?.user));
  /** @param {string} script */
  const edit = (script) => {
    set(script);
    storeDraft(me.value?.user, script);
    if (linked !== undefined) settle({ q: null });
  };
  return { script: linked ?? own, isLinked: Boolean(linked), edit };
}

// ---- the page ----------------------------------------------------------------------------------------------------------

export default function Sql() {
  const field = useRef(null);
  const catalog = useCatalog();
  const { run, start, cancel } = useScript();
  const [panel, setPanel] = useState('tables');
  useEffect(() => {
    if (run && run.phase !== 'running' && /\b(CREATE|DROP|INSERT)\b/i.test(run.outcome.script)) catalog.refresh();
  }, [run?.phase]);
  /** @param {string} text */
  const pick = (text) => replace(field.current, { from: 0, to: field.current.value.length }, text);
  if (!isStyleSettled.value) return html`<${Waiting} />`;
  return html`<div class="workbench">
    <${Script} ...${{ field, catalog, run, start, cancel, pick }} />
    <section class="sql-panel" aria-label="Tables and history">
      <${Choice} name="Panel" options=${{ tables: 'Tables', history: 'History' }} value=${panel} onpick=${setPanel} />
      ${
        panel === 'tables'
          ? html`<${Tables} catalog=${catalog} oninsert=${(name) => insertName(field.current, name)} />`
          : html`<${History} user=${me.value?.user} lastRun=${run?.outcome} onpick=${pick} />`
      }
    </section>
  </div>`;
}

/** The editor and the results.
 * @param {ReturnType<typeof useScript> & {field: {current: HTMLTextAreaElement},
 *   catalog: import('../sql/catalog.js').Catalog, pick: (script: string) => void}} props */
function Script({ field, catalog, run, start, cancel, pick }) {
  const follow = here.value.query.has('follow');
  const { script, isLinked, edit } = useDraft();
  const [isSelected, setSelected] = useState(false);
  // The whole text of the editor at the last run. The position of an error refers to it.
  const [source, setSource] = useState('');
  const isRunning = run?.phase === 'running';
  // Only a script that follows its input is replaced without being cancelled first.
  const mayRun = script.trim() !== '' && (!isRunning || run.outcome.follow);
  const lines = script.split('\n').length;
  usePage('SQL', sql(script.trim() || 'SHOW TABLES', follow));

  const submit = () => {
    if (!mayRun) return;
    edit(script);
    setSource(script);
    const text = textToRun(field.current);
    addToHistory(me.value.user, { script: text.trim(), at: Date.now() }, script);
    start(text, follow);
  };
  /** @param {KeyboardEvent} e */
  const key = (e) => {
    if (e.key !== 'Enter' || !(e.ctrlKey || e.metaKey) || e.repeat) return;
    e.preventDefault();
    submit();
  };
  const toggle = () => {
    if (follow && run?.outcome.follow) cancel();
    settle({ follow: follow ? null : 1 });
  };
  const error = run?.outcome.error;
  const at = error?.line && source === script ? offsetOf(script, error.line, error.column ?? 1) : null;
  const showError = () => goToError(field.current, at);
  useEffect(() => {
    if (at === null) return;
    // A selection stays, or the next Ctrl-Enter would run the whole script.
    if (hasSelection(field.current)) revealError(field.current);
    else showError();
  }, [error]);

  return html`<div class="full sql">
    <div class="head">
      <h1>SQL</h1>
      <span class="soft">Each topic is a table.${me.value.read_only && ' This console is read only: queries run, but jobs cannot be changed.'}</span>
    </div>
    ${isLinked && html`<p class="banner" role="status"><b>This script is from a link, and has ${plural(lines, 'line')}. </b>Read it before you run it.</p>`}
    <${Editor} field=${field} script=${script} errorAt=${at} catalog=${catalog} onedit=${edit} onselect=${setSelected} onkey=${key} />
    <div class="bar" onKeyDown=${key}>
      <button class="do" disabled=${!mayRun} onClick=${submit}>${isSelected ? 'Run selection' : 'Run'}<kbd aria-hidden="true">ctrl enter</kbd></button>
      <button disabled=${!isRunning} onClick=${cancel}>Cancel</button>
      <label class="switch" title="Queries continue beyond the present end of their topics"
        ><input type="checkbox" role="switch" data-live checked=${follow} onChange=${toggle} />Follow</label
      >
      <span class="soft" role="status">${progress(run, follow)}</span>
    </div>
    ${error && html`<${Failure} error=${error} script=${source} onshow=${at === null ? null : showError} />`}
    ${run && html`<${Messages} outcome=${run.outcome} />`}
    ${script.trim() === '' ? html`<${Starters} onpick=${pick} />` : !run && html`<p class="soft">Results appear here.</p>`}
    ${run?.outcome.results.length > 0 && html`<${Results} run=${run} />`}
  </div>`;
}

/** @param {Run | null} run @param {boolean} follow */
function progress(run, follow) {
  if (!run) return '';
  const { outcome, phase, seconds } = run;
  const last = outcome.results.at(-1);
  const isLive = outcome.follow && last?.isCurrent && !last.isDone;
  if (phase === 'running') return isLive ? html`<span class="accent">Following</span>` : 'Running …';
  const succeeded = `${plural(outcome.statements, 'statement')} succeeded`;
  const before = outcome.statements > 0 ? ` ${succeeded} before.` : '';
  if (phase === 'cancelled') return `${isLive ? 'No longer following.' : 'Cancelled.'}${before}`;
  if (outcome.error) return `Failed.${before}`;
  return `${succeeded} in ${duration(seconds)}.${follow && !outcome.follow ? ' Run again to follow.' : ''}`;
}

/** @param {{onpick: (script: string) => void}} props */
function Starters({ onpick }) {
  const { data, error } = useData(has('topics') ? 'topics?sort=-records&limit=50' : null, 0);
  if (has('topics') && !data && !error) return null;
  const topic = data?.rows.find(({ name }) => !/^(_|dlq\.)/.test(name))?.name ?? 'clicks';
  const table = `\`${topic}\``;
  const perMinute = `SELECT window_start, COUNT(*) AS n\nFROM TUMBLE(TABLE ${table}, DESCRIPTOR($rowtime), INTERVAL '1' MINUTE)\nGROUP BY window_start, window_end`;
  const starters = [
    ['List the tables', 'SHOW TABLES'],
    ['Show the columns of a topic', `DESCRIBE ${table}`],
    ['Read some records', `SELECT * FROM ${table} LIMIT 100`],
    ['Count records per minute', perMinute],
    !me.value.read_only && ['Start a job that keeps counting', `CREATE TABLE \`${topic}_per_minute\` AS\n${perMinute}`],
  ];
  return html`<section class="starters" aria-label="Examples">
    <h2>Start with an example</h2>
    <ul>
      ${starters
        .filter(Boolean)
        .map(([name, text]) => html`<li><button class="text" onClick=${() => onpick(text)}>${name}</button><code class="clip soft">${text}</code></li>`)}
    </ul>
  </section>`;
}

/** The error, and its line with the place marked. @param {{error: Outcome['error'], script: string, onshow: (() => void) | null}} props */
function Failure({ error, script, onshow }) {
  const place = error.line && `Line ${error.line}${error.column ? `, column ${error.column}` : ''}`;
  const at = place ? offsetOf(script, error.line, error.column ?? 1) : 0;
  const before = script.slice(Math.max(0, at - 60), at).split('\n').at(-1);
  const [, word, after] = /^([\w$]+|`[^`\n]*`|.?)(.*)/u.exec(script.slice(at, at + 80));
  return html`<div class="banner failure" role="alert">
    <p id=${ERROR_ID}>${place && html`${onshow ? html`<button class="text" onClick=${onshow}>${place}</button>` : place}: `}<b>${visible(error.message)}</b></p>
    ${place && html`<pre class="soft">${visible(before)}<mark>${visible(word) || ' '}</mark>${visible(after)}</pre>`}
  </div>`;
}

/** Warnings and notices. One with several lines is a script. @param {{outcome: Outcome}} props */
function Messages({ outcome: { messages, messagesLeftOut } }) {
  if (messages.length === 0) return null;
  const line = ({ text, isWarning }) => {
    if (isWarning) return html`<p><span class="warn">Warning: </span>${visible(text)}</p>`;
    if (text.includes('\n')) return html`<pre>${visible(text)}</pre><button class="text" onClick=${() => copy(text)}>Copy</button>`;
    const [, job, rest] = /^job (\S+)( (?!deleted).*)$/.exec(text) ?? [];
    return html`<p>${job && has('jobs') ? html`job <a href=${to(['jobs'], { at: job })}>${job}</a>${visible(rest)}` : visible(text)}</p>`;
  };
  return html`<div class="banner messages" role="log" aria-label="Warnings and notices" tabindex="0">
    ${messagesLeftOut > 0 && html`<p class="soft">Earlier messages left out: ${count(messagesLeftOut)}.</p>`}${messages.map(line)}
  </div>`;
}

// ---- results -----------------------------------------------------------------------------------------------------------

/** One result of the script: the last, unless the user has chosen another. @param {{run: Run}} props */
function Results({ run: { outcome, phase } }) {
  const { results } = outcome;
  const [chosen, choose] = useState(null);
  const [order, setOrder] = useState(null);
  const result = results.includes(chosen) ? chosen : results.at(-1);
  const { columns, total, number, isDone } = result;
  const sort = order?.result === result ? order : null;
  const newestFirst = result.keepsNewest && !isDone;
  const rows = useMemo(
    () => (sort ? sorted(result.rows, Number(sort.by), columns[sort.by], sort.desc) : newestFirst ? result.rows.toReversed() : result.rows),
    [result.rows, sort, newestFirst],
  );
  const view = here.value.query.get('view') === 'chart' ? 'chart' : 'table';
  const isOpen = phase === 'running' && !isDone;
  const which = result.updating ? '' : result.keepsNewest ? 'the newest ' : 'the first ';
  const onsort = (by, desc) => setOrder({ result, by, desc });
  // A result of another run starts with its own column widths and axis.
  const key = useMemo(() => ({}), [result]);
  return html`<div class="bar results">
      <${Choice} name="View" options=${{ table: 'Table', chart: 'Chart' }} value=${view} onpick=${(v) => settle({ view: v === 'chart' ? v : null })} />
      ${
        results.length > 1 &&
        html`<select aria-label="Result" value=${number} onChange=${(e) => choose(results.find((r) => r.number === Number(e.target.value)))}>
          ${results.map((r) => html`<option value=${r.number}>Result ${r.number} of ${results.at(-1).number}</option>`)}
        </select>`
      }
      <span>
        <b>${plural(total, 'row')}</b>${!isDone && !result.updating && ' so far'}${newestFirst && !sort && total > 1 && ', newest first'}.
        ${total > rows.length && html` <span class="warn">The page keeps ${which}${count(rows.length)} and leaves out ${count(total - rows.length)}.</span> The command at the foot prints all.`}
        ${results[0].number > 1 && ` Only the last ${RESULTS_MAX} results are kept.`}
      </span>
    </div>
    ${
      view === 'chart' && rows.length > 0
        ? html`<${ResultChart} key=${key} columns=${columns} rows=${rows} />`
        : html`<${Rows} key=${key} result=${result} rows=${rows} sort=${sort} onsort=${onsort} empty=${isOpen ? 'No rows yet' : 'No rows'} />`
    }`;
}

/** Pixels per character of a cell, and around its text. */
const CHARACTER = 7.3;
const PADDING = 20;
/** @param {string} text */
const oneLine = (text) => visible(text).replaceAll('\n', '↵').replaceAll('\t', ' ');

/** @param {{result: Result, rows: Row[], sort: {by: string, desc: boolean} | null, onsort: (by: string, desc: boolean) => void, empty: string}} props */
function Rows({ result: { columns, updating }, rows, sort, onsort, empty }) {
  const [opened, open] = useState(null);
  const [inView, setInView] = useState(0);
  const most = columns.length === 1 ? 140 : 48;
  // Columns widen for the rows in view and never narrow, so that a live table stands still.
  const widths = useRef(columns.map(({ name, type }) => Math.min(most, name.length + type.length + 3))).current;
  for (const row of rows.slice(inView, inView + 100))
    cellsOf(row).forEach((cell, i) => {
      widths[i] = Math.max(widths[i], cell.length > 400 ? most : Math.min(most, oneLine(textOf(cell)).length));
    });
  const seen = useRef(null);
  useLayoutEffect(() => {
    seen.current = updating && rows.length > 0 ? new Set(rows) : null;
  }, [rows]);
  const before = useMemo(() => seen.current, [rows]);
  /** @param {Row} row @param {number} i */
  const cell = (row, i) => {
    const json = cellsOf(row)[i];
    const text = textOf(json);
    const line = oneLine(text.slice(0, most + 1));
    // Wide characters take more room than their number suggests.
    return line.length > most || (/[^ -\u052f]/.test(line) && line.length * 2 > widths[i])
      ? html`<button class="value clip" title="Show the whole value" onClick=${() => open({ name: columns[i].name, text })}>${line.length > most ? `${line.slice(0, most - 1)}…` : line}</button>`
      : html`<span class=${json === 'null' ? 'value null' : 'value'}>${line}</span>`;
  };
  return html`<${Table}
      label="Rows of the result"
      long
      main=${false}
      rows=${rows}
      id=${(row) => String(row.id)}
      mark=${(row) => (before && !before.has(row) ? 'changed' : null)}
      sort=${sort}
      onsort=${onsort}
      onview=${setInView}
      columns=${[
        ...columns.map((column, i) => ({
          name: String(i),
          label: html`<span title=${`${column.name} ${column.type}`}>${oneLine(column.name)} <small>${column.type}</small></span>`,
          sort: isNumeric(column) ? 'desc' : 'asc',
          align: isNumeric(column) ? 'r' : undefined,
          width: Math.ceil(widths[i] * CHARACTER) + PADDING,
          cell: (row) => cell(row, i),
        })),
        { label: '', says: 'End of the row', cell: () => null },
      ]}
    />
    ${rows.length === 0 && html`<${Blank} title=${empty} />`}
    ${
      opened &&
      html`<${Dialog} title=${`Value of ${oneLine(opened.name)}`} wide onclose=${() => open(null)}>
        <pre class="json">${visible(opened.text.slice(0, 100000))}</pre>
        ${opened.text.length > 100000 && html`<p class="soft">The first 100,000 of ${count(opened.text.length)} characters. A copy has all.</p>`}
        <p class="actions"><button onClick=${() => copy(opened.text)}>Copy</button></p>
      <//>`
    }`;
}
