// Small graphics that stand in lines of text and tables, and one chart over time. SVG with classes, no colours of their own.

import { signal } from '../vendor/signals.js';
import { useMemo, useRef } from '../vendor/hooks.js';
import { html } from './ui.js';
import { clock, duration, plural, shortDay, HOUR, MINUTE } from './format.js';

/** A path through values; a gap where one is null. */
function line(values, width, height, top) {
  let pen = 'M';
  return values
    .map((v, i) => {
      if (v === null || v === undefined) {
        pen = 'M';
        return '';
      }
      const x = ((i / Math.max(1, values.length - 1)) * width).toFixed(1);
      const part = `${pen}${x} ${(height - (Math.min(v, top) / top) * height).toFixed(1)}`;
      // A sample without neighbours would be invisible, so it gets a short dash.
      const alone = pen === 'M' && (values[i + 1] ?? null) === null;
      pen = 'L';
      return alone ? `${part}h${(i === 0 ? width : -width) / 50}` : part;
    })
    .join('');
}

/** The last hour in the height of a line. Each has its own scale: it shows a shape, the figure beside it the size. */
export function Sparkline({ values, label, kind = '' }) {
  if (!values) return html`<svg class="spark" width="72" height="18" aria-hidden="true"></svg>`;
  const top = Math.max(0, ...values.map((v) => v ?? 0)) * 1.08;
  return html`<svg class=${`spark ${kind}`} width="72" height="18" viewBox="-1 -1 74 20" role="img" aria-label=${label}>
    ${top > 0 ? html`<path d=${line(values, 72, 17, top)} />` : html`<path class="flat" d="M0 17H72" />`}
  </svg>`;
}

const MARKS = 32;
/** @param {string} [strip] @returns {{heat: number, warn: boolean, bad: boolean}[]} */
export const marksOf = (strip = '') =>
  [...strip].map((c) => {
    const heat = Math.max('01234'.indexOf(c), 'abcde'.indexOf(c), 'ABCDE'.indexOf(c));
    return { heat: heat < 0 ? 1 : heat, warn: /[a-ew]/.test(c), bad: /[A-Ex]/.test(c) };
  });
/**
 * One mark for each partition, as in the picture of the cluster: load above, replicas below. `strip` has a character for
 * each: 0 to 4 for the load, a to e for the same load where a replica is missing, A to E where writes are refused. More than
 * 32 are merged to the worst.
 */
export function Strip({ strip }) {
  const marks = marksOf(strip);
  const lacks = marks.filter((m) => m.warn).length;
  const refuses = marks.filter((m) => m.bad).length;
  const shown =
    marks.length <= MARKS
      ? marks
      : Array.from({ length: MARKS }, (_, i) => {
          const part = marks.slice(Math.floor((i * marks.length) / MARKS), Math.floor(((i + 1) * marks.length) / MARKS));
          return { heat: Math.max(...part.map((m) => m.heat)), warn: part.some((m) => m.warn), bad: part.some((m) => m.bad) };
        });
  const label = [plural(marks.length, 'partition'), lacks && `${lacks} under-replicated`, refuses && `${refuses} reject writes`];
  // One element for each colour, because a list has thousands of marks.
  const shapes = {};
  const add = (colour, i, y, height) => {
    shapes[colour] = `${shapes[colour] ?? ''}M${i * 4} ${y}h3v${height}h-3z`;
  };
  shown.forEach((m, i) => {
    add(`l${m.heat}`, i, 0, 10);
    add(m.bad ? 'bad' : m.warn ? 'warn' : 'c0', i, 11, 3);
  });
  return html`<svg class="strip" width=${shown.length * 4} height="14" role="img" aria-label=${label.filter(Boolean).join(', ')}>
    ${Object.entries(shapes).map(([colour, d]) => html`<path class=${colour} d=${d} />`)}
  </svg>`;
}

// ---- lag: time on a logarithmic scale, from a second to a month, the same on every page ------------------------------

