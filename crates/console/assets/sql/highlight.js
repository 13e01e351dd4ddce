// Draws a script with colours, and marks the position of an error.

import { html } from '../js/ui.js';
import { ANALYZED_MAX, tokensOf } from './tokens.js';

const COLOURED = ['keyword', 'string', 'number', 'comment'];

/** @param {string} script @param {number | null} errorAt */
export function highlighted(script, errorAt) {
  // The space gives an empty last line its height, and an error at the end its mark.
  const padded = `${script} `;
  /** @param {string} text @param {number} at */
  const marked = (text, at) => {
    const [first] = tokensOf(text.slice(at, at + ANALYZED_MAX));
    return [text.slice(0, at), html`<mark>${first.text}</mark>`, text.slice(at + first.text.length)];
  };
  if (script.length > ANALYZED_MAX) return errorAt === null ? padded : marked(padded, errorAt);
  const nodes = [];
  for (const { kind, text, from } of tokensOf(padded)) {
    const hasError = errorAt !== null && from <= errorAt && errorAt < from + text.length;
    if (hasError) nodes.push(marked(text, errorAt - from));
    else if (COLOURED.includes(kind)) nodes.push(html`<span class=${kind}>${text}</span>`);
    else nodes.push(typeof nodes.at(-1) === 'string' ? nodes.pop() + text : text);
  }
  return nodes;
}

/** The position on the screen of a character of the drawn script.
 * @param {HTMLElement} drawn @param {number} offset @returns {DOMRect} */
export function rectangleAt(drawn, offset) {
  const texts = document.createTreeWalker(drawn, NodeFilter.SHOW_TEXT);
  for (let rest = offset; texts.nextNode(); rest -= texts.currentNode.nodeValue.length) {
    if (rest >= texts.currentNode.nodeValue.length) continue;
    const range = new Range();
    range.setStart(texts.currentNode, rest);
    range.setEnd(texts.currentNode, rest + 1);
    return range.getClientRects()[0] ?? drawn.getBoundingClientRect();
  }
  return drawn.getBoundingClientRect();
}
