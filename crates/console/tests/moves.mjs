// Invented moves of replicas: those of partition 0 and 1 are under way.

/** @param {string} method @param {any} body @param {boolean} may whether the user may move replicas */
export function moves(method, body, may) {
  if (method === 'DELETE' || body.plan) return { partitions: 2 };
  const row = (partition, now, then) => ({ partition, now, then });
  if (method === 'POST') return { plan: 'move', bytes: 3.2e10, rows: [0, 1, 2].map((n) => row(n, [1, 5, 9], [1, 5, body.to[0]])) };
  const rows = [0, 1].map((n) => ({ ...row(n, [1, 5, 9], [1, 5, 12]), bytes: 2.6e10, copied: 9e9 + n * 8e9 }));
  return { rows, throttled: true, may: { alter: may }, missing: [] };
}
