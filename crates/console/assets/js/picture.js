// The cluster in one picture.
//
// A column is a broker. Above the line, a square for each partition that it leads: the darker, the more is written. Below
// it, a dash for each replica that it keeps for others: grey while in sync, amber when not. Load above, replicas below, the
// busiest next to the line. The size of a cell follows from the room, so ten partitions and ten thousand fill the same
// picture: few are bricks with names, many are squares, very many are grain.

import { useLayoutEffect, useMemo, useRef, useState } from '../vendor/hooks.js';
import { go, to } from './address.js';
import { ask } from './data.js';
import { count, plural, sized } from './format.js';
import { html } from './ui.js';

const CELLS = [22, 18, 14, 12, 10, 8, 7, 6, 5, 4, 3, 2, 1.5, 1];
const ROOM = 380;
const NO_LEADER = 255;

function bytesOf(base64) {
  const text = atob(base64);
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < bytes.length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}
/** A shade from the power of ten of bytes per second: idle, below 1 kB/s, below 10, below 100, and above. */
const shade = (power) => (power === 0 ? 0 : Math.max(1, Math.min(4, power - 2)));

/** The answer of the server with its tables as arrays. @param {any} said */
export function decode(said) {
  const total = said.partitions.reduce((a, b) => a + b, 0);
  const raw = bytesOf(said.replicas);
  const replicas = new Uint16Array(raw.buffer, 0, raw.length >> 1);
  const topicOf = new Uint32Array(total);
  const first = [];
  let n = 0;
  said.partitions.forEach((many, t) => {
    first.push(n);
    topicOf.fill(t, n, n + many);
    n += many;
  });
  const place = new Map(said.brokers.map((b, i) => [b.id, i]));
  return {
    ...said,
    total,
    replicas,
    width: total ? replicas.length / total : 0,
    leader: bytesOf(said.leader),
    isr: bytesOf(said.isr),
    load: bytesOf(said.load),
    topicOf,
    first,
    place,
  };
}

/** The cluster as it is now, asked every 5 s: the whole of it only when the metadata has changed. */
export function useCluster() {
  const [state, set] = useState({ data: null, error: null });
  useLayoutEffect(() => {
    let data = null;
    const end = new AbortController();
    const look = async () => {
      if (document.visibilityState !== 'visible') return;
      try {
        const said = await ask(`cluster${data ? `?since=${data.offset}` : ''}`, { signal: end.signal });
        data = said.replicas === undefined ? { ...data, ...said, load: bytesOf(said.load) } : decode(said);
        set({ data, error: null });
      } catch (error) {
        if (!end.signal.aborted) set((s) => ({ ...s, error }));
      }
    };
    look();
    const beat = setInterval(look, 5000);
    return () => {
      end.abort();
      clearInterval(beat);
    };
  }, []);
  return state;
}

/**
 * The cluster as it was at `t`: what changed later is taken back. A change of a partition is [partition, new, old].
 * @param {any} now @param {any[]} changes @param {number} t
 */
export function asItWas(now, changes, t) {
  const later = changes.filter((c) => c.at > t).toSorted((a, b) => b.at - a.at);
  if (later.length === 0) return now;
  const leader = now.leader.slice();
  const isr = now.isr.slice();
  const brokers = now.brokers.map((b) => ({ ...b }));
  const all = (1 << now.width) - 1;
  for (const c of later) {
    for (const [i, , old = 0] of c.leader ?? []) leader[i] = old;
    for (const [i, , old = all] of c.isr ?? []) isr[i] = old;
    const b = brokers.find((x) => x.id === c.broker);
    if (b) b.gone_since = c.gone ? null : c.at;
  }
  return { ...now, leader, isr, brokers };
}

const bits = (n) => {
  let k = 0;
  for (; n; n &= n - 1) k++;
  return k;
};
/** Which partitions each broker leads and follows, in the order in which they are drawn. */
function arrange(c, order) {
  const led = c.brokers.map(() => []);
  const followed = c.brokers.map(() => []);
  let lacks = 0;
  let refuses = 0;
  for (const p of order) {
    const leads = c.leader[p];
    let replicas = 0;
    for (let k = 0; k < c.width; k++) {
      const b = c.place.get(c.replicas[p * c.width + k]);
      if (b === undefined) continue;
      replicas++;
      (k === leads ? led : followed)[b].push(p);
    }
    const synced = bits(c.isr[p]);
    if (synced < replicas) lacks++;
    if (leads === NO_LEADER || synced < c.min_isr[c.topicOf[p]]) refuses++;
  }
  return { led, followed, lacks, refuses };
}
const load = (c, p) => (c.load[p >> 1] >> (p % 2 ? 4 : 0)) & 15;

