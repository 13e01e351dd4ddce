// The chart of a SQL result: one plot for each numeric column, with lines over time or a bar for each row.
// Unlike the samples of `TimeChart`, its points are unevenly spaced and may be negative.

import { useLayoutEffect, useMemo, useRef, useState } from '../vendor/hooks.js';
import { roundUp } from './charts.js';
import { count, visible } from './format.js';
import { textOf } from './results.js';
import { numberOf, plan, ticks } from './series.js';
import { Blank, html } from './ui.js';

/** @typedef {import('./series.js').Plan} Plan */
/** @typedef {import('./series.js').Point} Point */

/** Lines with more points have no dots. */
const DOTS_MAX = 60;
/** @param {string} text */
const short = (text) => visible(text.length > 40 ? `${text.slice(0, 40)}…` : text);
/** @param {number} v */
const figure = (v) => (Number.isInteger(v) && Math.abs(v) < 1e15 ? count(v) : String(Number(v.toPrecision(3))));

/** The range of a column, with round ends and zero in it. @param {Point[]} points @param {number} column @returns {[number, number]} */
function range(points, column) {
  const values = points.map((p) => numberOf(p.cells[column])).filter(Number.isFinite);
  const [least, most] = [Math.min(0, ...values), Math.max(0, ...values)];
  /** @param {number} v */
  const end = (v) => Math.min(roundUp(v), Number.MAX_VALUE);
  return [least < 0 ? -end(-least) : 0, most > 0 || least === 0 ? end(most || 1) : 0];
}

/** The paths of a column, in a box of 1000 by 100.
 * @param {Plan} of @param {number} column @param {(x: number) => number} left @param {(v: number) => number} top */
function shapes({ lines, isTime }, column, left, top) {
  return lines.map(({ points }, i) => {
    const at = points.map((p) => [left(p.x) * 10, top(numberOf(p.cells[column]))]);
    const known = (n) => Number.isFinite(at[n]?.[1]);
    const path = (part) => at.map(([x, y], n) => (known(n) ? part(x.toFixed(1), y.toFixed(2), n) : '')).join('');
    const width = Math.min(80, 700 / points.length);
    if (!isTime) return html`<path class="bars" d=${path((x, y) => `M${x - width / 2} ${top(0)}V${y}h${width}V${top(0)}z`)} />`;
    return html`<path class=${`line s${i}`} d=${path((x, y, n) => `${known(n - 1) ? 'L' : 'M'}${x} ${y}`)} />
      <path class=${`dots s${i}`} d=${path((x, y, n) => (points.length <= DOTS_MAX || !(known(n - 1) || known(n + 1)) ? `M${x} ${y}h0.01` : ''))} />`;
  });
}

