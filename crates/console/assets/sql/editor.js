// The editor: a text area with transparent text, over a highlighted copy of that text. The browser thus
// provides undo, input methods and screen reader support. The copy sets the size of both, and their parent
// scrolls, so they stay aligned as long as they have the same font and padding.

import { useLayoutEffect, useMemo, useRef } from '../vendor/hooks.js';
import { html } from '../js/ui.js';
import { LIST_ID, Suggestions, optionId, useCompletion } from './completion.js';
import { hasSelection } from './field.js';
import { highlighted, rectangleAt } from './highlight.js';

const [ROWS_MIN, ROWS_MAX] = [6, 14];
/** The id of the element that has the error message. */
export const ERROR_ID = 'sql-error';

/**
 * @param {{field: {current: HTMLTextAreaElement}, script: string, errorAt: number | null,
 *   catalog: import('./catalog.js').Catalog, onedit: (script: string) => void,
 *   onselect: (hasSelection: boolean) => void, onkey: (e: KeyboardEvent) => void}} props
 */
export function Editor({ field, script, errorAt, catalog, onedit, onselect, onkey }) {
  const drawn = useRef(null);
  const completion = useCompletion(field, catalog);
  const isOpen = completion.options.length > 0;
  // The copy is hidden until the style sheet shows it, which leaves a plain text area if that fails to load.
  const copy = useMemo(
    () => html`<pre ref=${drawn} hidden aria-hidden="true">${highlighted(script, errorAt)}</pre>`,
    [script, errorAt],
  );
  useLayoutEffect(() => {
    const select = () => {
      onselect(hasSelection(field.current));
      completion.onselect();
    };
    select();
    document.addEventListener('selectionchange', select);
    return () => document.removeEventListener('selectionchange', select);
  });
  // After a paste, the browser scrolls to the caret before the copy has grown.
  useLayoutEffect(() => {
    if (document.activeElement !== field.current) return;
    const box = field.current.closest('.editor');
    const caret = rectangleAt(drawn.current, field.current.selectionEnd);
    const below = caret.bottom - box.getBoundingClientRect().bottom;
    if (below > 0) box.scrollTop += below + caret.height;
  }, [script]);
  /** @param {InputEvent} e */
  const input = (e) => {
    onedit(field.current.value);
    completion.oninput(e);
  };
  const rows = Math.min(ROWS_MAX, Math.max(ROWS_MIN, script.split('\n').length + 1));
  return html`<div class="editor" style=${{ '--rows': String(rows) }} onKeyDown=${onkey}>
      <div>
        ${copy}
        <textarea
          ref=${field}
          aria-label="SQL script"
          aria-invalid=${errorAt === null ? null : 'true'}
          aria-describedby=${errorAt === null ? null : ERROR_ID}
          aria-autocomplete="list"
          aria-haspopup="listbox"
          aria-controls=${isOpen ? LIST_ID : null}
          aria-activedescendant=${completion.active < 0 ? null : optionId(completion.active)}
          placeholder="Statements, separated by semicolons. Ctrl-Space shows suggestions."
          spellcheck=${false}
          autocapitalize="off"
          autocomplete="off"
          value=${script}
          onInput=${input}
          onKeyDown=${completion.onkey}
          onBlur=${completion.close}
        ></textarea>
      </div>
    </div>
    <span class="unseen" role="status">${completion.status}</span>
    ${isOpen && html`<${Suggestions} completion=${completion} drawn=${drawn} />`}`;
}

/** Moves the caret to the marked error. @param {HTMLTextAreaElement} field @param {number} errorAt */
export function goToError(field, errorAt) {
  field.setSelectionRange(errorAt, errorAt);
  revealError(field);
}

/** Scrolls to the marked error, and keeps the selection. @param {HTMLTextAreaElement} field */
export function revealError(field) {
  field.focus({ preventScroll: true });
  field.parentElement.querySelector('mark')?.scrollIntoView({ block: 'nearest' });
}