/** Where everything goes, for a width: columns with gaps between racks, and the largest cells that fit the height. */
function plan(width, brokers, state) {
  const n = brokers.length;
  const racks = new Set(brokers.map((b) => b.rack)).size;
  const wide = width > 720;
  const gutter = wide ? 64 : 0;
  const gap = n <= 24 ? (wide ? 12 : 5) : n <= 60 ? 3 : 2;
  const rackGap = n === racks || racks < 2 ? 0 : wide ? 16 : 5;
  const exact = (width - gutter - gap * (n - 1) - rackGap * (racks - 1)) / n;
  const span = Math.max(1, Math.floor(exact));
  let between = 0;
  const columns = brokers.map((b, i) => {
    if (i > 0 && b.rack !== brokers[i - 1].rack) between += rackGap;
    return Math.round(gutter + i * (exact + gap) + between);
  });
  const most = Math.max(0, ...state.led.map((l) => l.length));
  const deepest = Math.max(0, ...state.followed.map((l) => l.length));
  const base = { width, gutter, columns };
  if (most <= 8 && deepest <= 16 && span > 90) {
    const column = Math.min(span, 280);
    return {
      ...base,
      column,
      across: 1,
      w: column,
      h: 20,
      dash: 20,
      up: most * 20,
      down: deepest * 20,
      gap: 1,
      rift: 1,
      bricks: true,
    };
  }
  const dot = 1 / Math.max(1, Math.round(devicePixelRatio));
  for (const cell of CELLS.filter((c) => c >= 2 * dot)) {
    const across = Math.max(1, Math.floor((span + 1) / cell));
    const dash = cell < 3 ? Math.max(2 * dot, cell - 0.5) : Math.round(cell * 0.6);
    const up = Math.ceil(most / across) * cell;
    const down = Math.ceil(deepest / across) * dash;
    const small = {
      ...base,
      column: span,
      across,
      w: cell,
      h: cell,
      dash,
      up,
      down,
      gap: cell > 2 ? 1 : 0,
      rift: cell > 2 ? 1 : dot,
      bricks: false,
    };
    if (up + down <= ROOM) return small;
  }
  // Rows of two pixels, in which cells may be narrower than a pixel: the canvas then mixes their colours.
  const across = Math.ceil((most + deepest) / (ROOM / 2 - 2));
  const [up, down] = [most, deepest].map((cells) => 2 * Math.ceil(cells / across));
  return { ...base, column: span, across, w: span / across, h: 2, dash: 2, up, down, gap: 0, rift: dot, bricks: false };
}
/** With room for the word beside the lower half. */
const heightOf = (at) => at.up + 7 + Math.max(at.down, 16);

const LOADS = ['l0', 'l1', 'l2', 'l3', 'l4'];
const COPIES = ['c0', 'c1', 'c2'];
const INKS = [...LOADS, ...COPIES, 'warn', 'bad', 'soft', 'ink', 'paper'];
/** The colours of the theme in force, as a canvas needs them. */
function inks(node) {
  const probe = document.createElement('i');
  node.append(probe);
  const found = {};
  for (const name of INKS) {
    probe.style.color = `var(--${name})`;
    found[name] = getComputedStyle(probe).color;
  }
  probe.remove();
  return found;
}

function pen(canvas, width, height) {
  const dpr = devicePixelRatio || 1;
  canvas.width = Math.round(width * dpr);
  canvas.height = Math.round(height * dpr);
  canvas.style.width = `${width}px`;
  canvas.style.height = `${height}px`;
  const ctx = canvas.getContext('2d');
  ctx.setTransform(dpr, 0, 0, dpr, 0, 0);
  return ctx;
}

