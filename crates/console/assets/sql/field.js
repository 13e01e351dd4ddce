// Reads and changes the selection of the editor's text area.

/** Replaces a range as if the user had typed the text.
 * @param {HTMLTextAreaElement} field @param {{from: number, to: number}} range @param {string} text */
export function replace(field, { from, to }, text) {
  field.focus();
  field.setSelectionRange(from, to);
  // This call is deprecated, but no other one keeps the browser's undo history.
  if (document.execCommand('insertText', false, text)) return;
  field.setRangeText(text, from, to, 'end');
  field.dispatchEvent(new Event('input'));
}

/** Inserts a name at the caret, apart from the words around it.
 * @param {HTMLTextAreaElement} field @param {string} name */
export function insertName(field, name) {
  const { value, selectionStart: from, selectionEnd: to } = field;
  const gap = (neighbour = '') => (/[\p{L}\d_$`]/u.test(neighbour) ? ' ' : '');
  replace(field, { from, to }, gap(value[from - 1]) + name + gap(value[to]));
}

/** @param {HTMLTextAreaElement} field */
export const hasSelection = (field) => field.value.slice(field.selectionStart, field.selectionEnd).trim() !== '';

/**
 * The selection, or the whole script without one. Each code point before the selection becomes a space, so
 * that the lines and columns in the broker's messages are the editor's.
 * @param {HTMLTextAreaElement} field
 */
export function textToRun(field) {
  const { value, selectionStart: from, selectionEnd: to } = field;
  return hasSelection(field) ? value.slice(0, from).replace(/[^\n]/gu, ' ') + value.slice(from, to) : value;
}
