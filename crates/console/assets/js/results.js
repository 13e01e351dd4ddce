// The results of a SQL script, built from the lines of its response. Nothing here touches the page.
//
// A row is kept as the JSON text that the server sent. Numbers keep all their digits that way, and a deletion has the same text
// as the row that it deletes.

/** The limits of one result. */
export const ROWS_MAX = 10000;
export const CHARACTERS_MAX = 8000000;
/** The limits of one script. */
export const RESULTS_MAX = 10;
const MESSAGES_MAX = 100;

/** @typedef {{name: string, type: string}} Column */
/** @typedef {{id: number, text: string, cells?: string[]}} Row */
/** @typedef {{message: string, line?: number | null, column?: number | null}} Failure */

/** @param {Column} column */
export const isNumeric = ({ type }) => /^(TINYINT|SMALLINT|INT|INTEGER|BIGINT|FLOAT|DOUBLE|DECIMAL)\b/.test(type);

/** The JSON text of each value of a row. @param {Row} row @returns {string[]} */
export function cellsOf(row) {
  if (row.cells) return row.cells;
  const { text } = row;
  const cells = [];
  for (let i = 0, from = 0, depth = 0, quoted = false; i <= text.length; i++) {
    const c = text[i];
    if (quoted) {
      if (c === '\\') i++;
      else quoted = c !== '"';
    } else if (c === '"') quoted = true;
    else if (c === '[' || c === '{') depth++;
    else if (c === ']' || c === '}') depth--;
    else if (i === text.length || (c === ',' && depth === 0)) {
      cells.push(text.slice(from, i));
      from = i + 1;
    }
  }
  row.cells = cells;
  return cells;
}

/** A value as it is shown: a string without its quotes, anything else as JSON. @param {string} cell @returns {string} */
export const textOf = (cell) => (cell === 'null' ? 'NULL' : cell.startsWith('"') ? JSON.parse(cell) : cell);

/** Rows by one column, with NULL last. @param {Row[]} rows @param {number} index @param {Column} column @param {boolean} descending */
export function sorted(rows, index, column, descending) {
  const numeric = isNumeric(column);
  /** @type {(a: any, b: any) => number} */
  const compare = (a, b) => (a < b ? -1 : a > b ? 1 : 0);
  const keyed = rows.map((row) => {
    const cell = cellsOf(row)[index];
    const text = textOf(cell);
    return { row, text, absent: cell === 'null' || (numeric && text === 'NaN'), number: numeric ? Number(text) : 0 };
  });
  // The digits decide between numbers that round to the same double.
  const order = (a, b) => compare(a.number, b.number) || compare(a.text, b.text) * (a.number < 0 ? -1 : 1);
  return keyed.sort((a, b) => compare(a.absent, b.absent) || order(a, b) * (descending ? -1 : 1)).map(({ row }) => row);
}

/** The rows of one statement. It keeps the first ones, or the newest of a result that only grows and is followed. */
export class Result {
  /** What is shown. It changes only in `publish`. @type {Row[]} */
  rows = [];
  /** How many rows the result has, including those that are not kept. */
  total = 0;
  /** Whether the rows have been complete for the input so far. */
  isCurrent = false;
  isDone = false;
  /** In the order of their first insertion. @type {Map<number, Row>} */
  #kept = new Map();
  /** The ids of the kept rows of an updating result. @type {Map<string, number[]>} */
  #ids = new Map();
  /** Deleted rows. An update is a deletion followed by an insertion, which takes its place. @type {number[]} */
  #vacant = [];
  #first = 0;
  #next = 0;
  #count = 0;
  #characters = 0;
  #hasChanged = false;

  /** @param {number} number its place in the script @param {{columns: Column[], updating: boolean}} head @param {boolean} follow */
  constructor(number, { columns, updating }, follow) {
    this.number = number;
    this.columns = columns;
    this.updating = updating;
    this.keepsNewest = follow && !updating;
  }

  /** @param {string} text */
  insert(text) {
    const hasGap = this.#count++ > this.#kept.size;
    this.#hasChanged = true;
    const fits = () => this.#kept.size - this.#vacant.length < ROWS_MAX && this.#characters + text.length <= CHARACTERS_MAX;
    if (this.keepsNewest && text.length <= CHARACTERS_MAX)
      while (!fits()) {
        this.#characters -= this.#kept.get(this.#first).text.length;
        this.#kept.delete(this.#first++);
      }
    if (!fits() || (hasGap && !this.updating && !this.keepsNewest)) return;
    const id = this.#vacant.pop() ?? this.#next++;
    this.#kept.set(id, { id, text });
    this.#characters += text.length;
    if (this.updating && !this.#ids.get(text)?.push(id)) this.#ids.set(text, [id]);
  }

  /** @param {string} text */
  delete(text) {
    this.#count--;
    this.#hasChanged = true;
    const ids = this.#ids.get(text);
    if (!ids) return;
    this.#vacant.push(ids.pop());
    if (ids.length === 0) this.#ids.delete(text);
    this.#characters -= text.length;
  }

  /** Shows the changes so far. */
  publish() {
    if (!this.#hasChanged) return;
    this.#hasChanged = false;
    for (const id of this.#vacant.splice(0)) this.#kept.delete(id);
    this.rows = [...this.#kept.values()];
    this.total = this.#count;
  }
}

/** What a script has returned so far. */
export class Outcome {
  /** The last `RESULTS_MAX`. @type {Result[]} */
  results = [];
  /** The last `MESSAGES_MAX`. @type {{text: string, isWarning: boolean}[]} */
  messages = [];
  messagesLeftOut = 0;
  /** The statements that have succeeded. */
  statements = 0;
  /** @type {Failure | null} */
  error = null;

  /** @param {string} script @param {boolean} follow */
  constructor(script, follow) {
    this.script = script;
    this.follow = follow;
  }

  /** Applies a line of the response. @param {string} line */
  read(line) {
    const last = this.results.at(-1);
    const values = () => line.slice('{"insert":['.length, -']}'.length);
    if (line.startsWith('{"insert":[')) last.insert(values());
    else if (line.startsWith('{"delete":[')) last.delete(values());
    else if (line) this.#note(JSON.parse(line), last?.isDone ? undefined : last);
  }

  /** @param {any} event @param {Result | undefined} open */
  #note(event, open) {
    if (event.result) {
      const number = (this.results.at(-1)?.number ?? 0) + 1;
      this.results = [...this.results, new Result(number, event.result, this.follow)].slice(-RESULTS_MAX);
    } else if (event.error) this.error = event.error;
    else if (event.current || event.done) {
      if (event.done) this.statements++;
      if (!open) return;
      open.isCurrent = true;
      open.isDone = Boolean(event.done);
      open.publish();
    } else if (event.warning ?? event.notice) {
      this.messages.push({ text: event.warning ?? event.notice, isWarning: 'warning' in event });
      if (this.messages.length > MESSAGES_MAX && this.messages.shift()) this.messagesLeftOut++;
    }
  }

  /** Shows the rows so far. An updating result waits until it is current, so that no row is seen between two of its versions. */
  publish() {
    const last = this.results.at(-1);
    if (last && !last.updating) last.publish();
  }
}

/** The index in a script of a line and a column, which count from 1 and in code points.
 * @param {string} script @param {number} line @param {number} column */
export function offsetOf(script, line, column) {
  const lines = script.split('\n');
  const before = lines.slice(0, line - 1).reduce((sum, text) => sum + text.length + 1, 0);
  return Math.min(script.length, before + [...(lines[line - 1] ?? '')].slice(0, Math.max(0, column - 1)).join('').length);
}