const LAG_WIDTH = 168;
const LAG_TOP = Math.log10(30 * 86400);
const lagX = (seconds) => Math.max(0, Math.min(1, Math.log10(Math.max(seconds, 1)) / LAG_TOP)) * LAG_WIDTH;
const LAG_TICKS = [
  [1, '1 s'],
  [60, '1 min'],
  [3600, '1 h'],
  [86400, '1 d'],
];

const LagScale = () =>
  html`<svg class="lagscale" width=${LAG_WIDTH} height="16" aria-hidden="true">
    ${LAG_TICKS.map(([s, text]) => html`<text x=${lagX(s)} y="13">${text}</text>`)}
  </svg>`;
/** The head of a column of lag bars. */
export const lagColumn = {
  label: html`<${LagScale} />`,
  says: 'Lag on a scale from a second to a month',
  from: 'mid',
  width: 200,
};

/** How far behind, and where records are deleted: when the bar reaches the mark, they are lost unread. */
export function LagBar({ s, expires, kind = '' }) {
  if (s === null || s === undefined) return null;
  const lost = expires ? s + expires : null;
  return html`<svg
    class=${`lagbar ${kind}`}
    width=${LAG_WIDTH}
    height="12"
    role="img"
    aria-label=${`Lag ${duration(s)}${lost ? `; unread records are deleted at ${duration(lost)}` : ''}`}
  >
    ${LAG_TICKS.map(([t]) => html`<line class="tick" x1=${lagX(t) + 0.5} x2=${lagX(t) + 0.5} y1="0" y2="12" />`)}
    <rect class="fill" x="0" y="4" width=${Math.max(1.5, lagX(s))} height="4" />
    ${lost && html`<line class="keep" x1=${lagX(lost)} x2=${lagX(lost)} y1="1" y2="11" />`}
  </svg>`;
}

/** A part of a whole, such as a disk. */
export const Share = ({ part, label, kind = '', width = 64 }) =>
  html`<svg
    class=${`share ${kind}`}
    width=${width}
    height="12"
    role=${label ? 'img' : null}
    aria-label=${label}
    aria-hidden=${label ? null : 'true'}
  >
    <rect class="all" x="0" y="4" width=${width} height="4" />
    <rect class="fill" x="0" y="4" width=${part > 0 ? Math.max(1, Math.min(1, part) * width) : 0} height="4" />
  </svg>`;

/** More or less than now, from a line in the middle. */
export function Balance({ value, most }) {
  const w = most ? Math.max(value ? 1.5 : 0, (Math.abs(value) / most) * 58) : 0;
  return html`<svg class="balance" width="120" height="12" aria-hidden="true">
    <line class="tick" x1="60" x2="60" y1="0" y2="12" />
    <rect class=${value < 0 ? 'less' : 'more'} x=${value < 0 ? 60 - w : 60} y="3" width=${w} height="6" />
  </svg>`;
}

// ---- a chart over time ---------------------------------------------------------------------------------------------

/** The next round figure that is at least `v`. @param {number} v */
export const roundUp = (v) => {
  const e = 10 ** Math.floor(Math.log10(v || 1));
  return ([1, 2, 5].find((s) => s * e >= v * 0.9999) ?? 10) * e;
};
/** A figure at a rule is round: no decimals. */
const round = (text) => text.replace(/\.0(?=\D)/, '');
const ROUND_TIMES = [1, 5, 10, 30, 60, 300, 600, 1200, 1800, 3600, 7200, 21600, 86400];
const STEPS = [0.25, 0.5, 1, 2, 5, 10, 20, 30, 60, 180, 360, 720, 1440, 2880, 10080, 43200];
const stepOf = (from, to, n) => (STEPS.find((m) => (to - from) / (m * MINUTE) <= n) ?? STEPS.at(-1)) * MINUTE;

/** The moment that the pointer is at, for all charts of a page. */
export const pointed = signal(null);

