// Splits SQL into tokens. It accepts any text, because a script is incomplete while the user types it.

import { KEYWORDS } from './words.js';

/** @typedef {'space' | 'comment' | 'string' | 'quoted' | 'number' | 'word' | 'keyword' | 'symbol'} Kind */
/** `from` counts UTF-16 units, as text areas do. @typedef {{kind: Kind, text: string, from: number}} Token */

/** @type {[Kind, RegExp][]} */
const PATTERNS = [
  ['space', /\s+/u],
  ['comment', /(?:--|\/\/)[^\n]*|\/\*[^]*?(?:\*\/|$)/u],
  ['string', /(?:'[^']*'?)+/u],
  ['quoted', /(?:`[^`]*`?)+/u],
  ['number', /\d+(?:\.\d*)?(?:[eE][+-]?\d+)?/u],
  ['word', /[\p{Alphabetic}_$][\p{Alphabetic}\d_$]*/u],
  ['symbol', /[^]/u],
];
const TOKEN = new RegExp(PATTERNS.map(([, pattern]) => `(${pattern.source})`).join('|'), 'gu');

/** Longer scripts have no highlighting and no completion, so that typing stays fast. */
export const ANALYZED_MAX = 30000;

/** The tokens cover the text without gaps. @param {string} script @returns {Token[]} */
export const tokensOf = (script) =>
  Array.from(script.matchAll(TOKEN), (match) => {
    const [text, ...groups] = match;
    const [kind] = PATTERNS[groups.indexOf(text)];
    const isKeyword = kind === 'word' && KEYWORDS.has(text.toUpperCase());
    return { kind: isKeyword ? 'keyword' : kind, text, from: match.index };
  });

/** The name that a token spells, or null. @param {Token | undefined} token */
export function nameOf(token) {
  if (token?.kind === 'quoted') return token.text.slice(1).replace(/`(`?)/g, '$1');
  return token?.kind === 'word' || token?.kind === 'keyword' ? token.text : null;
}