/** @param {{of: Plan, column: number, label: string, width: number, pointed: number | null, onpoint: (at: number | null) => void}} props */
function Plot({ of, column, label, width, pointed, onpoint }) {
  const { points, left, top, rules, paths, marks } = useMemo(() => {
    const points = of.lines.flatMap((line) => line.points);
    const xs = points.map((p) => p.x);
    const [from, to] = of.isTime ? [Math.min(...xs), Math.max(...xs)] : [-0.5, points.length - 0.5];
    const [low, high] = range(points, column);
    /** @param {number} x */
    const left = (x) => (to > from ? ((x - from) / (to - from)) * 100 : 50);
    /** @param {number} v */
    const top = (v) => ((high / 2 - v / 2) / (high / 2 - low / 2)) * 100;
    const longest = Math.max(...points.map((p) => p.label.length));
    const every = Math.ceil((points.length * Math.min(72, longest * 6 + 6)) / width);
    const marks = of.isTime
      ? (to > from ? ticks(from, to, Math.max(2, width / 110)) : [[from, points[0].label]]).map(([x, text]) => ({ x, text, room: null }))
      : points.filter((p) => p.x % every === 0).map((p) => ({ x: p.x, text: short(p.label), room: `${(every / points.length) * 96}%` }));
    const rules = low < 0 && high > 0 ? [high, 0, low] : [high, high / 2 + low / 2, low];
    return { points, left, top, rules, marks, paths: shapes(of, column, left, top) };
  }, [of, column, width]);
  const distance = (p) => Math.abs(left(p.x) - (pointed ?? 100));
  const near = (of.isTime || pointed !== null) && points.reduce((best, p) => (distance(p) <= distance(best) ? p : best));
  /** @param {PointerEvent & {currentTarget: Element}} e */
  const point = (e) => {
    const box = e.currentTarget.getBoundingClientRect();
    onpoint(((e.clientX - box.left) / box.width) * 100);
  };
  const reading = ({ name, points: own }, i) => {
    const there = own.findLast((p) => p.x === near.x);
    return html`<span>${name && html`<svg width="16" height="8" aria-hidden="true"><path class=${`line s${i}`} d="M0 4h16" /></svg> ${short(name)} `}<b
      >${there ? textOf(there.cells[column]) : '–'}</b></span>`;
  };
  return html`<figure class="chart">
    <figcaption>
      <span class="clip">${label}</span>
      ${near && html`<span class="legend"><span>${short(near.label)}</span>${of.lines.map(reading)}</span>`}
    </figcaption>
    <div class="plot">
      <svg
        viewBox="0 0 1000 100"
        preserveAspectRatio="none"
        role="img"
        aria-label=${`${label}. The table has the values.`}
        onPointerMove=${point}
        onPointerDown=${point}
        onPointerLeave=${() => onpoint(null)}
      >
        ${rules.map((v) => html`<line class="rule" x1="0" x2="1000" y1=${top(v)} y2=${top(v)} />`)}${paths}
        ${pointed !== null && html`<line class="hair" x1=${left(near.x) * 10} x2=${left(near.x) * 10} y1="0" y2="100" />`}
      </svg>
      ${rules.map((v) => html`<span class="scale" style=${{ top: `${top(v)}%` }}>${figure(v)}</span>`)}
    </div>
    <div class="clocks" aria-hidden="true">
      ${marks.map(({ x, text, room }) => html`<span class="clip" style=${{ left: `${left(x)}%`, maxWidth: room }}>${text}</span>`)}
    </div>
  </figure>`;
}

/** @param {{columns: import('./results.js').Column[], rows: import('./results.js').Row[]}} props */
export function ResultChart({ columns, rows }) {
  const [chosen, choose] = useState(null);
  const [pointed, point] = useState(null);
  const [width, setWidth] = useState(600);
  const box = useRef(null);
  useLayoutEffect(() => {
    const watch = new ResizeObserver(([{ contentRect }]) => setWidth(Math.max(200, contentRect.width - 80)));
    watch.observe(box.current);
    return () => watch.disconnect();
  }, []);
  const of = useMemo(() => plan(columns, rows, chosen), [columns, rows, chosen]);
  /** @param {number} i */
  const name = (i) => short(columns[i].name);
  if (typeof of === 'string')
    return html`<div class="plots" ref=${box}>
      <${Blank} title="This result cannot be charted" text=${of}>
        ${chosen !== null && html`<p><button onClick=${() => choose(null)}>Reset the x axis</button></p>`}
      <//>
    </div>`;
  return html`<div class=${of.values.length > 1 ? 'plots several' : 'plots'} ref=${box}>
    <p class="bar soft">
      ${
        of.axes.length > 1 &&
        html`<label>X axis <select value=${of.x} onChange=${(e) => choose(Number(e.target.value))}>
          ${of.axes.map((i) => html`<option value=${i}>${name(i)}</option>`)}
        </select></label>`
      }
      ${of.notes.join(' ')}
    </p>
    ${of.values.map(
      (i) => html`<${Plot} key=${i} of=${of} column=${i} label=${`${name(i)} by ${name(of.x)}`} width=${width} pointed=${pointed} onpoint=${point} />`,
    )}
  </div>`;
}
