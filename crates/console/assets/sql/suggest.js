// Finds the words that fit at the caret. It looks at neighbouring tokens and does not parse the statement, so
// it offers the columns of all topics in the statement, and none of views or subqueries.

import { ANALYZED_MAX, nameOf, tokensOf } from './tokens.js';
import { KEYWORDS, identifier, quoted } from './words.js';

/** @typedef {import('./tokens.js').Token} Token */
/** @typedef {import('../js/results.js').Column} Column */
/** `text` goes into the script. @typedef {{name: string, text: string, detail: string}} Suggestion */
/**
 * @typedef {object} Context
 * @property {number} from The start of the text that a suggestion replaces.
 * @property {number} to Its end.
 * @property {string} prefix The part of the name before the caret.
 * @property {boolean} isQuoted Whether the name begins with a backtick.
 * @property {'table' | 'member' | 'any'} expects A member follows a dot.
 * @property {string[]} tables The tables whose columns fit.
 */

const SUGGESTIONS_MAX = 50;
const BEFORE_TABLE = ['FROM', 'JOIN', 'TABLE', 'INTO', 'DESCRIBE'];
const CALLS_WITH_FROM = ['EXTRACT', 'OVERLAY', 'POSITION', 'SUBSTRING', 'TRIM'];
/** `DESCRIBE` leaves these out. */
const HIDDEN_COLUMNS = ['$rowtime', '$key', '$value', '$partition', '$offset', '$headers'];

/** Null where no name can stand. @param {string} script @param {number} caret @returns {Context | null} */
export function contextAt(script, caret) {
  if (script.length > ANALYZED_MAX) return null;
  // Each side is split by itself, because an open backtick would take in the rest of the statement.
  const [head, tail] = [script.slice(0, caret), script.slice(caret)];
  const tokens = tokensOf(head);
  const last = tokens.at(-1);
  const isQuoted = last?.kind === 'quoted';
  if (['comment', 'string'].includes(last?.kind) || (isQuoted && !hasOddBackticks(last.text))) return null;
  const statement = tokens.slice(tokens.findLastIndex(isSemicolon) + 1).filter(isSignificant);
  /** @param {number} offset */
  const upTo = (offset) => statement.filter((token) => token.from < offset);

  // Users type the dots and hyphens of a topic without backticks.
  const topicFrom = isQuoted ? last.from : caret - /[\w.-]*$/.exec(head.slice(-256))[0].length;
  const isTable = precedesTable(upTo(topicFrom), upTo(topicFrom).length - 1);
  if (!isTable && last?.kind === 'number') return null;
  const from = isTable ? topicFrom : nameOf(last) === null ? caret : last.from;
  const to = from === caret ? caret : caret + restOfName(tail, { isQuoted, isTable });
  const name = { from, to, isQuoted, prefix: isQuoted ? nameOf(last) : head.slice(from) };
  if (isTable) return { ...name, expects: 'table', tables: [] };

  const before = upTo(from);
  const after = tokensOf(script.slice(to)).filter(isSignificant);
  const end = after.findIndex(isSemicolon);
  const sources = sourcesOf([...statement, ...(end < 0 ? after : after.slice(0, end))]);
  const isMember = before.at(-1)?.text === '.';
  const owner = nameOf(before.at(-2));
  const fitting = sources.filter(({ table, alias }) => !isMember || owner === table || owner === alias);
  const tables = [...new Set(fitting.map(({ table }) => table))];
  return { ...name, expects: isMember ? 'member' : 'any', tables };
}

/**
 * The words that begin with the prefix, and then the tables and columns that contain it.
 * @param {Context} context @param {{tables: string[], columns: Column[], functions: string[]}} names
 * @returns {Suggestion[]}
 */
export function suggestions(context, { tables, columns, functions }) {
  const { expects, isQuoted } = context;
  const prefix = context.prefix.toLowerCase();
  /** @type {Map<string, Suggestion>} */
  const found = new Map();
  /** @param {string} name @param {string} detail @param {(name: string) => string} [spell] */
  const add = (name, detail, spell = String) => {
    if (found.size === SUGGESTIONS_MAX) return;
    const text = isQuoted ? quoted(name) : spell(name);
    if (!found.has(text)) found.set(text, { name, text, detail });
  };
  /** @param {string} name */
  const begins = (name) => name.toLowerCase().startsWith(prefix);
  const named = expects === 'table' ? tables.map((name) => ({ name, type: 'table' })) : columns;
  for (const { name, type } of named) if (begins(name)) add(name, type, identifier);
  if (context.tables.length > 0) for (const name of HIDDEN_COLUMNS.filter(begins)) add(name, 'hidden column');
  if (!isQuoted && (expects === 'any' || (expects === 'table' && prefix))) {
    const keywords = expects === 'any' ? [...KEYWORDS] : ['HOP', 'SESSION', 'TABLE', 'TUMBLE', 'UNNEST'];
    for (const name of keywords.filter(begins)) add(name, 'keyword');
    if (expects === 'any') for (const name of functions.filter(begins)) add(name, 'function');
  }
  for (const { name, type } of named) if (name.toLowerCase().includes(prefix)) add(name, type, identifier);
  return [...found.values()];
}

/** @param {string} text */
const hasOddBackticks = (text) => text.split('`').length % 2 === 0;
/** @param {Token} token */
const isSemicolon = ({ text }) => text === ';';
/** @param {Token} token */
const isSignificant = ({ kind }) => kind !== 'space' && kind !== 'comment';

/** Whether a table follows the token at `index`. @param {Token[]} tokens @param {number} index */
function precedesTable(tokens, index) {
  /** @param {number} i */
  const word = (i) => tokens[i]?.text.toUpperCase();
  if (word(index) !== 'FROM') return BEFORE_TABLE.includes(word(index));
  // An expression follows in `IS DISTINCT FROM`, and in calls such as `EXTRACT(HOUR FROM ts)`.
  if (word(index - 1) === 'DISTINCT' && word(index - 2) !== 'SELECT') return false;
  for (let i = index, depth = 0; i >= 0 && (depth > 0 || word(i) !== 'SELECT'); i--) {
    if (word(i) === ')') depth++;
    if (word(i) === '(' && depth-- === 0) return !CALLS_WITH_FROM.includes(word(i - 1));
  }
  return true;
}

/** The length of the name after the caret.
 * @param {string} tail @param {{isQuoted: boolean, isTable: boolean}} name */
function restOfName(tail, { isQuoted, isTable }) {
  if (isQuoted && hasOddBackticks(tail.split('\n', 1)[0])) return tokensOf(`\`${tail}`)[0].text.length - 1;
  return (isTable ? /^[\w.-]*/ : /^[\p{Alphabetic}\d_$]*/u).exec(tail)[0].length;
}

/** The tables of a statement. @param {Token[]} tokens @returns {{table: string, alias: string | null}[]} */
function sourcesOf(tokens) {
  const sources = [];
  for (let start = 1; start < tokens.length; start++) {
    if (!precedesTable(tokens, start - 1)) continue;
    for (let i = start; nameOf(tokens[i]) !== null; ) {
      const table = nameOf(tokens[i++]);
      if (tokens[i]?.text.toUpperCase() === 'AS') i++;
      const alias = ['word', 'quoted'].includes(tokens[i]?.kind) ? nameOf(tokens[i++]) : null;
      sources.push({ table, alias });
      if (tokens[i++]?.text !== ',') break;
    }
  }
  return sources;
}
