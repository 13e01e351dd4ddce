// Invented links to other clusters, and the topics that are copied over them.

const LINKS = [
  { name: 'east', state: 'partly', cluster: '4L6g3nShT-eMCtK--X86sw', behind_s: 0.3, settings: { 'bootstrap.servers': 'kafka-1.east:9092' } },
  { name: 'lisbon', state: 'copies', cluster: 'lW8cQ2n9Tg-0Yc1iB5mZ3w', behind_s: 0, settings: { 'bootstrap.servers': 'lisbon-1:9092', 'topics.prefix': 'lisbon.' } },
];
const GAP = 'the other cluster has deleted the records from 10 to 20 before they were copied';
const TOPICS = [
  { name: 'ledger.archive', link: 'east', partitions: 3, missing: 812, behind_s: 52, state: 'failed', why: `partition 2: ${GAP}` },
  { name: 'payments.authorized', link: 'east', partitions: 24, missing: 392, behind_s: 0.3, state: 'copies', why: null },
  { name: 'lisbon.orders', link: 'lisbon', partitions: 12, missing: 0, behind_s: 0, state: 'copies', why: null },
];

/** Answers what the console asks about mirrors. @param {boolean} may whether the user may change them */
export function mirrors(may) {
  const links = LINKS.map((link) => ({ ...link }));
  const sum = (of) => of.reduce((all, topic) => all + topic.missing, 0);
  const row = (link) => {
    const topics = TOPICS.filter((topic) => topic.link === link.name);
    const problems = topics.filter((topic) => topic.why).map((topic) => [`${topic.name}-2`, GAP]);
    return { ...link, why: null, topics: topics.length, missing: sum(topics), problems, problem_count: problems.length };
  };
  const promote = ({ link, topics, failover }) => {
    const chosen = TOPICS.filter((topic) => topic.link === link || topics?.includes(topic.name));
    const rows = chosen.map((topic) => ({ topic: topic.name, partition: 0, end: 81230, source_end: 81230 + topic.missing, missing: topic.missing, why: topic.why }));
    return { plan: `promote${failover}`, topics: chosen.length, partitions: rows.length, missing: sum(chosen), unknown: 0, rows };
  };
  return {
    answer(method, [what, name], query, body) {
      if (what === 'mirrors' && method === 'POST') return { body: body.plan ? { topics: 1, left: 0 } : promote(body) };
      if (what === 'mirrors') {
        const of = TOPICS.filter((topic) => !query.get('link') || topic.link === query.get('link'));
        const shown = of.filter((topic) => topic.name.includes(query.get('q') ?? ''));
        return { body: { total: of.length, shown: shown.length, rows: shown, only: { behind: 2, failed: 1 }, missing: [] } };
      }
      if (method === 'GET') return { body: { rows: links.map(row), may: { alter: may }, missing: [] } };
      if (method === 'DELETE') return { body: { plan: 'delete', topics: TOPICS.filter((topic) => topic.link === name).length } };
      if (name) links.find((link) => link.name === name).state = body.paused ? 'paused' : 'copies';
      return { body: body.dry_run ? { plan: 'create', cluster: '4L6g3nShT-eMCtK--X86sw', topics: 12 } : {} };
    },
  };
}
