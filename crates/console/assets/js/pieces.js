// Files of records in pieces that end where a record does. Nothing here touches the page.

/** How much text a piece has, and how much a record may have. */
const PIECE = 512 * 1024;
const RECORD_MAX = 2 * 1024 * 1024;

/** A line before the header of a table that is skipped: an empty row, or Excel's `sep=;`. */
const PREAMBLE = /^("?sep=)?[\s",;|]*$/;

/** Why a file cannot be read. */
export class Unreadable extends Error {
  name = 'Unreadable';
  /** @param {string} says */
  constructor(says) {
    super(says);
    this.says = says;
  }
}

/** Where the last whole record of a text ends. A table may have line breaks within quotes. @param {string} text @param {boolean} table */
function end(text, table) {
  if (!table) return text.lastIndexOf('\n') + 1;
  let last = 0;
  let quoted = false;
  for (let i = 0; i < text.length; i++) {
    const letter = text.charCodeAt(i);
    if (letter === 34) quoted = !quoted;
    else if (letter === 10 && !quoted) last = i + 1;
  }
  return last;
}

const lines = (text) => {
  let n = 0;
  for (let i = text.indexOf('\n'); i >= 0; i = text.indexOf('\n', i + 1)) n++;
  return n;
};

/** The encoding of a file by its byte order mark, and whether its lines end with CR alone. @param {Blob} file */
async function sniff(file) {
  const start = new Uint8Array(await file.slice(0, 64 * 1024).arrayBuffer());
  const encoding = { 0xfffe: 'utf-16le', 0xfeff: 'utf-16be' }[start[0] * 256 + start[1]] ?? 'utf-8';
  const text = new TextDecoder(encoding).decode(start);
  return { encoding, cr: !text.includes('\n') && text.slice(0, -1).includes('\r') };
}

/**
 * The pieces of a file: the number of the first line, the text, the first line of a table, and which part of the file was read.
 * @param {Blob} file @param {boolean} table
 * @returns {AsyncGenerator<{line: number, text: string, head: string, part: number}>}
 */
export async function* pieces(file, table) {
  const { encoding, cr } = await sniff(file);
  const reader = file.stream().getReader();
  const decoder = new TextDecoder(encoding, { fatal: true });
  let [rest, line, head, read, done] = ['', 1, '', 0, false];
  try {
    while (!done) {
      const next = await reader.read();
      done = next.done;
      read += next.value?.length ?? 0;
      try {
        const text = decoder.decode(next.value, { stream: !done });
        rest += cr ? text.replaceAll('\r', '\n') : text;
      } catch {
        throw new Unreadable(`The file is not valid ${encoding.toUpperCase()}, after line ${line + lines(rest)}. Save it as UTF-8`);
      }
      if (rest.length < PIECE && !done) continue;
      while (table && rest && PREAMBLE.test(head)) {
        const first = rest.indexOf('\n') + 1 || rest.length;
        [head, rest, line] = [rest.slice(0, first), rest.slice(first), line + 1];
      }
      const until = done ? rest.length : end(rest, table);
      if (until > 0 || done) yield { line, text: rest.slice(0, until), head, part: file.size > 0 ? read / file.size : 1 };
      line += lines(rest.slice(0, until));
      rest = rest.slice(until);
      if (rest.length > RECORD_MAX)
        throw new Unreadable(`The record in line ${line} is longer than 2 MB${table ? ', or a quote is not closed' : ''}`);
    }
  } finally {
    reader.cancel().catch(() => {});
  }
}
