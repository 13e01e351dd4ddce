// Invented lines of the brokers' logs. Broker 2 has an older version.

const LINES = [
  ['INFO', 'ottla.node', 'serving addresses=["10.0.3.21:9092"]'],
  ['WARN', 'ottla.replication', 'the fetch from broker 7 has failed error=connection refused'],
  ['INFO', 'ottla.groups', 'group fraud-scoring has generation 812 members=3'],
  ['ERROR', 'ottla.mirrors', `link east: ${'the other cluster has deleted records before they were copied; '.repeat(3)}`],
  ['INFO', 'ottla.audit', 'changed api=CreateTopics what=topic payments.test outcome=None user=User:jana <b>'],
];

/** @param {URLSearchParams} query */
export function logs(query) {
  const q = (query.get('q') ?? '').toLowerCase();
  const levels = { error: ['ERROR'], warn: ['ERROR', 'WARN'] }[query.get('level')];
  const all = Array.from({ length: 60 }, (_, n) => {
    const [level, logger, text] = LINES[n % LINES.length];
    return { at: Date.now() - n * 7300, broker: 1 + (n % 3) * 2, number: 900 - n, level, logger, text };
  });
  const wanted = (r) =>
    (!levels || levels.includes(r.level)) &&
    `${r.logger} ${r.text}`.toLowerCase().includes(q) &&
    (!query.get('broker') || String(r.broker) === query.get('broker'));
  return { rows: all.filter(wanted), brokers: [1, 2, 3, 5], older: [2], missing: [7] };
}