/** The place of a cell: x, y and height. */
function placeOf(at, broker, index, above) {
  const row = Math.floor(index / at.across);
  const x = at.columns[broker] + (index % at.across) * at.w;
  return [x, above ? at.up + 1 - (row + 1) * at.h : at.up + 7 + row * at.dash, above ? at.h : at.dash];
}

function draw(canvas, at, c, state, lit) {
  const ctx = pen(canvas, at.width, heightOf(at));
  const ink = inks(canvas.parentNode);
  const font = getComputedStyle(canvas).fontFamily;
  const isLit = (p) => lit === null || lit.has(c.topicOf[p]);
  const cells = (fill, broker, k, above, p, many) => {
    const [x, y, high] = placeOf(at, broker, k, above);
    ctx.globalAlpha = isLit(p) ? 1 : 0.13;
    if (fill === 'warn' && high >= 6) {
      ctx.strokeStyle = ink.warn;
      ctx.strokeRect(x + 0.5, y + 0.5, at.w - at.gap - 1, high - 2);
    } else {
      ctx.fillStyle = ink[fill];
      ctx.fillRect(x, y, many * at.w - at.gap, high - at.rift);
    }
    if (!at.bricks) return;
    ctx.fillStyle = fill === 'l3' || fill === 'l4' || fill === 'bad' ? ink.paper : ink.ink;
    ctx.font = `11px ${font}`;
    ctx.fillText(`${c.topics[c.topicOf[p]]} ${p - c.first[c.topicOf[p]]}`, x + 6, y + 13.5, at.w - 12);
  };
  // Equal neighbours without a gap are one rectangle, because 100,000 single ones take a second.
  const half = (list, broker, above, fillOf) => {
    for (let k = 0, end = 1; k < list.length; k = end++) {
      const [fill, bright] = [fillOf(list[k]), isLit(list[k])];
      const last = at.gap > 0 ? end : Math.min(list.length, k - (k % at.across) + at.across);
      while (end < last && fillOf(list[end]) === fill && isLit(list[end]) === bright) end++;
      cells(fill, broker, k, above, list[k], end - k);
    }
  };
  c.brokers.forEach(({ id }, i) => {
    half(state.led[i], i, true, (p) => (bits(c.isr[p]) < c.min_isr[c.topicOf[p]] ? 'bad' : LOADS[shade(load(c, p))]));
    half(state.followed[i], i, false, (p) => {
      const place = c.replicas.indexOf(id, p * c.width) - p * c.width;
      const busy = Math.max(0, shade(load(c, p)) - (at.bricks ? 1 : 0));
      return (c.isr[p] >> place) & 1 ? COPIES[Math.ceil(busy / 2)] : 'warn';
    });
  });
  ctx.globalAlpha = 1;
  ctx.fillStyle = ink.soft;
  for (const x of at.columns) ctx.fillRect(x, at.up + 3, at.bricks ? at.column : at.across * at.w - at.gap, 1);
  if (at.gutter) {
    ctx.font = `12px ${font}`;
    ctx.fillText('Leads', 0, at.up - 3);
    ctx.fillText('Follows', 0, at.up + 19);
  }
}

/** A partition and where its replicas are, joined by lines. */
function join(canvas, at, c, state, p) {
  const ctx = pen(canvas, at.width, heightOf(at));
  if (p === undefined) return;
  ctx.strokeStyle = inks(canvas.parentNode).ink;
  const half = at.w / 2;
  const spots = [];
  let from = null;
  for (let k = 0; k < c.width; k++) {
    const b = c.place.get(c.replicas[p * c.width + k]);
    if (b === undefined) continue;
    const leads = k === c.leader[p];
    const spot = placeOf(at, b, (leads ? state.led : state.followed)[b].indexOf(p), leads);
    spots.push(spot);
    if (leads) from = spot;
  }
  for (const spot of spots) {
    ctx.lineWidth = 1;
    if (from && spot !== from) {
      ctx.beginPath();
      ctx.moveTo(from[0] + half, from[1] + from[2] / 2);
      ctx.bezierCurveTo(from[0] + half, at.up + 33, spot[0] + half, at.up - 27, spot[0] + half, spot[1] + spot[2] / 2);
      ctx.stroke();
    }
    ctx.lineWidth = at.h > 8 ? 1.5 : 1;
    ctx.strokeRect(spot[0] - 1.5, spot[1] - 1.5, at.w + 2, spot[2] + 2);
  }
}

