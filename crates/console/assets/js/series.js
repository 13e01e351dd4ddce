// What the chart of a SQL result shows. Nothing here touches the page.

import { DAY, HOUR, MINUTE, SECOND, count } from './format.js';
import { cellsOf, isNumeric, textOf } from './results.js';

/** @typedef {import('./results.js').Column} Column */
/** @typedef {import('./results.js').Row} Row */
/** A row in a chart. `x` is a time, or the number of a bar. @typedef {{x: number, label: string, cells: string[]}} Point */
/** @typedef {{name: string, points: Point[]}} Line */
/**
 * @typedef {object} Plan
 * @property {number} x the column on the x axis
 * @property {number[]} axes the columns that could be there
 * @property {number[]} values the columns that get a chart each
 * @property {boolean} isTime lines over time, or else bars
 * @property {Line[]} lines
 * @property {string[]} notes what is left out
 */

const BARS_MAX = 60;
const LINES_MAX = 6;
const CHARTS_MAX = 6;

/** @param {Column} column */
const isTime = ({ type }) => /^(TIMESTAMP|DATE)/.test(type);
/** @param {Column} column */
const isCategory = ({ type }) => /^(STRING|VARCHAR|CHAR|BOOLEAN)/.test(type);
/** Times without a zone count as UTC, so that the axis reads as the table does. @param {string} text */
const timeOf = (text) => Date.parse(text.length > 10 ? `${text.replace(' ', 'T').replace(/Z$/, '')}Z` : text);
/** NaN for NULL and for what is not finite. @param {string} cell */
export const numberOf = (cell) => (cell === 'null' ? NaN : Number(cell));

/** The plan of a chart, or the reason why there is none.
 * @param {Column[]} columns @param {Row[]} rows @param {number | null} [chosen] the column for the x axis @returns {Plan | string} */
export function plan(columns, rows, chosen = null) {
  /** @param {(column: Column) => boolean} test */
  const all = (test) => columns.flatMap((column, i) => (test(column) ? [i] : []));
  const [numbers, times, categories] = [all(isNumeric), all(isTime), all(isCategory)];
  if (numbers.length === 0) return 'It has no numeric column. Add one, such as COUNT(*), or CAST a column to a number.';
  /** @param {number} i */
  const varies = (i) => rows.some((row) => cellsOf(row)[i] !== cellsOf(rows[0])[i]);
  const axes = [...new Set([...times.filter(varies), ...categories, ...times, ...(numbers.length > 1 ? numbers : [])])];
  if (axes.length === 0) return 'It has no time or category column for the x axis. Add one, for example with GROUP BY.';
  const x = axes.includes(chosen) ? chosen : axes[0];
  const values = numbers.filter((i) => i !== x);
  const { lines, notes } = times.includes(x) ? overTime(rows, x, categories) : bars(rows, x);
  if (lines.length === 0) return `No row has a time in ${columns[x].name}.`;
  if (values.length > CHARTS_MAX) notes.push(`The first ${CHARTS_MAX} of ${values.length} numeric columns are drawn.`);
  return { x, axes, values: values.slice(0, CHARTS_MAX), isTime: times.includes(x), lines, notes };
}

/** @param {Row[]} rows @param {number} x @returns {{lines: Line[], notes: string[]}} */
function bars(rows, x) {
  const points = rows.slice(0, BARS_MAX).map((row, i) => ({ x: i, label: textOf(cellsOf(row)[x]), cells: cellsOf(row) }));
  const notes = rows.length > BARS_MAX ? [`The first ${BARS_MAX} of ${count(rows.length)} rows are drawn, in the order of the table.`] : [];
  return { lines: [{ name: '', points }], notes };
}

/** One line for each combination of categories.
 * @param {Row[]} rows @param {number} x @param {number[]} categories @returns {{lines: Line[], notes: string[]}} */
function overTime(rows, x, categories) {
  /** @type {Map<string, Line>} */
  const lines = new Map();
  let timeless = 0;
  for (const cells of rows.map(cellsOf)) {
    const label = textOf(cells[x]);
    const point = { x: timeOf(label), label, cells };
    const names = categories.map((i) => cells[i]);
    if (Number.isNaN(point.x)) timeless++;
    else if (!lines.get(names.join())?.points.push(point)) lines.set(names.join(), { name: names.map(textOf).join(', '), points: [point] });
  }
  const drawn = [...lines.values()].slice(0, LINES_MAX);
  for (const line of drawn) line.points.sort((a, b) => a.x - b.x);
  const notes = [
    lines.size > LINES_MAX && `The first ${LINES_MAX} of ${count(lines.size)} series are drawn.`,
    timeless > 0 && `Rows without a time are left out: ${count(timeless)}.`,
  ];
  return { lines: drawn.sort((a, b) => (a.name < b.name ? -1 : 1)), notes: notes.filter(Boolean) };
}

const STEPS = [
  ...[1, 10, 50, 200].map((n) => [n, 17, 23]),
  ...[1, 5, 15, 30].map((n) => [n * SECOND, 11, 19]),
  ...[1, 2, 5, 15, 30, 60, 180, 360].map((n) => [n * MINUTE, 11, 16]),
  [12 * HOUR, 5, 16],
];
/** At most `most` round times in a range, with their labels.
 * @param {number} from @param {number} to @param {number} most @returns {[number, string][]} */
export function ticks(from, to, most) {
  const [step, start, end] = STEPS.find(([ms]) => (to - from) / ms < most) ?? [(Math.floor((to - from) / most / DAY) + 1) * DAY, 0, 10];
  const first = Math.ceil(from / step);
  return Array.from({ length: Math.floor(to / step) - first + 1 }, (_, i) => {
    const t = (first + i) * step;
    return [t, new Date(t).toISOString().slice(start, end).replace('T', ' ')];
  });
}
