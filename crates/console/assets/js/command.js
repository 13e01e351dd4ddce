// The command lines that do the same as reading, writing and querying records here. Nothing here touches the page.

import { shell } from './format.js';

const unquoted = (word) => word.replaceAll('"', '');
const isTime = (at) => Number(at) > 1e12;

/** A word of the filter as a condition for jq, on a line of `ottla consume --output json`. @param {string} word */
function condition(word) {
  const text = (s) => JSON.stringify(s);
  const [, name, sign, rest] = /^([\w.-]+)([=<>:])(.*)$/s.exec(word) ?? [];
  if (name === 'key' && sign === ':') return `(.key // "" | contains(${text(unquoted(rest))}))`;
  if (!name || sign === ':') return `([.key, .value] | map(. // "") | any(contains(${text(unquoted(word))})))`;
  if (name.startsWith('header.') && sign === '=')
    return `any(.headers[]; .key == ${text(name.slice(7))} and .value == ${text(unquoted(rest))})`;
  const path = name.split('.').map(text).join(', ');
  const field = `.value | fromjson? | getpath([${path}])?`;
  return sign === '='
    ? `(${field} | tostring) == ${text(unquoted(rest))}`
    : `(${field} | numbers) ${sign} ${Number(unquoted(rest))}`;
}

/** A command whose lines are filtered as the list of the page is. @param {string} command @param {string} q */
export const filtered = (command, q) =>
  [
    command,
    ...q
      .split(/\s+/)
      .filter(Boolean)
      .map((word) => `| grep -iF ${shell(word)}`),
  ].join(' ');

/**
 * Records of a topic: `at` is a time, an offset, `oldest`, or empty for the newest; `back` is the time up to which a
 * search has come. Words are found by grep, fields by jq.
 * @param {{topic: string, at: string, p: string, q: string, live: boolean, limit: number, partitions?: number,
 *   back?: number | null, schema?: boolean}} what
 */
export function consume({ topic, at, p, q, live, limit, partitions = 1, back = null, schema = false }) {
  const words = q.match(/(?:[^\s"]+|"[^"]*")+/g) ?? [];
  const plain = words.every((w) => !/^[\w.-]+[=<>:]/.test(w));
  const place = at && at !== 'oldest' ? `-o ${isTime(at) ? '@' : ''}${shell(at)}` : '';
  const range = () => {
    if (live) return ['-o end'];
    if (words.length > 0) return at ? [place, back ? `--to @${back + 1}` : '-e'] : [back && `-o @${back}`, '-e'];
    return at ? [place, `-n ${limit}`] : [`-o -${Math.ceil(limit / (p ? 1 : partitions || 1))}`, '-e'];
  };
  const parts = [
    `ottla consume ${shell(topic)}`,
    ...range(),
    p && `-p ${shell(p)}`,
    schema && '--schema',
    plain ? "-f '%T %p/%o %k %v\\n'" : '--output json',
    ...(plain
      ? words.map((w) => `| grep -F ${shell(unquoted(w))}`)
      : [`| jq -c ${shell(`select(${words.map(condition).join(' and ')})`)}`]),
  ];
  return parts.filter(Boolean).join(' ');
}

/**
 * One record. `value` is null for a tombstone.
 * @param {{topic: string, key: string, value: string | null, headers: [string, string][], schema?: string}} what
 */
export function produce({ topic, key, value, headers, schema }) {
  // A line is a record, and echo of some shells changes backslashes.
  const whole = value?.includes('\n');
  const source =
    value === null
      ? 'echo'
      : whole || value.includes('\\')
        ? `printf ${whole ? '%s' : "'%s\\n'"} ${shell(value)}`
        : `echo ${shell(value)}`;
  const parts = [
    `${source} | ottla produce ${shell(topic)}`,
    whole && '/dev/stdin --whole',
    value === null && '-Z',
    key && `-k ${shell(key)}`,
    ...headers.map(([k, v]) => `-H ${shell(`${k}=${v}`)}`),
    schema && `--schema ${shell(schema)}`,
  ];
  return parts.filter(Boolean).join(' ');
}

/** A SQL script. A long one is read from a file. @param {string} script @param {boolean} follow */
export function sql(script, follow) {
  // Double quotes leave the string literals of SQL readable.
  const quoted = /["$`\\!]/.test(script) ? shell(script) : `"${script}"`;
  const source = script.length > 4000 ? '-f script.sql' : `${script.startsWith('-') ? '-- ' : ''}${quoted}`;
  return `ottla sql ${follow ? '--follow ' : ''}${source}`;
}
