// SQL jobs as a graph, and their rates. Nothing here touches the page.

/**
 * A row of `GET jobs`. Null is unknown.
 * @typedef {{name: string, owner: string, node: number | null, inputs: string[], output: string, is_connector: boolean, sql: string,
 *   state: string, detail: string | null, revision: number, lag: number | null, is_current: boolean, watermark_ms: number | null,
 *   state_bytes: number | null, memory_bytes: number | null, records_in: number | null, rows_out: number | null,
 *   dead_letters: number | null, restarts: number, slots: {name: string, retained_bytes: number | null}[],
 *   warnings?: {kind: string, cause: string, remedy: string}[], blocked?: {id: string, row: string} | null}} Job
 */

// ---- rates -------------------------------------------------------------------------------------------------------------

/** @typedef {{now: number, jobs: Map<string, Job>}} Sample */
/** Per second. @typedef {{in: number | null, out: number | null}} Rates */

/** Counters advance with each commit, so a rate is averaged over several responses. */
const WINDOW = 11000;

/** The recent samples, with another response. @param {Sample[]} samples @param {{now: number, rows: Job[]}} response @returns {Sample[]} */
export const withSample = (samples, { now, rows }) => [
  ...samples.filter((sample) => sample.now < now && sample.now >= now - WINDOW),
  { now, jobs: new Map(rows.map((job) => [job.name, job])) },
];

/** The rates of a job in the last sample, since its worker last started. @param {Sample[]} samples @param {string} name @returns {Rates} */
export function ratesOf(samples, name) {
  const last = samples.at(-1);
  const job = last.jobs.get(name);
  /** @param {'records_in' | 'rows_out'} counter */
  const rate = (counter) => {
    let [first, value] = [last, job[counter] ?? null];
    for (let i = samples.length - 2; i >= 0 && value !== null; i--) {
      const then = samples[i].jobs.get(name);
      const isSame = then && ['revision', 'restarts', 'node'].every((field) => then[field] === job[field]);
      if (!isSame || (then[counter] ?? Infinity) > value) break;
      [first, value] = [samples[i], then[counter]];
    }
    return last.now - first.now < 1000 ? null : ((job[counter] - value) * 1000) / (last.now - first.now);
  };
  return { in: rate('records_in'), out: rate('rows_out') };
}

// ---- layout ------------------------------------------------------------------------------------------------------------

/**
 * Topics and connectors are in even columns, and jobs in odd ones.
 * @typedef {{id: string, kind: 'topic' | 'job' | 'target', name: string, from: Node[], to: Node[], column: number, row: number}} Node
 */
/** `lane` is the row along which it crosses other columns, or the gap between two rows. @typedef {{from: Node, to: Node, lane: number}} Edge */

/** Other inputs are URLs. @param {string} input */
export const isTopic = (input) => !input.includes('://');

/** @param {Job[]} jobs @returns {Node[]} */
function connect(jobs) {
  /** @type {Map<string, Node>} */
  const nodes = new Map();
  /** @param {Node['kind']} kind @param {string} name */
  const node = (kind, name) => {
    const id = `${kind} ${name}`;
    if (!nodes.has(id)) nodes.set(id, { id, kind, name, from: [], to: [], column: kind === 'job' ? 1 : 0, row: -1 });
    return nodes.get(id);
  };
  /** @param {Node} from @param {Node} to */
  const link = (from, to) => {
    from.to.push(to);
    to.from.push(from);
  };
  for (const job of jobs.toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
    for (const input of new Set(job.inputs)) link(node(isTopic(input) ? 'topic' : 'target', input), node('job', job.name));
    link(node('job', job.name), node(job.is_connector ? 'target' : 'topic', job.output));
  }
  return [...nodes.values()];
}

/** Puts each node to the right of its inputs, except where an edge closes a cycle. @param {Node[]} nodes */
function assignColumns(nodes) {
  const seen = new Set();
  /** @type {Node[]} */
  const order = [];
  /** @param {Node} node */
  const visit = (node) => {
    if (seen.has(node)) return;
    seen.add(node);
    node.to.forEach(visit);
    order.push(node);
  };
  const sources = nodes.filter((node) => node.from.length === 0);
  [...sources, ...nodes].forEach(visit);
  for (const node of order.reverse()) {
    seen.delete(node);
    for (const next of node.to) if (seen.has(next)) next.column = Math.max(next.column, node.column + 1);
  }
  for (const node of sources) node.column = Math.min(...node.to.map((next) => next.column)) - 1;
}

/** Gives each chain a row of its own, and keeps connected nodes together. @param {Node[]} nodes @returns {number} the rows */
function assignRows(nodes) {
  let rows = 0;
  /** @type {Node[]} */
  const waiting = [];
  /** @param {Node} node @param {number} row */
  const place = (node, row) => {
    node.row = row;
    let isFirst = true;
    for (const next of node.to) {
      if (next.row >= 0 || next.column < node.column) continue;
      place(next, isFirst ? row : rows++);
      isFirst = false;
    }
    waiting.push(...node.from);
  };
  /** @param {Node} node @returns {Node} */
  const origin = (node) => {
    const before = node.from.find((other) => other.row < 0 && other.column < node.column);
    return before ? origin(before) : node;
  };
  for (const node of nodes)
    for (waiting.push(node); waiting.length > 0; ) {
      const next = waiting.shift();
      while (next.row < 0) place(origin(next), rows++);
    }
  return rows;
}

/** The graph of jobs, with the topics that they read and write. It does not depend on their order.
 * @param {Job[]} jobs @returns {{nodes: Node[], edges: Edge[], rows: number, columns: number}} */
export function layout(jobs) {
  const nodes = connect(jobs);
  assignColumns(nodes);
  const rows = assignRows(nodes);
  const taken = new Set(nodes.map((node) => `${node.row} ${node.column}`));
  /** @param {Node} from @param {Node} to */
  const lane = (from, to) => {
    const between = Array.from({ length: to.column - from.column - 1 }, (_, i) => from.column + 1 + i);
    const isFree = (row) => to.column > from.column && between.every((column) => !taken.has(`${row} ${column}`));
    return [to.row, from.row].find(isFree) ?? to.row + 0.5;
  };
  const edges = nodes.flatMap((from) => from.to.map((to) => ({ from, to, lane: lane(from, to) })));
  return { nodes, edges, rows, columns: Math.max(0, ...nodes.map((node) => node.column + 1)) };
}
