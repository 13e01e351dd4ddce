// One table for everything. Short ones draw all their rows; long ones draw what is in view and ask for the rest.

import { useEffect, useLayoutEffect, useRef, useState } from '../vendor/hooks.js';
import { html } from './ui.js';
import { go } from './address.js';

/** The table that j and k walk through: the main one of the page. @type {{step: (n: number) => void} | null} */
export let current = null;

/**
 * @typedef {object} Column
 * @property {string} [name] the word for `sort`
 * @property {any} label
 * @property {string} [says] for the ear, where the label is a picture or empty
 * @property {(row: any) => any} cell
 * @property {number} [width] in a long table
 * @property {'r'} [align]
 * @property {boolean} [wrap] long texts have several lines, in short tables
 * @property {'mid' | 'wide'} [from] hidden where the table has less room
 * @property {'asc' | 'desc'} [sort] the order at the first click
 */

const classes = (c) => [c.align === 'r' && 'r', c.wrap && 'wrap', c.from && `from-${c.from}`].filter(Boolean).join(' ') || null;

function Head({ column: c, sort, onsort }) {
  const text = html`${c.label}${c.says && html`<span class="unseen">${c.says}</span>`}`;
  if (!c.sort || !onsort) return html`<th scope="col" class=${classes(c)}>${text}</th>`;
  const on = sort?.by === c.name;
  const down = on ? !sort.desc : c.sort === 'desc';
  return html`<th scope="col" class=${classes(c)} aria-sort=${on ? (sort.desc ? 'descending' : 'ascending') : null}>
    <button onClick=${() => onsort(c.name, down)}>
      ${text}<span class="arrow" aria-hidden="true">${on ? (sort.desc ? '↓' : '↑') : ''}</span>
    </button>
  </th>`;
}

/** A click anywhere in a row follows its link, unless it selects text or meets another control. */
function follow(e) {
  if (e.target.closest('a, button, input') || !getSelection().isCollapsed) return;
  const link = e.currentTarget.querySelector('a.row');
  if (!link) return;
  if (e.ctrlKey || e.metaKey) open(link.href);
  else go(link.getAttribute('href'));
}

const Row = ({ row, index, columns, href, mark, long, onfocus, onpoint }) => {
  const to = row && href?.(row);
  return html`<tr
    aria-rowindex=${long ? index + 2 : null}
    data-row=${index}
    class=${row ? mark?.(row) || null : null}
    onClick=${to ? follow : null}
    onPointerEnter=${onpoint && (() => onpoint(row))}
    onPointerLeave=${onpoint && (() => onpoint(null))}
  >
    ${columns.map(
      (c, i) =>
        html`<td class=${classes(c)}>
          ${row && (i === 0 && to ? html`<a href=${to} class="row" onFocus=${onfocus && (() => onfocus(row))}>${c.cell(row)}</a>` : c.cell(row))}
        </td>`,
    )}
  </tr>`;
};

const clamp = (n, most) => Math.max(0, Math.min(most, n));
const focused = (box) => Number(box.querySelector('tr:focus-within')?.dataset.row ?? -1);

/**
 * @param {{label: string, columns: (Column | false | null)[], rows: any[], total?: number, id?: (row: any) => string,
 *   href?: (row: any) => string, sort?: {by: string, desc: boolean}, onsort?: (by: string, desc: boolean) => void,
 *   mark?: (row: any) => string | null, onfocus?: (row: any) => void, onpoint?: (row: any) => void,
 *   onscroll?: (top: number) => void, onview?: (from: number, to: number) => void, long?: boolean, main?: boolean}} props
 * With `long`, `total` rows have their place, and `onview` hears which of them are in view.
 */
export function Table(props) {
  const { label, rows, id, long = false, main = true, total = rows.length } = props;
  const columns = /** @type {Column[]} */ (props.columns.filter(Boolean));
  const box = useRef(null);
  const [view, setView] = useState({ from: 0, to: 60, row: 28 });
  const seen = useRef({ total, onview: props.onview });
  seen.current = { total, onview: props.onview };

  const look = () => {
    const at = box.current;
    if (!at || !long) return;
    const row = parseFloat(getComputedStyle(at).getPropertyValue('--row')) || 28;
    // By steps of eight rows, so that scrolling draws seldom.
    const from = Math.max(0, Math.floor(at.scrollTop / row / 8) * 8 - 8);
    const to = from + Math.ceil((at.clientHeight || 900) / row / 8) * 8 + 24;
    setView((v) => (v.from === from && v.to === to && v.row === row ? v : { from, to, row }));
    seen.current.onview?.(from, Math.min(seen.current.total, to));
    props.onscroll?.(at.scrollTop);
  };
  useLayoutEffect(() => {
    if (!long) return undefined;
    const watch = new ResizeObserver(look);
    watch.observe(box.current);
    return () => watch.disconnect();
  }, []);
  useEffect(look, [total, rows]);
  useEffect(() => {
    if (!main) return undefined;
    const reach = (i) => box.current?.querySelector(`[data-row="${i}"] a.row`);
    const mine = {
      step(n) {
        const at = box.current;
        const here = at.querySelector('tr.here');
        const i = clamp((focused(at) >= 0 ? focused(at) : here ? Number(here.dataset.row) : -1) + n, seen.current.total - 1);
        if (long) {
          const row = parseFloat(getComputedStyle(at).getPropertyValue('--row')) || 28;
          if (i * row < at.scrollTop) at.scrollTop = i * row;
          if ((i + 2) * row > at.scrollTop + at.clientHeight) at.scrollTop = (i + 2) * row - at.clientHeight;
          look();
        }
        const link = reach(i);
        if (link) link.focus({ preventScroll: long });
        else requestAnimationFrame(() => reach(i)?.focus({ preventScroll: true }));
      },
    };
    current = mine;
    return () => {
      if (current === mine) current = null;
    };
  }, [main]);

  const from = long ? Math.min(view.from, total) : 0;
  const to = long ? Math.min(total, view.to) : rows.length;
  const gap = (n) =>
    n > 0 &&
    html`<tr class="gap" aria-hidden="true">
      <td style=${{ height: `${n * view.row}px` }}></td>
    </tr>`;
  const drawn = [];
  for (let i = from; i < to; i++)
    drawn.push(
      html`<${Row}
        key=${rows[i] && id ? id(rows[i]) : i}
        ...${props}
        columns=${columns}
        row=${rows[i]}
        index=${i}
        long=${long}
      />`,
    );
  return html`<div
    class=${long ? 'long' : 'short'}
    ref=${box}
    onScroll=${long ? look : null}
    tabindex=${props.href && !long ? null : 0}
    role="group"
    aria-label=${label}
  >
    <table aria-label=${label} aria-rowcount=${long ? total + 1 : null} class=${long ? 'fixed' : null}>
      <colgroup>
        ${columns.map((c) => html`<col class=${c.from ? `from-${c.from}` : null} style=${c.width ? { width: `${c.width}px` } : null} />`)}
      </colgroup>
      <thead>
        <tr>
          ${columns.map((c) => html`<${Head} column=${c} sort=${props.sort} onsort=${props.onsort} />`)}
        </tr>
      </thead>
      <tbody>
        ${gap(from)}${drawn}${long && gap(total - to)}
      </tbody>
    </table>
  </div>`;
}
