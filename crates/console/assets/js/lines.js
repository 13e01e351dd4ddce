// Texts as lines, and which of them differ. Nothing here touches the page.

const LONGEST = 4000;

/** Lines of both texts in order: [old, new, number in old, number in new]; null where one has no such line.
 * @param {string[]} a @param {string[]} b */
export function diff(a, b) {
  let head = 0;
  while (head < a.length && head < b.length && a[head] === b[head]) head++;
  let tail = 0;
  while (tail < a.length - head && tail < b.length - head && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  const out = [];
  for (let i = 0; i < head; i++) out.push([a[i], b[i], i + 1, i + 1]);
  const [x, y] = [a.slice(head, a.length - tail), b.slice(head, b.length - tail)];
  // The table below grows with the product of both; very long changes are shown as a whole.
  const small = x.length * y.length < LONGEST * LONGEST;
  const common = small ? Array.from({ length: x.length + 1 }, () => new Uint16Array(y.length + 1)) : null;
  if (common)
    for (let i = x.length - 1; i >= 0; i--)
      for (let j = y.length - 1; j >= 0; j--)
        common[i][j] = x[i] === y[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1]);
  for (let i = 0, j = 0; i < x.length || j < y.length;) {
    if (small && i < x.length && j < y.length && x[i] === y[j]) out.push([x[i], y[j], head + ++i, head + ++j]);
    else if (i < x.length && (j === y.length || !common || common[i + 1][j] >= common[i][j + 1]))
      out.push([x[i], null, head + ++i, null]);
    else out.push([null, y[j], null, head + ++j]);
  }
  for (let i = tail; i > 0; i--) out.push([a.at(-i), b.at(-i), a.length - i + 1, b.length - i + 1]);
  return beside(out);
}
/** A line that went and one that came at the same place stand beside each other. */
function beside(pairs) {
  const out = [];
  for (let i = 0; i < pairs.length;) {
    const went = [];
    const came = [];
    while (i < pairs.length && pairs[i][0] !== pairs[i][1]) (pairs[i][1] === null ? went : came).push(pairs[i++]);
    for (let k = 0; k < Math.max(went.length, came.length); k++)
      out.push([went[k]?.[0] ?? null, came[k]?.[1] ?? null, went[k]?.[2] ?? null, came[k]?.[3] ?? null]);
    if (i < pairs.length) out.push(pairs[i++]);
  }
  return out;
}
/** Long stretches of equal lines become their number. */
export function fold(pairs) {
  const out = [];
  const changed = pairs.map(([a, b]) => a !== b);
  pairs.forEach((p, i) => {
    if (changed.slice(Math.max(0, i - 3), i + 4).some(Boolean)) out.push(p);
    else if (typeof out.at(-1) === 'number') out[out.length - 1]++;
    else out.push(1);
  });
  return out;
}
/** A schema as lines: JSON with short things on one line, closer to how people write it. @param {string} text */
export function linesOf(text) {
  let value;
  try {
    value = JSON.parse(text);
  } catch {
    return text.replace(/\n$/, '').split('\n');
  }
  const write = (v, pad) => {
    const flat = JSON.stringify(v, null, 1).replace(/\n\s*/g, ' ');
    if (flat.length + pad.length < 70 || v === null || typeof v !== 'object') return [flat];
    const list = Array.isArray(v);
    const entries = Object.entries(v);
    return [
      list ? '[' : '{',
      ...entries.flatMap(([k, x], i) => {
        const inner = write(x, `${pad}  `);
        inner[0] = `${pad}  ${list ? '' : `${JSON.stringify(k)}: `}${inner[0]}`;
        inner[inner.length - 1] += i < entries.length - 1 ? ',' : '';
        return inner;
      }),
      `${pad}${list ? ']' : '}'}`,
    ];
  };
  return write(value, '');
}

/** How many letters have to be added, removed or replaced to make one word of the other. @param {string} a @param {string} b */
export function distance(a, b) {
  let row = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 1; i <= a.length; i++) {
    const next = [i];
    for (let j = 1; j <= b.length; j++)
      next.push(Math.min(next[j - 1] + 1, row[j] + 1, row[j - 1] + (a[i - 1] === b[j - 1] ? 0 : 1)));
    row = next;
  }
  return row[b.length];
}