/** The clocks below a chart. */
export function Clocks({ from, to, times, children }) {
  const step = stepOf(from, to, times);
  const first = Math.ceil(from / step);
  const marks = Array.from({ length: Math.max(0, Math.floor(to / step) - first + 1) }, (_, i) => (first + i) * step);
  const at = (t) => ((t - from) / (to - from)) * 100;
  return html`<div class="clocks" aria-hidden="true">
    ${marks
      .filter((t) => at(t) > 4 && at(t) < (children ? 90 : 96))
      .map(
        (t) =>
          html`<span key=${t} style=${{ left: `${at(t)}%` }}
            >${to - from > 30 * HOUR ? shortDay(t) : clock(t).slice(0, step < MINUTE ? 8 : 5)}</span
          >`,
      )}
    ${children}
  </div>`;
}

/**
 * Lines over time with rules, a clock below and events as dotted lines.
 * @param {{label: string, lines: {name?: string, tag?: string, kind?: string, values: (number | null)[]}[], from: number,
 *   to: number, format: (v: number) => string, height?: number, marks?: number[], time?: boolean, times?: number}} props
 */
export function TimeChart({ label, lines, from, to, format, height = 56, marks = [], time = false, times = 4 }) {
  const plot = useRef(null);
  const { top, paths } = useMemo(() => {
    const most = (values) => Math.max(0, ...values.map((v) => v ?? 0));
    // The figure of the top rule stands below it on the left, where no line should cross it.
    const begin = Math.max(...lines.map((l) => most(l.values.slice(0, Math.ceil(l.values.length / 4)))));
    const need = Math.max(...lines.map((l) => most(l.values)), begin / (1 - 18 / height)) * 1.02 || 1;
    const high = time ? (ROUND_TIMES.find((s) => s >= need) ?? Math.ceil(need / 86400) * 86400) : roundUp(need);
    return { top: high, paths: lines.map((l) => line(l.values, 1000, 100, high)) };
  }, [lines, height]);
  const at = (t) => ((t - from) / (to - from)) * 1000;
  const last = (l) => l.values.findLast((v) => v !== null && v !== undefined) ?? null;
  const text = (v) => (v === null || v === undefined ? '–' : format(v));
  const point = (e) => {
    const box = plot.current.getBoundingClientRect();
    pointed.value = from + Math.min(1, Math.max(0, (e.clientX - box.left) / box.width)) * (to - from);
  };
  const t = pointed.value;
  const on = t !== null && t >= from && t <= to;
  const then = on ? lines[0].values[Math.round(((t - from) / (to - from)) * (lines[0].values.length - 1))] : last(lines[0]);
  return html`<figure class="chart">
    <figcaption>
      <span class="clip">${label}</span
      ><span class="read">${on && html`<span class="soft">${clock(t)}</span> `}<b>${text(then)}</b></span>
    </figcaption>
    <div class="plot" style=${{ height: `${height}px` }}>
      <svg
        ref=${plot}
        viewBox="0 0 1000 100"
        preserveAspectRatio="none"
        role="img"
        aria-label=${`${label}: ${lines.map((l) => `${l.name ?? ''} ${text(last(l))}`.trim()).join(', ')} now`}
        onPointerMove=${point}
        onPointerLeave=${() => {
          pointed.value = null;
        }}
      >
        ${(height > 90 ? [0, 50, 100] : [0, 100]).map((y) => html`<line class="rule" x1="0" x2="1000" y1=${y} y2=${y} />`)}
        ${marks.filter((m) => m >= from && m <= to).map((m) => html`<line class="event" x1=${at(m)} x2=${at(m)} y1="0" y2="100" />`)}
        ${lines.map((l, i) => html`<path class=${`line ${l.kind ?? ''}`} d=${paths[i]} />`)}
        ${on && html`<line class="hair" x1=${at(t)} x2=${at(t)} y1="0" y2="100" />`}
      </svg>
      <span class="scale top">${round(format(top))}</span>
      ${height > 90 && html`<span class="scale mid">${round(format(top / 2))}</span>`}
      ${lines
        .filter((l) => l.tag)
        .map(
          (l) =>
            html`<span class=${`tag ${l.kind ?? ''}`} style=${{ top: `${100 - ((last(l) ?? 0) / top) * 100}%` }}>${l.tag}</span>`,
        )}
    </div>
    <${Clocks} from=${from} to=${to} times=${times} />
  </figure>`;
}
