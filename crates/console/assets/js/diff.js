// Two texts side by side: which lines went, which came, and which words differ in them.

import { html } from './ui.js';
import { diff, fold } from './lines.js';

/** The words that differ between two lines. */
function words(text, other) {
  if (other === null || text === other) return text;
  let a = 0;
  let z = 0;
  while (a < text.length && text[a] === other[a]) a++;
  while (z < text.length - a && z < other.length - a && text.at(-1 - z) === other.at(-1 - z)) z++;
  return [text.slice(0, a), html`<mark>${text.slice(a, text.length - z)}</mark>`, text.slice(text.length - z)];
}

const Equal = ({ n }) => html`<div class="equal">${n === 1 ? '1 equal line' : `${n} equal lines`}</div>`;
const Line = ({ kind, n, children }) => html`<div class=${kind}><i>${n}</i><span>${children}</span></div>`;

/** Two columns; one below 720 px. @param {{from: string[], to: string[]}} props */
export function Diff({ from, to }) {
  const pairs = fold(diff(from, to));
  const side = (i) =>
    html`<code class="half">
      ${pairs.map((p) =>
        typeof p === 'number'
          ? html`<${Equal} n=${p} />`
          : html`<${Line} kind=${p[i] === null ? 'none' : p[0] === p[1] ? null : i ? 'came' : 'went'} n=${p[i + 2]}
              >${p[i] === null ? ' ' : words(p[i], p[1 - i])}<//
            >`,
      )}
    </code>`;
  return html`<div class="diff" role="group" aria-label="What has changed">
    ${side(0)}${side(1)}
    <code class="both">
      ${pairs.map((p) => {
        if (typeof p === 'number') return html`<${Equal} n=${p} />`;
        const [a, b, i, j] = p;
        if (a === b) return html`<${Line} n=${j}>${a}<//>`;
        return [
          a !== null && html`<${Line} kind="went" n=${i}>${words(a, b)}<//>`,
          b !== null && html`<${Line} kind="came" n=${j}>${words(b, a)}<//>`,
        ];
      })}
    </code>
  </div>`;
}
