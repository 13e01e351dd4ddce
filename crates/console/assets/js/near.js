// Names that are nearly what somebody typed.

import { to } from './address.js';
import { useData } from './data.js';
import { html } from './ui.js';
import { distance } from './lines.js';

/** Offers the nearest names of a list: those that begin alike, ordered by how many letters differ.
 * @param {{base: string, q: string}} props */
export function Near({ base, q }) {
  const begin = q.trim().slice(0, Math.max(2, Math.floor(q.trim().length / 2)));
  const { data } = useData(begin ? `${base}?q=${encodeURIComponent(begin)}&limit=200` : null, 0);
  const far = (name) => distance(q.toLowerCase(), name.toLowerCase().slice(0, q.length + 1));
  const names = (data?.rows ?? []).map((r) => r.name).sort((a, b) => far(a) - far(b) || a.length - b.length);
  if (names.length === 0) return null;
  return html`<p>
    Nearest: ${names.slice(0, 3).map((name, i) => [i > 0 && ', ', html`<a href=${to([base, name])}>${name}</a>`])}
  </p>`;
}
