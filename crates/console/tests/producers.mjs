// Invented producers of a topic, one of them with a transaction that nobody ends.

/** @param {string} method @param {boolean} may whether the user may abort transactions */
export function producers(method, may) {
  if (method === 'POST') return { plan: 'abort', transactions: 1 };
  const row = (partition, producer, more) => ({ partition, producer, epoch: 2, sequence: 81230 + partition, at: Date.now() - 3000 * partition, open_from: null, id: null, hanging: false, ...more });
  const rows = [
    row(11, 311, { open_from: 147380046, hanging: true }),
    row(3, 4012, { open_from: 147421736, id: 'ledger-writer-1' }),
    ...Array.from({ length: 12 }, (_, i) => row(i, 5000 + i, {})),
  ];
  return { total: rows.length, hanging: 1, rows, may: { abort: may }, missing: [] };
}
