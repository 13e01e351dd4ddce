// Numbers that look random and are always the same.

/** A number in [0, 1) from up to three integers. */
export function rnd(a, b = 0, c = 0) {
  let x = Math.imul(a + 0x9e3779b9, 0x85ebca6b) ^ Math.imul(b + 0x7f4a7c15, 0xc2b2ae35) ^ Math.imul(c + 0x165667b1, 0x27d4eb2f);
  x = Math.imul(x ^ (x >>> 15), 0x2c1b3c6d);
  x = Math.imul(x ^ (x >>> 12), 0x297a2d39);
  return ((x ^ (x >>> 15)) >>> 0) / 4294967296;
}
/** Smooth noise in [0, 1): what a load looks like over time. */
export function wave(seed, t, period) {
  const at = t / period;
  const i = Math.floor(at);
  const f = at - i;
  const s = f * f * (3 - 2 * f);
  return rnd(seed, i) * (1 - s) + rnd(seed, i + 1) * s;
}
export const text = (s) => [...s].reduce((n, c) => (Math.imul(n, 31) + c.charCodeAt(0)) | 0, 7);