/** @returns {[string, string]} */
function aboutBroker(c, state, i) {
  const b = c.brokers[i];
  if (b.gone_since) return [`Broker ${b.id}`, `is gone, ${plural(state.followed[i].length, 'replica')} out of sync`];
  let refuse = 0;
  for (const list of [state.led[i], state.followed[i]])
    for (const p of list) {
      let place = 0;
      while (c.replicas[p * c.width + place] !== b.id) place++;
      if ((c.isr[p] >> place) & 1 && bits(c.isr[p]) <= c.min_isr[c.topicOf[p]]) refuse++;
    }
  return [
    `Broker ${b.id}`,
    `leads ${count(state.led[i].length)}, follows ${count(state.followed[i].length)}; ${refuse ? `if it stopped now, ${plural(refuse, 'partition')} would reject writes` : 'safe to stop'}`,
  ];
}
/** @returns {[string, string]} */
function aboutPartition(c, p) {
  const ids = [];
  const lacks = [];
  for (let k = 0; k < c.width; k++) {
    const id = c.replicas[p * c.width + k];
    if (c.place.has(id)) ((c.isr[p] >> k) & 1 ? ids : lacks).push(id);
  }
  const leads = c.leader[p] === NO_LEADER ? 'has no leader' : `led by ${c.replicas[p * c.width + c.leader[p]]}`;
  const power = load(c, p);
  const written = power === 0 ? 'idle' : `about ${sized(10 ** (power - 1)).join(' ')}/s`;
  return [
    `${c.topics[c.topicOf[p]]} ${p - c.first[c.topicOf[p]]}`,
    `${leads}, in sync ${ids.join(' ') || 'nowhere'}${lacks.length ? `, not ${lacks.join(' ')}` : ''}; ${written}`,
  ];
}

/** What is under the pointer. */
function hit(e, at, state) {
  const box = e.currentTarget.getBoundingClientRect();
  const x = e.clientX - box.left;
  const y = e.clientY - box.top;
  const above = y < at.up + 3;
  const broker = at.columns.findLastIndex((c) => x >= c);
  if (broker < 0 || x > at.columns[broker] + at.column) return null;
  const row = Math.floor(above ? (at.up + 1 - y) / at.h : (y - at.up - 7) / at.dash);
  const column = Math.floor((x - at.columns[broker]) / at.w);
  const list = above ? state.led[broker] : state.followed[broker];
  return { broker, p: row < 0 || column >= at.across ? undefined : list[row * at.across + column] };
}

/**
 * @param {{cluster: any, lit: Set<number> | null, onread: (words: [string, string] | null) => void}} props `lit` has the
 * places of the topics to show alone.
 */
export function Picture({ cluster: c, lit, onread }) {
  const box = useRef(null);
  const base = useRef(null);
  const over = useRef(null);
  const [width, measure] = useState(0);
  const [theme, repaint] = useState(0);
  // The busiest are next to the line, and keep their places until the page is opened anew.
  const order = useMemo(
    () => Array.from({ length: c.total }, (_, p) => p).sort((a, b) => load(c, b) - load(c, a) || a - b),
    [c.total, c.topics.length],
  );
  const state = useMemo(() => arrange(c, order), [c.leader, c.isr, c.brokers, order]);
  const at = useMemo(() => (width ? plan(width, c.brokers, state) : null), [width, c.offset, order, state]);
  useLayoutEffect(() => {
    const watch = new ResizeObserver(() => box.current && measure(box.current.clientWidth));
    watch.observe(box.current);
    measure(box.current.clientWidth);
    const again = () => repaint((n) => n + 1);
    document.addEventListener('theme', again);
    return () => {
      watch.disconnect();
      document.removeEventListener('theme', again);
    };
  }, []);
  useLayoutEffect(() => {
    if (!at) return;
    draw(base.current, at, c, state, lit);
    join(over.current, at, c, state, undefined);
  }, [at, c, state, lit, theme]);
  const point = (e) => {
    const found = hit(e, at, state);
    join(over.current, at, c, state, found?.p);
    onread(found === null ? null : found.p === undefined ? aboutBroker(c, state, found.broker) : aboutPartition(c, found.p));
  };
  const leave = () => {
    join(over.current, at, c, state, undefined);
    onread(null);
  };
  const open = (e) => {
    const found = hit(e, at, state);
    if (!found) return;
    if (found.p === undefined) go(to(['brokers'], { at: c.brokers[found.broker].id }));
    else go(to(['topics', c.topics[c.topicOf[found.p]], 'partitions'], { p: found.p - c.first[c.topicOf[found.p]] }));
  };
  const label = `${plural(c.total, 'partition')} on ${plural(c.brokers.length, 'broker')}; ${count(state.lacks)} under-replicated, ${count(state.refuses)} reject writes. The page Brokers says the same.`;
  return html`<div class="cluster" ref=${box}>
    <div class="stage">
      <canvas ref=${base} role="img" aria-label=${label}></canvas
      ><canvas
        ref=${over}
        aria-hidden="true"
        onPointerMove=${at && point}
        onPointerLeave=${at && leave}
        onClick=${at && open}
      ></canvas>
    </div>
    ${at && html`<${Labels} c=${c} at=${at} about=${(i) => onread(i === null ? null : aboutBroker(c, state, i))} />`}
  </div>`;
}

function Labels({ c, at, about }) {
  // Without room for titles at the left, each number needs room for its own.
  const narrow = at.column < (at.gutter > 0 ? 34 : 90);
  const tight = at.column < 66;
  const every = at.column < 9 ? 10 : at.column < 20 ? 5 : 1;
  const rates = c.brokers.map((b) => b.in).filter((n) => n !== null && n !== undefined);
  const [, unit] = sized(Math.max(0, ...rates));
  const scale = { B: 1, kB: 1e3, MB: 1e6, GB: 1e9 }[unit] ?? 1e6;
  const full = (b) => b.disk && b.disk[0] / b.disk[1];
  const line = (kind, title, cell) =>
    html`<div class=${`row ${kind}`}>
      ${at.gutter > 0 && html`<span class="title">${title}</span>`}
      ${c.brokers.map((b, i) => html`<span key=${b.id} class="at" style=${{ left: `${at.columns[i]}px`, width: `${at.column}px` }}>${cell(b, i)}${at.gutter === 0 && kind === 'nums' && html` <span class="soft">${title}</span>`}</span>`)}
    </div>`;
  const racks = [];
  c.brokers.forEach((b, i) => {
    if (b.rack === null || b.rack === undefined) return;
    const last = racks.at(-1);
    if (last?.rack === b.rack) last.to = i;
    else racks.push({ rack: b.rack, from: i, to: i });
  });
  return html`<div class="brokers">
    ${line(
      'ids',
      'Broker',
      (b, i) =>
        (i % every === 0 || b.gone_since) &&
        html`<a
          href=${to(['brokers'], { at: b.id })}
          class=${b.gone_since ? 'warn' : null}
          onFocus=${() => about(i)}
          onPointerEnter=${() => about(i)}
          onPointerLeave=${() => about(null)}
          ><span class="unseen">Broker </span
          >${b.id}${!tight && b.controller && html`<small>controller</small>`}${!tight && b.gone_since && html`<small>gone</small>`}</a
        >`,
    )}
    ${!narrow && rates.length > 0 && line('nums', `${unit}/s in`, (b) => (b.gone_since || b.in === null || b.in === undefined ? '–' : (b.in / scale).toFixed(1)))}
    ${!narrow && c.brokers.some((b) => b.disk) && line('nums', at.gutter > 0 ? 'Disk %' : '% of disk', (b) => (b.gone_since || !b.disk ? '–' : html`<span class=${full(b) > 0.9 ? 'warn' : null}>${Math.round(full(b) * 100)}</span>`))}
    ${
      racks.length > 1 &&
      html`<div class="row racks">
        ${at.gutter > 0 && html`<span class="title">Rack</span>`}
        ${racks.map((r) => html`<span class="at" style=${{ left: `${at.columns[r.from]}px`, width: `${at.columns[r.to] + at.column - at.columns[r.from]}px` }}>${r.rack}</span>`)}
      </div>`
    }
  </div>`;
}
